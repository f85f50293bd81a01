"""Decorators that compile kernels with numba.

A function that only other kernels call is *inner*.  It needs no entry points for Python and C,
and no place of its own in the cache, since it is compiled into its callers.  Leaving these out
halves the compile time.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, ParamSpec, TypeVar

from hearsay.base.compiler import inner_kernel, kernel

_Args = ParamSpec("_Args")
_Answer = TypeVar("_Answer")

_CACHED: Any = {"nogil": True, "no_cfunc_wrapper": True}
_BARE: Any = {"_nrt": False}
"""Numba options that turn reference counting off.

They are private to numba, so test_kernels.py checks that they still work and are still needed.
"""


def jit(function: Callable[_Args, _Answer]) -> Callable[_Args, _Answer]:
    """Compile a kernel once that pays, and cache it.  Unlike ``bare_jit``, allow allocation."""
    return kernel(function, **_CACHED)


def inner_jit(function: Callable[_Args, _Answer]) -> Callable[_Args, _Answer]:
    """Compile a function that only other kernels call.  It may allocate memory."""
    return inner_kernel(function, nogil=True)


def bare_jit(function: Callable[_Args, _Answer]) -> Callable[_Args, _Answer]:
    """Compile and cache a kernel with reference counting off; it must not allocate memory.

    With reference counting, each access to an array in a tuple updates a count, which took nine
    tenths of the run time.
    """
    return kernel(function, **_CACHED, **_BARE)


def bare_inner_jit(function: Callable[_Args, _Answer]) -> Callable[_Args, _Answer]:
    """Compile a kernel's helper with reference counting off; it must not allocate memory."""
    return inner_kernel(function, nogil=True, **_BARE)
