"""Choose numba's cache directory for compiled kernels, based on a hash of their source files.

Numba recompiles a kernel when the file that defines it changes, but does not notice a change in
another file whose functions or constants the kernel uses.  So each version of the sources gets its
own cache directory, and the directories of other versions are removed.
"""

from __future__ import annotations

import os
import re
import shutil
from hashlib import blake2b
from pathlib import Path
from typing import Final

_ROOT: Final = Path(__file__).resolve().parents[1]
_PACKAGES: Final = ("checker", "histories")
_DIRECTORY: Final = ".kernels"
_VARIABLE: Final = "NUMBA_CACHE_DIR"
_IMPORT: Final = re.compile(rb"^from hearsay\.([\w.]+) import (\([^)]*\)|.*)", re.MULTILINE)
_CONSTANT: Final = re.compile(rb"\b[A-Z][A-Z\d_]+\b")


def use_kernel_cache(root: Path = _ROOT) -> None:
    """Set the cache directory for this process and its children; call it before importing numba.

    The directory is named after a hash of the kernels' source files, which takes a few milliseconds
    to compute. Do nothing if the user has set NUMBA_CACHE_DIR, or if ``root`` cannot be written.
    """
    if _VARIABLE in os.environ:
        return
    directory = root / _DIRECTORY / _digest(root)
    if not directory.is_dir():
        try:
            shutil.rmtree(directory.parent, ignore_errors=True)
            directory.mkdir(parents=True, exist_ok=True)
        except OSError:
            return
    os.environ[_VARIABLE] = str(directory)


def _digest(root: Path) -> str:
    """Return a hash of all source files on which kernels depend.

    These are the files that define kernels or have "kernel" in their path, plus the files from
    which they import constants.
    """
    found = (path for package in _PACKAGES for path in (root / package).rglob("*.py"))
    sources = {path.relative_to(root).as_posix(): path.read_bytes() for path in found}
    chosen = {n for n, text in sources.items() if "kernel" in n or b"jit" in text}
    for name in tuple(chosen):
        for module, names in _IMPORT.findall(sources[name]):
            if _CONSTANT.search(names):
                chosen.add(f"{module.decode().replace('.', '/')}.py")
    digest = blake2b(digest_size=8)
    for name in sorted(chosen & sources.keys()):
        digest.update(name.encode() + b"\0" + sources[name] + b"\0")
    return digest.hexdigest()
