"""How long elements take until every read of their set has them (Jepsen's set-full)."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping
from typing import Final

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


def _latencies_ms(part: History) -> Iterator[int]:
    known_at_ns: dict[Hashable, int] = {}
    reads: list[tuple[Op, tuple[Hashable, ...]]] = []
    for op in part.ops:
        match op.call, op.outcome:
            case Add(element=element), outcome:
                element_id = fast_value_key(element)
                acknowledged = op.completed if isinstance(outcome, Ok) else FOREVER
                known_at_ns[element_id] = min(known_at_ns.get(element_id, FOREVER), acknowledged)
            case Read(), Ok(values=(value,)):
                reads.append((op, identities_of(elements_of(value))))
            case _:
                pass
    if not reads:
        return

    # A read may show an element before its addition is acknowledged.
    unseen = set(known_at_ns)
    for read, ids in sorted(reads, key=lambda pair: pair[0].completed):
        for element_id in unseen.intersection(ids):
            known_at_ns[element_id] = min(known_at_ns[element_id], read.completed)
            unseen.remove(element_id)

    # Going back in time, ``stable`` has the stable elements that every later read has.
    _, last_ids = reads[-1]
    stable = {element_id for element_id in last_ids if element_id in known_at_ns}
    for read, ids in reversed(reads):
        for element_id in stable.difference(ids):
            stable.remove(element_id)
            yield max(0, read.invoked + 1 - known_at_ns[element_id]) // 1_000_000
    yield from (0 for _ in stable)  # No read ever missed these.
