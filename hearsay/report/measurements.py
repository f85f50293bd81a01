"""Compute the numbers of a report: rates and latencies over time, and the effect of each fault."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, TypeAlias

import numpy as np
from numpy.typing import NDArray

from hearsay.base.names import SECOND, Nanos
from hearsay.checker.stats import Counts, Latency, Stats
from hearsay.histories.columns import OUTCOMES, Columns, Int64s
from hearsay.histories.history import FaultWindow

Bools: TypeAlias = NDArray[np.bool_]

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
    found = _quantiles(_latency(columns)[_acknowledged(columns)])
    every = (
        None if found is None else Latency(p50=found[0], p95=found[1], p99=found[2], max=found[3])
    )
    return (*rows, FunctionRow("all", stats.counts, every))


def _acknowledged(columns: Columns) -> Bools:
    return np.asarray(columns.outcome == OK)


def _latency(columns: Columns) -> Int64s:
    """Return the latency of each operation, in nanoseconds; meaningless if indeterminate."""
    return columns.completed - columns.invoked


def _last_seen(columns: Columns) -> Int64s:
    """Return when each operation ended, or when it was invoked if it is indeterminate."""
    known = columns.outcome != INDETERMINATE
    return np.where(known, columns.completed, columns.invoked)


def _quantiles(latency: Int64s) -> tuple[Nanos, ...] | None:
    """Return the ``QUANTILES`` of the latencies, without interpolating between measured values."""
    if len(latency) == 0:
        return None
    found = np.quantile(latency, QUANTILES, method="higher")
    return tuple(Nanos(int(value)) for value in found)


def bucket_width(span_ns: int, ops: int) -> int:
    """Choose the width of a chart's time buckets, given the run's length and its number of ops.

    The width is in nanoseconds, and is 1, 2 or 5 times a power of ten.
    """
    buckets = min(max(ops // OPS_PER_BUCKET, BUCKETS_MIN), BUCKETS_MAX)
    wanted = max(1, -(-span_ns // buckets))
    power = 1
    while power * 10 <= wanted:
        power *= 10
    return next(power * step for step in (1, 2, 5, 10) if power * step >= wanted)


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


def series_by_function(columns: Columns, began: int, ended: int) -> dict[str, Series]:
    """Return a ``Series`` for each function that was called, all with the same time buckets."""
    width = bucket_width(ended - began, len(columns.index))
    return {
        name: series_of(columns.only(np.flatnonzero(chosen)), began, ended, width)
        for name, chosen in columns.by_function().items()
    }


def series_of(columns: Columns, began: int, ended: int, width: int | None = None) -> Series:
    """Return rates and latencies from ``began`` to ``ended``, in buckets of ``width`` ns.

    Without ``width``, ``bucket_width`` chooses one that suits the run.
    """
    span_ns = ended - began
    width = width or bucket_width(span_ns, len(columns.index))
    count = max(1, -(-span_ns // width))
    bucket = np.clip((_last_seen(columns) - began) // width, 0, count - 1)
    covered = np.full(count, width, dtype=np.int64)
    covered[-1] = max(span_ns - (count - 1) * width, width // 2, 1)
    rates = tuple(
        tuple(
            (
                np.bincount(bucket[columns.outcome == code], minlength=count) * (SECOND / covered)
            ).tolist()
        )
        for code in (OK, FAILED, INDETERMINATE)
    )
    chosen = _acknowledged(columns)
    order = np.argsort(bucket[chosen], kind="stable")
    latency = _latency(columns)[chosen][order]
    edges = np.searchsorted(bucket[chosen][order], np.arange(count + 1))
    found = [_quantiles(latency[edges[at] : edges[at + 1]]) for at in range(count)]
    return Series(
        width_ns=width,
        rates=rates,
        quantiles_ns=tuple(
            tuple(None if row is None else row[rank] for row in found)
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


def effect_of(fault: FaultWindow, columns: Columns, span_ns: int) -> FaultEffect:
    """Measure the outcomes and latencies of the operations that overlap ``fault`` in time.

    An indeterminate operation counts only if it was invoked during the fault.  Otherwise it would
    overlap every later fault as well.
    """
    ended = min(fault.ended, span_ns)
    seen = _last_seen(columns)
    overlaps = (columns.invoked <= ended) & (seen >= fault.began)
    counts = np.bincount(columns.outcome[overlaps], minlength=len(OUTCOMES))
    latency = _latency(columns)[overlaps & _acknowledged(columns)]
    inside = _acknowledged(columns) & (seen >= fault.began) & (seen <= ended)
    seconds = max(1, ended - fault.began) / SECOND
    return FaultEffect(
        ok=int(counts[OK]),
        failed=int(counts[FAILED]),
        indeterminate=int(counts[INDETERMINATE]),
        slowest_ns=int(latency.max()) if len(latency) else None,
        ok_per_second=int(inside.sum()) / seconds,
    )
