"""Give the nodes' directories paths that leave room for a Unix socket, however deep they are."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

_PATH_MAX_BYTES: Final = 52
"""A socket's path has at most 107 bytes, so this leaves 50 for a name after "/n10/"."""
_LINKS: Final = "/tmp"  # noqa: S108  TMPDIR may itself be deep, or closed to ``System.user``.


@contextmanager
def short_directory(directory: Path) -> Iterator[Path]:
    """Yield the real path of ``directory`` if that is short, and else a temporary link to it."""
    path = directory.resolve()
    with ExitStack() as stack:
        if len(os.fsencode(path)) > _PATH_MAX_BYTES:
            with suppress(OSError):  # Most systems need no link, and can run without /tmp.
                folder = Path(
                    stack.enter_context(TemporaryDirectory(prefix="hearsay-", dir=_LINKS))
                )
                folder.chmod(0o755)
                path.mkdir(parents=True, exist_ok=True)
                (folder / path.name).symlink_to(path)
                path = folder / path.name
        yield path
