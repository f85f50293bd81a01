"""Independent queues: elements are put in and taken out, and the queues are drained at the end.

Every element is put in only once.  Both kinds of calls change the queue, so both go through the
log.  Queues are replaced by new ones as the run goes on.  At the end all are emptied, which
shows what was still in them.

Finds: elements that are lost, duplicated, out of order, or were never put in.
Misses: stale reads, since nothing is read without being taken.  A dequeue of unknown outcome may
have taken an element, so it can hide the loss of one element.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from hearsay.base.units import MS, Nanos
from hearsay.checker.model import Model
from hearsay.checker.models.queues import Queue
from hearsay.histories.call import (
    Call,
    Dequeue,
    Enqueue,
    Ok,
)
from hearsay.histories.formats.codecs.containers import QueueCodec
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import (
    EXHAUSTED,
    PENDING,
    Completion,
    Context,
    Generator,
    Invoke,
    Pending,
    Step,
)
from hearsay.workloads.generators.final_reads import sample_order
from hearsay.workloads.keyed import KeyedWorkload, KeyState, keys_of
from hearsay.workloads.options import option
from hearsay.workloads.shapes import Shape, is_scalar

DEQUEUED: Final = Shape(
    "element",
    "the element that was taken; no value if the queue was empty",
    lambda element: element is not None and is_scalar(element),
    may_lack=True,
)

PAUSE_NS: Final = 10 * MS
"""Short enough to drain through the one node of five that serves, and yet no flood of calls."""


@dataclass(frozen=True, slots=True)
class Drain:
    """Dequeues from the first of ``keys`` until that queue is empty, then from the next.

    After a dequeue without an answer, it pauses until ``due``, and goes on with another queue.
    """

    keys: tuple[str, ...]
    due: Nanos = Nanos(0)  # noqa: RUF009  The default is an immutable int.

    def next(self, context: Context) -> tuple[Step, Generator]:
        if not self.keys:
            return EXHAUSTED, self
        if not context.free:
            return PENDING, self
        if context.now < self.due:
            return Pending(self.due), self
        return Invoke(context.free[0], Dequeue(self.keys[0])), self

    def update(self, completion: Completion) -> Generator:
        key = completion.call.key
        others = tuple(other for other in self.keys if other != key)
        if isinstance(completion.outcome, Ok):
            return self if completion.outcome.values else Drain(others, self.due)
        return (
            Drain((*others, key), Nanos(completion.time + PAUSE_NS)) if key in self.keys else self
        )


class QueueWorkload(KeyedWorkload):
    """Enqueues and dequeues; at the end all queues are emptied."""

    name = "queue"
    model: Model[Any] | None = Queue()
    answers = {Enqueue: None, Dequeue: DEQUEUED}
    codec = QueueCodec()

    ops_per_key = 100
    dequeues_percent: int = option(40, "percentage of dequeues", most=100)

    def call(self, key: KeyState, process: ProcessId, number: int) -> Call:
        """Return a dequeue, or an enqueue of a new element."""
        del process
        if number % 100 < self.dequeues_percent:
            return Dequeue(key.name)
        return Enqueue(key.name, key.unique_value)

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        return Drain(sample_order(keys_of(calls)))


WORKLOAD: Final = QueueWorkload()
