"""Statistics of a run: counts, latencies, and the periods in which nothing was answered."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, TypeAlias

import numpy as np

from hearsay.base.units import SECOND, Nanos
from hearsay.histories.columns.columns import OUTCOMES, Int64s
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER

UNAVAILABLE_AFTER: Final = Nanos(SECOND // 2)
"""A period without answers counts as unavailability only if it is longer than this; a guess."""

_OK, _FAILED, _UNKNOWN = range(len(OUTCOMES))
_Outcomes: TypeAlias = np.ndarray[tuple[int], np.dtype[np.uint8]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Counts:
    """The numbers of operations that were answered, failed, or have an unknown outcome."""

    ok: int
    failed: int
    unknown: int

    @property
    def total(self) -> int:
        return self.ok + self.failed + self.unknown


@dataclass(frozen=True, slots=True, kw_only=True)
class Latency:
    """Latency of answered operations, in nanoseconds; quantiles are not interpolated."""

    p50: Nanos
    p95: Nanos
    p99: Nanos
    max: Nanos


@dataclass(frozen=True, slots=True)
class TimeSpan:
    """A closed interval of time, in nanoseconds since the start of the run."""

    began: Nanos
    ended: Nanos

    @property
    def length(self) -> Nanos:
        return Nanos(self.ended - self.began)


@dataclass(frozen=True, slots=True, kw_only=True)
class Stats:
    """The statistics of a history.

    Attributes:
        counts: The outcomes of all operations.
        by_function: The counts for each function that was called.
        latency: The latency of each function that was answered at least once.
        unavailable: The periods longer than ``UNAVAILABLE_AFTER`` in which operations were
            attempted and none was answered.
    """

    counts: Counts
    by_function: Mapping[str, Counts]
    latency: Mapping[str, Latency]
    unavailable: tuple[TimeSpan, ...]


def stats(history: History) -> Stats:
    """Compute the statistics of a history, which may be empty.  Cost: O(n log n)."""
    columns = history.columns()
    by_function: dict[str, Counts] = {}
    latency: dict[str, Latency] = {}
    for name, mask in columns.by_function().items():
        by_function[name] = _counts(columns.outcome[mask])
        answered = mask & (columns.outcome == _OK)
        if answered.any():
            latency[name] = _latency(columns.completed[answered] - columns.invoked[answered])
    return Stats(
        counts=_counts(columns.outcome),
        by_function=by_function,
        latency=latency,
        unavailable=_unavailable(columns.invoked, columns.completed, columns.outcome),
    )


def _counts(outcomes: _Outcomes) -> Counts:
    ok, failed, unknown = np.bincount(outcomes, minlength=len(OUTCOMES)).tolist()
    return Counts(ok=ok, failed=failed, unknown=unknown)


def _latency(durations: Int64s) -> Latency:
    p50, p95, p99, longest = np.quantile(durations, (0.5, 0.95, 0.99, 1), method="higher")
    return Latency(
        p50=Nanos(int(p50)), p95=Nanos(int(p95)), p99=Nanos(int(p99)), max=Nanos(int(longest))
    )


def _unavailable(invoked: Int64s, completed: Int64s, outcome: _Outcomes) -> tuple[TimeSpan, ...]:
    """Return the periods longer than ``UNAVAILABLE_AFTER`` in which no operation was answered.

    A period begins only once some operation is waiting; until then, the clients are merely idle.
    """
    if not invoked.size:
        return ()
    finite = completed[completed != FOREVER]
    end = max(int(invoked.max()), int(finite.max(initial=0)))
    answers = completed[outcome == _OK]
    bounds = np.sort(np.concatenate(([invoked[0]], answers, [end])))

    windows: list[TimeSpan] = []
    for at in np.flatnonzero(np.diff(bounds) > UNAVAILABLE_AFTER).tolist():
        began, ended = int(bounds[at]), int(bounds[at + 1])
        # A call of unknown outcome never completes, but its client does not wait for ever.
        is_waiting = (invoked <= began) & (completed > began) & (completed != FOREVER)
        if not is_waiting.any():
            later = invoked[(invoked >= began) & (invoked < ended)]
            if not later.size:
                continue
            began = int(later.min())
        if ended - began > UNAVAILABLE_AFTER:
            windows.append(TimeSpan(Nanos(began), Nanos(ended)))
    return tuple(windows)
