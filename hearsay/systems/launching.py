"""Run the program of a node through ``hearsay.systems.launcher``."""

from __future__ import annotations

import json
import pwd
import shutil
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from hearsay.errors import BadInput
from hearsay.system_under_test.processes.child import ChildProcess, Death
from hearsay.system_under_test.processes.errors import OutOfControl
from hearsay.system_under_test.processes.owner import seeing_files_as
from hearsay.systems import launcher
from hearsay.systems.faults.named_files import OUTPUT
from hearsay.systems.interface.node import Node
from hearsay.systems.supervisor.supervisor import Supervisor

TRACE: Final = "HEARSAY_TRACE"
"""The variable of a node's environment that holds ``Node.trace``."""


def process_of(
    node: Node,
    on_death: Callable[[Death], None],
    supervisor: Supervisor | None = None,
) -> ChildProcess:
    """Return the process of ``node``; each start needs the argument ``--command`` in addition."""
    options = {
        "listens": f"{node.host}:{node.port()}",
        "directory": str(node.directory),
        "environment": json.dumps({TRACE: str(node.trace)}),
        **({} if node.user is None else {"user": node.user}),
    }
    inherited = []
    if supervisor is not None:
        options |= {"supervisor": str(supervisor.channel), "filter": supervisor.filter.hex()}
        inherited.append(supervisor.channel)
    arguments = [word for name, value in options.items() for word in (f"--{name}", value)]
    log = node.directory / OUTPUT
    return ChildProcess(node.name, launcher.__name__, arguments, log, on_death, inherited=inherited)


def require_launched(node: str, lines: Sequence[str]) -> None:
    """Raise ``OutOfControl`` if the last log lines of a node blame its end on our launcher."""
    for line in lines:
        if launcher.CANNOT in line:
            raise OutOfControl(f"cannot run {node}:{line.partition(launcher.CANNOT)[2]}")


def hand_over(directory: Path, user: str) -> None:
    """Make ``user`` the owner of ``directory``.

    Raises:
        BadInput: There is no such user, or the user cannot access a directory above it.
    """
    try:
        account = pwd.getpwnam(user)
        shutil.chown(directory, account.pw_uid, account.pw_gid)
        with seeing_files_as(account.pw_uid, account.pw_gid):
            list(directory.iterdir())
    except KeyError:
        raise BadInput(f"--system: System.user is {user!r}, but there is no such user") from None
    except PermissionError as error:
        raise BadInput(
            f"--store: the user {user!r}, who runs the nodes, cannot access {directory}; choose a"
            " directory that every user can access, such as /tmp/runs"
        ) from error
