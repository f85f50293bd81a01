"""Find the files that hold the code of running processes."""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from hearsay.system_under_test.programs.processes import tree
from hearsay.system_under_test.programs.processes.users import read_as_owner


def program_files(roots: Iterable[int], *, outside: Path) -> tuple[str, ...]:
    """Return these trees' executables and libraries, and the files in their arguments."""
    found: set[Path] = set()
    for members in tree.list_trees(roots).values():
        for member in members:
            with suppress(OSError):  # It has ended.
                found.update(read_as_owner(tree.PROC / str(member.pid), _files_of))
    names = (str(file) for file in found if not file.is_relative_to(outside))
    return tuple(sorted(filter(str.isprintable, names)))  # JSON cannot hold other bytes.


def _files_of(process: Path) -> list[Path]:
    arguments = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
    # Java's class path has several files in one argument.
    names = (name for argument in arguments for name in argument.split(os.pathsep))
    # A line of the map is "ADDRESSES r-xp OFFSET DEVICE INODE PATH".
    maps = (
        line.split(maxsplit=5) for line in os.fsdecode((process / "maps").read_bytes()).splitlines()
    )
    code = (Path(fields[5]) for fields in maps if "x" in fields[1] and len(fields) > 5)
    paths = (*filter(Path.is_absolute, code), *(process / "cwd" / name for name in names))
    return [path.resolve() for path in paths if path.is_file()]
