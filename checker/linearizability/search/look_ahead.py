"""Use later answers to prune the search: for single values, and for lists and queues.

Two facts spare the search most of its work where values are unique:

1. A value that only one operation installs does not come back.  So a configuration is dead if it
   overwrites that value while an answered operation still has to see it.
2. A write whose value no operation saw is harmless right before another write, which overwrites it
   at once. So whenever a write is linearized, all such unseen writes in flight are linearized just
   before it. This loses no linearization, because no read can come between an unseen write and the
   next write anyway.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Sequence
from dataclasses import dataclass

from hearsay.checker.model import ValueModel
from hearsay.histories.call import Ok
from hearsay.histories.op import Op, answer_of


@dataclass(slots=True)
class _Demand:
    """The operations that saw a given value, and whose completion the search has not reached yet.

    ``open`` is a bitmask of those whose invocation it has reached; ``to_come`` counts the rest.
    """

    to_come: int = 0
    open: int = 0


class LookAhead:
    """Tracks which values later answers depend on, so that the search can skip dead ends."""

    def __init__(self, ops: Sequence[Op], model: ValueModel) -> None:
        """Prepare for a search; ``ops`` must include every operation that the search will meet."""
        installers = Counter(model.installs(op.call, answer_of(op)) for op in ops)
        installers[model.initial] += 1
        self._model = model
        self._wanted = {model.needs(op.call, answer_of(op)) for op in ops}
        self._demands: dict[Hashable, _Demand] = {}
        for op in ops:
            value = self._found(op)
            if value is not None and installers[value] == 1:
                self._demands.setdefault(value, _Demand()).to_come += 1
        self.hidden = 0
        """A bitmask of the writes in flight whose value no operation reads or expects."""

    def record_invocation(self, op: Op, bit: int) -> None:
        """Note the invocation of an op that will be answered.

        ``bit`` is a power of two that represents ``op`` in the search's bitmasks until it returns.
        """
        demand = self._demands.get(self._found(op))
        if demand is not None:
            demand.to_come -= 1
            demand.open |= bit
        if self.is_blind(op) and self._model.installs(op.call, answer_of(op)) not in self._wanted:
            self.hidden |= bit

    def record_return(self, op: Op, bit: int) -> None:
        """Note that ``op`` completed, which frees the ``bit`` that stood for it."""
        demand = self._demands.get(self._found(op))
        if demand is not None:
            demand.open &= ~bit
        self.hidden &= ~bit

    def is_dead(self, left: Hashable, linearized: int) -> bool:
        """Return whether overwriting the current value now would make some answer impossible.

        ``left`` is the current value. ``linearized`` is a bitmask of the ops in flight that have
        already taken effect.
        """
        demand = self._demands.get(left)
        return demand is not None and (demand.to_come > 0 or bool(demand.open & ~linearized))

    def is_blind(self, op: Op) -> bool:
        """Return whether ``op`` overwrites the value unconditionally, as a plain write does."""
        answer = answer_of(op)
        return (
            self._model.needs(op.call, answer) is None
            and self._model.installs(op.call, answer) is not None
        )

    def _found(self, op: Op) -> Hashable:
        return self._model.needs(op.call, op.outcome) if isinstance(op.outcome, Ok) else None
