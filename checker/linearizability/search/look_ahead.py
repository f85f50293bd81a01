"""Use later answers to prune the search, for models whose state is a single value.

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
class _PendingReads:
    """The operations that saw a given value, and whose completion the search has not reached yet.

    ``in_flight`` is a bitmask of those whose invocation it has reached; ``future`` counts the rest.
    """

    future: int = 0
    in_flight: int = 0


class LookAhead:
    """Tracks which values later answers depend on, so that the search can skip dead ends."""

    def __init__(self, ops: Sequence[Op], model: ValueModel) -> None:
        """Prepare for a search; ``ops`` must include every operation that the search will meet."""
        writers = Counter(model.installs(op.call, answer_of(op)) for op in ops)
        writers[model.initial] += 1
        self._model = model
        self._values_read = {model.needs(op.call, answer_of(op)) for op in ops}
        self._pending_reads: dict[Hashable, _PendingReads] = {}
        for op in ops:
            value = self._value_read(op)
            if value is not None and writers[value] == 1:
                self._pending_reads.setdefault(value, _PendingReads()).future += 1
        self.unread_writes = 0
        """A bitmask of the writes in flight whose value no operation reads or expects."""

    def record_invocation(self, op: Op, bit: int) -> None:
        """Note the invocation of an op that will be answered.

        ``bit`` is a power of two that represents ``op`` in the search's bitmasks until it returns.
        """
        reads = self._pending_reads.get(self._value_read(op))
        if reads is not None:
            reads.future -= 1
            reads.in_flight |= bit
        if (
            self.is_blind(op)
            and self._model.installs(op.call, answer_of(op)) not in self._values_read
        ):
            self.unread_writes |= bit

    def record_return(self, op: Op, bit: int) -> None:
        """Note that ``op`` completed, which frees the ``bit`` that stood for it."""
        reads = self._pending_reads.get(self._value_read(op))
        if reads is not None:
            reads.in_flight &= ~bit
        self.unread_writes &= ~bit

    def is_dead_end(self, value: Hashable, linearized: int) -> bool:
        """Return whether overwriting the current value now would make some answer impossible.

        ``value`` is the current value. ``linearized`` is a bitmask of the ops in flight that have
        already taken effect.
        """
        reads = self._pending_reads.get(value)
        return reads is not None and (reads.future > 0 or bool(reads.in_flight & ~linearized))

    def is_blind(self, op: Op) -> bool:
        """Return whether ``op`` overwrites the value unconditionally, as a plain write does."""
        answer = answer_of(op)
        return (
            self._model.needs(op.call, answer) is None
            and self._model.installs(op.call, answer) is not None
        )

    def _value_read(self, op: Op) -> Hashable:
        return self._model.needs(op.call, op.outcome) if isinstance(op.outcome, Ok) else None
