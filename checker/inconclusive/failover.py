"""Check that faults on the leader made another node take over: else failover was not tested."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence, Set
from itertools import pairwise
from typing import Final

from msgspec import UNSET, Struct

from hearsay.base.units import SECOND
from hearsay.checker.liveness.fault_timeline import RESTART_EFFECTS
from hearsay.checker.liveness.stalls import STALL_MIN_NS, Stall
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.reasons import reasons_of
from hearsay.checker.verdicts.verdict import Inconclusive
from hearsay.histories.calls.call import Ok
from hearsay.histories.calls.op_classes import ops_by_class
from hearsay.histories.cluster.connectivity import deposed_side, forces_failover
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded, LagChecked, Note
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.history import History
from hearsay.histories.text.formatting import format_count

NEVER_ELECTED: Final = "no leader was ever elected"
UNSEEN_FAILOVER: Final = (
    "no failover could be seen, because Hearsay does not know which node leads; add the method"
    " leader() to your system's class, or declare automatic_failover = False if it has no failover"
)

LONG_ATTEMPT_NS: Final = 10 * SECOND
MANY_ATTEMPTS: Final = 5
"""A run must show a failover after one attempt of ``LONG_ATTEMPT_NS``, or after this many."""

_UNDO_NS: Final = SECOND // 20
"""The old leader may be back for this long before the end of its fault is confirmed."""


class FailoverAttempt(Struct, frozen=True, kw_only=True):
    """A fault that stopped the leader or cut it off.

    Attributes:
        has_failed_over: True if another node took over before the fault ended.
        duration_ns: The time until then; or else the length of the fault.
        is_replaced: True if another node led at the next fault, or at the end of the run.
        outage_ns: The time until a write succeeded under the new leader, if the fault lasted that
            long.  It is much longer than an election if that leader waits for a lease to expire.
        rejoin_ns: If that write needed a node that had been restarted, the time since then.
    """

    kind: str
    has_failed_over: bool
    duration_ns: int
    is_replaced: bool = False
    outage_ns: int | None = None
    rejoin_ns: int | None = None


def failover_attempts(
    events: Sequence[Event], history: History, roles: Roles
) -> Iterator[FailoverAttempt]:
    """Yield the attempts in the live run with this journal."""
    ends = {it.fault: it for it in events if isinstance(it, FaultEnded) and it.effect is not False}
    with_leader = [it for it in events if isinstance(it, FaultBegan | LagChecked) and it.leader]
    writes = ops_by_class(history)["changes"] if with_leader else []
    for began, following in pairwise((*with_leader, None)):
        if not (
            isinstance(began, FaultBegan) and began.fault in ends and forces_failover(began, roles)
        ):
            continue
        ended, side = ends[began.fault], deposed_side(began, roles)
        has_failed_over = ended.successor is not UNSET
        joined = ends.get(following.fault) if isinstance(following, FaultBegan) else None
        if not has_failed_over and joined and joined.successor and joined.time <= ended.time:
            continue  # Of two faults on one leader, only the later is credited with the failover.
        duration_ns = ended.failover_ns or ended.time - began.time
        first = bisect_left(writes, began.time + duration_ns, key=lambda op: op.invoked)
        last = bisect_left(writes, ended.time, key=lambda op: op.invoked)
        made = [op for op in writes[first:last] if isinstance(op.outcome, Ok)]
        times = (op.completed for op in made if op.node not in side and op.completed <= ended.time)
        served_ns = min(times, default=None)
        yield FailoverAttempt(
            kind=began.kind,
            has_failed_over=has_failed_over,
            duration_ns=duration_ns,
            is_replaced=following is not None and following.leader != began.leader,
            outage_ns=served_ns and served_ns - began.time,
            rejoin_ns=served_ns and _rejoin_ns(history, roles.nodes - side, served_ns, roles),
        )


def _rejoin_ns(history: History, nodes: Set[str], now_ns: int, roles: Roles) -> int | None:
    """Return for how long a majority among ``nodes`` has been running; ``None`` if always."""
    restarts = (it for it in history.faults if effects_of(it.kind) & RESTART_EFFECTS)
    for restart in sorted(restarts, key=lambda it: it.ended, reverse=True):
        if restart.ended < now_ns and not roles.has_majority(nodes := nodes - {*restart.nodes}):
            return now_ns - restart.ended
    return None


def check_writes_resumed(
    attempts: Sequence[FailoverAttempt], stalls: Iterable[Stall], history: History
) -> Inconclusive | None:
    """Return a verdict if new leaders were elected, but accepted no write in a long fault."""
    if not any(it.has_failed_over for it in attempts) or any(it.outage_ns for it in attempts):
        return None
    under_faults_ns = (
        min(it.hang_ns, fault.ended - max(fault.began, it.began_ns))
        for it in stalls
        for fault in history.faults
        if fault.began < it.ended_ns
    )
    longest_ns = max(under_faults_ns, default=0)
    message = (
        "another node took over, but no write succeeded until the old leader was back, which took"
        f" up to {longest_ns / 1e9:.1f} s; allow more time with --failover-time, or declare"
        " stall_max_s to make that a violation"
    )
    return Inconclusive(Cause.NOT_SERVING, message) if longest_ns >= LONG_ATTEMPT_NS else None


def check_failover(attempts: Sequence[FailoverAttempt]) -> Inconclusive | None:
    """Return a verdict if long or many attempts all caused no failover; else ``None``."""
    has_tried = len(attempts) >= MANY_ATTEMPTS or any(
        it.duration_ns >= LONG_ATTEMPT_NS for it in attempts
    )
    message = explain_missing_failover(attempts)
    return Inconclusive(Cause.NO_FAILOVER, message) if has_tried and message else None


def check_leader_elected(events: Sequence[Event], history: History) -> Inconclusive | None:
    """Return the verdict on a run in which no node was seen to lead, and no change succeeded."""
    if not (evidence := _no_leader_evidence(events)):
        return None
    ops = tuple(ops_by_class(history).get("changes") or history.ops)
    if not ops or any(isinstance(op.outcome, Ok) for op in ops):
        return None
    ending = f"most frequent reason of failed calls: {reasons_of(History(ops))[0].text}"
    return Inconclusive(Cause.NOT_SERVING, f"{NEVER_ELECTED} ({evidence}); {ending}")


def check_leader_named(events: Sequence[Event]) -> Inconclusive | None:
    """Return the verdict on a run whose system should have named a leader, if it never did."""
    if not (evidence := _no_leader_evidence(events)):
        return None
    advice = "correct that method, or declare automatic_failover = False"
    return Inconclusive(Cause.NO_FAILOVER, f"{evidence}, so no failover could be seen; {advice}")


def blind_attempts(events: Sequence[Event], roles: Roles) -> list[tuple[FaultBegan, FaultEnded]]:
    """Return the faults that may have deposed the leader, if the system cannot name that."""
    is_named = any(isinstance(it, FaultBegan | LagChecked) and it.leader for it in events)
    if is_named or _no_leader_evidence(events):
        return []
    began = {
        it.fault: it for it in events if isinstance(it, FaultBegan) and deposed_side(it, roles)
    }
    ends = (it for it in events if isinstance(it, FaultEnded) and it.effect is not False)
    return [(began[it.fault], it) for it in ends if it.fault in began]


def check_blind_attempts(
    events: Sequence[Event], history: History, roles: Roles
) -> Inconclusive | None:
    """Return a verdict if the answers suggest that an unnamed leader was never replaced."""
    attempts = blind_attempts(events, roles)
    changes = ops_by_class(history)["changes"] if attempts else []
    if not (made := [op for op in changes if isinstance(op.outcome, Ok)]):
        return None
    has_one_writer = len({op.node for op in made}) == 1 < len({op.node for op in changes} - {""})
    evidence = f"only {made[0].node} ever accepted a write" if has_one_writer else ""
    for began, ended in attempts:
        side, length_ns = deposed_side(began, roles), ended.time - began.time
        times = (op.completed for op in made if op.invoked > began.time and op.node not in side)
        stall_ns = min((ended.time, *times)) - began.time
        if stall_ns >= max(LONG_ATTEMPT_NS, length_ns - _UNDO_NS):
            evidence = f"the majority accepted no write during a fault of {length_ns / 1e9:.1f} s"
        elif STALL_MIN_NS <= stall_ns < length_ns - _UNDO_NS and not has_one_writer:
            return None  # The majority stood still and then went on, as it does in an election.
    return (
        Inconclusive(Cause.NO_FAILOVER, f"{evidence}, and {UNSEEN_FAILOVER}") if evidence else None
    )


def explain_missing_failover(attempts: Sequence[FailoverAttempt]) -> str:
    """Say that ``attempts`` caused no failover, and what to do; "" if they did, or are none."""
    # A leader that hands over as it ends does not show that the others would notice its failure.
    attempts = [
        it for it in attempts if not effects_of(it.kind) & Effect.TRANSFERS_LEADERSHIP
    ] or attempts
    if not attempts or any(it.has_failed_over for it in attempts):
        return ""
    longest_ns = max(it.duration_ns for it in attempts)
    if longest_ns < LONG_ATTEMPT_NS and any(it.is_replaced for it in attempts):
        return ""  # The election has outlasted a brief fault.
    return (
        f"{format_count(len(attempts), 'fault')} stopped or isolated the leader, for up to"
        f" {longest_ns / 1e9:.1f} s, but no other node took over; allow more time with"
        " --failover-time (or longer faults, if you have set their length), or declare"
        " automatic_failover = False in your system's class"
    )


def _no_leader_evidence(events: Sequence[Event]) -> str:
    """Return the journal's note that the system never named a leader; "" if it did, or cannot."""
    if any(isinstance(it, FaultBegan) and it.leader for it in events):
        return ""
    return next((it.text for it in events if isinstance(it, Note) and it.topic == "leader"), "")
