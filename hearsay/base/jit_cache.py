"""Choose numba's cache directory for JIT functions, based on a hash of their source files.

Numba recompiles a JIT function when the file that defines it changes, but does not notice a change
in another file whose functions or constants the JIT function uses.  So each version of the sources
gets its own cache directory, and the directories of other versions are removed.
"""

from __future__ import annotations

import os
import re
import shutil
import stat
from collections.abc import Callable, Iterator
from contextlib import suppress
from hashlib import blake2b
from pathlib import Path
from typing import Final

from hearsay.base.operating_system import user_cache_dir

_ROOT: Final = Path(__file__).resolve().parents[2]
_PACKAGES: Final = ("checker", "histories")
_DIRECTORY: Final = ".jit_cache"
_ENV_VAR: Final = "NUMBA_CACHE_DIR"
_DIGEST: Final = re.compile(r"[0-9a-f]{16}")

pre_compile_hooks: Final[list[Callable[[], None]]] = []
"""Functions to call, once, when this process first has to wait for the compiler."""


def use_jit_cache(root: Path = _ROOT) -> None:
    """Set the cache directory for this process and its children; call it before importing numba.

    The directory is named after a hash of the JIT functions' source files, which takes a few
    milliseconds to compute. It lies in the first of these places that can be written: ``root``, the
    user's cache folder, the folder for temporary files. If there is none, each process compiles
    what it needs. Do nothing if the user has set NUMBA_CACHE_DIR.
    """
    if _ENV_VAR in os.environ:
        return
    digest = _digest(root)
    for folder in _candidate_dirs(root):
        with suppress(OSError):
            directory = folder / digest
            if not directory.is_dir():
                directory.mkdir(parents=True, exist_ok=True)
                _remove_other_versions(directory)
            if os.access(directory, os.W_OK):
                os.environ[_ENV_VAR] = str(directory)
                return
    _disable_cache()


def stamp_file(sample: str) -> Path | None:
    """Return the file that exists once ``sample`` is compiled and cached; None if no cache."""
    directory = os.environ.get(_ENV_VAR)
    return Path(directory, f"{sample}.compiled") if directory else None


def _candidate_dirs(root: Path) -> Iterator[Path]:
    """Yield the folders that may hold the caches of the installation at ``root``, best first."""
    yield root / _DIRECTORY
    installation = blake2b(bytes(root), digest_size=8).hexdigest()
    temporary = os.environ.get("TMPDIR") or "/tmp"  # noqa: S108  ``_ensure_private_dir`` makes it safe.
    for folder in (user_cache_dir(), Path(temporary, f"hearsay-{os.geteuid()}")):
        if folder.is_absolute() and _ensure_private_dir(folder):
            yield folder / f"jit-{installation}"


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


def _remove_other_versions(directory: Path) -> None:
    if directory.parent.is_symlink():
        return
    for other in directory.parent.iterdir():
        if other != directory and _DIGEST.fullmatch(other.name):
            shutil.rmtree(other, ignore_errors=True)  # This refuses to follow a link.


def _disable_cache() -> None:
    """Make numba ignore ``cache=True``, which is an error if it finds no place to write to."""
    from numba.core.dispatcher import Dispatcher  # noqa: PLC0415  It is slow to import.

    Dispatcher.enable_caching = lambda _: None  # type: ignore[method-assign, assignment]


def _digest(root: Path) -> str:
    """Return a hash of all source files of the packages that JIT functions may depend on."""
    digest = blake2b(digest_size=8)
    for package in _PACKAGES:
        for path in sorted((root / package).rglob("*.py")):
            digest.update(bytes(path.relative_to(root)) + b"\0" + path.read_bytes() + b"\0")
    return digest.hexdigest()
