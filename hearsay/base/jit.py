"""Compile JIT functions with numba. Import this module late, because numba is slow to import.

Numba compiles a function at its first call, and caches the machine code. This module adds what
numba lacks: a safe folder for that cache, a lock between processes, a checksum, and a message for
the user.

JIT functions must not call ``np.sort``, ``np.unique`` or ``np.searchsorted``. Numba names their
code by a counter of the process, so two cached functions can get each other's code.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack, chdir, nullcontext, suppress
from contextvars import ContextVar
from functools import cache, wraps
from threading import RLock
from typing import Any, Final, cast

from hearsay.base.jit_cache import cache_dir, cache_lock, intact_cache
from hearsay.base.wall_clock import deadlines_suspended


def _local_settings_hidden() -> AbstractContextManager[None]:
    """Return a context in which numba finds no ``.numba_config.yaml``.

    Numba reads that file when it is imported and whenever it compiles. Some settings name files to
    overwrite, and the current folder may be a download.
    """
    return chdir("/") if os.path.lexists(".numba_config.yaml") else nullcontext()


with deadlines_suspended(), _local_settings_hidden():
    import numba
    from numba.core import event
    from numba.extending import register_jitable


_MESSAGE: Final = (
    "This history is large or hard, so Hearsay compiles a faster checker. That takes up to a"
    " minute, and does not count towards any time limit. The result %s."
)
_OPTIONS: Final[dict[str, Any]] = {"nogil": True, "no_cfunc_wrapper": True}
_FOLDER: Final = cache_dir()
_IN_OUR_CALL: Final = ContextVar("in a JIT function", default=False)
"""Numba also notifies our listeners of functions that the user's own program compiles."""


def jit[**Args, Result](function: Callable[Args, Result]) -> Callable[Args, Result]:
    """Return ``function`` as a JIT function for Python to call; it releases the GIL."""
    uncached = numba.njit(**_OPTIONS)(function)
    compiled = _cached(function) or uncached

    @wraps(function)
    def call(*args: Args.args, **kwargs: Args.kwargs) -> Result:
        nonlocal compiled
        token = _IN_OUR_CALL.set(True)
        try:
            return cast("Result", compiled(*args, **kwargs))
        except OSError:  # The cache cannot be repaired, or its disk is full.
            compiled = uncached
            # ``_Guard`` would touch the cache and fail again, so switch it off. It also stops the
            # time limits and hides numba's settings, which must then be done here.
            _IN_OUR_CALL.set(False)
            with deadlines_suspended(), _local_settings_hidden():
                return cast("Result", compiled(*args, **kwargs))
        finally:
            _IN_OUR_CALL.reset(token)

    return call


def inner_jit[**Args, Result](function: Callable[Args, Result]) -> Callable[Args, Result]:
    """Let JIT functions call ``function``, which must not allocate arrays.

    It gets no entry points for Python and C, which halves the time to compile. Nor does it count
    references to arrays, which would take nine tenths of the time of a search.
    """
    with _local_settings_hidden():
        cast("Any", register_jitable)(_nrt=False, **_OPTIONS)(function)
    return function


def _cached(function: Callable[..., Any]) -> Any:
    """Return ``function`` as compiled with a cache in our folder; None if that cannot be used."""
    config: Any = numba.config
    if _FOLDER is None or config.DISABLE_JIT:
        return None
    # Numba reads this setting only now, so the user's own JIT functions keep their cache.
    theirs, config.CACHE_DIR = config.CACHE_DIR, str(_FOLDER)
    try:
        with suppress(RuntimeError):  # Numba cannot write to any folder.
            compiled: Any = numba.njit(cache=True, **_OPTIONS)(function)
            # If numba fell back on a folder of its own, it would overlook edits of other files.
            if compiled.stats.cache_path.startswith(config.CACHE_DIR):
                return compiled
        return None
    finally:
        config.CACHE_DIR = theirs


class _Guard(event.Listener):
    """Protects the cache while numba loads, compiles or saves one of our functions.

    For that time it locks and verifies the cache, and stops the clock of all time limits.
    """

    def __init__(self) -> None:
        self._lock = RLock()
        self._entered: list[ExitStack] = []

    def on_start(self, _: Any) -> None:
        with ExitStack() as contexts:
            contexts.enter_context(self._lock)
            if _IN_OUR_CALL.get() and not self._entered:  # These events nest.
                contexts.enter_context(deadlines_suspended())
                contexts.enter_context(cache_lock(_FOLDER))
                contexts.enter_context(intact_cache(_FOLDER))
                contexts.enter_context(_local_settings_hidden())
            self._entered.append(contexts.pop_all())

    def on_end(self, _: Any) -> None:
        self._entered.pop().close()


class _Announcer(event.Listener):
    """Tells the user when numba first compiles a function that it did not find in the cache."""

    def on_start(self, _: Any) -> None:
        if _IN_OUR_CALL.get():
            _announce()

    def on_end(self, _: Any) -> None:
        """Do nothing."""


@cache
def _announce() -> None:
    kept = f"is kept in {_FOLDER}" if _FOLDER else "cannot be kept: see 'hearsay docs performance'"
    logging.getLogger("hearsay").warning(_MESSAGE, kept)


event.register("numba:compiler_lock", _Guard())  # type: ignore[no-untyped-call]
event.register("numba:compile", _Announcer())  # type: ignore[no-untyped-call]
