"""Transactions over a few keys at a time (after ``jepsen.tests.cycle``).

Every value is written only once to its key, so that a read reveals which write it saw.  After some
writes a key is replaced by a new one, so that lists stay short.
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final, Literal

from hearsay.checker.base import Checker
from hearsay.checker.by_workload.own_writes import OwnWritesChecker
from hearsay.checker.by_workload.replication import ReplicationChecker
from hearsay.histories.call import Append, Call, MicroOp, Read, Txn, Write
from hearsay.workloads.base import Workload
from hearsay.workloads.generators.base import PENDING, Completion, Context, Generator, Invoke, Step
from hearsay.workloads.generators.final_reads import read_all
from hearsay.workloads.generators.rng import RngState, next_random, rng_state_from
from hearsay.workloads.keyed import KeyDistribution, choose_index
from hearsay.workloads.options import option

STORE = ""
"""The ``key`` of every ``Txn`` call: all act on one object, the whole key-value store."""

ABORT_KEY: Final = "spoilt"
"""A special key: appending to it makes the store refuse the whole transaction."""

DELETES_HELP: Final = "percentage of writes that delete the key, as Write(key, None)"

_LOW_32_BITS: Final = 2**32 - 1


class HistoryCompleteness(Enum):
    """The completeness of a history: it records all writes to its keys, or only some of them."""

    WHOLE = "whole"
    PARTIAL = "partial"
    """The history lacks some writes, so a read may see a value that no recorded call wrote."""


class TxnWorkload(Workload):
    """A workload of transactions."""

    acknowledged_min, concurrency_min = 50, 2

    keys_active: int = option(5, "number of keys in use at one time", least=1, most=1000)
    writes_per_key: int = option(40, "number of writes to a key before a new key is used", least=1)
    key_distribution: KeyDistribution = option(
        KeyDistribution.UNIFORM, "distribution of reads and writes over the keys in use"
    )
    micro_max: int = option(
        4, "largest number of steps in a transaction; sizes are uniformly random", least=1
    )
    reads_percent: int = option(50, "percentage of transaction steps that are reads", most=100)
    refused_percent: int = option(
        0,
        "percentage of transactions that are made to abort (only in the workload append)",
        most=100,
    )
    history: HistoryCompleteness = option(
        HistoryCompleteness.WHOLE,
        "whole: the history has every write; partial: it lacks some, so reads may return unknown"
        " values (only in the workload wr)",
    )
    demands: Literal["model", "sanity"] = option(
        "model",
        "sanity: whatever the consistency model, a transaction must see its own writes, and"
        " nodes must replicate; model: check only the consistency model",
    )

    @property
    def sanity_checkers(self) -> tuple[Checker, ...]:
        """Return the checkers that run beside that of the consistency model."""
        return (OwnWritesChecker(), ReplicationChecker()) if self.demands == "sanity" else ()

    def write(self, key: str, value: int) -> MicroOp:
        """Return a step that writes ``value``, which is unique for ``key``."""
        raise NotImplementedError

    @property
    def abort_percent(self) -> int:
        """Return the percentage of transactions that end with an append to ``ABORT_KEY``."""
        return 0

    @property
    def delete_percent(self) -> int:
        """Return the percentage of writes that delete their key."""
        return 0

    def generator(self, rng: random.Random) -> Generator:
        keys = tuple(map(_new_key, range(self.keys_active)))
        return TxnCalls(self, keys, self.keys_active, rng_state_from(rng))

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        return read_written(calls)


@dataclass(frozen=True, slots=True)
class TxnCalls:
    """Generates endless transactions; ``keys`` holds (key, writes so far) for each key in use."""

    workload: TxnWorkload
    keys: tuple[tuple[str, int], ...]
    next_number: int
    rng_state: RngState

    def next(self, context: Context) -> tuple[Step, Generator]:
        if not context.free:
            return PENDING, self
        keys = list(self.keys)
        next_number = self.next_number
        length, rng_state = next_random(self.rng_state)
        steps: list[MicroOp] = []
        for _ in range(1 + length % self.workload.micro_max):
            number, rng_state = next_random(rng_state)
            at = choose_index(self.workload.key_distribution, len(keys), number & _LOW_32_BITS)
            key, writes = keys[at]
            if (number >> 32) % 100 < self.workload.reads_percent:
                steps.append(Read(key))
                continue
            if (number >> 32) // 100 % 100 < self.workload.delete_percent:
                # What the transaction finds there shows whether the delete has anything to do.
                first = next((i for i, step in enumerate(steps) if step.key == key), len(steps))
                if Read(key) not in steps[first : first + 1]:
                    steps.insert(first, Read(key))
                steps.append(Write(key, None))
            else:
                steps.append(self.workload.write(key, writes + 1))
            keys[at] = key, writes + 1
            if writes + 1 >= self.workload.writes_per_key and not context.keeps_keys:
                keys[at] = _new_key(next_number)
                next_number += 1
        if (length >> 32) % 100 < self.workload.abort_percent:
            steps.append(Append(ABORT_KEY, length >> 1))  # Stores hold signed 64-bit integers.
        after = TxnCalls(self.workload, tuple(keys), next_number, rng_state)
        return Invoke(context.free[0], Txn(STORE, tuple(steps))), after

    def update(self, completion: Completion) -> Generator:  # noqa: ARG002  # Part of the protocol.
        return self


def read_written(calls: Iterable[Call]) -> Generator:
    """Return the final reads: every key that was written is read at every node."""
    written = dict.fromkeys(
        step.key
        for call in reversed(tuple(calls))
        if isinstance(call, Txn)
        for step in call.micro
        if isinstance(step, Write | Append) and step.key != ABORT_KEY
    )
    return read_all(Txn(STORE, (Read(key),)) for key in written)


def _new_key(number: int) -> tuple[str, int]:
    return f"k{number}", 0
