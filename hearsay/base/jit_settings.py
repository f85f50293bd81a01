"""Keep numba from taking settings from the current folder, which may be a download."""

from __future__ import annotations

from contextlib import AbstractContextManager, chdir, nullcontext
from os.path import lexists


def local_settings_hidden() -> AbstractContextManager[None]:
    """Return a context in which numba finds no ``.numba_config.yaml``.

    Numba reads that file when it is imported and whenever it compiles, and has no option against
    it.  Some settings name files to overwrite.  All threads share the current folder, so we leave
    it only if it has such a file.
    """
    return chdir("/") if lexists(".numba_config.yaml") else nullcontext()
