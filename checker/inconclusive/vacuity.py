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
        for number, minimum, what in (
            (len(answered), self.acknowledged_min, "operations were answered"),
            (history.observations(), self.observed_min, "answers showed any stored data"),
            (
                concurrency,
                self.concurrency_min,
                "answered operations were in flight at the same time",
            ),
        ):
            if number < minimum:
                return Inconclusive(
                    Cause.NOTHING_TO_CHECK,
                    f"only {number:,} {what} (of {len(history.ops):,} called); "
                    f"at least {minimum:,} are needed",
                )
        return conclude(
            (), count_observations(history), f"up to {concurrency} concurrent operations"
        )


def peak_concurrency(invoked_ns: Iterable[int], completed_ns: Iterable[int]) -> int:
    """Return the largest number of operations in flight at one instant; times come in any order.

    If one operation ends at the instant when another begins, both count as in flight.
    """
    ends_ns = sorted(completed_ns)
    starts = enumerate(sorted(invoked_ns), start=1)
    return max((begun - bisect_left(ends_ns, at_ns) for begun, at_ns in starts), default=0)
