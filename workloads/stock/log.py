"""Batches of raw entries in the replicated log itself (``put_all``), read back from any node.

The store does not interpret these entries. A read shows what one node has applied: it may be
behind, but must be a prefix of the one log. The entries of a batch must be adjacent. Each entry
holds a unique number, except that a few batches are just one empty entry, {}. An acknowledged entry
is lost if a read lacks it but shows a later one, or if a node's final read lacks it.

Finds: acknowledged entries that are lost, duplicated entries, torn batches, an order that
contradicts real time, and nodes whose logs differ.
Misses: stale reads, which are allowed here; mix-ups among empty entries, which all look alike; and
everything about the state machine.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.checker.by_workload.log import LogChecker
from hearsay.histories.calls.call import Append, Call, Read, Txn
from hearsay.histories.formats.codecs.logs import LogCodec
from hearsay.workloads.base import Workload
from hearsay.workloads.generators.base import (
    PENDING,
    Completion,
    Context,
    Decision,
    Generator,
    Invoke,
)
from hearsay.workloads.generators.final_reads import read_all
from hearsay.workloads.generators.rng import RngState, next_random, rng_state_from
from hearsay.workloads.options import option
from hearsay.workloads.shapes import Shape, is_list

LOG: Final = "log"
EMPTY_BATCH: Final = Txn(LOG, (Append(LOG, None),))
ENTRIES: Final = Shape(
    "[dropped, entry, entry, ...]",
    "first the number of entries that compaction has dropped, usually 0; then all later entries",
    lambda answer: bool(answer) and is_list(answer) and type(answer[0]) is int and answer[0] >= 0,
)


class Log(Workload):
    """The workload that appends raw entries to the Raft log, numbered 1, 2, 3 ... in call order."""

    name = "log"
    checkers = (LogChecker(),)
    answers = {Read: ENTRIES, Txn: {Append: None}}
    codec = LogCodec()
    # An answer begins with the count of dropped entries. Entries are numbers, too, so only a read
    # of the empty log shows whether a client leaves that count out.
    first_read = Read(LOG)
    acknowledged_min, observed_min, concurrency_min = 50, 5, 2

    batch_max: int = option(
        3, "largest number of entries in a batch; sizes are uniformly random", least=1
    )
    reads_percent: int = option(5, "percentage of calls that read the whole log", most=100)
    empty_percent: int = option(
        5, "percentage of batches that consist of one empty entry", most=100
    )

    def generator(self, rng: random.Random) -> Generator:
        return LogCalls(self, rng_state_from(rng))

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        del calls
        return read_all([Read(LOG)])


@dataclass(frozen=True, slots=True)
class LogCalls:
    """Generates endless log reads and appends of numbered entries; ``sent`` is the last number."""

    workload: Log
    rng_state: RngState
    sent: int = 0

    def next(self, context: Context) -> tuple[Decision, Generator]:
        if not context.free:
            return PENDING, self
        # Each choice uses other bits of the random number.
        number, rng_state = next_random(self.rng_state)
        sent = self.sent
        call: Call
        if number % 100 < self.workload.reads_percent:
            call = Read(LOG)
        elif (number >> 16) % 100 < self.workload.empty_percent:
            call = EMPTY_BATCH
        else:
            sent += 1 + (number >> 32) % self.workload.batch_max
            call = Txn(LOG, tuple(Append(LOG, entry) for entry in range(self.sent + 1, sent + 1)))
        return Invoke(context.free[0], call), LogCalls(self.workload, rng_state, sent)

    def update(self, completion: Completion) -> Generator:  # noqa: ARG002  # Part of the protocol.
        return self


WORKLOAD: Final = Log()
