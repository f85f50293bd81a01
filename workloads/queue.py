"""Independent queues: elements are put in and taken out, and the queues are drained at the end.

Every element is put in only once.  Both kinds of calls change the queue, so both go through the
log.  Queues are replaced by new ones as the run goes on.  At the end all are emptied, which
shows what was still in them.

Finds: elements that are lost, duplicated, out of order, or were never put in.
Misses: stale reads, since nothing is read without being taken.  A dequeue of unknown outcome may
have taken an element, so it can hide the loss of one element.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.queues import Queue
from hearsay.histories.call import Call, Dequeue, Enqueue, Ok
from hearsay.histories.formats.codecs.containers import Queues
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import (
    EXHAUSTED,
    PENDING,
    Completion,
    Context,
    Generator,
    Invoke,
    Step,
)
from hearsay.workloads.generators.final_reads import sample_order
from hearsay.workloads.keyed import Key, KeyedWorkload, KeyOptions, keys_of
from hearsay.workloads.options import option


@dataclass(frozen=True, slots=True, kw_only=True)
class QueueOptions(KeyOptions):
    """The options of queues.  All calls that are not dequeues are enqueues."""

    ops_per_key: int = option(100, "number of calls on a key before a new key is used", least=1)
    dequeues_percent: int = option(40, "percentage of dequeues", most=100)


@dataclass(frozen=True, slots=True)
class Drain:
    """Dequeues from the first of ``keys`` until that queue is empty, then from the next."""

    keys: tuple[str, ...]

    def next(self, context: Context) -> tuple[Step, Generator]:
        if not self.keys:
            return EXHAUSTED, self
        if not context.free:
            return PENDING, self
        return Invoke(context.free[0], Dequeue(self.keys[0])), self

    def update(self, completion: Completion) -> Generator:
        if completion.outcome != Ok():
            return self
        return Drain(tuple(key for key in self.keys if key != completion.call.key))


def queue_call(options: QueueOptions, key: Key, process: ProcessId, number: int) -> Call:
    """Return a dequeue, or an enqueue of a new element."""
    del process
    if number % 100 < options.dequeues_percent:
        return Dequeue(key.name)
    return Enqueue(key.name, key.unique)


def drain_all(calls: Iterable[Call]) -> Generator:
    """Return the generator of the final phase, which empties all queues."""
    return Drain(sample_order(keys_of(calls)))


WORKLOAD: Final = KeyedWorkload(
    name="queue",
    options=QueueOptions(),
    call=queue_call,
    objects=Queues(),
    judges=(LinearizabilityChecker(Queue()),),
    last=drain_all,
)
