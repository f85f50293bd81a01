"""Check that a run made enough calls for a verdict to mean something."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable
from dataclasses import dataclass

from hearsay.checker.interface.base import Budget, Checker, count_observations
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Verdict, conclude
from hearsay.histories.calls.call import Ok
from hearsay.histories.history import History


@dataclass(frozen=True, slots=True, kw_only=True)
class VacuityChecker(Checker):
    """Check that a run did enough to show anything; if not, it is ``Inconclusive``.

    Attributes:
        acknowledged_min: The fewest operations that must have been answered.
        observed_min: The fewest answers that must have revealed something of the state.
        concurrency_min: The fewest operations that must have been in flight at the same time.
    """

    acknowledged_min: int = 1
    observed_min: int = 1
    concurrency_min: int = 1

    guarantee = ""  # It only supports the checker of a workload, which speaks for it.
    needs_run = True

    def with_final_reads(self, verdict: Verdict, history: History, budget: Budget) -> Verdict:  # noqa: ARG002  It claims nothing about the data, so unread keys do not concern it.
        return verdict

    def check(self, history: History, budget: Budget) -> Verdict:  # noqa: ARG002  This check is cheap.
        answered = [op for op in history.ops if isinstance(op.outcome, Ok)]
        concurrency = peak_concurrency(
            (op.invoked for op in answered), (op.completed for op in answered)
        )
        observations = history.observations()

        def too_few(what: str, count: int, minimum: int) -> Inconclusive:
            return Inconclusive(
                Cause.NOTHING_TO_CHECK,
                f"only {count:,} {what} (of {len(history.ops):,} called); "
                f"at least {minimum:,} are needed",
            )

        if len(answered) < self.acknowledged_min:
            return too_few("operations were answered", len(answered), self.acknowledged_min)
        if observations < self.observed_min:
            # If all writes are acknowledged but no read shows any data, a loss goes unnoticed.
            return too_few("answers showed any stored data", observations, self.observed_min)
        if concurrency < self.concurrency_min:
            # Calls that come one after the other cannot reveal a race between them.
            what = "answered operations were in flight at the same time"
            return too_few(what, concurrency, self.concurrency_min)

        note = f"up to {concurrency} concurrent operations"
        return conclude((), count_observations(history), note)


def peak_concurrency(invoked_ns: Iterable[int], completed_ns: Iterable[int]) -> int:
    """Return the largest number of operations in flight at one instant; times come in any order.

    If one operation ends at the instant when another begins, both count as in flight.
    """
    ends_ns = sorted(completed_ns)
    peak = 0
    for begun, at_ns in enumerate(sorted(invoked_ns), start=1):
        ended = bisect_left(ends_ns, at_ns)
        peak = max(peak, begun - ended)
    return peak
