"""Transactions that scan a range of keys, and then insert a row into it.

A range begins empty and gets only a few rows, so many transactions find nothing and insert. If two
of them miss each other's row, no serial order explains both: that is a phantom. Each insert has a
key of its own, so the two have no conflict that a lock on rows could see. Some transactions scan
the range a second time. With --option deletes-percent or updates-percent, some writes change an
earlier row instead.

Finds: Adya's G2 (snapshot isolation and repeatable read allow it), rows that appear or vanish
between two scans (PMP), and scans that lose, repeat or invent rows.
Misses: predicates on values, which would use another index than that of the keys.
"""

from __future__ import annotations

import random
from dataclasses import dataclass
from itertools import takewhile
from typing import Final

from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.histories.calls.call import MicroOp, Scan, Txn, Write
from hearsay.histories.formats.codecs.transactions import REGISTER_TXNS
from hearsay.workloads.generators.base import (
    PENDING,
    Completion,
    Context,
    Decision,
    Generator,
    Invoke,
)
from hearsay.workloads.generators.rng import RngState, next_random, rng_state_from
from hearsay.workloads.options import option
from hearsay.workloads.shapes import Shape, is_scalar
from hearsay.workloads.transactional import DELETES_HELP, STORE, IsolationWorkload

ROWS: Final = Shape(
    "[key, value, ...]",
    "the key and the value of each row from key up to, but without, end",
    lambda answer: (
        isinstance(answer, tuple)
        and len(answer) % 2 == 0
        and all(isinstance(key, str) for key in answer[::2])
        and all(map(is_scalar, answer[1::2]))
    ),
)

_ROW_DIGITS: Final = 2


class Phantom(IsolationWorkload):
    """The workload of scans and inserts."""

    name = "phantom"
    checkers = (TransactionChecker("wr"),)
    answers = {Txn: {Scan: ROWS, Write: None}}
    codec = REGISTER_TXNS

    ranges_active: int = option(3, "number of ranges in use at one time", least=1, most=1000)
    writes_per_range: int = option(
        6, "number of writes to a range before a new range is used", least=1, most=99
    )
    reads_percent: int = option(25, "percentage of transactions that only scan", most=100)
    deletes_percent: int = option(0, DELETES_HELP, most=100)
    updates_percent: int = option(
        0, "percentage of the other writes that go to the key of an earlier one", most=100
    )

    def generator(self, rng: random.Random) -> Generator:
        ranges = tuple(map(_Range, range(self.ranges_active)))
        return PhantomCalls(self, ranges, rng_state_from(rng))


@dataclass(frozen=True, slots=True)
class _Range:
    number: int
    writes: int = 0


@dataclass(frozen=True, slots=True)
class PhantomCalls:
    """Generates endless transactions on the ``ranges`` that are in use."""

    workload: Phantom
    ranges: tuple[_Range, ...]
    rng_state: RngState

    def next(self, context: Context) -> tuple[Decision, Generator]:
        if not context.free:
            return PENDING, self
        seed, rng_state = next_random(self.rng_state)
        rng = random.Random(seed)
        ranges = list(self.ranges)
        size = self.workload.writes_per_range
        at = rng.randrange(len(ranges))
        number, writes = ranges[at].number, ranges[at].writes

        scan = Scan(_key(number, row=0), _key(number, row=size))
        steps: list[MicroOp] = [scan]
        if rng.randrange(100) >= self.workload.reads_percent:
            steps.append(self._write(rng, number, writes))
            if writes + 1 == size:
                # The range is used up.  With three in use, range 1 is followed by 4, and then by 7.
                ranges[at] = _Range(number + len(ranges))
            else:
                ranges[at] = _Range(number, writes + 1)
        if rng.random() < 0.5:  # Half of the transactions scan a second time.
            steps.append(scan)

        after = PhantomCalls(self.workload, tuple(ranges), rng_state)
        return Invoke(context.free[0], Txn(STORE, tuple(steps))), after

    def update(self, completion: Completion) -> Generator:  # noqa: ARG002  # Part of the protocol.
        return self

    def _write(self, rng: random.Random, number: int, writes: int) -> Write:
        """Return the next write to the range ``number``, which has had ``writes`` so far."""
        has_rows = writes > 0
        if has_rows and rng.randrange(100) < self.workload.deletes_percent:
            return Write(_key(number, row=rng.randrange(writes)), None)
        if has_rows and rng.randrange(100) < self.workload.updates_percent:
            return Write(_key(number, row=rng.randrange(writes)), writes + 1)
        return Write(_key(number, row=writes), writes + 1)


def keys_in_range(scan: Scan) -> list[str]:
    """Return every key that this workload may write in the range of one of its scans."""
    prefix = scan.key[:-_ROW_DIGITS]
    keys = (f"{prefix}{row:0{_ROW_DIGITS}}" for row in range(10**_ROW_DIGITS))
    return list(takewhile(scan.covers, keys))


def _key(number: int, row: int) -> str:
    """Return "k00001203" for row 3 of range 12; every collation sorts such keys alike."""
    return f"k{number:06}{row:0{_ROW_DIGITS}}"


WORKLOAD: Final = Phantom()
