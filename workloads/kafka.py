"""Logs with offsets: clients send messages and poll them (Jepsen's and Maelstrom's Kafka test).

Each message is sent once, and the answer gives its offset.  A consumer polls a log from where it
stopped, at whichever node it talks to, so it may see messages late.

Finds: acknowledged messages that are never polled, although later ones are or the log is polled to
its end (lost-write), messages at two offsets (duplicate), offsets with two messages
(inconsistent-offsets), consumers that skip messages (poll-skip) or get them again
(nonmonotonic-poll), producers whose messages change places (nonmonotonic-send), and refused
messages that are polled (G1a).
Misses: how late a message appears.  In histories from other tools, the check also ignores cycles of
writes across logs (G0), which Kafka allows; --workload log finds those.
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from hearsay.checker.base import Checker
from hearsay.checker.by_workload.kafka import KafkaChecker
from hearsay.histories.call import (
    Call,
    Indeterminate,
    Ok,
    Poll,
    Send,
    Txn,
)
from hearsay.histories.formats.codecs.logs import Logs
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import (
    Completion,
    Context,
    Generator,
    Invoke,
    Step,
)
from hearsay.workloads.generators.final_reads import read_all
from hearsay.workloads.keyed import (
    Key,
    KeyedCalls,
    MixedWorkload,
    keys_of,
)
from hearsay.workloads.shapes import Shape, is_list

OFFSET: Final = Shape(
    "offset",
    "the offset of the element, or None if it is not known",
    lambda offset: offset is None or type(offset) is int,
)
MESSAGES: Final = Shape(
    "[offset, element, offset, element, ...]",
    "the messages from the offset start on, in one flat list",
    lambda it: is_list(it) and len(it or ()) % 2 == 0 and {*map(type, (it or ())[::2])} <= {int},
)


@dataclass(frozen=True, slots=True)
class Consumers:
    """Wraps ``inner`` so that each process's poll continues where its last poll of that log ended.

    Polls with an explicit start are left unchanged. ``offsets[process][log]`` is the next offset to
    poll; a new process begins at 0.
    """

    inner: KeyedCalls
    offsets: Mapping[ProcessId, Mapping[str, int]] = field(default_factory=dict)

    def next(self, context: Context) -> tuple[Step, Generator]:
        step, inner = self.inner.next(context)
        assert isinstance(inner, KeyedCalls), "the successor of a KeyedCalls must be a KeyedCalls"
        match step:
            case Invoke(process=process, call=Txn(key=key, micro=(Poll(start=None),))):
                start = self.offsets.get(process, {}).get(key, 0)
                step = Invoke(process, Txn(key, (Poll(key, start),)))
            case _:
                pass
        return step, replace(self, inner=inner)

    def update(self, completion: Completion) -> Generator:
        inner = self.inner.update(completion)
        assert isinstance(inner, KeyedCalls), "the successor of a KeyedCalls must be a KeyedCalls"
        process, offsets = completion.process, dict(self.offsets)
        match completion.call, completion.outcome:
            case _, Indeterminate():
                offsets.pop(process, None)
            case Txn(key=key, micro=(Poll(),)), Ok(values=((*_, int() as last, _),)):
                in_use = {log.name for log in inner.keys}
                known = {**offsets.get(process, {}), key: last + 1}
                offsets[process] = {log: at for log, at in known.items() if log in in_use}
            case _:
                pass
        return Consumers(inner, offsets)


class Kafka(MixedWorkload):
    """Transactions of one step, which sends a message or polls a log."""

    name = "kafka"
    checkers: Sequence[Checker] = (KafkaChecker(),)
    answers = {Txn: {Send: OFFSET, Poll: MESSAGES}}
    codec = Logs()

    def call(self, key: Key, process: ProcessId, number: int) -> Call:
        del process
        polls = number % 100 < self.reads_percent
        return Txn(key.name, (Poll(key.name) if polls else Send(key.name, key.unique),))

    def generator(self, rng: random.Random) -> Generator:
        inner = super().generator(rng)
        assert isinstance(inner, KeyedCalls)
        return Consumers(inner)

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        """Return the final reads: every log is polled at every node, from offset 0 to its end."""
        return read_all((Txn(key, (Poll(key, 0),)) for key in keys_of(calls)), may_lag=True)


WORKLOAD: Final = Kafka()
