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
from typing import Any, Final

from hearsay.base.names import Nanos
from hearsay.checker.base import Inconsistent, Model, ValueModel
from hearsay.checker.models.queues import Queue, QueueState
from hearsay.checker.models.sequences import AppendList, ListState
from hearsay.histories.call import Call, Dequeue, Enqueue, Failed, Ok, Read
from hearsay.histories.op import FOREVER, Op, answer_of
from hearsay.histories.values import identity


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


# --------------------------------------------------------------------------------------
# Prune the search for a list's or queue's linearization, using the order in later answers.
#
# After n concurrent appends or enqueues, a list or queue can be in n! states, one per permutation,
# and these states never merge again. But a later answer reveals the order, and a state that
# contradicts it is a dead end already.

_HOPELESS: Final = Inconsistent("this step contradicts a later answer")
_ALWAYS: Final = Nanos(-(2**63))


def with_look_ahead(model: Model[Any], ops: Sequence[Op]) -> Model[Any]:
    """Return a variant of the model that also refuses a step if a later answer rules it out.

    This changes no verdict, provided that ``ops`` are all operations of the object.  A model
    that is neither a list nor a queue is returned as it is.
    """
    if type(model) is AppendList:
        return _LookAheadList(ops)
    if type(model) is Queue:
        return _LookAheadQueue(ops)
    return model


class _LookAheadList(AppendList):
    """A list model that refuses appends in an order that some read will contradict.

    If the longest list ever read is [1, 2], the first append must be 1 and the second must be 2,
    because a list only grows. After that, any append is allowed.
    """

    def __init__(self, ops: Sequence[Op]) -> None:
        answers = (
            op.outcome.values[0]
            for op in ops
            if isinstance(op.call, Read) and isinstance(op.outcome, Ok)
        )
        lists = (answer for answer in answers if isinstance(answer, tuple))
        longest = max(lists, key=len, default=())
        self._longest: ListState = tuple(identity(element) for element in longest)

    def step(self, state: ListState, call: Call, outcome: Ok | None) -> ListState | Inconsistent:
        after = super().step(state, call, outcome)
        if isinstance(after, Inconsistent) or len(after) == len(state):
            return after
        at = len(state)
        return _HOPELESS if at < len(self._longest) and self._longest[at] != after[at] else after


class _LookAheadQueue(Queue):
    """A queue that refuses steps that contradict the dequeues in the history.

    It has two rules. Element A cannot be enqueued behind B if A was dequeued before B. And an
    indeterminate dequeue cannot take an element that an answered dequeue returned. Both rules apply
    only to elements that were enqueued once and returned at most once.
    """

    def __init__(self, ops: Sequence[Op]) -> None:
        put = Counter(
            identity(op.call.element)
            for op in ops
            if isinstance(op.call, Enqueue) and not isinstance(op.outcome, Failed)
        )
        takings: dict[Hashable, list[Op]] = {}
        unseen = [Nanos(FOREVER)]
        for op in ops:
            if isinstance(op.call, Dequeue) and isinstance(op.outcome, Ok):
                for element in op.outcome.values:
                    takings.setdefault(identity(element), []).append(op)
            elif isinstance(op.call, Dequeue) and not isinstance(op.outcome, Failed):
                unseen.append(op.invoked)
        self._out_from: dict[Hashable, Nanos] = {}
        """Maps each element to a time before which it was certainly not dequeued."""
        self._out_by: dict[Hashable, Nanos] = {}
        """The time by which each element had been dequeued, if an answered dequeue returned it."""
        for name, times in put.items():
            seen = takings.get(name, ())
            if times == 1 and len(seen) == 1:
                self._out_from[name] = seen[0].invoked
                self._out_by[name] = seen[0].completed
            elif times == 1 and not seen:
                self._out_from[name] = min(unseen)

    def step(self, state: QueueState, call: Call, outcome: Ok | None) -> QueueState | Inconsistent:
        if isinstance(call, Dequeue) and outcome is None and state and state[0] in self._out_by:
            return _HOPELESS
        after = super().step(state, call, outcome)
        if isinstance(call, Enqueue):
            latest = self._out_by.get(identity(call.element), FOREVER)
            if any(self._out_from.get(element, _ALWAYS) > latest for element in state):
                return _HOPELESS
        return after
