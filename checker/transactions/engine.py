"""Choose whether kernels run as plain Python or compiled."""

from __future__ import annotations

from functools import cache
from types import FunctionType, SimpleNamespace
from typing import Any, Final

from hearsay.checker.transactions import kernels
from hearsay.checker.transactions.cycles import graph_kernels
from hearsay.checker.transactions.inference import list_kernels, register_kernels
from hearsay.checker.transactions.polygraph import kernels as polygraph_kernels
from hearsay.checker.transactions.polygraph import order_jit, visibility_kernels

COMPILE_STEPS_MIN: Final = 200_000
"""Kernels are run compiled if they will visit at least this many array elements.

Below that, plain Python finishes in less time than numba needs to start.
"""

_JIT_FUNCTIONS: Final = {
    name: function
    for module in (
        kernels,
        list_kernels,
        register_kernels,
        graph_kernels,
        polygraph_kernels,
        order_jit,
        visibility_kernels,
    )
    for name, function in vars(module).items()
    if isinstance(function, FunctionType) and function.__module__ == module.__name__
}
_INTERPRETED: Final = SimpleNamespace(**_JIT_FUNCTIONS)


def jit_functions(steps: int) -> Any:
    """Return a namespace with all kernels: compiled for a large job, plain Python for a small one.

    Once the compiled kernels are loaded, they are used for small jobs too.

    Args:
        steps: The size of the job: roughly how many array elements the kernels will visit.
    """
    if steps < COMPILE_STEPS_MIN and not _compiled.cache_info().currsize:
        return _INTERPRETED
    return _compiled()


@cache
def _compiled() -> Any:
    from hearsay.checker.kernels.jit import jit  # noqa: PLC0415  numba takes long to import

    return SimpleNamespace(**{name: jit(plain) for name, plain in _JIT_FUNCTIONS.items()})
