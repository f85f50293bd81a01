"""Choose whether JIT functions run as plain Python or compiled."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any, Final

COMPILE_STEPS_MIN: Final = 3_000_000
"""A job of this many steps runs compiled. Plain Python takes about a microsecond for a step.

The stock workloads stay below this number for 45 s at 400 calls a second.
"""

_unregistered_helpers: Final[set[Callable[..., object]]] = set()


def sized[Function: Callable[..., object]](function: Function, work: int) -> Function:
    """Return a JIT function: compiled for a large job, and as plain Python for a small one.

    Once the compiler is loaded, it is used for small jobs too.

    Args:
        function: A function of a module ``*_jit``.
        work: Roughly how many array elements the whole job visits, of which this call may be a
            part. A search cannot know that, and goes by how many it has visited so far.
    """
    if work < COMPILE_STEPS_MIN and not _compiled.cache_info().currsize:
        return function
    compiled: Function = _compiled(function)
    return compiled


def jit_helper[Function: Callable[..., object]](function: Function) -> Function:
    """Let JIT functions call ``function``, which must not allocate or return arrays."""
    _unregistered_helpers.add(function)
    return function


@cache
def _compiled(function: Callable[..., object]) -> Any:
    from hearsay.base.jit import inner_jit, jit  # noqa: PLC0415  numba takes long to import

    for helper in tuple(_unregistered_helpers):
        inner_jit(helper)
        _unregistered_helpers.discard(helper)  # Only now, as another thread may need it too.
    return jit(function)
