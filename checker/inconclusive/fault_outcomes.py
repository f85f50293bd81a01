"""Check that the planned faults took effect: a run in which none did has proven nothing."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Observations, Verdict, conclude
from hearsay.histories.cluster.event import (
    Event,
    FaultBegan,
    FaultEnded,
    Interference,
    InterferenceKind,
    JournalHeader,
    Note,
    without_calls,
)
from hearsay.histories.history import History

REASONS_MAX: Final = 3
"""If no fault took effect, the verdict gives the reason for at most this many of them."""

NAMED_FAULTS: Final = "named faults"
"""The name of the verdict of ``check_named_kinds``."""
UNREACHED_REMEDY: Final = (
    "see 'hearsay docs injection' for what each kind reaches, and leave out one that cannot apply;"
    " if it has merely missed, test for longer"
)
_UNDELAYING: Final = ("disk:full", "disk:read-only", "clock")
"""These faults hold up no call.  Under the others, a system may rightly answer nothing."""


class FaultOutcome(Struct, frozen=True, kw_only=True):
    """One fault of a schedule, and what became of it.

    Attributes:
        number: Its number in the schedule.
        took_effect: True if it took effect; ``None`` if that is unknown.
        has_begun: False if it was left out, or could not be injected.
        description: A description of the fault, with the reason if it had no effect: "fault 3 (kill
            the leader) left out: no node runs".
    """

    number: int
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
    effective = [fault for fault in faults if fault.took_effect]

    if not effective:
        reasons = _list_reasons([*ineffective, *unknown])
        return Inconclusive(Cause.NO_EFFECT, f"no fault is known to have taken effect: {reasons}")

    left_out = (
        ("faults without effect", len(ineffective)),
        ("faults of unknown effect", len(unknown)),
    )
    observed = Observations(
        used=len(effective), what="faults took effect", noun="fault took effect", left_out=left_out
    )
    return conclude((), observed)


def unreached_kinds(events: Sequence[Event], history: History) -> dict[str, str]:
    """Return the kinds that were asked for by name, and came due, but never had an effect.

    Each comes with the story of its first fault.  With "--faults kill,power", the kills must not
    make up for power losses that never found the data.
    """
    header = next(iter(events), None)
    if not (isinstance(header, JournalHeader) and (names := header.named_faults)):
        return {}
    starved = _starved_faults(events, history)
    outcomes = (starved.get(fault.number, fault) for fault in fault_outcomes(events))
    faults = [(names[fault.number], fault) for fault in outcomes]
    reached = {"", *(name for name, fault in faults if fault.took_effect is not False)}
    return {name: fault.description for name, fault in reversed(faults) if name not in reached}


def _starved_faults(events: Sequence[Event], history: History) -> dict[int, FaultOutcome]:
    """Return the faults that tested nothing, because no call was answered for lack of CPU.

    A store acknowledges the writes that its full disk has refused.  If all these answers come too
    late, it has promised nothing, and passes.
    """
    kind = InterferenceKind.STARVATION
    starvations = [event for event in events if type(event) is Interference and event.kind is kind]
    starved = {}
    for fault in history.faults:
        during = (one for one in starvations if one.since < fault.ended and fault.began < one.until)
        starvation = next(during, None)
        if starvation is None or fault.number is None or not fault.kind.startswith(_UNDELAYING):
            continue
        # A call without an answer never completes, whereas a refusal does.
        calls = [op for op in history.ops if fault.confirmed < op.invoked < fault.ended]
        if calls and not any(op.completed < fault.ended for op in calls):
            text = f"no call was answered during fault {fault.number}: {starvation.description}"
            outcome = FaultOutcome(number=fault.number, took_effect=False, description=text)
            starved[fault.number] = outcome
    return starved


def check_named_kinds(events: Sequence[Event], history: History) -> Inconclusive | None:
    """Return the verdict on a run that has not tested some kinds of faults, if it has not."""
    if not (unreached := unreached_kinds(events, history)):
        return None
    kinds = sorted(unreached)
    detail = (
        f"no {' or '.join(kinds)} fault reached the system:"
        f" {_list_reasons([unreached[kind] for kind in kinds])}; {UNREACHED_REMEDY}"
    )
    return Inconclusive(Cause.NO_EFFECT, detail)


def check_bypasses(events: Iterable[Event]) -> Inconclusive | None:
    """Return the verdict on a run whose nodes have evaded some planned faults, if they have.

    A node *bypasses* a fault if its links or files are out of that fault's reach.
    """
    notes = [event.text for event in events if isinstance(event, Note) and event.topic == "bypass"]
    return Inconclusive(Cause.NO_EFFECT, "; also, ".join(notes)) if notes else None


def check_upgraded(events: Iterable[Event]) -> Inconclusive | None:
    """Return the verdict on a run that was to test the next version, if no node has run it."""
    if any(isinstance(event, FaultBegan) and event.kind == "upgrade" for event in events):
        return None
    detail = "no node was upgraded; that needs a longer run, or fewer other faults"
    return Inconclusive(Cause.NO_EFFECT, detail)


def fault_outcomes(events: Iterable[Event]) -> tuple[FaultOutcome, ...]:
    """Return what became of each fault that came due, in the order of the schedule."""
    planned: tuple[str, ...] = ()
    began: dict[int, FaultBegan] = {}
    reasons_not_begun: dict[int, str] = {}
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
                reasons_not_begun[fault] = text
            case _:
                pass

    outcomes = []
    for fault, plan in enumerate(planned):
        name = f"fault {fault} ({plan})"
        if fault in began:
            outcomes.append(_outcome_of(name, began[fault], ended.get(fault)))
        elif fault in reasons_not_begun:
            text = f"{name} {reasons_not_begun[fault]}"
            outcomes.append(
                FaultOutcome(number=fault, took_effect=False, has_begun=False, description=text)
            )
    return tuple(outcomes)


def _list_reasons(reasons: Sequence[str]) -> str:
    if not reasons:
        return "none came due"
    shown = "; ".join(reasons[:REASONS_MAX])
    if len(reasons) > REASONS_MAX:
        return f"{shown}; and {len(reasons) - REASONS_MAX:,} more"
    return shown


def _outcome_of(name: str, began: FaultBegan, ended: FaultEnded | None) -> FaultOutcome:
    if ended is None:
        # The run was interrupted, and only the end of a fault tells its effect.
        return FaultOutcome(number=began.fault, took_effect=None, description=name)
    if ended.effect is not False:
        return FaultOutcome(number=began.fault, took_effect=ended.effect, description=name)

    # A power loss that finds no unsynced data to drop has still ended the node's processes.
    effect = "no effect beyond that of a kill" if began.kind == "power" else "no effect"
    reason = ended.evidence or began.detail
    return FaultOutcome(
        number=began.fault, took_effect=False, description=f"{name} had {effect}: {reason}"
    )
