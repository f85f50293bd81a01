"""Sample the parameters of a fault, such as its delay, around those of its template.

A system's time-outs are unknown, and a bug often needs a delay just above or below one of them. So
a number is multiplied or divided by up to a *spread*, and each order of magnitude in that range is
as likely as any other.  For example, the template "make the links of the leader 100 ms slower" may
become "make the links into the leader 730 ms slower".
"""

from __future__ import annotations

import dataclasses
import random
from typing import Final

from msgspec.structs import replace

from hearsay.base.units import SECOND, Nanos
from hearsay.nemesis.conditions import DRIFT_MAX_PPM, DRIFT_MIN_PPM
from hearsay.nemesis.faults.clock import ClockBump, ClockDrift, ClockRate, ClockSkew, ClockStrobe
from hearsay.nemesis.faults.disk import DiskSlow
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.membership import TransferLeadership
from hearsay.nemesis.faults.network import (
    CallFault,
    CutConnections,
    DelayCalls,
    Direction,
    FlappingPartition,
    LossyLinks,
    Partition,
    SlowCloseConnections,
    SlowLinks,
    SplitMessages,
    Throttle,
)
from hearsay.nemesis.faults.process import Kill, Terminate
from hearsay.nemesis.kinds.kinds import FaultSeries, FaultTemplate, Simultaneous
from hearsay.nemesis.links.conditions import Slow

# These limits and spreads are guesses.
DELAY_MAX_NS: Final = 2 * SECOND
"""A longer delay would outlast most faults, and so act like a cut."""
PROBABILITY_MAX: Final = 0.9
"""If every message were hit, a fault of single messages would act like a cut, too."""

_WIDE_SPREAD: Final = 10
"""For the latency of links, which must be able to reach the time-outs of any system."""
_SPREAD: Final = 3
"""For all other numbers."""
_NARROW_SPREAD: Final = 1.5
"""For the period of a series, since several of its faults must fit into a short run."""


def sample_parameters(rng: random.Random, template: FaultTemplate) -> FaultTemplate:
    """Return ``template`` with random parameters; its kind and its targets stay as they are."""
    match template:
        case Simultaneous():  # Its faults are tuned to each other.
            return template
        case FaultSeries(faults=faults, period_ns=period_ns, active_ns=active_ns):
            # With a fixed period, a node would always be hit at the same step of its start.
            is_undone_at_once = not active_ns
            if is_undone_at_once and isinstance(faults[0], Kill | Terminate | TransferLeadership):
                period_ns = _scaled(rng, period_ns, _NARROW_SPREAD)
            sampled = tuple(_sample_fault(rng, fault) for fault in faults)
            return dataclasses.replace(template, faults=sampled, period_ns=period_ns)
        case _:
            return _sample_fault(rng, template)


def _sample_fault(rng: random.Random, fault: Fault) -> Fault:
    changes = _sample_link_fields(rng, fault) | _sample_node_fields(rng, fault)
    return replace(fault, **changes)


def _sample_link_fields(rng: random.Random, fault: Fault) -> dict[str, object]:
    match fault:
        case SlowLinks():
            return {**_sample_latency(rng, fault), "direction": rng.choice(tuple(Direction))}
        case Partition(how=Slow() as slow):
            return {"how": replace(slow, **_sample_latency(rng, slow))}
        case Throttle(bytes_per_s=rate):
            return {"bytes_per_s": _scaled(rng, rate), "direction": rng.choice(tuple(Direction))}
        case FlappingPartition(period_ns=period_ns):
            return {"period_ns": _scaled(rng, period_ns)}
        case SlowCloseConnections(latency_ns=latency_ns) | SplitMessages(latency_ns=latency_ns):
            return {"latency_ns": _delay_ns(rng, latency_ns)}
        case LossyLinks():
            names = ("loss", "duplication", "straggling")
            return {name: _probability(rng, getattr(fault, name)) for name in names}
        case DelayCalls(probability=probability, latency_ns=latency_ns):
            return {
                "probability": _probability(rng, probability),
                "latency_ns": _delay_ns(rng, latency_ns),
            }
        case CallFault(probability=probability) | CutConnections(probability=probability):
            return {"probability": _probability(rng, probability)}
        case _:
            return {}


def _sample_node_fields(rng: random.Random, fault: Fault) -> dict[str, object]:
    match fault:
        case DiskSlow(latency_ns=latency_ns):
            return {"latency_ns": _delay_ns(rng, latency_ns)}
        case ClockBump(offset_ns=offset_ns) | ClockSkew(offset_ns=offset_ns):
            return {"offset_ns": _scaled(rng, offset_ns)}
        case ClockStrobe(offset_ns=offset_ns, period_ns=period_ns):
            return {"offset_ns": _scaled(rng, offset_ns), "period_ns": _scaled(rng, period_ns)}
        case ClockDrift():  # It is the most that leases must tolerate, and less would test less.
            return {}
        case ClockRate(ppm=ppm):
            return {"ppm": min(max(_scaled(rng, ppm), DRIFT_MIN_PPM), DRIFT_MAX_PPM)}
        case _:
            return {}


def _sample_latency(rng: random.Random, slow: Slow | SlowLinks) -> dict[str, Nanos]:
    """Sample a latency, and keep the jitter in proportion to it."""
    latency_ns = _delay_ns(rng, slow.latency_ns, _WIDE_SPREAD)
    jitter_ns = _rounded(slow.jitter_ns * latency_ns / slow.latency_ns)
    return {"latency_ns": latency_ns, "jitter_ns": Nanos(round(jitter_ns))}


def _delay_ns(rng: random.Random, usual_ns: int, spread: float = _SPREAD) -> Nanos:
    return Nanos(min(_scaled(rng, usual_ns, spread), DELAY_MAX_NS))


def _probability(rng: random.Random, usual: float) -> float:
    return min(_rounded(usual * _factor(rng, _SPREAD)), PROBABILITY_MAX)


def _scaled(rng: random.Random, usual: int, spread: float = _SPREAD) -> int:
    return round(_rounded(usual * _factor(rng, spread)))


def _factor(rng: random.Random, spread: float) -> float:
    return float(spread ** rng.uniform(-1, 1))


def _rounded(number: float) -> float:
    """Round to two significant digits, so that people can read the schedule."""
    return float(f"{number:.2g}")
