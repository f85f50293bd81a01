"""Prune the search for a list's or queue's linearization, using the order in later answers.

After n concurrent appends or enqueues, a list or queue can be in n! states, one per permutation,
and these states never merge again. But a later answer reveals the order, and a state that
contradicts it is a dead end already.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Sequence
from typing import Any, Final

from hearsay.base.units import Nanos
from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.checker.models.queues import Queue, QueueState
from hearsay.checker.models.sequences import AppendList, ListState
from hearsay.histories.calls.call import Call, Dequeue, Enqueue, Failed, Ok, Read
from hearsay.histories.calls.values import value_key
from hearsay.histories.op import FOREVER, Op

_PRUNED: Final = Inconsistent("this step contradicts a later answer")
_MIN_TIME: Final = Nanos(-(2**63))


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
        self._longest: ListState = tuple(value_key(element) for element in longest)

    def step(self, state: ListState, call: Call, outcome: Ok | None) -> ListState | Inconsistent:
        after = super().step(state, call, outcome)
        if isinstance(after, Inconsistent) or len(after) == len(state):
            return after
        at = len(state)
        return _PRUNED if at < len(self._longest) and self._longest[at] != after[at] else after


class _LookAheadQueue(Queue):
    """A queue that refuses steps that contradict the dequeues in the history.

    It has two rules. Element A cannot be enqueued behind B if A was dequeued before B. And an
    indeterminate dequeue cannot take an element that an answered dequeue returned. Both rules apply
    only to elements that were enqueued once and returned at most once.
    """

    def __init__(self, ops: Sequence[Op]) -> None:
        enqueue_counts = Counter(
            value_key(op.call.element)
            for op in ops
            if isinstance(op.call, Enqueue) and not isinstance(op.outcome, Failed)
        )
        dequeues: dict[Hashable, list[Op]] = {}
        indeterminate_starts = [Nanos(FOREVER)]
        for op in ops:
            if isinstance(op.call, Dequeue) and isinstance(op.outcome, Ok):
                for element in op.outcome.values:
                    dequeues.setdefault(value_key(element), []).append(op)
            elif isinstance(op.call, Dequeue) and not isinstance(op.outcome, Failed):
                indeterminate_starts.append(op.invoked)

        self._earliest_dequeue: dict[Hashable, Nanos] = {}
        """Maps each element to a time before which it was certainly not dequeued."""
        self._latest_dequeue: dict[Hashable, Nanos] = {}
        """The time by which each element had been dequeued, if an answered dequeue returned it."""
        for name, times in enqueue_counts.items():
            seen = dequeues.get(name, ())
            if times == 1 and len(seen) == 1:
                self._earliest_dequeue[name] = seen[0].invoked
                self._latest_dequeue[name] = seen[0].completed
            elif times == 1 and not seen:
                # Only an indeterminate dequeue can have taken it.
                self._earliest_dequeue[name] = min(indeterminate_starts)

    def step(self, state: QueueState, call: Call, outcome: Ok | None) -> QueueState | Inconsistent:
        is_indeterminate_dequeue = outcome is None and isinstance(call, Dequeue)
        if is_indeterminate_dequeue and state and state[0] in self._latest_dequeue:
            return _PRUNED  # An answered dequeue returned the element at the head.

        after = super().step(state, call, outcome)
        if isinstance(call, Enqueue):
            latest = self._latest_dequeue.get(value_key(call.element), FOREVER)
            if any(self._earliest_dequeue.get(element, _MIN_TIME) > latest for element in state):
                return _PRUNED
        return after
