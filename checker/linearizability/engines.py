"""Choose between the two searches: plain Python for small histories, numba for large ones."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from hearsay.checker.base import Budget
from hearsay.checker.causes import Cause
from hearsay.checker.linearizability.answer import Answer, Undecided
from hearsay.checker.linearizability.search.ordered_look_ahead import with_look_ahead
from hearsay.checker.linearizability.search.search import SearchCounterexample, search
from hearsay.checker.model import Model, State
from hearsay.histories.op import Op

if TYPE_CHECKING:
    from hearsay.checker.linearizability.search.compiled.search import Refuter
    from hearsay.histories.columns import Columns

SEARCH: Final = "search"
WINDOW: Final = "windowed search"
NEAR_LINEAR: Final = "near-linear algorithm"

SMALL_OPS_MAX: Final = 500
"""Histories of up to this many operations are first searched for a linearization in Python.

That may take less time than importing numba.  On longer histories, the compiled search is a hundred
times as fast.
"""

TINY_OPS_MAX: Final = 20
"""Histories of up to this many ops are searched in Python even if numba is already imported.

On so few ops, plain Python is faster than the compiled search.
"""

SMALL_STATES_MAX: Final = 20_000
"""The limit on configurations for a first try at each key that needs the compiled search.

Undecided keys get the full budget only after every key has had its first try, so that one hard key
cannot starve the others.
"""

EASY_STATES_MAX: Final = 2_000
"""The search in Python gives up after this many configurations.  The key then counts as *hard*,
and is left to the compiled algorithms."""


def run_search(
    ops: Sequence[Op],
    model: Model[State],
    budget: Budget,
    *,
    traced: bool = False,
    looks_ahead: bool = True,
    columns: Callable[[], Columns] | None = None,
    small_ops_max: int | None = None,
) -> tuple[Answer[SearchCounterexample], str]:
    """Search with the engine that is likely to finish first; return its answer and its name.

    The arguments are those of ``search``, plus two. ``columns`` is a callback that returns ``ops``
    as ``Columns``, so that the caller can cache them. The search in Python goes first if there are
    at most ``small_ops_max`` operations, by default ``SMALL_OPS_MAX``.
    """
    if looks_ahead:
        model = with_look_ahead(model, ops)
    if len(ops) <= (SMALL_OPS_MAX if small_ops_max is None else small_ops_max):
        small = replace(budget, states_max=min(budget.states_max, EASY_STATES_MAX))
        answer = search(ops, model, small, traced=traced, looks_ahead=looks_ahead)
        if not isinstance(answer, Undecided) or answer.cause is not Cause.MEMORY_LIMIT:
            return answer, SEARCH
        if budget.states_max <= EASY_STATES_MAX:
            return answer, SEARCH
    # Imported late: numba takes half a second to load, and small histories rarely need it.
    from hearsay.checker.linearizability.search.compiled.search import search_compiled  # noqa: PLC0415

    op_columns = None if columns is None else columns()
    answer = search_compiled(
        ops, model, budget, traced=traced, looks_ahead=looks_ahead, columns=op_columns
    )
    return answer, WINDOW


def make_refuter(ops: Sequence[Op], model: Model[State]) -> Refuter[State]:
    """Return a ``Refuter``, which checks subsets of ``ops`` for violations.

    The first call may be slow, because it imports numba.
    """
    from hearsay.checker.linearizability.search.compiled.search import Refuter  # noqa: PLC0415

    return Refuter(ops, model)
