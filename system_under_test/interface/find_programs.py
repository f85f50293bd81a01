"""Find the programs of databases where Linux distributions put them."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import Final

from hearsay.histories.text.formatting import natural_key

_SEARCH_GLOBS: Final = ("usr/lib/postgresql/*/bin", "usr/local/sbin", "usr/sbin")
"""Globs for folders that are often not on PATH. Matches are tried in descending order of name."""


def find_program(name: str, *, package: str, installer: str = "apt install") -> str:
    """Return the path of the program ``name``, for ``System.command``.

    Besides PATH, this searches the folders where Debian keeps servers.

    Args:
        name: The program: "etcd".
        package: The Debian package that has it: "etcd-server".  The error names it.
        installer: The command that installs ``package``, if Debian does not have it.

    Raises:
        FileNotFoundError: The program is not installed.
    """
    folders = []
    for pattern in _SEARCH_GLOBS:
        found = map(str, Path("/").glob(pattern))
        folders += sorted(found, key=natural_key, reverse=True)  # The newest version comes first.
    path = os.pathsep.join((os.environ.get("PATH", os.defpath), *folders))
    program = shutil.which(name, path=path)
    if program is None:
        raise FileNotFoundError(f"{name} is not installed; try: {installer} {package}")
    return program
