"""List the faults that may have caused a violation, when nothing singles out one of them.

A fault on any node is a *candidate*, also on one that no client calls: a job is lost when its
worker is killed, although only the broker ever answered for it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from types import MappingProxyType
from typing import Final

from hearsay.analysis.diagnosis.fault_context import damage_done
from hearsay.base.units import SECOND, Nanos
from hearsay.histories.history import FaultWindow
from hearsay.histories.text.formatting import describe_duration, format_count, list_names
from hearsay.histories.text.notation import TimeFormatter

AFTERMATH_NS: Final = 3 * SECOND
"""A fault stays a candidate for this long after its end, while nodes restart or reconnect.

The value is a guess.  It decides only what is listed, and never a verdict.
"""

_LISTED_MAX: Final = 8
_NO_REMARKS: Final[Mapping[FaultWindow, str]] = MappingProxyType({})


def active_between(
    faults: Iterable[FaultWindow], since_ns: int, until_ns: int
) -> list[FaultWindow]:
    """Return the faults that were active at some time from ``since_ns`` to ``until_ns``."""
    return [fault for fault in faults if fault.began <= until_ns and since_ns <= fault.ended]


def with_aftermath(
    active: Sequence[FaultWindow], faults: Iterable[FaultWindow], at_ns: int
) -> list[FaultWindow]:
    """Add to the ``active`` faults those that ended shortly before ``at_ns``.

    A node that is restarted at 5.0 s may wedge the cluster when it rejoins at 5.8 s.  But if the
    trouble came with a new fault at 5.8 s, the restart is not worth listing.
    """
    newest_ns = max((fault.began for fault in active), default=0)
    since_ns = max(newest_ns, at_ns - AFTERMATH_NS)
    ended = (fault for fault in faults if since_ns <= fault.ended < at_ns)
    return list(dict.fromkeys((*ended, *active)))


def list_candidates(
    faults: Iterable[FaultWindow],
    near_ns: int,
    clock: TimeFormatter,
    remarks: Mapping[FaultWindow, str] = _NO_REMARKS,
) -> tuple[str, ...]:
    """Return a line for each of ``faults`` in the order of time, with what it has done.

    Of many faults, only those nearest to ``near_ns`` are listed, and a last line counts the others.
    """

    def distance_ns(fault: FaultWindow) -> int:
        return max(fault.began - near_ns, near_ns - fault.ended, 0)

    nearest_first = sorted(dict.fromkeys(faults), key=distance_ns)
    listed = sorted(nearest_first[:_LISTED_MAX], key=lambda fault: fault.began)

    lines = []
    for fault in listed:
        target = f" of {list_names(fault.nodes)}" if fault.nodes else ""
        label = f"{fault.kind}{target}, {clock(fault.began)} to {clock(fault.ended)}"
        damage = damage_done(fault, fault.nodes)
        links = fault.detail if fault.cuts else ""
        facts = "; ".join(filter(None, (remarks.get(fault), links, damage and f"it {damage}")))
        lines.append(f"{label}: {facts}" if facts else label)
    if omitted := len(nearest_first) - len(listed):
        lines.append(f"and {format_count(omitted, 'more fault')}, further from that time")
    return tuple(lines)


def describe_calm(faults: Sequence[FaultWindow], at_ns: int, clock: TimeFormatter) -> str:
    """Say that no fault was active at ``at_ns``, and since when; "" if the run had no fault."""
    if not faults:
        return ""
    ends_ns = [fault.ended for fault in faults if fault.ended < at_ns]
    if not ends_ns:
        return f"no fault had taken effect by {clock(Nanos(at_ns))}"
    # The last fault is not named, because a reader would take it for the cause.
    return (
        f"no fault was active at {clock(Nanos(at_ns))}: the last one had ended"
        f" {describe_duration(at_ns - max(ends_ns))} earlier"
    )
