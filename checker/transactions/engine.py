"""Choose whether kernels run as plain Python or compiled."""

from __future__ import annotations

from functools import cache
from types import SimpleNamespace
from typing import Any, Final

from hearsay.checker.transactions import kernels
from hearsay.checker.transactions.cycles import graph_kernels
from hearsay.checker.transactions.inference import list_kernels, register_kernels
from hearsay.checker.transactions.polygraph import execution_kernels, visibility_kernels
from hearsay.checker.transactions.polygraph import kernels as polygraph_kernels

COMPILED_FROM: Final = 200_000
"""Kernels are run compiled if they will visit at least this many array elements.

Below that, plain Python finishes in less time than numba needs to start.
"""

_PLAIN: Final = SimpleNamespace(
    **{
        **vars(kernels),
        **vars(list_kernels),
        **vars(register_kernels),
        **vars(graph_kernels),
        **vars(polygraph_kernels),
        **vars(execution_kernels),
        **vars(visibility_kernels),
    }
)


def engine(steps: int) -> Any:
    """Return a namespace with all kernels: compiled for a large job, plain Python for a small one.

    Once the compiled kernels are loaded, they are used for small jobs too.

    Args:
        steps: The size of the job: roughly how many array elements the kernels will visit.
    """
    if steps < COMPILED_FROM and not _compiled.cache_info().currsize:
        return _PLAIN
    return _compiled()


@cache
def _compiled() -> Any:
    from hearsay.checker.transactions import compiled  # noqa: PLC0415  numba takes long to import

    return compiled
