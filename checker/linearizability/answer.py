"""The three answers that an engine can give about one object's operations: yes, no, undecided."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, TypeAlias, TypeVar

from hearsay.checker.causes import Cause

if TYPE_CHECKING:
    from hearsay.histories.columns import Int64s


@dataclass(frozen=True, slots=True)
class Linearizable:
    """The operations have a linearization.

    Attributes:
        order: Computes one linearization when it is called: every answered operation, and the
            indeterminate ones that it assumes to have happened. Searches identify operations by
            ``Op.index``, and record an order only if run with ``traced=True`` (else it is empty);
            near-linear algorithms identify them by their row in ``Columns``.
        configurations: Number of configurations that a search explored.
    """

    order: Callable[[], Int64s]
    configurations: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class NotLinearizable:
    """The operations have no linearization.

    Each engine adds its own proof in a subclass: ``SearchCounterexample`` for the searches,
    ``PatternCounterexample`` for the near-linear algorithms.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class Undecided:
    """The engine gave up, or it cannot check such a history.

    Attributes:
        reason: A sentence that says why the engine cannot check the history.
        cause: The budget that ran out, if one did.
        op_index: The index (or row) of the operation at whose completion the search gave up.
        configurations: Number of configurations that the search had explored by then.
    """

    reason: str = ""
    cause: Cause = Cause.INCOMPLETE_EVIDENCE
    op_index: int = -1
    configurations: int = 0


Proof = TypeVar("Proof", bound=NotLinearizable)
Answer: TypeAlias = Linearizable | Proof | Undecided
