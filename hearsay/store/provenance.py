"""Create a run's record (``run.json``), including the versions of Hearsay and its libraries."""

from __future__ import annotations

import subprocess
from importlib import metadata
from pathlib import Path
from typing import Final

import msgspec

from hearsay.base.installation import DISTRIBUTION
from hearsay.base.loading import is_import_path
from hearsay.base.wall_clock import utc_now
from hearsay.options.options import RunOptions
from hearsay.options.workload_file import absolute_import_path
from hearsay.store.project import repository_root
from hearsay.store.record import RunRecord, Script

_PACKAGES: Final = (DISTRIBUTION, "grpcio", "protobuf", "numpy", "msgspec")
_ROOT: Final = Path(__file__).parents[2]
"""The checkout of Hearsay, or the directory in which it is installed."""


def new_record(
    options: RunOptions,
    command: str,
    arguments: tuple[str, ...],
    clock_origin_ns: int,
    *,
    simulation: object = None,
    guarantees: object = None,
    script: Script | None = None,
    campaign: str = "",
) -> RunRecord:
    """Return the record of a run that begins now; ``command`` is the command that repeats it."""
    is_users_system = is_import_path(options.system)
    return RunRecord(
        options=options,
        command=command,
        arguments=arguments,
        started=utc_now().strftime("%Y-%m-%dT%H:%M:%SZ"),
        versions={name: metadata.version(name) for name in _PACKAGES},
        commit=git_commit(),
        clock_origin_ns=clock_origin_ns,
        world=msgspec.to_builtins(simulation, str_keys=True),
        guarantees=msgspec.to_builtins(guarantees),
        script=script,
        campaign=campaign,
        system_place=absolute_import_path(options.system, "system") if is_users_system else "",
        folder=str(Path.cwd()),
        repository=str(repository_root() or ""),
    )


def git_commit() -> str | None:
    """Return the commit of the running code, followed by "+" if files have changed since.

    Return ``None`` if Hearsay is installed as a package, and so has no git repository of its own.
    """
    if not (_ROOT / ".git").exists():
        return None
    command = ["git", "-C", str(_ROOT), "describe", "--always", "--abbrev=12", "--dirty=+"]
    try:
        result = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603  A fixed command.
    except OSError:
        return None
    return result.stdout.strip() or None
