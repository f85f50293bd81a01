"""Batches of raw entries in the replicated log itself (``put_all``), read back from any node.

The store does not interpret these entries. A read shows what one node has applied: it may be
behind, but must be a prefix of the one log. The entries of a batch must be adjacent. Each entry
holds a unique number, except that a few batches are just one empty entry, {}. The run ends with one
more batch and then the final reads. If a read shows that batch but lacks an earlier acknowledged
entry, the entry is lost, not just late.

Finds: acknowledged entries that are lost, duplicated entries, torn batches, an order that
contradicts real time, and nodes whose logs differ.
Misses: stale reads, which are allowed here; mix-ups among empty entries, which all look alike; and
everything about the state machine.
"""

from __future__ import annotations

import random
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from hearsay.checker.base import Checker
from hearsay.checker.by_workload.log import LogChecker
from hearsay.checker.vacuity import VacuityChecker
from hearsay.histories.call import Append, Call, Read, Txn
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.codecs.logs import RawLogs
from hearsay.workloads.generators.base import (
    PENDING,
    Completion,
    Context,
    Generator,
    Invoke,
    Phases,
    Step,
    once,
)
from hearsay.workloads.generators.combinators import (
    UntilOk,
)
from hearsay.workloads.generators.draws import Draws, draw, draws_from
from hearsay.workloads.generators.final_reads import read_all
from hearsay.workloads.options import option

LOG: Final = "log"
EMPTY: Final = Txn(LOG, (Append(LOG, None),))


@dataclass(frozen=True, slots=True, kw_only=True)
class LogOptions:
    """The options of the log workload: batch sizes, empty entries, and the frequency of reads."""

    batch_max: int = option(
        3, "largest number of entries in a batch; sizes are drawn uniformly", least=1
    )
    reads_percent: int = option(5, "percentage of calls that read the whole log", most=100)
    empty_percent: int = option(
        5, "percentage of batches that consist of one empty entry", most=100
    )


@dataclass(frozen=True, slots=True)
class LogWorkload:
    """The workload that appends raw entries to the Raft log, numbered 1, 2, 3 ... in call order."""

    options: LogOptions = LogOptions()
    name: str = "log"
    codec: Codec = RawLogs()

    def generator(self, rng: random.Random) -> Generator:
        return LogCalls(self.options, draws_from(rng))

    def final_generator(self, calls: Iterable[Call]) -> Generator:
        sent = max((_last(call) for call in calls if isinstance(call, Txn)), default=0)
        only_appends = LogOptions(batch_max=1, reads_percent=0, empty_percent=0)
        last = UntilOk(LogCalls(only_appends, Draws(0), sent))
        # The driver repeats the first call until the cluster has recovered, so it must be a read.
        return Phases((once(Read(LOG)), last, read_all([Read(LOG)], may_lag=True)))

    def checkers(self) -> tuple[Checker, ...]:
        return (
            LogChecker(),
            VacuityChecker(acknowledged_min=50, observed_min=5, concurrency_min=2),
        )


@dataclass(frozen=True, slots=True)
class LogCalls:
    """Generates endless log reads and appends of numbered entries; ``sent`` is the last number."""

    options: LogOptions
    draws: Draws
    sent: int = 0

    def next(self, context: Context) -> tuple[Step, Generator]:
        if not context.free:
            return PENDING, self
        number, draws = draw(self.draws)
        if number % 100 < self.options.reads_percent:
            return Invoke(context.free[0], Read(LOG)), LogCalls(self.options, draws, self.sent)
        if (number >> 16) % 100 < self.options.empty_percent:
            return Invoke(context.free[0], EMPTY), LogCalls(self.options, draws, self.sent)
        last = self.sent + 1 + (number >> 32) % self.options.batch_max
        batch = tuple(Append(LOG, entry) for entry in range(self.sent + 1, last + 1))
        return Invoke(context.free[0], Txn(LOG, batch)), LogCalls(self.options, draws, last)

    def update(self, completion: Completion) -> Generator:  # noqa: ARG002  # Part of the protocol.
        return self


def _last(batch: Txn) -> int:
    """Return the number that the last entry of ``batch`` holds, or 0 if that entry is empty."""
    step = batch.micro[-1]
    assert isinstance(step, Append), "a batch of log entries must contain only appends"
    return step.element if isinstance(step.element, int) else 0


WORKLOAD: Final = LogWorkload()
