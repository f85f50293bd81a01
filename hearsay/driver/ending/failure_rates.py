"""Decide whether a healed system fails more of its calls than it did before the first fault.

Each kind of call and each node is compared with itself, by Fisher's exact test (one-sided).  For
example, 5 failures in 100 calls before and 30 in 60 afterwards have p = 4e-11, so the rate rose.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from math import ceil, comb
from typing import Final, NamedTuple

from hearsay.base.units import Nanos
from hearsay.histories.cluster.event import NotRecovered

P_RISE: Final = 1e-3
"""A rise with a lower p-value makes a run inconclusive."""
P_VIOLATION: Final = 1e-6
"""If a system fails calls now and then, a series of failures needs a lower p-value to count."""
SAMPLE_MAX: Final = 60
"""This many of the latest calls are compared.  They can show that a fifth of all calls now fail."""


class Attempt(NamedTuple):
    op: int
    began: Nanos
    has_failed: bool


@dataclass(slots=True)
class _Rate:
    """The calls of one kind or node: counts before the first fault, and the ``latest`` since."""

    calls_before: int = 0
    failures_before: int = 0
    latest: deque[Attempt] = field(default_factory=lambda: deque(maxlen=SAMPLE_MAX))

    def may_have_risen(self) -> bool:
        """Return whether a full sample that went on like the latest calls would be significant."""
        failures = len(_failed_ops(self.latest))
        if not failures:
            return False
        # One more failure is assumed, so that a lucky start does not end the test.
        share = (failures + 1) / (len(self.latest) + 1)
        return self.p_value(failures=ceil(share * SAMPLE_MAX), calls=SAMPLE_MAX) < P_RISE

    def p_value(self, *, failures: int, calls: int) -> float:
        """Return how likely chance puts that many failures, or more, among the later ``calls``."""
        all_calls, all_failures = self.calls_before + calls, self.failures_before + failures
        ways = sum(
            comb(all_failures, later) * comb(all_calls - all_failures, calls - later)
            for later in range(failures, calls + 1)
        )
        return ways / comb(all_calls, calls)


class FailureRates:
    """The failure rate of each kind of call, and of each node.  Nodes go by their numbers.

    Only failures between two successes of their kind at their node count.  Before those, the node
    may still be starting, and after them it may have ceased to lead.
    """

    def __init__(self) -> None:
        self._rates = defaultdict[str | int, _Rate](_Rate)
        """The rate of each kind of call under its name, and that of each node under its number."""
        self._since_success: dict[tuple[str, int, bool], list[Attempt]] = {}
        """The failures since the latest success, by kind, node and ``is_before``."""

    def record(self, kind: str, node: int, attempt: Attempt, *, is_before: bool) -> None:
        """Record a call that was made before the first fault, or else after healing."""
        # Before the first success there is no list, so the failures of a starting node are dropped.
        attempts = self._since_success.get((kind, node, is_before), [])
        attempts.append(attempt)
        if attempt.has_failed:
            return

        self._since_success[kind, node, is_before] = []
        for rate in (self._rates[kind], self._rates[node]):
            if is_before:
                rate.calls_before += len(attempts)
                rate.failures_before += len(attempts) - 1  # Only the last one has succeeded.
            else:
                rate.latest += attempts

    def is_chance(self, *, failures: int) -> bool:
        """Return whether so many failures in a row fit those that the healed nodes usually have."""
        by_node = (rate for name, rate in self._rates.items() if type(name) is int)
        calls = [attempt for rate in by_node for attempt in rate.latest]
        usual = _Rate(calls_before=len(calls), failures_before=len(_failed_ops(calls)))
        if not usual.failures_before:
            return False
        return usual.p_value(failures=failures, calls=failures) >= P_VIOLATION

    def may_have_risen(self, ceased: Collection[str]) -> bool:
        """Return whether more calls may show a rise; those of the ``ceased`` kinds do not come."""
        rates = (rate for name, rate in self._rates.items() if name not in ceased)
        return any(rate.may_have_risen() for rate in rates)

    def rise(self, since: Nanos, now: Nanos) -> NotRecovered | None:
        """Return a rate that the calls ``since`` that time show to have risen, if there is one."""
        for name, rate in self._rates.items():
            sample = [attempt for attempt in rate.latest if attempt.began >= since]
            failed_ops = _failed_ops(sample)
            if rate.p_value(failures=len(failed_ops), calls=len(sample)) < P_RISE:
                return NotRecovered(
                    time=now,
                    kind=name if isinstance(name, str) else "",
                    since=since,
                    ops=failed_ops,
                    out_of=len(sample),
                    share_before=rate.failures_before / rate.calls_before,
                )
        return None


def _failed_ops(attempts: Iterable[Attempt]) -> tuple[int, ...]:
    return tuple(attempt.op for attempt in attempts if attempt.has_failed)
