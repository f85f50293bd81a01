"""Logs with offsets: clients send messages and poll them (Jepsen's and Maelstrom's Kafka test).

Each message is sent once, and the answer gives its offset.  A consumer polls a log from where it
stopped, at whichever node it talks to, so it may see messages late.  With offsets=committed it
polls several logs at once, commits its offsets, and resumes from there after a reassignment or a
crash (reconnect-ops).

Finds: acknowledged messages that are never polled, although later ones are or the log is polled to
its end (lost-write), messages at two offsets (duplicate), offsets with two messages
(inconsistent-offsets), consumers that skip messages (poll-skip) or get them again
(nonmonotonic-poll), producers whose messages change places (nonmonotonic-send), refused messages
that are polled (G1a), and committed offsets that nobody committed (uncommitted-offset), that a node
forgets (lost-commit), or that go back (nonmonotonic-commit).
Misses: how late a message appears, whether a commit ever reaches the other nodes, and cycles of
writes across logs (G0), which Kafka allows; --workload log finds those.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from enum import Enum
from typing import Any, Final

from hearsay.checker.by_workload.kafka import KafkaChecker
from hearsay.histories.calls.call import (
    Call,
    Commit,
    ListCommitted,
    Poll,
    Send,
    Txn,
)
from hearsay.histories.formats.codecs.logs import KafkaCodec
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import Calls, EachWorker, Generator, Phases
from hearsay.workloads.generators.consumers import CommittingConsumers, Consumers
from hearsay.workloads.generators.final_reads import read_all
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.generators.rng import rng_state_from
from hearsay.workloads.keyed import KeyedCalls, MixedWorkload, keys_of
from hearsay.workloads.options import option
from hearsay.workloads.shapes import Answers, Shape, is_list


def _alternates_offsets_and_elements(answer: Any) -> bool:
    if answer is None:
        return True
    return is_list(answer) and len(answer) % 2 == 0 and set(map(type, answer[::2])) <= {int}


OFFSET: Final = Shape(
    "offset",
    "the offset of the element, or None if it is not known",
    lambda offset: offset is None or type(offset) is int,
)
MESSAGES: Final = Shape(
    "[offset, element, offset, element, ...]",
    "the messages from the offset start on, in one flat list",
    _alternates_offsets_and_elements,
)
COMMITTED: Final = Shape("offset", "the committed offset, or None if there is none", OFFSET.fits)


class Offsets(Enum):
    """The place where a consumer's position in a log is kept."""

    LOCAL = "local"
    COMMITTED = "committed"


class LogsWorkload(MixedWorkload):
    """Transactions of one step, which sends a message or polls a log."""

    answers: Answers = {Txn: {Send: OFFSET, Poll: MESSAGES}}
    codec = KafkaCodec()

    def call(self, key: KeyState, process: ProcessId, number: int) -> Call:
        del process
        polls = number % 100 < self.reads_percent
        return Txn(key.name, (Poll(key.name) if polls else Send(key.name, key.unique_value),))

    def generator(self, rng: random.Random) -> Generator:
        inner = super().generator(rng)
        assert isinstance(inner, KeyedCalls)
        return Consumers(inner)

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        """Return the final reads: every log is polled at every node, from offset 0 to its end."""
        return read_all(Txn(key, (Poll(key, 0),)) for key in keys_of(calls))


class Kafka(LogsWorkload):
    """Sends and polls, by consumers that may also commit their offsets."""

    name = "kafka"
    checkers = (KafkaChecker(),)
    answers = {Txn: {Send: OFFSET, Poll: MESSAGES, Commit: None, ListCommitted: COMMITTED}}

    offsets: Offsets = option(
        Offsets.LOCAL,
        "local: a consumer polls one log at a time and keeps its own place; committed: it polls"
        " several, commits its offsets, and resumes from committed ones",
    )
    quiet_ms: int = option(0, "pause before the final polls, in which late messages may appear")

    @property
    def quiet_s(self) -> float:
        return self.quiet_ms / 1000

    def generator(self, rng: random.Random) -> Generator:
        consumers = super().generator(rng)
        assert isinstance(consumers, Consumers)
        if self.offsets is Offsets.LOCAL:
            return consumers
        return CommittingConsumers(consumers.inner, rng_state_from(rng))

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        """Return the final polls, after which every client lists the committed offsets."""
        if self.offsets is Offsets.LOCAL:
            return super().final_generator(calls)
        sends = [call for call in calls if call.key]  # Calls on several logs have no key.
        lists = [Txn("", (ListCommitted(log),)) for log in keys_of(sends)]
        return Phases((super().final_generator(sends), EachWorker(Calls(lists))))


WORKLOAD: Final = Kafka()
