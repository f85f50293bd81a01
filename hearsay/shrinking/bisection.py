"""Find the interval in which a failure became nearly certain, from few futures of its run.

The share of failing futures is taken to rise over time.  Two binary searches find the last time at
which at most half of them fail, and the first at which all do.  Runs are expensive, so a search
steps by a single future, and spends more only on the time at which it ends.  If these refute that
time, the search goes on.  A share that rises slowly thus gives a wide interval::

    time      2.0   4.0   4.5   4.55  4.8   5.0   5.05  6.0
    failing   0/1   0/1   1/4   1/1   3/4   2/3   8/8   1/1
                          ^ begin                 ^ end
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Final, Literal, NamedTuple, Self, TypeAlias

from msgspec import Meta, Struct, structs

from hearsay.base.units import MS
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.signature import signatures
from hearsay.checker.verdicts.verdict import Inconclusive, Verdict
from hearsay.histories.text.formatting import format_seconds

RESOLUTION_NS: Final = 50 * MS
FUTURES_AT_BEGIN: Final = 4
FUTURES_AT_END: Final = 8
"""If only half of all futures fail, so many in a row do with a probability of 0.4 %."""
INCONCLUSIVE_MAX: Final = 8
"""The search gives up at a time that has this many inconclusive futures."""

FutureOutcome: TypeAlias = Literal["failed", "passed", "inconclusive"]


def outcome_of(
    anomaly: str, verdicts: Mapping[str, Verdict], *, is_complete: bool
) -> FutureOutcome:
    """Return whether a future shows the signature ``anomaly``; another failure does not count."""
    if anomaly in signatures(verdicts):
        return "failed"
    causes = {it.cause for it in verdicts.values() if isinstance(it, Inconclusive)}
    # These two only say that the faults did little, and a bisection leaves faults out on purpose.
    is_checked = causes <= {Cause.NO_EFFECT, Cause.NO_FAILOVER}
    return "passed" if is_complete and is_checked else "inconclusive"


class BranchPoint(Struct, frozen=True):
    """The outcomes of the futures that branch off at one time of the journal.

    ``last_fault_ns`` is when the last of their faults struck in the original.  That is after
    ``at_ns`` if its injection was under way; an interval that ends here is extended to it.
    """

    at_ns: int
    failed: int = 0
    passed: int = 0
    inconclusive: int = 0
    last_fault_ns: int = 0

    @property
    def decided(self) -> int:
        return self.failed + self.passed

    def describe(self) -> str:
        rest = f" ({self.inconclusive} more inconclusive)" if self.inconclusive else ""
        return f"{self.failed} of {self.decided} futures fail at {format_seconds(self.at_ns)}{rest}"


class Probe(NamedTuple):
    """The time at which to branch off next; more than ``futures_max`` would be wasted there."""

    at_ns: int
    futures_max: int


class Bisection(Struct, frozen=True, kw_only=True):
    """The state of a search, and the contents of ``bisection.json``.

    Attributes:
        anomaly: The signature of the failure.
        points: In order of time.  The first and the last are the limits of the search.
    """

    anomaly: str
    points: Annotated[tuple[BranchPoint, ...], Meta(min_length=1)]

    @property
    def futures(self) -> int:
        return sum(it.decided + it.inconclusive for it in self.points)

    @property
    def is_finished(self) -> bool:
        return self._needed() is None

    def with_outcome(self, at_ns: int, outcome: FutureOutcome, last_fault_ns: int = 0) -> Self:
        point = self.point_at(at_ns)
        point = structs.replace(
            point,
            last_fault_ns=max(point.last_fault_ns, last_fault_ns),
            **{outcome: getattr(point, outcome) + 1},
        )
        points = {it.at_ns: it for it in (*self.points, point)}
        return structs.replace(self, points=tuple(points[at] for at in sorted(points)))

    def point_at(self, at_ns: int) -> BranchPoint:
        return next((it for it in self.points if it.at_ns == at_ns), BranchPoint(at_ns))

    def next_probe(self) -> Probe | None:
        """Return the futures to run next; ``None`` if the search has finished or given up."""
        probe = self._needed()
        if probe is None or self.point_at(probe.at_ns).inconclusive >= INCONCLUSIVE_MAX:
            return None
        return probe

    def interval_ns(self) -> tuple[int, int] | None:
        """Return when the failure became nearly certain; if that is unknown, see ``describe``."""
        begin, end = self._bounds()
        if not self.is_finished or begin < 0 or end == len(self.points):
            return None
        last = self.points[end]
        return self.points[begin].at_ns, max(last.at_ns, last.last_fault_ns)

    def describe(self) -> str:
        """Return the result as a sentence."""
        begin, end = self._bounds()
        if (probe := self._needed()) is not None:
            return f"The bisection is incomplete: {self.point_at(probe.at_ns).describe()}."
        if begin < 0:
            return f"The failure needs no planned fault: {self.points[0].describe()}."
        if (interval_ns := self.interval_ns()) is None:
            return f"The failure was never certain: {self.points[-1].describe()}."
        first, last = self.points[begin], self.points[end]
        return (
            f"The failure became nearly certain between {format_seconds(interval_ns[0])} and"
            f" {format_seconds(interval_ns[1])}: {first.failed} of {first.decided} futures fail"
            f" before, and {last.failed} of {last.decided} after."
        )

    def _bounds(self) -> tuple[int, int]:
        """Return the indices of the interval's ends so far; each may lie just beyond ``points``."""
        passing = [index for index, it in enumerate(self.points) if it.passed]
        unlikely = [it for it in passing if self.points[it].failed <= self.points[it].passed]
        return max(unlikely, default=-1), max(passing, default=-1) + 1

    def _needed(self) -> Probe | None:
        for point in self.points:
            if point.inconclusive and not point.decided:
                return Probe(point.at_ns, FUTURES_AT_END)
        begin, end = self._bounds()
        first = max(begin, 0)
        probe = self._halve_after(first) or self._confirm(first, FUTURES_AT_BEGIN)
        if probe is not None or begin < 0 or end == len(self.points):
            return probe
        return self._halve_after(end - 1) or self._confirm(end, FUTURES_AT_END)

    def _halve_after(self, index: int) -> Probe | None:
        times_ns = [it.at_ns for it in self.points[index : index + 2]]
        if times_ns[-1] - times_ns[0] <= RESOLUTION_NS:
            return None
        return Probe(sum(times_ns) // 2 // MS * MS, FUTURES_AT_END)

    def _confirm(self, index: int, futures: int) -> Probe | None:
        point = self.points[index]
        return Probe(point.at_ns, futures - point.decided) if point.decided < futures else None
