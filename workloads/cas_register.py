"""Compare-and-sets on registers that hold only a few different values (Jepsen's cas-register).

The same few values recur all the time.  So a read does not reveal which write it saw, and a
compare-and-set may succeed by chance.

Finds: the same bugs as --workload register, and bugs that show only when a value recurs: a
compare-and-set that is executed again after somebody restored the value that it expects.
Misses: some stale reads that --workload register finds, as a stale value may equal the current one.
Checking is also slower, so each key gets fewer calls.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.register import CasRegister
from hearsay.histories.call import Call, CompareAndSet, Write
from hearsay.histories.formats.codecs.registers import Registers
from hearsay.histories.op import ProcessId
from hearsay.workloads.keyed import Key, KeyDistribution, KeyedWorkload, pick
from hearsay.workloads.options import option
from hearsay.workloads.register import RegisterOptions, register_call


@dataclass(frozen=True, slots=True, kw_only=True)
class CasRegisterOptions(RegisterOptions):
    """The options of cas-register. By default most calls are compare-and-sets on a few values."""

    reads_percent: int = option(25, "percentage of reads", most=100)
    writes_percent: int = option(
        30, "percentage of updates that are plain writes; the rest are compare-and-sets", most=100
    )
    ops_per_key: int = option(60, "number of calls on a key before a new key is used", least=1)
    values: int = option(5, "number of different values that are written", least=1, most=1000)
    value_distribution: KeyDistribution = option(
        KeyDistribution.UNIFORM, "distribution of the written values"
    )


def _call(options: CasRegisterOptions, key: Key, process: ProcessId, number: int) -> Call:
    rest = number // 100
    value = 1 + pick(options.value_distribution, options.values, rest)
    match register_call(options, key, process, number):
        case Write(key=name):
            return Write(name, value)
        case CompareAndSet(key=name, expected=seen):
            # Half of these calls expect the value seen last; otherwise hardly any would succeed.
            guess, wild = 1 + rest // options.values % options.values, rest // options.values**2 % 2
            return CompareAndSet(name, guess if wild else seen, value)
        case call:
            return call


WORKLOAD: Final = KeyedWorkload(
    name="cas-register",
    options=CasRegisterOptions(),
    call=_call,
    objects=Registers(),
    judges=(LinearizabilityChecker(CasRegister()),),
)
