"""Independent queues: elements are put in and taken out, and the queues are drained at the end.

Every element is put in only once.  Both kinds of calls change the queue, so both go through the
log.  Queues are replaced by new ones as the run goes on.  At the end all are emptied, which
shows what was still in them.

Finds: elements that are lost, duplicated, out of order, or were never put in.
Misses: stale reads, since nothing is read without being taken.  A dequeue of unknown outcome may
have taken an element, so it can hide the loss of one element.
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import product
from typing import Any, Final

from hearsay.base.units import MS, Nanos
from hearsay.checker.interface.model import Model
from hearsay.checker.models.queues import Queue
from hearsay.histories.calls.call import (
    Call,
    Dequeue,
    Enqueue,
    Indeterminate,
    Ok,
)
from hearsay.histories.formats.codecs.containers import QueueCodec
from hearsay.histories.op import FOREVER, ProcessId
from hearsay.workloads.generators.base import (
    EXHAUSTED,
    Completion,
    Context,
    Decision,
    Generator,
    Invoke,
    Pending,
)
from hearsay.workloads.generators.final_reads import may_be_chance, sample_order
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import KeyedWorkload, keys_of
from hearsay.workloads.options import option
from hearsay.workloads.shapes import Shape, is_scalar

DEQUEUED: Final = Shape(
    "element",
    "the element that was taken; no value if the queue was empty",
    lambda element: element is not None and is_scalar(element),
    may_lack=True,
)

# These two times are guesses.
DRAIN_PAUSE_NS: Final = 10 * MS
"""The pause of a drain after a dequeue without an answer.

