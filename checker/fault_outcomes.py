"""Check that the planned faults took effect: a run in which none did has proven nothing."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from hearsay.checker.causes import Cause
from hearsay.checker.verdict import Inconclusive, Observations, Verdict, conclude
from hearsay.histories.cluster.event import (
    Event,
    FaultBegan,
    FaultEnded,
    Note,
    Opened,
    without_calls,
)

REASONS_MAX = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class PlannedFault:
    """One fault of a schedule, and what became of it.

    Attributes:
        effect: True if it took effect; ``None`` if that is unknown.
        story: A description of the fault, with the reason if it had no effect: "fault 3 (kill the
            leader) left out: no node runs".
    """

    effect: bool | None
    story: str


def check_faults(events: Iterable[Event]) -> Verdict:
    """Return ``Inconclusive`` unless at least one fault is known to have taken effect."""
    faults = fates(events)
    vain = [fault.story for fault in faults if fault.effect is False]
    doubtful = [f"{fault.story}: effect unknown" for fault in faults if fault.effect is None]
    proven = len(faults) - len(vain) - len(doubtful)
    if not proven:
        why = [*vain, *doubtful]
        more = [f"and {len(why) - REASONS_MAX:,} more"] if len(why) > REASONS_MAX else []
        reasons = "; ".join([*why[:REASONS_MAX], *more]) or "none came due"
        detail = f"no fault is known to have taken effect: {reasons}"
        return Inconclusive(Cause.NO_EFFECT, detail)
    left_out = (("faults without effect", len(vain)), ("faults of unknown effect", len(doubtful)))
    return conclude((), Observations(used=proven, what="faults took effect", left_out=left_out))


def fates(events: Iterable[Event]) -> tuple[PlannedFault, ...]:
    """Return what became of each fault that came due, in the order of the schedule."""
    planned: tuple[str, ...] = ()
    began: dict[int, FaultBegan] = {}
    missed: dict[int, str] = {}
    ended: dict[int, FaultEnded] = {}
    for event in without_calls(events):
        match event:
            case Opened(faults=planned):
                pass
            case FaultBegan(fault=fault):
                began[fault] = event
            case FaultEnded(fault=fault):
                ended[fault] = event
            case Note(fault=int() as fault, text=text):
                missed[fault] = text
            case _:
                pass
    found = []
    for fault, what in enumerate(planned):
        name = f"fault {fault} ({what})"
        if fault in missed and fault not in began:
            found.append(PlannedFault(effect=False, story=f"{name} {missed[fault]}"))
        elif fault not in began:
            continue
        elif fault in ended and ended[fault].effect is False:
            story = f"{name} had no effect: {ended[fault].evidence or began[fault].detail}"
            found.append(PlannedFault(effect=False, story=story))
        else:
            effect = ended[fault].effect if fault in ended else None
            found.append(PlannedFault(effect=effect, story=name))
    return tuple(found)
