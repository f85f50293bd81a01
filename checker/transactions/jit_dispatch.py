"""Choose whether JIT functions run as plain Python or compiled."""

from __future__ import annotations

from functools import cache
from types import FunctionType, SimpleNamespace
from typing import Any, Final

from hearsay.checker.transactions import common_jit
from hearsay.checker.transactions.cycles import graph_jit
from hearsay.checker.transactions.inference import lists_jit, registers_jit
from hearsay.checker.transactions.polygraph import deduction_jit, order_jit, visibility_jit

COMPILE_STEPS_MIN: Final = 200_000
"""JIT functions are run compiled if they will visit at least this many array elements.

Below that, plain Python finishes in less time than numba needs to start.
"""

_JIT_FUNCTIONS: Final = {
    name: function
    for module in (
        common_jit,
        lists_jit,
        registers_jit,
        graph_jit,
        deduction_jit,
        order_jit,
        visibility_jit,
    )
    for name, function in vars(module).items()
    if isinstance(function, FunctionType) and function.__module__ == module.__name__
}
_INTERPRETED: Final = SimpleNamespace(**_JIT_FUNCTIONS)


def jit_functions(steps: int) -> Any:
    """Return all JIT functions: compiled for a large job, plain Python for a small one.

    Once the compiled ones are loaded, they are used for small jobs too.

    Args:
        steps: The size of the job: roughly how many array elements the JIT functions will visit.
    """
    if steps < COMPILE_STEPS_MIN and not _compiled.cache_info().currsize:
        return _INTERPRETED
    return _compiled()


@cache
def _compiled() -> Any:
    from hearsay.base.jit import jit  # noqa: PLC0415  numba takes long to import

    return SimpleNamespace(**{name: jit(plain) for name, plain in _JIT_FUNCTIONS.items()})
