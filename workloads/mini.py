"""Mini-transactions: each reads one or two registers, and may then overwrite them.

A transaction reads every register before it writes it, so the order of all writes is known.  Such
short transactions suffice to show the classic isolation anomalies.  They are aborted less often
than long ones, so more of them can be checked (Huang et al. 2025, "MTC").  With
--option deletes-percent, some writes delete their key.

Finds: lost updates, write skew, fractured and stale reads, and long forks.
Misses: anomalies that need a transaction that writes without reading.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.histories.call import Call, MicroOp, Read, Txn, Write
from hearsay.histories.formats.codecs.transactions import REGISTER_TXNS
from hearsay.workloads.base import Workload
from hearsay.workloads.generators.base import PENDING, Completion, Context, Generator, Invoke, Step
from hearsay.workloads.generators.rng import RngState, next_random, rng_state_from
from hearsay.workloads.options import option
from hearsay.workloads.shapes import VALUE
from hearsay.workloads.transactional import DELETES_HELP, STORE, read_written


class Mini(Workload):
    """The workload of mini-transactions."""

    name = "mini"
    checkers = (TransactionChecker("wr"),)
    answers = {Txn: {Read: VALUE, Write: None}}
    codec = REGISTER_TXNS
    acknowledged_min, concurrency_min = 50, 2

    keys_active: int = option(5, "number of keys in use at one time", least=2, most=1000)
    writes_per_key: int = option(40, "number of writes to a key before a new key is used", least=1)
    writes_percent: int = option(
        50, "chance in percent that a key is written after it is read", most=100
    )
    deletes_percent: int = option(0, DELETES_HELP, most=100)

    def generator(self, rng: random.Random) -> Generator:
        keys = tuple((number, 0) for number in range(self.keys_active))
        return MiniCalls(self, keys, rng_state_from(rng))

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        return read_written(calls)


@dataclass(frozen=True, slots=True)
class MiniCalls:
    """Generates transactions without end.

    ``keys`` has a (key number, last value written) pair for each key in use.
    """

    workload: Mini
    keys: tuple[tuple[int, int], ...]
    rng_state: RngState

    def next(self, context: Context) -> tuple[Step, Generator]:
        if not context.free:
            return PENDING, self
        keys = list(self.keys)
        number, rng_state = next_random(self.rng_state)
        first = number % len(keys)
        other = (first + 1 + (number >> 16) % (len(keys) - 1)) % len(keys)
        reads: list[MicroOp] = []
        writes: list[MicroOp] = []
        for at in (first, other) if (number >> 32) % 2 else (first,):
            key, written = keys[at]
            reads.append(Read(f"k{key}"))
            chance, rng_state = next_random(rng_state)
            if chance % 100 < self.workload.writes_percent:
                deletes = chance // 100 % 100 < self.workload.deletes_percent
                writes.append(Write(f"k{key}", None if deletes else written + 1))
                full = written + 1 >= self.workload.writes_per_key and not context.keeps_keys
                keys[at] = (key + len(keys), 0) if full else (key, written + 1)
        after = MiniCalls(self.workload, tuple(keys), rng_state)
        return Invoke(context.free[0], Txn(STORE, (*reads, *writes))), after

    def update(self, completion: Completion) -> Generator:  # noqa: ARG002  # Part of the protocol.
        return self


WORKLOAD: Final = Mini()
