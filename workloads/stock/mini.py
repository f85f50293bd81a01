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
from dataclasses import dataclass
from typing import Final

from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.histories.calls.call import MicroOp, Read, Txn, Write
from hearsay.histories.formats.codecs.transactions import REGISTER_TXNS
from hearsay.workloads.generators.base import (
    PENDING,
    Completion,
    Context,
    Decision,
    Generator,
    Invoke,
)
from hearsay.workloads.generators.key_pool import KeyPool, allows_early_keys
from hearsay.workloads.generators.rng import RngState, next_random, rng_state_from
from hearsay.workloads.options import option
from hearsay.workloads.shapes import VALUE
from hearsay.workloads.transactional import DELETES_HELP, STORE, IsolationWorkload, after_writes


class Mini(IsolationWorkload):
    """The workload of mini-transactions."""

    name = "mini"
    checkers = (TransactionChecker("wr"),)
    answers = {Txn: {Read: VALUE, Write: None}}
    codec = REGISTER_TXNS

    keys_active: int = option(5, "number of keys in use at one time", least=2, most=1000)
    writes_per_key: int = option(40, "number of writes to a key before a new key is used", least=1)
    writes_percent: int = option(
        50, "chance in percent that a key is written after it is read", most=100
    )
    deletes_percent: int = option(0, DELETES_HELP, most=100)

    def generator(self, rng: random.Random) -> Generator:
        count, uses_max = self.keys_active, self.writes_per_key
        allowed = allows_early_keys(count, uses_max, usual_uses_max=Mini.writes_per_key)
        pool = KeyPool.of(count, uses_max, can_set_aside=allowed)
        return MiniCalls(self, pool, rng_state_from(rng))


@dataclass(frozen=True, slots=True)
class MiniCalls:
    """Generates transactions without end; only writes count as uses of a key."""

    workload: Mini
    pool: KeyPool
    rng_state: RngState

    def next(self, context: Context) -> tuple[Decision, Generator]:
        if not context.free:
            return PENDING, self
        pool = self.pool.adapted_to(context)
        keys = pool.keys
        # Choose two different keys, and half the time use only the first. Each choice uses other
        # bits of the random number.
        number, rng_state = next_random(self.rng_state)
        first = number % len(keys)
        other = (first + 1 + (number >> 16) % (len(keys) - 1)) % len(keys)
        chosen = (first, other) if (number >> 32) % 2 else (first,)

        reads: list[MicroOp] = []
        writes: list[MicroOp] = []
        for at in chosen:
            reads.append(Read(keys[at].name))
            chance, rng_state = next_random(rng_state)
            if chance % 100 < self.workload.writes_percent:
                deletes = chance // 100 % 100 < self.workload.deletes_percent
                writes.append(Write(keys[at].name, None if deletes else keys[at].unique_value))
                pool = pool.after_use(at, keeps_key=context.is_testing_recovery)
        after = MiniCalls(self.workload, pool, rng_state)
        return Invoke(context.free[0], Txn(STORE, (*reads, *writes))), after

    def update(self, completion: Completion) -> Generator:
        return MiniCalls(self.workload, after_writes(self.pool, completion), self.rng_state)


WORKLOAD: Final = Mini()
