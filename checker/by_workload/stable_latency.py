"""How long elements take until every read of their set has them (Jepsen's set-full)."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping
from typing import Final, NamedTuple

from hearsay.base.units import MS
from hearsay.checker.interface.observations import elements_of, identities_of
from hearsay.checker.metrics.metrics import STABLE_LATENCY_MAX, STABLE_LATENCY_MEDIAN, Metric
from hearsay.histories.calls.call import Add, Ok, Read
from hearsay.histories.calls.values import fast_value_key
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op

METRIC_DESCRIPTIONS: Final[Mapping[str, str]] = {
    STABLE_LATENCY_MEDIAN: "the median time in ms until every read finds an added element",
    STABLE_LATENCY_MAX: "the longest time in ms until every read finds an added element",
}

_QUANTILES: Final = {
    STABLE_LATENCY_MEDIAN: 0.5,
    "stable-latency-p95": 0.95,
    "stable-latency-p99": 0.99,
    STABLE_LATENCY_MAX: 1.0,
}


def stable_latencies(history: History) -> list[Metric]:
    """Return quantiles of the stable latencies, in whole ms; none if no element is stable.

    An element is *stable* if the read that began last has it.  Its latency lasts from the first
    answer that shows it (an acknowledgement or a read) until the last read without it begins.

    Cost: O(elements * reads) for each set.
    """
    latencies = sorted(
        latency_ms for part in history.by_key().values() for latency_ms in _latencies_ms(part)
    )
    if not latencies:
        return []
    count = len(latencies)
    return [
        Metric(metric, latencies[min(count - 1, int(count * quantile))], "ms")
        for metric, quantile in _QUANTILES.items()
    ]


class _Read(NamedTuple):
    op: Op
    element_ids: tuple[Hashable, ...]


def _latencies_ms(part: History) -> Iterator[int]:
    reads = [
        _Read(op, identities_of(elements_of(op.outcome.values[0])))
        for op in part.ops
        if isinstance(op.call, Read) and isinstance(op.outcome, Ok) and len(op.outcome.values) == 1
    ]
    if not reads:
        return
    known_at_ns = _known_at_ns(part, reads)

    # Go back in time, to the last read that lacks each stable element.
    not_yet_missed = known_at_ns.keys() & reads[-1].element_ids
    for read, element_ids in reversed(reads):
        stable_from_ns = read.invoked + 1  # Just after this read began.
        for element_id in not_yet_missed.difference(element_ids):
            not_yet_missed.remove(element_id)
            yield max(0, stable_from_ns - known_at_ns[element_id]) // MS
    yield from (0 for _ in not_yet_missed)


def _known_at_ns(part: History, reads: list[_Read]) -> dict[Hashable, int]:
    """Return when an answer first showed each element that was added; ``FOREVER`` if none did."""
    known_at_ns: dict[Hashable, int] = {}
    for op in part.ops:
        if isinstance(op.call, Add):
            element_id = fast_value_key(op.call.element)
            acknowledged = op.completed if isinstance(op.outcome, Ok) else FOREVER
            known_at_ns[element_id] = min(known_at_ns.get(element_id, FOREVER), acknowledged)

    # A read may show an element before its addition is acknowledged.
    unseen = set(known_at_ns)
    for read, ids in sorted(reads, key=lambda read: read.op.completed):
        for element_id in unseen.intersection(ids):
            known_at_ns[element_id] = min(known_at_ns[element_id], read.completed)
            unseen.remove(element_id)
    return known_at_ns
