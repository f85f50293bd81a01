"""Compile JIT functions with numba, but only when that pays, and share the machine code safely.

Compiling a JIT function takes up to ten seconds, far longer than most checks. So a JIT function
that is not in the cache (see ``hearsay.base.jit_cache``) is interpreted, as the Python function
that it is, until it has done enough work to deserve the compiler. The results are the same either
way.

Numba has no public means for this, so pyproject.toml admits only one of its minor versions. If the
private ones are missing all the same, every process compiles each JIT function at its first call.
"""

from __future__ import annotations

import fcntl
import pickle
import select
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cache
from pathlib import Path
from types import FrameType, FunctionType
from typing import IO, Any, Final, TypeVar, cast

import numpy as np

from hearsay.base import jit_cache
from hearsay.base.files import write_atomically
from hearsay.base.jit_settings import local_settings_hidden
from hearsay.base.wall_clock import deadlines_suspended, monotonic_seconds

with local_settings_hidden():
    from numba import config, njit
    from numba.core.caching import NullCache
    from numba.core.compiler import CompileResult
    from numba.core.compiler_lock import global_compiler_lock
    from numba.core.dispatcher import Dispatcher
    from numba.core.registry import CPUDispatcher
    from numba.core.serialize import dumps

    from hearsay.base.jit_fingerprint import fingerprint

_Function = TypeVar("_Function", bound=Callable[..., Any])

INTERPRETED_LINES_MAX = 2_000_000
"""A JIT function is compiled once this many of its lines were interpreted: about a second."""

_BYTES_PER_LINE: Final = 1_000
"""Copying so many bytes of a JIT function's arguments counts as interpreting one line."""
_LINES_PER_CALL: Final = 1_000
"""Beginning to interpret a JIT function counts as so many lines."""
_INTERPRETED_MARKER: Final = "__plain__"
"""A global name that only interpreted JIT functions have."""
_LOCK_TIMEOUT_S: Final = 60.0
"""How long to wait for another process that compiles the same JIT function.

It may have been stopped.
"""
_NUMBA_INTERNALS: Final = (
    (CPUDispatcher, "_compile_for_args"),
    (CompileResult, "_reduce"),
    (CompileResult, "_rebuild"),
)
"""The private methods of numba that the classes below override or call."""


def lazy_jit(function: _Function, **options: Any) -> _Function:
    """Return ``function`` as a cached JIT function; ``options`` are those of ``numba.njit``."""
    if vars(config)["DISABLE_JIT"]:
        return function
    if not all(hasattr(owner, name) for owner, name in _NUMBA_INTERNALS):
        return cast("_Function", njit(**options)(function))
    dispatcher = _JitDispatcher(function, targetoptions={"nopython": True, **options})
    dispatcher.enable_caching()
    return cast("_Function", dispatcher)


def callee_jit(function: _Function, **options: Any) -> _Function:
    """Return ``function`` for JIT functions to call; Python cannot, which halves compile time."""
    options |= {"no_cpython_wrapper": True, "no_cfunc_wrapper": True}
    return cast("_Function", njit(**options)(function))


class _LineLimitExceeded(Exception):
    """A JIT function has been interpreted for ``INTERPRETED_LINES_MAX`` lines."""


