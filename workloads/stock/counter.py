"""Increments of independent counters, each answered with the new sum, and reads.

Each increment adds between 1 and 5.  As each one returns the sum after it, the answers of a counter
form a chain, in which a missing or repeated increment shows immediately.

Finds: increments that are lost or repeated, and stale reads.
Misses: which of several increments was lost.  Increments of unknown outcome may have been executed
or not, so they can hide some lost or repeated increments.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from hearsay.checker.by_workload.counter import CounterChecker
from hearsay.checker.interface.base import Checker
from hearsay.checker.interface.model import Model
from hearsay.checker.models.counter import Counter
from hearsay.histories.calls.call import (
    Call,
    Increment,
    Read,
)
from hearsay.histories.formats.codecs.counters import CounterCodec
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import ConvergentWorkload
from hearsay.workloads.options import option
from hearsay.workloads.shapes import VALUE, Shape, is_scalar

SUM: Final = Shape("sum", "the sum after the increment, if known", is_scalar, may_lack=True)


class CounterWorkload(ConvergentWorkload):
    """Reads, and increments by 1 to 5."""

    name = "counter"
    answers = {Read: VALUE, Increment: SUM}
    codec = CounterCodec()
    writes_recur = True

    ops_per_key = 100
    decrements_percent: int = option(0, "percentage of increments that are negative", most=100)
    increment_min: int = option(1, "smallest of the five amounts that are not negative")

    @property
    def model(self) -> Model[Any] | None:
        return None if self.is_eventual else Counter()

    @property
    def checkers(self) -> Sequence[Checker]:
        return (CounterChecker(),) if self.is_eventual else ()

    def write_call(self, key: KeyState, number: int) -> Call:
        # ``number`` is random, and each choice uses other digits of it.
        is_negative = number // 100 % 100 < self.decrements_percent
        step = number % 5
        return Increment(key.name, -1 - step if is_negative else self.increment_min + step)


WORKLOAD: Final = CounterWorkload()
