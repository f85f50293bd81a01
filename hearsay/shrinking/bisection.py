"""Find the interval in which a failure became nearly certain, from few continuations of its run.

The share of failing continuations is taken to rise over time.  Two binary searches find the last
time at which at most half of them fail, and the first at which all do.  Runs are expensive, so a
search steps by one continuation for each job, and spends more only on the time at which it ends.
If these refute that time, the search goes on.

A share that rises slowly thus gives a wide interval::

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
"""The search does not divide an interval that is this short; a guess."""
CONTINUATIONS_AT_BEGIN: Final = 4
"""The number of continuations that must confirm the beginning of the interval; a guess."""
CONTINUATIONS_AT_END: Final = 8
"""The number that must confirm its end.  If only half fail, 8 in a row do with 0.4 %."""
PARALLEL_MAX: Final = 8
"""With several jobs, at most this many continuations try a new time; a guess."""
INCONCLUSIVE_MAX: Final = 8
"""The search gives up at a time that has this many inconclusive continuations; a guess."""

ContinuationOutcome: TypeAlias = Literal["failed", "passed", "inconclusive"]


def outcome_of(
    anomaly: str, verdicts: Mapping[str, Verdict], *, is_complete: bool
) -> ContinuationOutcome:
    """Return whether a continuation shows the signature ``anomaly``; no other failure counts."""
    if anomaly in signatures(verdicts):
        return "failed"
    causes = {verdict.cause for verdict in verdicts.values() if isinstance(verdict, Inconclusive)}
    # These two only say that the faults did little, and a bisection leaves faults out on purpose.
    is_checked = causes <= {Cause.NO_EFFECT, Cause.NO_FAILOVER}
    return "passed" if is_complete and is_checked else "inconclusive"


class BranchPoint(Struct, frozen=True):
    """The outcomes of the continuations that branch off at one time of the journal.

    ``last_fault_ns`` is when the last of their faults began in the original.  Suppose that a kill
    was under way at ``at_ns`` = 5.00 s, and was journaled at 5.02 s.  The continuations have that
    kill, so an interval that ends here is extended to 5.02 s.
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
        when = format_seconds(self.at_ns)
        return f"{self.failed} of {self.decided} continuations fail at {when}{rest}"


class NextBranch(NamedTuple):
    """The time at which to branch off next, and the most continuations that are of use there."""

    at_ns: int
    continuations_max: int


class Bisection(Struct, frozen=True, kw_only=True):
    """The state of a search, and the contents of ``bisection.json``.

    Attributes:
        anomaly: The signature of the failure.
        points: In order of time.  The first and the last are the limits of the search.
    """

    anomaly: str
    points: Annotated[tuple[BranchPoint, ...], Meta(min_length=1)]

    @property
    def continuations(self) -> int:
        return sum(point.decided + point.inconclusive for point in self.points)

    @property
    def is_finished(self) -> bool:
        return self._missing_continuations() is None

    def with_outcome(
        self, at_ns: int, outcome: ContinuationOutcome, last_fault_ns: int = 0
    ) -> Self:
        point = self.point_at(at_ns)
        point = structs.replace(
            point,
            last_fault_ns=max(point.last_fault_ns, last_fault_ns),
            **{outcome: getattr(point, outcome) + 1},
        )
        points = {known.at_ns: known for known in (*self.points, point)}
        return structs.replace(self, points=tuple(points[at] for at in sorted(points)))

    def point_at(self, at_ns: int) -> BranchPoint:
        return next((point for point in self.points if point.at_ns == at_ns), BranchPoint(at_ns))

    def next_branch(self) -> NextBranch | None:
        """Return the continuations to run next; ``None`` if the search has finished or given up."""
        branch = self._missing_continuations()
        if branch is None or self.point_at(branch.at_ns).inconclusive >= INCONCLUSIVE_MAX:
            return None
        return branch

    def interval_ns(self) -> tuple[int, int] | None:
        """Return when the failure became nearly certain; if that is unknown, see ``describe``."""
        begin, end = self._bounds()
        if not self.is_finished or begin is None or end is None:
            return None
        last = self.points[end]
        return self.points[begin].at_ns, max(last.at_ns, last.last_fault_ns)

    def describe(self) -> str:
        """Return the result as a sentence."""
        begin, end = self._bounds()
        if (branch := self._missing_continuations()) is not None:
            return f"The bisection is incomplete: {self.point_at(branch.at_ns).describe()}."
        if begin is None:
            return f"The failure needs no planned fault: {self.points[0].describe()}."
        if end is None or (interval_ns := self.interval_ns()) is None:
            return f"The failure was never certain: {self.points[-1].describe()}."
        first, last = self.points[begin], self.points[end]
        return (
            f"The failure became nearly certain between {format_seconds(interval_ns[0])} and"
            f" {format_seconds(interval_ns[1])}: {first.failed} of {first.decided} continuations"
            f" fail before, and {last.failed} of {last.decided} after."
        )

    def _bounds(self) -> tuple[int | None, int | None]:
        """Return the indices at which the interval begins and ends so far.

        It has no beginning if most continuations fail from the start, and no end if some pass even
        at the last point.
        """
        # It begins at the last point where at most half fail, and ends after the last with a pass.
        with_a_pass = {index: point for index, point in enumerate(self.points) if point.passed}
        at_most_half_fail = [
            index for index, point in with_a_pass.items() if point.failed <= point.passed
        ]
        end = max(with_a_pass, default=-1) + 1
        return max(at_most_half_fail, default=None), end if end < len(self.points) else None

    def _missing_continuations(self) -> NextBranch | None:
        """Return the continuations that the search still needs; ``None`` if it has finished."""
        for point in self.points:
            if point.inconclusive and not point.decided:  # It has told us nothing yet.
                return NextBranch(point.at_ns, PARALLEL_MAX)

        # First find where the interval begins, and then where it ends, if it has both ends.
        begin, end = self._bounds()
        first = 0 if begin is None else begin
        branch = self._halve_after(first) or self._confirm(first, CONTINUATIONS_AT_BEGIN)
        if branch is not None or begin is None or end is None:
            return branch
        return self._halve_after(end - 1) or self._confirm(end, CONTINUATIONS_AT_END)

    def _halve_after(self, index: int) -> NextBranch | None:
        if index + 1 == len(self.points):
            return None
        left_ns, right_ns = self.points[index].at_ns, self.points[index + 1].at_ns
        if right_ns - left_ns <= RESOLUTION_NS:
            return None
        middle_ns = (left_ns + right_ns) // 2
        return NextBranch(middle_ns // MS * MS, PARALLEL_MAX)

    def _confirm(self, index: int, continuations: int) -> NextBranch | None:
        point = self.points[index]
        if point.decided >= continuations:
            return None
        return NextBranch(point.at_ns, continuations - point.decided)
