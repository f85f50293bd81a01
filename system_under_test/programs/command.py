"""A program to start: on this machine, or in an image."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field, replace
from pathlib import Path
from typing import Any, Final, Self

SOURCE_SUFFIXES: Final = (
    *(".py", ".pyc", ".js", ".mjs", ".cjs", ".ts", ".java", ".jar", ".sh", ".bash", ".rb", ".pl"),
    *(".php", ".lua", ".go", ".exs", ".clj", ".dll", ".so", ".sql"),
    *(".conf", ".config", ".cfg", ".cnf", ".ini", ".properties", ".toml", ".xml", ".yaml", ".yml"),
    *(".pem", ".crt", ".key"),
)
"""The endings of scripts and configuration files.

Any other file may be data that a start by hand has left beside the system file.  Nodes must neither
share it nor overwrite it.
"""


@dataclass(frozen=True, slots=True)
class Command:
    """A program with its arguments, and the variables that it gets beside Hearsay's own.

    For example, ``Command(["./server", "--fast"], env={"PORT": node.port()})``.

    A relative path of a program, a script or a configuration file begins at the system file.  All
    other relative paths, such as "data", begin in the node's directory.

    Attributes:
        image: One of the names in ``System.images``.  As with ``docker run``, ``argv`` then follows
            the image's entry point, and may be empty.  See ``hearsay docs images``.
        entrypoint: False to leave out the image's entry point.
        volumes: Maps paths in the image to the files or folders that take their place, such as
            ``{"/var/lib/store": node.directory / "data"}``.  One in the node's directory that does
            not exist begins as a copy of what the image has there.  One outside the run is
            read-only.
    """

    argv: Sequence[object] = ()
    env: Mapping[str, object] = field(default_factory=dict)
    _: KW_ONLY
    image: str | None = None
    entrypoint: bool = True
    volumes: Mapping[str, str | Path] = field(default_factory=dict)

    def __post_init__(self) -> None:
        volumes: object = self.volumes
        if not isinstance(volumes, Mapping) or not all(
            isinstance(source, str | Path) and str(path).startswith("/") and Path(path).name
            for path, source in volumes.items()
        ):
            example = '{"/data": node.directory / "data"}'
            raise ValueError(f"volumes is {volumes!r}, but must map absolute paths: {example}")
        if volumes and self.image is None:
            raise ValueError("a Command with volumes needs an image")

    def with_sources(self, system_directory: Path, node_directory: Path) -> Self:
        """Return this command with absolute paths for the user's programs, scripts and settings.

        Those are the ones that exist in ``system_directory``, and not in ``node_directory``.
        """

        def locate(word: Any) -> Any:
            if isinstance(word, list | tuple):  # A node may be several programs.
                return [locate(inner) for inner in word]
            if not isinstance(word, str | Path):
                return word
            option, equals, value = str(word).partition("=")
            if equals and option.startswith("-"):
                return f"{option}={locate(value)}"

            # Unlike the methods of Path, these functions never raise, whatever the word is.
            file = system_directory / word
            is_own = os.path.lexists(node_directory / word)
            if is_own or not os.path.isfile(file):  # noqa: PTH113
                return word
            # As in a shell, a bare name is never a program of ours.  Path("./a") drops its "./".
            is_path = isinstance(word, Path) or "/" in word
            is_program = is_path and _is_executable(file)
            return str(file) if is_program or file.suffix in SOURCE_SUFFIXES else word

        if self.image is not None:  # Its arguments and variables are paths in the image.
            volumes = {path: locate(source) for path, source in self.volumes.items()}
            return replace(self, volumes=volumes)
        env = {name: locate(value) for name, value in self.env.items()}
        return replace(self, argv=[locate(word) for word in self.argv], env=env)


def _is_executable(file: Path) -> bool:
    # On some file systems every file has the permission to be executed, even a database.
    with suppress(OSError), file.open("rb") as opened:
        return os.access(file, os.X_OK) and opened.read(4).startswith((b"\x7fELF", b"#!"))
    return os.access(file, os.X_OK)
