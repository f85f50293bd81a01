"""Find the time window that ``--around`` selects, near an operation or the run's failure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from hearsay.base.errors import BadOption
from hearsay.base.units import MS
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op
from hearsay.report.data import span_of_cause
from hearsay.store.store import RunDirectory

FAILURE: Final = "failure"
AROUND_FAILURE_HINT: Final = (
    "Add '--around failure' to see the other keys, failed calls and all traces, or '--from 0' to"
    " see the whole run."
)
"""The note below what a failed run shows by default."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Window:
    """A time window of a run, in nanoseconds, and the indices of the operations to highlight."""

    begin_ns: float
    end_ns: float
    ops: frozenset[int]

    def includes(self, op: Op) -> bool:
        """Return whether ``op`` is highlighted, or overlaps this time window."""
        ended = op.invoked if op.completed == FOREVER else op.completed
        return op.index in self.ops or (op.invoked <= self.end_ns and ended >= self.begin_ns)


def window_around(
    around: str, within_ms: float, run: RunDirectory | None, history: History
) -> Window:
    """Return the window that the ``--around`` value selects, widened by ``within_ms`` each way.

    Raises:
        BadInput: There is no such operation or no failure; the message names the option.
    """
    if around.isdecimal():
        if int(around) >= len(history.ops):
            raise BadOption("--around", f"the run has no operation {around}")
        op = history.op(int(around))
        began = op.invoked
        ended = op.invoked if op.completed == FOREVER else op.completed
        return Window(
            begin_ns=began - within_ms * MS,
            end_ns=ended + within_ms * MS,
            ops=frozenset({op.index}),
        )

    if around != FAILURE:
        problem = f"{around!r} is neither the number of an operation nor {FAILURE!r}"
        raise BadOption("--around", problem)
    verdict = None if run is None else run.read_verdict()
    if not isinstance(verdict, Invalid):
        problem = "this run has no known failure; 'hearsay check' checks it again"
        raise BadOption("--around", problem)
    first = verdict.anomalies[0]
    if (span := span_of_cause(first, verdict, history)) is None:
        raise BadOption("--around", "the time of this run's failure is not known")
    margin_ns = within_ms * MS
    return Window(
        begin_ns=span.began_ns - margin_ns,
        end_ns=span.ended_ns + margin_ns,
        ops=frozenset(first.evidence),
    )
