"""Find the time window that ``--around`` selects, near an operation or the run's failure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from hearsay.base.errors import BadInput
from hearsay.checker.moments import visible_at
from hearsay.checker.verdict import Invalid
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op
from hearsay.runs.store import RunDirectory

FAILURE: Final = "failure"
AROUND_FAILURE: Final = "This is what happened around the failure. '--from 0' shows the whole run."
"""The note below a listing that shows only the time around the failure, as it does by default."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Part:
    """A time window of a run, in nanoseconds, and the indices of the operations to highlight."""

    begin: float
    end: float
    ops: frozenset[int]

    def shows(self, op: Op) -> bool:
        """Return whether ``op`` is highlighted, or overlaps this time window."""
        ended = op.invoked if op.completed == FOREVER else op.completed
        return op.index in self.ops or (op.invoked <= self.end and ended >= self.begin)


def part_around(
    around: str | None, within_ms: float, run: RunDirectory | None, history: History
) -> Part | None:
    """Return the window that the ``--around`` value selects, widened by ``within_ms`` each way.

    If ``around`` is ``None``, return the part around the run's failure, or ``None`` if the run did
    not fail.

    Raises:
        BadInput: There is no such operation or no failure; the message names the option.
    """
    if around is not None and around.isdecimal():
        if int(around) >= len(history.ops):
            raise BadInput(f"--around: the run has no operation {around}")
        return _part(history, frozenset((int(around),)), int(around), None, within_ms)
    if around not in (None, FAILURE):
        raise BadInput(
            f"--around: {around!r} is neither the number of an operation nor {FAILURE!r}"
        )
    verdict = None if run is None else run.read_verdict()
    if isinstance(verdict, Invalid):
        first = verdict.anomalies[0]
        ops = frozenset(index for index in first.evidence if index < len(history.ops))
        last = max(ops, key=lambda index: _end(history, index), default=None)
        culprit = last if first.culprit is None else first.culprit
        return _part(history, ops, culprit, visible_at(first, history), within_ms)
    if around == FAILURE:
        raise BadInput("--around: no failure is known in this run; 'hearsay check' looks for one")
    return None


def _part(
    history: History, ops: frozenset[int], op: int | None, at: int | None, within_ms: float
) -> Part | None:
    """Return the time window that covers operation ``op`` and time ``at``, plus a margin.

    Either may be ``None``. If both are, return ``None``.
    """
    times = [] if at is None else [at]
    if op is not None:
        times += [history.op(op).invoked, _end(history, op)]
    if not times:
        return None
    margin = within_ms * 1e6
    return Part(begin=min(times) - margin, end=max(times) + margin, ops=ops)


def _end(history: History, index: int) -> int:
    op = history.op(index)
    return op.invoked if op.completed == FOREVER else op.completed
