"""``Node``: the handle from which a ``System`` gets one node's name, ports and directory."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from hearsay.histories.cluster.assertions import without_sdk_banner
from hearsay.histories.cluster.log_lines import without_escapes
from hearsay.system_under_test.programs.assertion_files import OUTPUT_ENV_VAR, AssertionFiles
from hearsay.system_under_test.programs.command import Command
from hearsay.system_under_test.programs.images.image import Image
from hearsay.system_under_test.programs.images.sandbox import host_command
from hearsay.system_under_test.programs.processes.guard import guarded
from hearsay.system_under_test.programs.processes.ports import LOOPBACK
from hearsay.system_under_test.programs.processes.users import subprocess_user_args
from hearsay.system_under_test.programs.program_pool import ProgramPool

LOG_FILE: Final = "server.log"
"""The file in a node's directory that receives the node's output."""
HARNESS_FILES: Final = (LOG_FILE, "trace.jsonl")
"""The files in a node's directory that Hearsay reads after the run; no fault touches them."""

SHARED_DIRECTORY: Final = "shared"
"""The name of ``Node.shared_directory``."""

_LINES_MAX: Final = 5
"""The error of ``Node.run`` quotes this many lines from the end of the program's output."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Node:
    """One node of your system.

    Attributes:
        name: "n0", "n1" ...
        host: The host of its ports; 127.0.0.1 unless the node has a host of its own
            (``System.network``) or runs elsewhere.
        ports: The numbers of its ports by their names; see ``port``.
        members: Maps the name of every node, this one included, to its addresses by port name; see
            ``address_of``.
        peers: An address for each other node ("127.0.0.1:4711"), by its name.  Only this node may
            use these addresses, or in ``System.connect`` only clients.  If nodes pass addresses on
            to each other, use ``address_of``.
        directory: The node's own directory, for its data.  It already exists, belongs to
            ``System.user``, and outlives the node's process.  Its path leaves 50 bytes for the name
            of a Unix socket; for that, it may lead through a link that ends with the run.
        shared_directory: A directory for the files that several nodes open, such as one SQLite
            database.  It already exists, and disk faults reach it.  Clients must not write there,
            because a power loss can neither stop them nor see their syncs.
        trace: A file to which the node may append its events, as JSON lines, so that the invariants
            of its log are checked.  Its process finds the same path in ``$HEARSAY_TRACE``.  The
            file is outside ``directory``, and no fault touches it.
        user: The user that runs the node; ``None`` for the one that runs Hearsay.
        prefix: The prefix of every key in this run if your system is already running
            (``Controlled.address``); otherwise "".
        workload: The name of the run's workload: "register".
        role: Its role, one of ``System.roles``; "" if the system has none.
        roles: The names of the nodes of each role: ``node.roles["shard"] == ("n1", "n2")``.
        version: The one of ``System.versions`` that it runs; "" if the system names none.
        starts: How often the node has been started so far.  In ``System.command``, 0 means that
            this is its first start, and anything else that it is a restart.  It is 0 again after a
            fault has deleted the node's directory.
        wipes: How often that has happened.  A node that lost its disk may have to join the cluster
            in another way than at the beginning.
        is_damaged: True once a fault has damaged or deleted its files.  An operator might then
            start it with other options, so that it fetches its data from the others.
        process: In ``System.connect``, the number of the process that needs the client.
        images: The unpacked ``System.images``, which ``run`` needs.
        assertions: Gives each program that Hearsay starts a file for its assertions.
        system_directory: The directory of your system file.  Relative paths of programs, scripts
            and configuration files in commands begin there.
        programs: In ``System.connect``, the running programs that a ``ProgramClient`` takes over.
    """

    name: str
    ports: Mapping[str, int]
    directory: Path
    host: str = LOOPBACK
    members: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    peers: Mapping[str, str] = field(default_factory=dict)
    user: str | None = None
    prefix: str = ""
    workload: str = ""
    role: str = ""
    roles: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    version: str = field(default="", compare=False)
    starts: int = field(default=0, compare=False)
    wipes: int = field(default=0, compare=False)
    is_damaged: bool = field(default=False, compare=False)
    process: int | None = None
    images: Mapping[str, Image] = field(default_factory=dict, repr=False)
    assertions: AssertionFiles = field(default_factory=AssertionFiles, compare=False, repr=False)
    system_directory: Path = field(default_factory=Path.cwd, compare=False, repr=False)
    programs: ProgramPool | None = field(default=None, compare=False, repr=False)

    @property
    def shared_directory(self) -> Path:
        return self.directory.with_name(SHARED_DIRECTORY)

    @property
    def trace(self) -> Path:
        return self.directory.parent / f"{self.name}.jsonl"

    def port(self, name: str | None = None) -> int:
        """Return the number of one of the node's ports.

        In ``System.command`` this is the port on which the node must listen.  In all other methods
        it is the port to connect to.

        Hearsay keeps a socket bound to the port, so that no other program takes it while the node
        is down.  To bind it too, the node must set SO_REUSEADDR, as most servers do.

        Args:
            name: One of the names in ``System.ports``; the first if not given.

        Raises:
            LookupError: There is no such port.
        """
        return _lookup_port(self.ports, name)

    def address_of(self, member: str, port: str | None = None) -> str:
        """Return the address at which any node can reach ``member``, such as "127.0.0.1:4711".

        The address leads through Hearsay's proxies, which detect the connecting node, so that each
        link can be cut separately.  In a network of hosts, it is simply the member's own.

        Args:
            member: The name of any node, this one included.
            port: One of the names in ``System.ports``; the first if not given.

        Raises:
            LookupError: There is no such node or port.
        """
        if member not in self.members:
            raise LookupError(f"no node is named {member!r}; there are {list(self.members)}")
        return _lookup_port(self.members[member], port)

    def run(self, *command: object, stdin: str = "") -> str:
        """Run a program, such as ``initdb``, to completion and return its standard output.

        It runs in ``directory``, as the user that runs the node.  Pass its words, or one
        ``Command``, which may name an image.  When it or Hearsay ends, all that it has started
        is killed.

        Raises:
            RuntimeError: It failed; the message has its last lines.
        """
        given = command[0] if isinstance(command[0], Command) else Command(command)
        given = given.with_sources(self.system_directory, self.directory)
        assertions = self.assertions.add(self.directory, "run", self.user)
        given = replace(given, env={OUTPUT_ENV_VAR: assertions, **given.env})
        program = host_command(given, self.images, self.directory, [assertions])

        account = subprocess_user_args(self.user)
        variables = {name: str(value) for name, value in program.env.items()}
        ids = (account["user"], account["group"], *account["extra_groups"]) if account else ()
        result = subprocess.run(  # noqa: S603  The command is the user's own.
            guarded(program.argv, ids),
            input=stdin,
            capture_output=True,
            text=True,
            errors="replace",
            cwd=self.directory,
            env=account.get("env", os.environ) | variables,
            start_new_session=True,
            check=False,
        )
        self.assertions.release(assertions)

        if result.returncode != 0:
            output = without_escapes(result.stdout + result.stderr)
            lines = output.strip().splitlines()[-_LINES_MAX:]
            name = given.argv[0] if given.argv else given.image
            raise RuntimeError(
                "\n".join((f"{name} ended with exit code {result.returncode}", *lines))
            )
        return without_sdk_banner(result.stdout)


def _lookup_port[Value](ports: Mapping[str, Value], name: str | None) -> Value:
    """Return ``ports[name]``, or the first value of ``ports`` if ``name`` is ``None``."""
    if name is None:
        return next(iter(ports.values()))
    if name not in ports:
        raise LookupError(f"no port is named {name!r}; System.ports has {list(ports)}")
    return ports[name]