It is short enough to drain through the one node of five that serves, without a flood of calls.
"""
WORKER_BACKOFF_NS: Final = 500 * MS
"""After n dequeues of unknown outcome, a worker waits n times this long before its next one."""


@dataclass(frozen=True, slots=True)
class Drain:
    """Dequeues from the first of ``keys`` until that queue is empty, then from the next.

    After a dequeue without an answer, it pauses until ``due``, and goes on with another queue.
    If the outcome is unknown, its worker also waits, and longer each time: the system may be
    overloaded, and each such dequeue can hide the loss of an element.

    One node's empty answer ends a queue.  In the end, each other node that has served a dequeue is
    asked for it, too: that node may refuse this queue, or have kept an element.

    Attributes:
        emptied: The queues that are done, but for those last dequeues.
        serving: The nodes that have answered a dequeue.
        asked: Each (queue, node) that needs no last dequeue.
        unknown: The dequeues of unknown outcome so far.
        empty_times: For each queue, the times of its empty answers.  All counts start over when
            any queue yields an element or is done.
        is_repeated: False in the first drain, where one empty answer ends a queue.  If the drain
            is repeated because elements are missing, an empty answer may be chance.  A queue then
            ends only after many in a row, or after 200 ms of them (``may_be_chance``).
    """

    keys: tuple[str, ...]
    due: Nanos = Nanos(0)  # noqa: RUF009  The default is an immutable int.
    unknown: tuple[Completion, ...] = ()
    empty_times: Mapping[str, tuple[Nanos, ...]] = field(default_factory=dict)
    emptied: tuple[str, ...] = ()
    serving: frozenset[int] = frozenset()
    asked: frozenset[tuple[str, int]] = frozenset()
    # ``next`` copies these three from its context, because ``update`` gets none.
    is_repeated: bool = False
    workers: int = 1
    nodes: int = 1

    def next(self, context: Context) -> tuple[Decision, Generator]:
        unasked = {} if self.keys else self._unasked_queues()
        if not (self.keys or unasked):
            return EXHAUSTED, self

        until = FOREVER
        for process in context.free:
            node = process % context.concurrency % context.nodes
            key = self.keys[0] if self.keys else unasked.get(node)
            if key is None:
                continue
            due = max(self.due, self._backoff_ends_at(process, context.concurrency))
            if due <= context.now:
                after = replace(
                    self,
                    asked=self.asked if self.keys else self.asked | {(key, node)},
                    is_repeated=context.repeats_reads,
                    workers=context.concurrency,
                    nodes=context.nodes,
                )
                return Invoke(process, Dequeue(key)), after
            until = min(until, due)
        return Pending(until), self

    def _unasked_queues(self) -> dict[int, str]:
        """Return the next queue for each node that has yet to be asked for some."""
        pairs = product(reversed(self.emptied), self.serving)
        return {node: key for key, node in pairs if (key, node) not in self.asked}

    def update(self, completion: Completion) -> Generator:
        key, outcome = completion.call.key, completion.outcome
        others = tuple(other for other in self.keys if other != key)
        if isinstance(outcome, Ok):
            node = completion.process % self.workers % self.nodes
            after = replace(self, serving=self.serving | {node}, empty_times={})
            if outcome.values:
                return replace(after, asked=self.asked - {(key, node)})

            after = replace(after, asked=self.asked | {(key, node)})
            if key not in self.keys:
                return after
            times = (*self.empty_times.get(key, ()), completion.time)
            if self.is_repeated and may_be_chance(times, self.workers):
                return replace(after, empty_times={**self.empty_times, key: times})
            return replace(after, keys=others, emptied=(*self.emptied, key))

        unknown = (*self.unknown, completion) if type(outcome) is Indeterminate else self.unknown
        # The queue goes to the back, unless another worker has found it empty meanwhile.
        keys = (*others, key) if key in self.keys else others
        return replace(
            self, keys=keys, due=Nanos(completion.time + DRAIN_PAUSE_NS), unknown=unknown
        )

    def _backoff_ends_at(self, process: ProcessId, concurrency: int) -> Nanos:
        """Return when the worker of ``process`` has waited enough after its unknown outcomes."""
        worker = process % concurrency
        times = [end.time for end in self.unknown if end.process % concurrency == worker]
        return Nanos(max(times, default=0) + len(times) * WORKER_BACKOFF_NS)


@dataclass(frozen=True, slots=True)
class QueueCalls:
    """Turns some dequeues of ``inner`` into enqueues, so that a loss can show.

    A dequeue of unknown outcome can hide the loss of one element.  So a worker dequeues only
    while it is ``connected``: its last call was answered after the latest fault began.
    While fewer than ``backlog`` elements are ``waiting``, every second call is an enqueue anyway.

    Of the calls of ``inner``, only the kind and the key are used.  Each element is the number of
    its call among all ``calls``, so that the added ones are unique, too.
    """

    inner: Generator
    backlog: int
    waiting: int = 0
    calls: int = 0
    connected: frozenset[int] = frozenset()
    # ``next`` copies these two from its context: to notice a new fault, and for ``update``.
    fault_steps: int = 0
    workers: int = 1

    def next(self, context: Context) -> tuple[Decision, Generator]:
        decision, inner = self.inner.next(context)
        if not isinstance(decision, Invoke):
            return decision, self

        calls = self.calls + 1
        # A new fault may have cut off any worker.
        has_new_fault = context.fault_steps != self.fault_steps
        connected = frozenset() if has_new_fault else self.connected

        is_connected = decision.process % context.concurrency in connected
        must_fill = self.waiting < self.backlog and calls % 2 == 1
        if type(decision.call) is Enqueue or must_fill or not is_connected:
            decision = Invoke(decision.process, Enqueue(decision.call.key, calls))
        return decision, QueueCalls(
            inner=inner,
            backlog=self.backlog,
            waiting=self.waiting,
            calls=calls,
            connected=connected,
            fault_steps=context.fault_steps,
            workers=context.concurrency,
        )

    def update(self, completion: Completion) -> Generator:
        worker = completion.process % self.workers
        if isinstance(completion.outcome, Indeterminate):
            connected = self.connected - {worker}
        else:
            connected = self.connected | {worker}

        waiting = self.waiting
        match completion.call, completion.outcome:
            case Enqueue(), Ok():
                waiting += 1
            case Dequeue(), Ok(values=taken):
                # ``waiting`` is only an estimate, which starts over when a queue is found empty.
                waiting = waiting - 1 if taken else 0
            case _:
                pass
        inner = self.inner.update(completion)
        return replace(self, inner=inner, connected=connected, waiting=waiting)


class QueueWorkload(KeyedWorkload):
    """Enqueues and dequeues; at the end all queues are emptied."""

    name = "queue"
    model: Model[Any] | None = Queue()
    answers = {Enqueue: None, Dequeue: DEQUEUED}
    codec = QueueCodec()

    ops_per_key = 100
    dequeues_percent: int = option(40, "percentage of dequeues", most=100)
    backlog: int = option(
        50, "number of waiting elements below which half of the dequeues become enqueues"
    )

    def call(self, key: KeyState, process: ProcessId, number: int) -> Call:
        """Return a dequeue, or an enqueue, whose element ``QueueCalls`` will replace."""
        del process
        if number % 100 < self.dequeues_percent:
            return Dequeue(key.name)
        return Enqueue(key.name, key.unique_value)

    def generator(self, rng: random.Random) -> Generator:
        return QueueCalls(super().generator(rng), self.backlog)

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        return Drain(sample_order(keys_of(calls)))


WORKLOAD: Final = QueueWorkload()
