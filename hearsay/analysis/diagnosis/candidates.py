"""List the faults that may have caused a violation, when nothing singles out one of them.

A fault on any node is a *candidate*, also on one that no client calls: a job is lost when its
worker is killed, although only the broker ever answered for it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from types import MappingProxyType
from typing import Final

from hearsay.analysis.diagnosis.fault_context import damage_phrase
from hearsay.base.units import Nanos
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.histories.history import FaultWindow
from hearsay.histories.text.formatting import describe_duration, format_count, list_names
from hearsay.histories.text.notation import TimeFormatter

NO_REMARKS: Final[Mapping[FaultWindow, str]] = MappingProxyType({})

_LISTED_MAX: Final = 8
"""A diagnosis lists at most this many candidates, and counts the rest."""


def active_between(
    faults: Iterable[FaultWindow], since_ns: int, until_ns: int
) -> list[FaultWindow]:
    """Return the faults that were active at some time from ``since_ns`` to ``until_ns``."""
    return [fault for fault in faults if fault.began <= until_ns and since_ns <= fault.ended]


def begun_by(faults: Iterable[FaultWindow], at_ns: int) -> list[FaultWindow]:
    """Return the faults that began at ``at_ns`` or earlier."""
    return [fault for fault in faults if fault.began <= at_ns]


def moments_of(faults: Iterable[FaultWindow]) -> tuple[int, ...]:
    """Return the ``Diagnosis.moments`` of a text that says when ``faults`` began and ended."""
    return tuple(at for fault in faults for at in (fault.began, fault.ended))


def list_candidates(
    likely: Sequence[FaultWindow],
    earlier: Sequence[FaultWindow],
    near_ns: int,
    clock: TimeFormatter,
    remarks: Mapping[FaultWindow, str] = NO_REMARKS,
) -> Diagnosis:
    """List the candidates: a line for each ``likely`` fault, and one for the ``earlier`` ones.

    Those had just ended; they get a line each if none is ``likely``.  Of many faults, only the
    nearest to ``near_ns`` are listed, and one line counts the rest.
    """
    if not likely:
        likely, earlier = earlier, ()
    listed = _choose(likely, near_ns)

    lines = [_describe_candidate(fault, remarks.get(fault, ""), clock) for fault in listed]
    if omitted := len(set(likely)) - len(listed):
        lines.append(f"and {format_count(omitted, 'more fault')}; the report shows all faults")
    if others := _choose([fault for fault in earlier if fault not in likely], near_ns):
        labels = "; ".join(label_fault(fault, clock) for fault in others)
        lines.append(f"ended shortly before: {labels}")
    return Diagnosis(candidates=tuple(lines), moments=moments_of((*listed, *others)))


def _choose(faults: Iterable[FaultWindow], near_ns: int) -> list[FaultWindow]:
    """Choose the nearest fault of each kind, then the second nearest of each, and so on.

    So twenty pauses do not crowd out the only kill.  The result is in the order of time.
    """

    def distance_ns(fault: FaultWindow) -> int:
        return max(fault.began - near_ns, near_ns - fault.ended, 0)

    rank_in_kind: dict[FaultWindow, int] = {}
    counts = Counter[str]()
    for fault in sorted(dict.fromkeys(faults), key=distance_ns):
        counts[fault.kind] += 1
        rank_in_kind[fault] = counts[fault.kind]
    chosen = sorted(rank_in_kind, key=rank_in_kind.__getitem__)[:_LISTED_MAX]
    return sorted(chosen, key=lambda fault: fault.began)


def _describe_candidate(fault: FaultWindow, remark: str, clock: TimeFormatter) -> str:
    facts = [remark]
    if fault.cuts:
        facts.append(fault.detail)
    if damage := damage_phrase(fault, fault.nodes):
        facts.append(f"it {damage}")
    text = "; ".join(filter(None, facts))
    return f"{label_fault(fault, clock)}: {text}" if text else label_fault(fault, clock)


def label_fault(fault: FaultWindow, clock: TimeFormatter) -> str:
    target = f" of {list_names(fault.nodes)}" if fault.nodes else ""
    return f"{fault.kind}{target}, {clock(fault.began)} to {clock(fault.ended)}"


def describe_calm(faults: Sequence[FaultWindow], at_ns: int, clock: TimeFormatter) -> str:
    """Say that no fault was in effect at ``at_ns``, and since when; "" if the run had no fault."""
    if not faults:
        return ""
    ends_ns = [fault.ended for fault in faults if fault.ended < at_ns]
    if not ends_ns:
        return f"no fault had taken effect by {clock(Nanos(at_ns))}"
    # The last fault is not named, because a reader would take it for the cause.
    return (
        f"no fault was in effect at {clock(Nanos(at_ns))}: the last one had ended"
        f" {describe_duration(at_ns - max(ends_ns))} earlier"
    )
