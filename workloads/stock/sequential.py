"""Each worker writes registers one after the other; readers read them in the opposite order.

Each worker takes a fresh group of registers and writes them in order, waiting for each write to be
acknowledged. Other workers read the group in reverse order. Once a reader finds a register written,
every register that it reads later must be written, too (Jepsen's test of sequential consistency
between keys).

Finds: writes of one client that others see in another order, or with a gap.
Misses: the order between different clients (see the workloads causal-reverse and long-fork).
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from hearsay.checker.by_workload.write_order import SequentialChecker
from hearsay.histories.calls.call import Call, Ok, Read, Txn, Write
from hearsay.histories.formats.codecs.orders import SubkeyCodec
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
from hearsay.workloads.shapes import VALUE


@dataclass(frozen=True, slots=True)
class GroupProgress:
    """A worker's progress in a group of registers; ``written`` counts its acknowledged writes."""

    group: int
    written: int = 0


@dataclass(frozen=True, slots=True)
class SequentialCalls:
    """Generates endless calls: workers write groups of registers in order, and read recent groups.

    ``by_worker`` pairs each worker with its progress in the group that it is writing. ``groups``
    counts the groups begun so far.
    """

    workload: Sequential
    rng_state: RngState
    by_worker: tuple[tuple[int, GroupProgress], ...] = ()
    groups: int = 0

    def next(self, context: Context) -> tuple[Decision, Generator]:
        if not context.free:
            return PENDING, self
        process = context.free[0]
        number, rng_state = next_random(self.rng_state)
        after = replace(self, rng_state=rng_state)
        if self.groups and number % 100 < self.workload.reads_percent:
            # Read one of the newest groups: at most twice as many as there are workers.
            recent_count = min(self.groups, 2 * context.concurrency)
            group = self.groups - 1 - (number >> 32) % recent_count
            return Invoke(process, _reverse_read(group, self.workload.registers)), after

        by_worker = dict(self.by_worker)
        progress = by_worker.get(process % context.concurrency)
        if progress is None:
            progress = GroupProgress(self.groups)
            by_worker[process % context.concurrency] = progress
            after = replace(after, by_worker=tuple(by_worker.items()), groups=self.groups + 1)
        return Invoke(process, Write(_register(progress.group, progress.written), 1)), after

    def update(self, completion: Completion) -> Generator:
        """Record a worker's progress when one of its writes completes.

        Each worker writes its own group of registers, one by one. After an ok write it moves on to
        the next register. After the last register, or any other outcome, it starts on a fresh
        group.
        """
        if not isinstance(completion.call, Write):
            return self
        # A worker that is left out of this list gets a fresh group in ``next``.
        by_worker: list[tuple[int, GroupProgress]] = []
        for worker, progress in self.by_worker:
            if completion.call.key != _register(progress.group, progress.written):
                by_worker.append((worker, progress))
            elif completion.outcome == Ok() and progress.written + 1 < self.workload.registers:
                by_worker.append((worker, replace(progress, written=progress.written + 1)))
        return replace(self, by_worker=tuple(by_worker))


def _register(group: int, at: int) -> str:
    return f"g{group}.{at}"


def _group(register: str) -> int:
    return int(register[1:].partition(".")[0])


def _reverse_read(group: int, registers: int) -> Txn:
    return Txn("", tuple(Read(_register(group, at)) for at in reversed(range(registers))))


class Sequential(Workload):
    """The sequential workload."""

    name = "sequential"
    checkers = (SequentialChecker(),)
    answers = {Write: None, Txn: {Read: VALUE}}
    codec = SubkeyCodec()
    acknowledged_min, concurrency_min = 50, 2

    registers: int = option(
        5, "number of registers in a group, which one client writes in order", least=2, most=100
    )
    reads_percent: int = option(
        50, "percentage of calls that are reads; each covers a group of registers", most=100
    )

    def generator(self, rng: random.Random) -> Generator:
        return SequentialCalls(self, rng_state_from(rng))

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        groups = {_group(call.key) for call in calls if isinstance(call, Write)}
        return read_all(_reverse_read(group, self.registers) for group in sorted(groups)[::-1])


WORKLOAD: Final = Sequential()
