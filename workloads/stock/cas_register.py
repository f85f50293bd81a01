"""Compare-and-sets on registers that hold only a few different values (Jepsen's cas-register).

The same few values recur all the time.  So a read does not reveal which write it saw, and a
compare-and-set may succeed by chance.

Finds: the same bugs as --workload register, and bugs that show only when a value recurs: a
compare-and-set that is executed again after somebody restored the value that it expects.
Misses: some stale reads that --workload register finds, as a stale value may equal the current one.
Checking is also slower, so each key gets fewer calls.
"""

from __future__ import annotations

from typing import Final, Literal

from hearsay.histories.calls.call import Call, CompareAndSet, Write
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import KeyDistribution, choose_index
from hearsay.workloads.options import option
from hearsay.workloads.stock.register import Register


class CasRegisterWorkload(Register):
    """Mostly compare-and-sets, on a few values."""

    name = "cas-register"
    writes_recur = True

    reads_percent, writes_percent, ops_per_key = 25, 30, 60
    values: int = option(5, "number of different values that are written", least=1, most=1000)
    value_min: int = option(1, "smallest value that is written")
    expected: Literal["any", "present"] = option(
        "any", "values that a compare-and-set expects; any includes that the key is absent"
    )
    value_distribution: KeyDistribution = option(
        KeyDistribution.UNIFORM, "distribution of the written values"
    )

    def call(self, key: KeyState, process: ProcessId, number: int) -> Call:
        # ``Register`` chooses the kind of call from the last two digits, and we use the others.
        rest = number // 100
        value = self.value_min + choose_index(self.value_distribution, self.values, rest)
        match super().call(key, process, number):
            case Write(key=name, value=int()):
                return Write(name, value)
            case CompareAndSet(key=name, expected=seen):
                # Half of these expect the value seen last; otherwise hardly any would succeed.
                coin, guess_index = divmod(rest // self.values, self.values)
                must_not_expect_absent = seen is None and self.expected == "present"
                if coin % 2 == 1 or must_not_expect_absent:
                    return CompareAndSet(name, self.value_min + guess_index, value)
                return CompareAndSet(name, seen, value)
            case call:  # A read, or a write that deletes.
                return call


WORKLOAD: Final = CasRegisterWorkload()
