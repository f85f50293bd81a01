"""Compute the numbers of a report: rates and latencies over time, and the effect of each fault."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import numpy as np

from hearsay.base.units import SECOND, Nanos
from hearsay.checker.metrics.stats import Counts, Latency, Stats
from hearsay.histories.columns.columns import OUTCOMES, Bools, Columns, Int64s
from hearsay.histories.history import FaultWindow

OK: Final = OUTCOMES.index("ok")
FAILED: Final = OUTCOMES.index("fail")
INDETERMINATE: Final = OUTCOMES.index("info")

BUCKETS_MAX: Final = 120
"""The largest number of time buckets in a plot, which is about 1,100 pixels wide."""

BUCKETS_MIN: Final = 10

OPS_PER_BUCKET: Final = 8
"""The average number of operations that a chart's time bucket needs for meaningful quantiles."""

QUANTILES: Final = (0.5, 0.95, 0.99, 1.0)


@dataclass(frozen=True, slots=True)
class FunctionRow:
    """The outcome counts and latencies of one function, such as read, as a row of a report's table.

    ``latency`` is ``None`` if no operation was acknowledged.
    """

    name: str
    counts: Counts
    latency: Latency | None


def summary_rows(stats: Stats, columns: Columns) -> tuple[FunctionRow, ...]:
    """Return a row for each function that was called, and a last one for all operations."""
    rows = [
        FunctionRow(name, counts, stats.latency.get(name))
        for name, counts in stats.by_function.items()
    ]
    quantiles = _quantiles(_latency_ns(columns)[_ok_mask(columns)])
    overall = None
    if quantiles is not None:
        overall = Latency(p50=quantiles[0], p95=quantiles[1], p99=quantiles[2], max=quantiles[3])
    return (*rows, FunctionRow("all", stats.counts, overall))


def _ok_mask(columns: Columns) -> Bools:
    return np.asarray(columns.outcome == OK)


def _latency_ns(columns: Columns) -> Int64s:
    """Return the latency of each operation, in nanoseconds; meaningless if indeterminate."""
    return columns.completed - columns.invoked


def _end_times_ns(columns: Columns) -> Int64s:
    """Return when each operation ended, or when it was invoked if it is indeterminate."""
    known = columns.outcome != INDETERMINATE
    return np.where(known, columns.completed, columns.invoked)


def _quantiles(latency: Int64s) -> tuple[Nanos, ...] | None:
    """Return the ``QUANTILES`` of the latencies, without interpolating between measured values."""
    if len(latency) == 0:
        return None
    quantiles = np.quantile(latency, QUANTILES, method="higher")
    return tuple(Nanos(int(value)) for value in quantiles)


def bucket_width_ns(span_ns: int, op_count: int) -> int:
    """Choose the width of a chart's time buckets, given the run's length and its number of ops.

    The width is in nanoseconds, and is 1, 2 or 5 times a power of ten.
    """
    buckets = min(max(op_count // OPS_PER_BUCKET, BUCKETS_MIN), BUCKETS_MAX)
    min_width_ns = max(1, -(-span_ns // buckets))  # The division rounds up.
    power = 1
    while power * 10 <= min_width_ns:
        power *= 10
    return next(power * step for step in (1, 2, 5, 10) if power * step >= min_width_ns)


@dataclass(frozen=True, slots=True, kw_only=True)
class Series:
    """Rates and latencies in consecutive buckets of time, the first of which begins with the run.

    An operation counts in the bucket in which it ended; an indeterminate one where it was invoked,
    since nobody knows when it ended.

    Attributes:
        width_ns: The width of a bucket.
        rates: Operations per second, in three rows: ok, failed and indeterminate.  The last
            bucket's counts are divided only by the time until the run ends, but by at least half a
            bucket, so that a single call does not make a peak.
        quantiles_ns: One row for each of ``QUANTILES``; ``None`` where nothing was acknowledged.
    """

    width_ns: int
    rates: tuple[tuple[float, ...], ...]
    quantiles_ns: tuple[tuple[int | None, ...], ...]


def series_by_function(columns: Columns, began_ns: int, ended_ns: int) -> dict[str, Series]:
    """Return a ``Series`` for each function that was called, all with the same time buckets."""
    width_ns = bucket_width_ns(ended_ns - began_ns, len(columns.index))
    return {
        name: series_of(columns.take(np.flatnonzero(mask)), began_ns, ended_ns, width_ns)
        for name, mask in columns.by_function().items()
    }


def series_of(
    columns: Columns, began_ns: int, ended_ns: int, width_ns: int | None = None
) -> Series:
    """Return rates and latencies from ``began_ns`` to ``ended_ns``, in buckets of ``width_ns`` ns.

    Without ``width_ns``, ``bucket_width_ns`` chooses one that suits the run.
    """
    span_ns = ended_ns - began_ns
    width_ns = width_ns or bucket_width_ns(span_ns, len(columns.index))
    count = max(1, -(-span_ns // width_ns))  # The division rounds up.
    bucket = np.clip((_end_times_ns(columns) - began_ns) // width_ns, 0, count - 1)

    covered_ns = np.full(count, width_ns, dtype=np.int64)
    covered_ns[-1] = max(span_ns - (count - 1) * width_ns, width_ns // 2, 1)

    def rates_of(outcome: int) -> tuple[float, ...]:
        op_counts = np.bincount(bucket[columns.outcome == outcome], minlength=count)
        return tuple((op_counts * (SECOND / covered_ns)).tolist())

    # Sort the latencies by their bucket, so that those of each bucket are one slice.
    mask = _ok_mask(columns)
    order = np.argsort(bucket[mask], kind="stable")
    latency = _latency_ns(columns)[mask][order]
    edges = np.searchsorted(bucket[mask][order], np.arange(count + 1))
    quantiles = [_quantiles(latency[edges[index] : edges[index + 1]]) for index in range(count)]
    return Series(
        width_ns=width_ns,
        rates=(rates_of(OK), rates_of(FAILED), rates_of(INDETERMINATE)),
        quantiles_ns=tuple(
            tuple(None if row is None else row[rank] for row in quantiles)
            for rank in range(len(QUANTILES))
        ),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultEffect:
    """The outcomes and latencies of the operations that overlapped a fault."""

    ok: int
    failed: int
    indeterminate: int
    slowest_ns: int | None
    ok_per_second: float


def effect_of(fault: FaultWindow, columns: Columns, run_end_ns: int) -> FaultEffect:
    """Measure the outcomes and latencies of the operations that overlap ``fault`` in time.

    An indeterminate operation counts only if it was invoked during the fault.  Otherwise it would
    overlap every later fault as well.
    """
    ended_ns = min(fault.ended, run_end_ns)
    ends_ns = _end_times_ns(columns)
    overlaps = (columns.invoked <= ended_ns) & (ends_ns >= fault.began)
    counts = np.bincount(columns.outcome[overlaps], minlength=len(OUTCOMES))
    latency = _latency_ns(columns)[overlaps & _ok_mask(columns)]
    inside = _ok_mask(columns) & (ends_ns >= fault.began) & (ends_ns <= ended_ns)
    seconds = max(1, ended_ns - fault.began) / SECOND
    return FaultEffect(
        ok=int(counts[OK]),
        failed=int(counts[FAILED]),
        indeterminate=int(counts[INDETERMINATE]),
        slowest_ns=int(latency.max()) if len(latency) else None,
        ok_per_second=int(inside.sum()) / seconds,
    )
