"""Give the nodes' directories paths that leave room for a Unix socket, however deep they are."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from hearsay.base.files import lock_folder

_PATH_MAX_BYTES: Final = 52
"""A socket's path has at most 107 bytes, so this leaves 50 for a name after "/n10/"."""
_LINKS: Final = "/tmp"  # noqa: S108  TMPDIR may itself be deep, or closed to ``System.user``.
_PREFIX: Final = "hearsay-link-"


@contextmanager
def short_directory(directory: Path) -> Iterator[Path]:
    """Yield the real path of ``directory`` if that is short, and else a temporary link to it."""
    path = directory.resolve()
    with ExitStack() as stack:
        if len(os.fsencode(path)) > _PATH_MAX_BYTES:
            with suppress(OSError):  # Most systems need no link, and can run without /tmp.
                _remove_leftovers(path.name)
                folder = Path(stack.enter_context(TemporaryDirectory(prefix=_PREFIX, dir=_LINKS)))
                stack.enter_context(lock_folder(folder))
                folder.chmod(0o755)
                path.mkdir(parents=True, exist_ok=True)
                (folder / path.name).symlink_to(path)
                path = folder / path.name
        yield path


def _remove_leftovers(name: str) -> None:
    """Remove our links of runs that were killed, as the last trials of a shrinking are."""
    for folder in Path(_LINKS).glob(f"{_PREFIX}*"):
        with suppress(OSError):
            if (folder / name).is_symlink():  # A new folder gets its link only once it is locked.
                with lock_folder(folder) as fd:
                    if os.fstat(fd).st_uid == os.geteuid():
                        os.unlink(name, dir_fd=fd)
                        folder.rmdir()
