"""Check that the planned faults took effect: a run in which none did has proven nothing."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Observations, Verdict, conclude
from hearsay.histories.cluster.event import (
    Event,
    FaultBegan,
    FaultEnded,
    JournalHeader,
    Note,
    without_calls,
)

REASONS_MAX = 3


class FaultOutcome(Struct, frozen=True, kw_only=True):
    """One fault of a schedule, and what became of it.

    Attributes:
        took_effect: True if it took effect; ``None`` if that is unknown.
        has_begun: False if it was left out, or could not be injected.
        description: A description of the fault, with the reason if it had no effect: "fault 3 (kill
            the leader) left out: no node runs".
    """

    took_effect: bool | None
    has_begun: bool = True
    description: str


def check_faults(events: Iterable[Event]) -> Verdict:
    """Return ``Inconclusive`` unless at least one fault is known to have taken effect."""
    faults = fault_outcomes(events)
    ineffective = [fault.description for fault in faults if fault.took_effect is False]
    unknown = [
        f"{fault.description}: effect unknown" for fault in faults if fault.took_effect is None
    ]
    effective = len(faults) - len(ineffective) - len(unknown)
    if not effective:
        reasons = [*ineffective, *unknown]
        more = [f"and {len(reasons) - REASONS_MAX:,} more"] if len(reasons) > REASONS_MAX else []
        shown = "; ".join([*reasons[:REASONS_MAX], *more]) or "none came due"
        detail = f"no fault is known to have taken effect: {shown}"
        return Inconclusive(Cause.NO_EFFECT, detail)
    left_out = (
        ("faults without effect", len(ineffective)),
        ("faults of unknown effect", len(unknown)),
    )
    return conclude((), Observations(used=effective, what="faults took effect", left_out=left_out))


def check_upgraded(events: Iterable[Event]) -> Inconclusive | None:
    """Return the verdict on a run that was to test the next version, if no node has run it."""
    if any(isinstance(it, FaultBegan) and it.kind == "upgrade" for it in events):
        return None
    detail = "no node was upgraded; that needs a longer run, or fewer other faults"
    return Inconclusive(Cause.NO_EFFECT, detail)


def fault_outcomes(events: Iterable[Event]) -> tuple[FaultOutcome, ...]:
    """Return what became of each fault that came due, in the order of the schedule."""
    planned: tuple[str, ...] = ()
    began: dict[int, FaultBegan] = {}
    skipped: dict[int, str] = {}
    ended: dict[int, FaultEnded] = {}
    for event in without_calls(events):
        match event:
            case JournalHeader():
                planned = event.faults
            case FaultBegan(fault=fault):
                began[fault] = event
            case FaultEnded(fault=fault):
                ended[fault] = event
            case Note(fault=int() as fault, text=text):
                skipped[fault] = text
            case _:
                pass
    found = []
    for fault, what in enumerate(planned):
        name = f"fault {fault} ({what})"
        if fault in skipped and fault not in began:
            description = f"{name} {skipped[fault]}"
            found.append(FaultOutcome(took_effect=False, has_begun=False, description=description))
        elif fault not in began:
            continue
        elif fault in ended and ended[fault].effect is False:
            beyond = " beyond that of a kill" if began[fault].kind == "power" else ""
            description = (
                f"{name} had no effect{beyond}: {ended[fault].evidence or began[fault].detail}"
            )
            found.append(FaultOutcome(took_effect=False, description=description))
        else:
            took_effect = ended[fault].effect if fault in ended else None
            found.append(FaultOutcome(took_effect=took_effect, description=name))
    return tuple(found)
