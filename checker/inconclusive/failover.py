"""Say when a failover was not tested, although the system has one.

A healthy majority that does not take over is a violation, which ``stalls`` reports.  What is left
for this module are the cases in which nothing was demanded: Hearsay could not aim at the leader, a
fault was too short, or the leader's only standby is no majority.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from msgspec import UNSET, Struct

from hearsay.base.units import SECOND
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.reasons import reasons_of
from hearsay.checker.verdicts.verdict import Inconclusive
from hearsay.histories.calls.call import Ok
from hearsay.histories.calls.op_classes import ops_by_class
from hearsay.histories.cluster.connectivity import deposed_side, forces_failover
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded, LagChecked, Note
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.history import History, is_power_loss
from hearsay.histories.text.formatting import format_count

LONG_ATTEMPT_NS: Final = 10 * SECOND
MANY_ATTEMPTS: Final = 5
"""Runs without a limit for stalls were made to show a failover in such a time, or so many tries."""

NEVER_ELECTED: Final = "no leader was ever elected"
UNSEEN_FAILOVER: Final = (
    "no failover could be seen, because Hearsay does not know which node leads; add the method"
    " leader() to your system's class, or declare automatic_failover = False if it has no failover"
)


class FailoverAttempt(Struct, frozen=True, kw_only=True):
    """A fault that stopped the leader or cut it off.

    Attributes:
        has_failed_over: True if another node took over before the fault ended.
        duration_ns: The time until then, if the journal has it; or else the length of the fault.
        is_replaced: True if another node led at the next fault, or at the end of the run.
        leaves_majority: False if the leader had only one standby.
    """

    kind: str
    has_failed_over: bool
    duration_ns: int
    is_replaced: bool = False
    leaves_majority: bool = True


def failover_attempts(events: Sequence[Event], roles: Roles) -> Iterator[FailoverAttempt]:
    """Yield the attempts in the live run with this journal."""
    ends = _ends_of_effective_faults(events)
    for began, next_report in pairwise((*_leader_reports(events), None)):
        if not isinstance(began, FaultBegan) or began.fault not in ends:
            continue
        if not forces_failover(began, roles):
            continue

        ended = ends[began.fault]
        next_ended = ends.get(next_report.fault) if isinstance(next_report, FaultBegan) else None
        if next_ended is not None and _is_credited_to_next_fault(ended, next_ended):
            continue

        yield FailoverAttempt(
            kind=began.kind,
            has_failed_over=ended.successor is not UNSET,
            duration_ns=ended.failover_ns or ended.time - began.time,
            is_replaced=next_report is not None and next_report.leader != began.leader,
            leaves_majority=roles.has_majority(roles.nodes - deposed_side(began, roles)),
        )


def _is_credited_to_next_fault(ended: FaultEnded, next_ended: FaultEnded) -> bool:
    """Return whether a failover happened under two faults, and only the second has the credit.

    n0 is cut off and then paused, and n1 takes over.  The journal credits only the pause with that
    failover, but the cut has not failed to cause one.
    """
    outlasts_next = next_ended.time <= ended.time
    return outlasts_next and bool(next_ended.successor) and not ended.successor


def explain_missing_failover(attempts: Sequence[FailoverAttempt]) -> str:
    """Say that ``attempts`` caused no failover, and what to do about that.

    Return "" if one of them caused a failover, or if there was no attempt.
    """
    # A leader that hands over as it ends does not show that the others would notice its failure.
    sudden = [
        attempt
        for attempt in attempts
        if Effect.TRANSFERS_LEADERSHIP not in effects_of(attempt.kind)
    ]
    attempts = sudden or attempts

    # An election that outlasts a brief fault has tested a failover, too.
    if not attempts or any(attempt.has_failed_over or attempt.is_replaced for attempt in attempts):
        return ""

    longest_ns = max(attempt.duration_ns for attempt in attempts)
    advice = "make the faults longer, check what leader() returns,"
    if not any(attempt.leaves_majority for attempt in attempts):
        advice = "give the standby more time with --failover-time or with longer faults,"
    return (
        f"{format_count(len(attempts), 'fault')} stopped or isolated the leader, for up to"
        f" {longest_ns / 1e9:.1f} s, but no other node took over; {advice} or declare"
        " automatic_failover = False in your system's class"
    )


def check_standby_took_over(attempts: Sequence[FailoverAttempt]) -> Inconclusive | None:
    """Return a verdict if faults hit a leader that has one standby, and that never took over."""
    in_pair = [attempt for attempt in attempts if not attempt.leaves_majority]
    message = explain_missing_failover(in_pair)
    return Inconclusive(Cause.NO_FAILOVER, message) if message else None


def check_majority_took_over(attempts: Sequence[FailoverAttempt]) -> Inconclusive | None:
    """Return a verdict if long or many attempts caused no failover, in a run that allows any stall.

    n0 leads and is paused for 12 s, and nobody takes over.  Usually ``stalls`` judges that, but a
    stored run may have no limit for stalls.  It has then tested no failover, and is not valid.
    """
    has_long_attempt = any(attempt.duration_ns >= LONG_ATTEMPT_NS for attempt in attempts)
    if not has_long_attempt and len(attempts) < MANY_ATTEMPTS:
        return None
    message = explain_missing_failover(attempts)
    return Inconclusive(Cause.NO_FAILOVER, message) if message else None


def check_leader_elected(events: Sequence[Event], history: History) -> Inconclusive | None:
    """Return the verdict on a run in which no node was seen to lead, and no write succeeded."""
    evidence = _no_leader_evidence(events)
    if not evidence:
        return None

    ops = tuple(ops_by_class(history)["writes"] or history.ops)
    if not ops or any(isinstance(op.outcome, Ok) for op in ops):
        return None
    ending = f"most frequent reason of failed calls: {reasons_of(History(ops))[0].text}"
    return Inconclusive(Cause.NOT_SERVING, f"{NEVER_ELECTED} ({evidence}); {ending}")


def check_leader_named(events: Sequence[Event]) -> Inconclusive | None:
    """Return the verdict on a run whose system should have named a leader, if it never did."""
    evidence = _no_leader_evidence(events)
    if not evidence:
        return None
    advice = "correct that method, or declare automatic_failover = False"
    return Inconclusive(
        Cause.NO_FAILOVER, f"{evidence}, so no fault could be aimed at the leader; {advice}"
    )


def may_have_unseen_failover(events: Sequence[Event], roles: Roles) -> bool:
    """Return whether a fault may have deposed a leader that the system has no method to name."""
    # A system that has named a leader, or has answered that there is none, does have such a method.
    if _leader_reports(events) or _no_leader_evidence(events):
        return False

    ends = _ends_of_effective_faults(events)
    faults = (event for event in events if isinstance(event, FaultBegan) and event.fault in ends)
    return any(deposed_side(fault, roles) for fault in faults)


def _ends_of_effective_faults(events: Sequence[Event]) -> dict[int, FaultEnded]:
    # A power loss that found no data to drop has "no effect", but it has still ended the process.
    begins = (event for event in events if isinstance(event, FaultBegan))
    power_losses = {began.fault for began in begins if is_power_loss(began.kind)}
    ends = (event for event in events if isinstance(event, FaultEnded))
    return {end.fault: end for end in ends if end.effect is not False or end.fault in power_losses}


def _leader_reports(events: Sequence[Event]) -> list[FaultBegan | LagChecked]:
    """Return the events that say who led: beginnings of faults, and checks of replication lag."""
    return [
        event for event in events if isinstance(event, FaultBegan | LagChecked) and event.leader
    ]


def _no_leader_evidence(events: Sequence[Event]) -> str:
    """Return the journal's note that the system never named a leader.

    Return "" if it named one, or if it has no method ``leader()``.
    """
    if any(isinstance(event, FaultBegan) and event.leader for event in events):
        return ""
    notes = (event for event in events if isinstance(event, Note) and event.topic == "leader")
    return next((note.text for note in notes), "")
