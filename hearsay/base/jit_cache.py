"""Choose the folder for the machine code of JIT functions, and note which samples are compiled.

All versions of a function can share the folder, because each is stored under its fingerprint (see
``hearsay.base.jit_fingerprint``).
"""

from __future__ import annotations

import os
import stat
from collections.abc import Callable, Iterator
from contextlib import suppress
from hashlib import blake2b
from pathlib import Path
from typing import Final

from hearsay.base.operating_system import user_cache_dir

_PACKAGE: Final = Path(__file__).parents[1]

pre_compile_hooks: Final[list[Callable[[], None]]] = []
"""Functions to call, once, when this process first has to wait for the compiler."""


def cache_dir() -> Path | None:
    """Create and return the folder of the cache; None if there is no place that can be written.

    It lies in the first of these places that can: ``$NUMBA_CACHE_DIR``, the installation, the
    user's cache folder, the folder for temporary files.
    """
    for folder in _candidate_dirs():
        with suppress(OSError):
            folder.mkdir(parents=True, exist_ok=True)
            if os.access(folder, os.W_OK):
                return folder
    return None


def record_compiled(sample: str) -> None:
    """Note that the cache has all JIT functions that ``sample`` needs with the present sources."""
    if folder := cache_dir():
        (folder / f"{sample}.compiled").write_text(_sources_digest())


def needs_compiling(sample: str) -> bool:
    """Return whether there is a cache, and it may lack a JIT function that ``sample`` needs.

    Only numba can tell for sure, and it is slow to import. So the answer is yes after any edit of
    the checkers; ``hearsay.precompile`` then compiles only the functions that have changed.
    """
    if (folder := cache_dir()) is None:
        return False
    stamp = folder / f"{sample}.compiled"
    return not stamp.exists() or stamp.read_text() != _sources_digest()


def _candidate_dirs() -> Iterator[Path]:
    if chosen := os.environ.get("NUMBA_CACHE_DIR"):
        yield Path(chosen, "hearsay").absolute()
    yield _PACKAGE.parent / ".jit_cache"
    temporary = os.environ.get("TMPDIR") or "/tmp"  # noqa: S108  ``_ensure_private_dir`` makes it safe.
    for folder in (user_cache_dir(), Path(temporary, f"hearsay-{os.geteuid()}")):
        if folder.is_absolute() and _ensure_private_dir(folder):
            yield folder / "jit"


def _ensure_private_dir(folder: Path) -> bool:
    """Create ``folder`` if it is missing; return whether no other user can have written to it.

    Numba executes what it finds in its cache, so another user's folder or link must not be used.
    """
    user = os.geteuid()
    try:
        if not folder.parent.exists() and folder.parent.parent.stat().st_uid == user:
            folder.parent.mkdir(mode=0o700, exist_ok=True)
        if folder.parent.stat().st_uid not in {user, 0}:
            return False
        folder.mkdir(mode=0o700, exist_ok=True)
        status = folder.lstat()
    except OSError:
        return False
    return stat.S_ISDIR(status.st_mode) and status.st_uid == user and not status.st_mode & 0o022


def _sources_digest() -> str:
    digest = blake2b(digest_size=8)
    for package in ("checker", "histories"):
        for path in sorted((_PACKAGE / package).rglob("*.py")):
            digest.update(path.read_bytes())
    return digest.hexdigest()
