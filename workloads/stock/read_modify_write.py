"""Registers that clients read, change and swap, trying again until the swap succeeds.

A process reads a register and then swaps in a new value, on condition that the register still holds
what was read.  If it does not, the process tries again with the value found instead.  All processes
use the same few registers, so most first attempts fail: this is the loop of optimistic concurrency
control.

Finds: lost updates, and swaps that succeed twice or against a value that was gone.  Given
``retries=exactly-once``, it also finds swaps that are executed twice or get another swap's answer.
Misses: anomalies that need several keys, or blind writes (every write here follows a read).
"""

from __future__ import annotations

import random
from dataclasses import dataclass, replace
from typing import Final

from hearsay.checker.models.register import CasRegister
from hearsay.histories.calls.call import (
    Call,
    CompareAndSet,
    Ok,
    Read,
    Scalar,
    Value,
)
from hearsay.histories.formats.codecs.registers import RegisterCodec
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import Completion, Context, Decision, Generator, Invoke
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import KeyedWorkload
from hearsay.workloads.options import option
from hearsay.workloads.shapes import VALUE
from hearsay.workloads.stock.register import PREVIOUS_VALUE


@dataclass(frozen=True, slots=True)
class CasLoops:
    """Generates read-modify-write loops: a read, then compare-and-sets until one succeeds.

    Attributes:
        reads: The generator of the reads.
        pending: A (process, key, value seen) for each loop whose next call is a compare-and-set.
        swaps: The number of compare-and-sets so far. The n-th one writes the value n.
    """

    reads: Generator
    pending: tuple[tuple[ProcessId, str, Scalar], ...] = ()
    swaps: int = 0

    def next(self, context: Context) -> tuple[Decision, Generator]:
        free = {process % context.concurrency: process for process in context.free}
        for at, (reader, key, value) in enumerate(self.pending):
            # If the process that read has been replaced, its successor continues the loop.
            process = free.get(reader % context.concurrency)
            if process is not None:
                rest = (*self.pending[:at], *self.pending[at + 1 :])
                swap = CompareAndSet(key, value, self.swaps + 1)
                return Invoke(process, swap), CasLoops(self.reads, rest, self.swaps + 1)
        decision, reads = self.reads.next(context)
        return decision, replace(self, reads=reads)

    def update(self, completion: Completion) -> Generator:
        call, outcome = completion.call, completion.outcome
        reads = self.reads.update(completion) if isinstance(call, Read) else self.reads
        pending = self.pending
        if isinstance(outcome, Ok) and not _is_done(call, outcome.values[0]):
            current = outcome.values[0]
            assert not isinstance(current, tuple), "a register returned a list, not a single value"
            pending = (*pending, (completion.process, call.key, current))
        return CasLoops(reads, pending, self.swaps)


def _is_done(call: Call, current: Value) -> bool:
    return isinstance(call, CompareAndSet) and call.expected == current


class ReadModifyWrite(KeyedWorkload):
    """Loops of swaps; ``ops_per_key`` and ``concurrency_per_key_max`` apply only to reads."""

    name = "read-modify-write"
    model = CasRegister()
    answers = {Read: VALUE, CompareAndSet: PREVIOUS_VALUE}
    codec = RegisterCodec()

    keys_active: int = option(2, "number of registers in use at one time", least=1)
    ops_per_key: int = option(
        60, "number of read-modify-write rounds before a new register is used", least=1
    )

    def call(self, key: KeyState, process: ProcessId, number: int) -> Call:
        del process, number
        return Read(key.name)

    def generator(self, rng: random.Random) -> Generator:
        return CasLoops(super().generator(rng))


WORKLOAD: Final = ReadModifyWrite()
