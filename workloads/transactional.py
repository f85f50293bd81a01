"""Transactions over a few keys at a time (after ``jepsen.tests.cycle``).

Every value is written only once to its key, so that a read reveals which write it saw.  After some
writes a key is replaced by a new one, so that lists stay short.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final, Literal

from hearsay.checker.by_workload.own_writes import OwnWritesChecker
from hearsay.checker.by_workload.replication import ReplicationChecker
from hearsay.checker.interface.base import Checker
from hearsay.histories.calls.call import ABORT_KEY, Append, Call, Failed, MicroOp, Read, Txn, Write
from hearsay.histories.final_reads import steps_of
from hearsay.workloads.base import Workload
from hearsay.workloads.generators.base import (
    PENDING,
    Completion,
    Context,
    Decision,
    Generator,
    Invoke,
)
from hearsay.workloads.generators.final_reads import read_all, reads_of
from hearsay.workloads.generators.key_pool import KeyPool, allows_early_keys
from hearsay.workloads.generators.rng import RngState, next_random, rng_state_from
from hearsay.workloads.keyed import KeyDistribution, choose_index
from hearsay.workloads.options import option

STORE = ""
"""The ``key`` of every ``Txn`` call: all act on one object, the whole key-value store."""

DELETES_HELP: Final = "percentage of writes that delete the key, as Write(key, None)"

_LOW_32_BITS: Final = 2**32 - 1


class HistoryCompleteness(Enum):
    """The completeness of a history: it records all writes to its keys, or only some of them."""

    WHOLE = "whole"
    PARTIAL = "partial"
    """The history lacks some writes, so a read may see a value that no recorded call wrote."""


class IsolationWorkload(Workload):
    """A workload that tests the isolation of transactions, and ends by reading all they wrote."""

    acknowledged_min, concurrency_min = 50, 2

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        return read_all(reads_of(calls))


class TxnWorkload(IsolationWorkload):
    """A workload of transactions with a random number of reads and writes."""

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
    def effective_refused_percent(self) -> int:
        """Return ``refused_percent`` if the subclass supports that option, and else 0."""
        return 0

    @property
    def effective_deletes_percent(self) -> int:
        """Return the percentage of writes that delete their key; 0 unless a subclass can."""
        return 0

    def generator(self, rng: random.Random) -> Generator:
        count, uses_max = self.keys_active, self.writes_per_key
        allowed = allows_early_keys(count, uses_max, usual_uses_max=TxnWorkload.writes_per_key)
        pool = KeyPool.of(count, uses_max, can_set_aside=allowed)
        return TxnCalls(self, pool, rng_state_from(rng))


@dataclass(frozen=True, slots=True)
class TxnCalls:
    """Generates endless transactions; only writes count as uses of a key."""

    workload: TxnWorkload
    pool: KeyPool
    rng_state: RngState

    def next(self, context: Context) -> tuple[Decision, Generator]:
        if not context.free:
            return PENDING, self

        # Each random number makes several choices, from different digits.
        pool = self.pool.adapted_to(context)
        txn_number, rng_state = next_random(self.rng_state)
        steps: list[MicroOp] = []
        for _ in range(1 + txn_number % self.workload.micro_max):
            number, rng_state = next_random(rng_state)
            key_bits, step_bits = number & _LOW_32_BITS, number >> 32
            at = choose_index(self.workload.key_distribution, len(pool.keys), key_bits)
            key = pool.keys[at].name
            if step_bits % 100 < self.workload.reads_percent:
                steps.append(Read(key))
                continue
            if step_bits // 100 % 100 < self.workload.effective_deletes_percent:
                _read_first(steps, key)  # That shows whether the delete has anything to do.
                steps.append(Write(key, None))
            else:
                steps.append(self.workload.write(key, pool.keys[at].unique_value))
            pool = pool.after_use(at, keeps_key=context.is_testing_recovery)

        if (txn_number >> 32) % 100 < self.workload.effective_refused_percent:
            # Any unique element will do, and 63 bits fit into a store's signed integers.
            steps.append(Append(ABORT_KEY, txn_number >> 1))
        after = TxnCalls(self.workload, pool, rng_state)
        return Invoke(context.free[0], Txn(STORE, tuple(steps))), after

    def update(self, completion: Completion) -> Generator:
        return TxnCalls(self.workload, after_writes(self.pool, completion), self.rng_state)


def after_writes(pool: KeyPool, completion: Completion) -> KeyPool:
    """Return ``pool`` after the end of each write of a transaction."""
    for step in steps_of(completion.call):
        if type(step) is not Read:
            pool = pool.after_completion(step.key, has_failed=type(completion.outcome) is Failed)
    return pool


def _read_first(steps: list[MicroOp], key: str) -> None:
    """Insert a read of ``key``, unless the first of ``steps`` on that key already is one."""
    for at, step in enumerate(steps):
        if step.key == key:
            if step != Read(key):
                steps.insert(at, Read(key))
            return
    steps.append(Read(key))
