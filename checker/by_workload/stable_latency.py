"""How long elements take until every read of their set has them (Jepsen's set-full)."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping
from typing import Final

from hearsay.checker.by_workload.answers import elements_of, names_of
from hearsay.checker.metrics import STABLE_LATENCY_MAX, STABLE_LATENCY_MEDIAN, Metric
from hearsay.histories.call import Add, Ok, Read
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.values import quick_identity

MEASURES: Final[Mapping[str, str]] = {
    STABLE_LATENCY_MEDIAN: "the median of the ms after which no read misses an element any more",
    STABLE_LATENCY_MAX: "the most ms after which no read misses an element any more",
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
    latencies = sorted(each for part in history.by_key().values() for each in _latencies_ms(part))
    count = len(latencies)
    return [
        Metric(name, latencies[min(count - 1, int(count * quantile))], "ms")
        for name, quantile in _QUANTILES.items()
        if latencies
    ]


def _latencies_ms(part: History) -> Iterator[int]:
    known: dict[Hashable, int] = {}
    reads: list[tuple[Op, tuple[Hashable, ...]]] = []
    for op in part.ops:
        match op.call, op.outcome:
            case Add(element=element), outcome:
                name = quick_identity(element)
                acknowledged = op.completed if isinstance(outcome, Ok) else FOREVER
                known[name] = min(known.get(name, FOREVER), acknowledged)
            case Read(), Ok(values=(value,)):
                reads.append((op, names_of(elements_of(value))))
            case _:
                pass
    unseen = set(known)
    for read, names in sorted(reads, key=lambda each: each[0].completed):
        for name in unseen.intersection(names):
            known[name] = min(known[name], read.completed)
            unseen.remove(name)
    # Going back in time, ``held`` has the stable elements that every later read has.
    held = {name for name in reads[-1][1] if name in known} if reads else set()
    for read, names in reversed(reads):
        for name in held.difference(names):
            held.remove(name)
            yield max(0, read.invoked + 1 - known[name]) // 1_000_000
    yield from (0 for _ in held)