class _JitDispatcher(cast("Any", CPUDispatcher)):  # type: ignore[misc]
    lines = 0
    """How many lines have been interpreted."""
    _cache: NullCache

    def enable_caching(self) -> None:
        if folder := jit_cache.cache_dir():
            self._cache = _Cache(self, folder)

    def _compile_for_args(self, *args: Any) -> Any:
        """Return what to call with ``args``; numba asks if it has no machine code for them yet."""
        if self.lines < INTERPRETED_LINES_MAX and not self._is_cached(
            tuple(map(self.typeof_pyval, args))
        ):
            return self._interpret
        return super()._compile_for_args(*args)

    def _interpret(self, *args: Any) -> Any:
        """Run as plain Python. If that takes too long, undo it and run compiled."""
        arrays = list(_writable_arrays(args))
        lines = self.lines + _LINES_PER_CALL + sum(a.nbytes for a in arrays) // _BYTES_PER_LINE
        backups = (
            [(array, array.copy()) for array in arrays] if lines < INTERPRETED_LINES_MAX else []
        )

        def count(*_: object) -> Any:
            nonlocal lines
            lines += 1
            if lines > INTERPRETED_LINES_MAX:
                raise _LineLimitExceeded
            return count

        def enter(frame: FrameType, *_: object) -> Any:
            # Finalizers and signal handlers run in between, and must not be interrupted.
            return count if _INTERPRETED_MARKER in frame.f_globals else None

        function = _interpreted_copy(self.py_func)
        tracer = sys.gettrace()
        # Machine integers wrap around, where numpy warns and Python's own do not fit.
        with np.errstate(over="ignore"), suppress(_LineLimitExceeded, OverflowError):
            sys.settrace(enter)
            try:
                result = function(*args)
            finally:
                sys.settrace(tracer)
            self.lines = lines
            return _to_python_scalars(result)
        self.lines = INTERPRETED_LINES_MAX
        for array, content in backups:
            array[...] = content
        return self(*args)

    def compile(self, signature: Any) -> Any:
        if signature in self.overloads or self._is_cached(signature):
            with global_compiler_lock, local_settings_hidden():  # A broken file is compiled again.
                return super().compile(signature)
        with global_compiler_lock, deadlines_suspended():
            while jit_cache.pre_compile_hooks:
                jit_cache.pre_compile_hooks.pop()()
            with self._compile_lock(signature), local_settings_hidden():
                return super().compile(signature)

    def _is_cached(self, signature: Any) -> bool:
        return isinstance(self._cache, _Cache) and self._cache.file(signature).exists()

    @contextmanager
    def _compile_lock(self, signature: Any) -> Iterator[None]:
        """Keep other processes from compiling the same; they will find it in the cache."""
        deadline_s = monotonic_seconds() + _LOCK_TIMEOUT_S
        with ExitStack() as held:
            # The lock only saves work, so we can do without it.
            with suppress(OSError):
                if isinstance(self._cache, _Cache):
                    path = self._cache.file(signature).with_suffix(".lock")
                    lock = held.enter_context(path.open("w"))
                    while not _try_lock(lock) and monotonic_seconds() < deadline_s:
                        select.select([], [], [], 0.05)  # This is a sleep of 50 ms.
            yield


def _try_lock(file: IO[str]) -> bool:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


class _Cache(NullCache):
    """Stores each compiled version of a function in a file that is named after its fingerprint.

    Numba's own cache numbers its files and lists them in an index. It can mix them up if two
    processes write at once, or if one is killed while it writes.
    """

    def __init__(self, function: _JitDispatcher, folder: Path) -> None:
        self._function = function
        self._folder = folder

    def file(self, signature: Any) -> Path:
        module = self._function.py_func.__module__.rpartition(".")[2]
        name = f"{module}.{self._function.__name__}-{fingerprint(self._function, signature)}"
        return self._folder / f"{name}.nbc"

    def load_overload(self, sig: Any, target_context: Any) -> Any:
        try:
            stored = pickle.loads(self.file(sig).read_bytes())  # noqa: S301  We wrote it.
        except (OSError, EOFError, pickle.UnpicklingError):  # It is missing, or was cut short.
            return None
        target_context.refresh()
        return cast("Any", CompileResult)._rebuild(target_context, *stored)  # noqa: SLF001

    def save_overload(self, sig: Any, cres: Any) -> None:
        # Such code holds addresses, which mean nothing in another process.
        if not cres.library.has_dynamic_globals:
            with suppress(OSError):  # The disk is full, say; the next process compiles again.
                write_atomically(self.file(sig), cast("Any", dumps)(cres._reduce()))  # noqa: SLF001


def _writable_arrays(value: object) -> Iterator[np.ndarray[Any, Any]]:
    if isinstance(value, np.ndarray) and value.flags.writeable:
        yield value
    elif isinstance(value, tuple):
        for item in value:
            yield from _writable_arrays(item)


def _to_python_scalars(result: object) -> object:
    """Replace numpy's numbers by Python's, which JIT functions return."""
    if type(result) is tuple:
        return tuple(map(_to_python_scalars, result))
    return result.item() if isinstance(result, np.generic) else result


@cache
def _interpreted_copy(function: FunctionType) -> FunctionType:
    """Return a copy of ``function`` that calls other JIT functions as plain Python, too."""
    names = {**function.__globals__, _INTERPRETED_MARKER: True}
    for name in function.__code__.co_names:
        if isinstance(callee := names.get(name), Dispatcher):
            names[name] = _interpreted_copy(callee.py_func)
    return FunctionType(function.__code__, names, argdefs=function.__defaults__)
