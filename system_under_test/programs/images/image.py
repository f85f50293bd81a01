"""An unpacked OCI image."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from msgspec import Struct

from hearsay.base.errors import BadInput

TOP: Final = Path("/")
_SYMLINKS_MAX: Final = 40


class Image(Struct, frozen=True, kw_only=True):
    """The files of an image, and how its configuration says to run it.

    Attributes:
        digest: That of its configuration, which Docker calls the image's ID: "sha256:...".
        root: The folder that holds its files.
        arguments: What follows the entry point by default; ``CMD`` in a Dockerfile.
    """

    digest: str
    root: str
    entrypoint: tuple[str, ...]
    arguments: tuple[str, ...]
    environment: dict[str, str]
    working_directory: str
    volumes: tuple[str, ...]
    uid: int
    gid: int

    def resolve(self, path: Path | str) -> Path:
        """Follow the links in ``path`` as a program in the image would; it need not exist.

        The result has no links, which this machine would follow out of the image.

        Raises:
            BadInput: The links form a loop, or a longer chain than Linux follows.
        """
        resolved, parts, links = TOP, list(Path(path).parts), 0
        while parts:
            part = parts.pop(0)
            resolved = resolved.parent if part == ".." else resolved / part
            if (link := self.on_host(resolved)).is_symlink():
                if links == _SYMLINKS_MAX:
                    raise BadInput(
                        f"{path} in the image {self.digest:.19} leads through more than"
                        f" {_SYMLINKS_MAX} symbolic links, so no program can open it; fix the image"
                    )
                parts[:0] = link.readlink().parts
                resolved, links = resolved.parent, links + 1
        return resolved

    def is_empty(self, path: str) -> bool:
        """Return whether ``path`` is a folder of the image that has nothing in it."""
        folder = self.on_host(self.resolve(path))
        return folder.is_dir() and not any(folder.iterdir())

    def on_host(self, path: Path) -> Path:
        """Return where the image's absolute, resolved ``path`` is on this machine."""
        return Path(self.root, *path.parts[1:])
