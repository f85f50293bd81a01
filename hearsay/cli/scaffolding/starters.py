"""Write a starter: a system file that runs as it is, and that the user then adapts."""

from __future__ import annotations

import os
from dataclasses import dataclass
from importlib.util import find_spec
from pathlib import Path
from typing import Final, NamedTuple

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode
from hearsay.base.shell_words import quote_word
from hearsay.cli.inspecting.systems import read_system_file, write_new_file
from hearsay.cli.manual import manual_root
from hearsay.cli.output.printing import print_text
from hearsay.planning.system_file import install_command
from hearsay.system_under_test.interface.find_programs import find_program

DEFAULT_STARTER: Final = "http"
SYSTEM_FILE: Final = "system.py"


class _Server(NamedTuple):
    """The program that a starter runs, and the Debian package that has it."""

    program: str
    package: str


class _Driver(NamedTuple):
    """The module that a starter's client imports, and Hearsay's extra that installs it."""

    module: str
    extra: str


@dataclass(frozen=True, slots=True, kw_only=True)
class _Starter:
    """A file in examples/starters, and what it needs; its ``companions`` are written beside it."""

    file: str
    subject: str
    companions: tuple[str, ...] = ()
    server: _Server | None = None
    driver: _Driver | None = None


_STARTERS: Final = {
    "http": _Starter(
        file="http_system.py",
        subject="the HTTP/JSON store in example_server.py",
        companions=("example_server.py",),
    ),
    "grpc": _Starter(
        file="grpc_system.py",
        subject="three nodes of the gRPC store in grpc_server.py",
        companions=("grpc_server.py",),
    ),
    "sql": _Starter(
        file="sql_system.py",
        subject="PostgreSQL",
        server=_Server(program="postgres", package="postgresql"),
        driver=_Driver(module="psycopg", extra="postgres"),
    ),
    "redis": _Starter(
        file="redis_system.py",
        subject="Redis",
        server=_Server(program="redis-server", package="redis-server"),
        driver=_Driver(module="redis", extra="redis"),
    ),
}


def write_starter(name: str, destination: Path) -> ExitCode:
    """Write the starter ``name`` to ``destination``, and print what to do next.

    Raises:
        BadInput: There is such a file already, or it cannot be written.
    """
    files = starter_files(name, destination)
    for path, text in files.items():
        # A companion may be there from an earlier starter, and the user may have changed it.
        if path == destination or not os.path.lexists(path):
            write_new_file(path, text)
    print_text(f"Wrote {destination}, which tests {_STARTERS[name].subject}. Try it:\n")
    for command in (*install_commands(name), f"hearsay run {quote_word(str(destination))}"):
        print(f"  {command}")  # A command must stay on one line, so that it can be copied.
    print_text(
        "\nTo test your own system, change the lines that are marked with TODO."
        " 'hearsay docs your-own-system' explains them."
    )
    return ExitCode.VALID


def starter_files(name: str, destination: Path) -> dict[Path, bytes]:
    """Return the contents of a starter's files by their paths; ``destination`` comes first.

    Raises:
        BadInput: The system file cannot have the name ``destination``.
    """
    starter, folder = _STARTERS[name], manual_root() / "examples" / "starters"
    if destination.name in starter.companions:
        raise BadInput(f"{destination}: the starter needs this name for its server; choose another")
    files = {destination: read_system_file(folder / starter.file, destination)}
    for companion in starter.companions:
        files[destination.with_name(companion)] = (folder / companion).read_bytes()
    return files


def install_commands(name: str) -> list[str]:
    """Return the commands that install what the starter needs, and this machine lacks."""
    starter, commands = _STARTERS[name], []
    if starter.server is not None:
        program, package = starter.server
        try:
            find_program(program, package=package)
        except FileNotFoundError:
            commands.append(f"sudo apt install {package}")
    if starter.driver is not None:
        module, extra = starter.driver
        if find_spec(module) is None:
            commands.append(install_command(extra))
    return commands
