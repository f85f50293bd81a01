"""Decide whether a healed system fails more of its calls than it did before the first fault.

Each kind of call and each node is compared with itself, by Fisher's exact test (one-sided).  For
example, 5 failures in 100 calls before and 30 in 60 afterwards have p = 4e-11, so the rate rose.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from math import ceil, comb
from typing import Final, NamedTuple

from hearsay.base.units import Nanos
from hearsay.histories.cluster.event import NotRecovered

# The two p-values are guesses.
P_RISE: Final = 1e-3
"""A rise with a lower p-value makes a run inconclusive."""
P_VIOLATION: Final = 1e-6
"""A series of failures is a violation only if chance explains it with a lower p-value.

That matters for a healed system that fails some calls anyway.
"""
SAMPLE_MAX: Final = 60
"""This many of the latest calls are compared.  They can show that a fifth of all calls now fail."""


class Attempt(NamedTuple):
    op: int
    began: Nanos
    has_failed: bool
    is_misrouted: bool = False
    """Whether it failed at a node of a sharded system that does not serve its key."""


@dataclass(slots=True, kw_only=True)
class _Counts:
    calls: int = 0
    failures: int = 0


@dataclass(slots=True)
class _Rate:
    """The calls of one kind or node: those ``before`` the first fault, and the ``latest``."""

    before: _Counts = field(default_factory=_Counts)
    latest: deque[Attempt] = field(default_factory=lambda: deque(maxlen=SAMPLE_MAX))

    def may_have_risen(self) -> bool:
        """Return whether a full sample that went on like the latest calls would be significant."""
        failures = len(_failed_ops(self.latest))
        if not failures:
            return False
        # One more failure is assumed, so that a lucky start does not end the test.
        share = (failures + 1) / (len(self.latest) + 1)
        sample = _Counts(calls=SAMPLE_MAX, failures=ceil(share * SAMPLE_MAX))
        return _p_value(self.before, sample) < P_RISE


class _Subject(NamedTuple):
    """What a rate is about: either a kind of call, or a node."""

    kind: str = ""
    node: int | None = None


class _Series(NamedTuple):
    """The calls of one kind at one node, either before the first fault or after healing."""

    kind: str
    node: int
    is_before: bool


class FailureRates:
    """The failure rate of each kind of call, and of each node.  Nodes go by their numbers.

    Only failures between two successes of their kind at their node count.  Before those, the node
    may still be starting, and after them it may have ceased to lead.
    """

    def __init__(self) -> None:
        self._rates = defaultdict[_Subject, _Rate](_Rate)
        self._failures_since_success: dict[_Series, list[Attempt]] = {}
        """A series is here from its first success on."""

    def record(self, kind: str, node: int, attempt: Attempt, *, is_before: bool) -> None:
        """Record a call that was made before the first fault, or else after healing."""
        series = _Series(kind, node, is_before)
        if attempt.has_failed:
            if series in self._failures_since_success:
                self._failures_since_success[series].append(attempt)
            return

        failures = self._failures_since_success.get(series, [])
        self._failures_since_success[series] = []
        for rate in (self._rates[_Subject(kind=kind)], self._rates[_Subject(node=node)]):
            if is_before:
                rate.before.calls += len(failures) + 1
                rate.before.failures += len(failures)
            else:
                rate.latest += (*failures, attempt)

    def is_chance(self, *, failures: int) -> bool:
        """Return whether so many failures in a row fit those that the healed nodes usually have."""
        by_node = (rate for subject, rate in self._rates.items() if subject.node is not None)
        usual = _counts_of([attempt for rate in by_node for attempt in rate.latest])
        if not usual.failures:
            return False
        return _p_value(usual, _Counts(calls=failures, failures=failures)) >= P_VIOLATION

    def may_have_risen(self, ceased: Collection[str]) -> bool:
        """Return whether more calls may show a rise.

        The ``ceased`` kinds are ignored, because the workload no longer makes such calls.
        """
        rates = (rate for subject, rate in self._rates.items() if subject.kind not in ceased)
        return any(rate.may_have_risen() for rate in rates)

    def has_risen(self, since: Nanos) -> bool:
        """Return whether the calls ``since`` that time show a rise, even a harmless one."""
        return any(self._risen(since))

    def rise(self, since: Nanos, now: Nanos) -> NotRecovered | None:
        """Return a rate that the calls ``since`` that time show to have risen, if there is one."""
        for subject, rate, sample in self._risen(since):
            if _has_unexplained_failure(sample):
                return NotRecovered(
                    time=now,
                    kind=subject.kind,
                    since=since,
                    ops=_failed_ops(sample),
                    out_of=len(sample),
                    share_before=rate.before.failures / rate.before.calls,
                )
        return None

    def _risen(self, since: Nanos) -> Iterator[tuple[_Subject, _Rate, list[Attempt]]]:
        for subject, rate in self._rates.items():
            sample = [attempt for attempt in rate.latest if attempt.began >= since]
            if _p_value(rate.before, _counts_of(sample)) < P_RISE:
                yield subject, rate, sample


def _has_unexplained_failure(attempts: Iterable[Attempt]) -> bool:
    """Return whether a call has failed for another reason than that it went to the wrong shard.

    Suppose that n2 has two of the five keys that are in use before the fault, and none of the four
    that are added later.  It then refuses 78% of its calls instead of 60%, although it is healthy.
    """
    return any(attempt.has_failed and not attempt.is_misrouted for attempt in attempts)


def _p_value(earlier: _Counts, later: _Counts) -> float:
    """Return how likely chance puts that many failures, or more, among the ``later`` calls."""
    all_calls, all_failures = earlier.calls + later.calls, earlier.failures + later.failures
    ways = sum(
        comb(all_failures, failures) * comb(all_calls - all_failures, later.calls - failures)
        for failures in range(later.failures, later.calls + 1)
    )
    return ways / comb(all_calls, later.calls)


def _counts_of(attempts: Collection[Attempt]) -> _Counts:
    return _Counts(calls=len(attempts), failures=len(_failed_ops(attempts)))


def _failed_ops(attempts: Iterable[Attempt]) -> tuple[int, ...]:
    return tuple(attempt.op for attempt in attempts if attempt.has_failed)
