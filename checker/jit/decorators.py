"""Decorators that compile JIT functions with numba.

A function that only other JIT functions call is *inner*.  It needs no entry points for Python and
C, and no entry of its own in the cache, since it is compiled into its callers.  Leaving these out
halves the compile time.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, ParamSpec, TypeVar

from hearsay.base.jit import callee_jit, lazy_jit

_Args = ParamSpec("_Args")
_Result = TypeVar("_Result")

_CACHED: Any = {"nogil": True, "no_cfunc_wrapper": True}
_NO_REFCOUNT: Any = {"_nrt": False}
"""Numba options that turn reference counting off.

They are private to numba, so test_jit.py checks that they still work and are still needed.
"""


def jit(function: Callable[_Args, _Result]) -> Callable[_Args, _Result]:
    """Compile a JIT function once that pays, and cache it.

    Unlike ``noalloc_jit``, allow allocation.
    """
    return lazy_jit(function, **_CACHED)


def inner_jit(function: Callable[_Args, _Result]) -> Callable[_Args, _Result]:
    """Compile a function that only other JIT functions call.  It may allocate memory."""
    return callee_jit(function, nogil=True)


def noalloc_jit(function: Callable[_Args, _Result]) -> Callable[_Args, _Result]:
    """Compile and cache a JIT function with reference counting off; it must not allocate memory.

    With reference counting, each access to an array in a tuple updates a count, which took nine
    tenths of the run time.
    """
    return lazy_jit(function, **_CACHED, **_NO_REFCOUNT)


def noalloc_inner_jit(function: Callable[_Args, _Result]) -> Callable[_Args, _Result]:
    """Compile a JIT function's helper with reference counting off; it must not allocate memory."""
    return callee_jit(function, nogil=True, **_NO_REFCOUNT)
