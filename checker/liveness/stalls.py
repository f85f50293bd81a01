"""Find the stalls of a run, and check them against a limit.

A *stall* is a period in which no call succeeded, or no read, or no change, although some node
could reach a majority of healthy nodes in both directions, and these got calls. If no majority was
connected among itself, the stall is *partial*: Raft does not promise to serve then.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import accumulate, pairwise
from typing import Final, NamedTuple

from msgspec import UNSET, structs

from hearsay.checker.liveness.fault_timeline import (
    AVAILABILITY_SOURCE,
    FAULT_ONSET_SLACK_NS,
    INJECTION_MAX_NS,
    TRANSFER,
    FaultPeriod,
    affects_only_targets,
    fault_periods,
)
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Observations, Verdict, conclude
from hearsay.histories.calls.call import (
    Acquire,
    CompareAndSet,
    Failed,
    Ok,
    Release,
    Transfer,
    lacks_answer,
)
from hearsay.histories.calls.op_classes import (
    OpClass,
    ops_by_class,
)
from hearsay.histories.calls.program_runs import RunFinalProgram, is_call_of
from hearsay.histories.cluster.event import (
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    without_calls,
)
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.text.formatting import format_count, format_seconds, join_names, natural_key

STALLS: Final = "stalls"
"""The name of the verdict on stalls."""
HANG_TIME: Final = "--hang-time; if longer stalls are by design, declare stall_max_s"
"""The origin of a limit that the system has not declared."""
STALL_MIN_NS: Final = 500_000_000
"""Shorter stalls are not looked for."""

_GAP_MAX_NS: Final = 1_000_000_000
_CONDITIONAL: Final = (Acquire, Release, CompareAndSet, Transfer)
"""A healthy system may fail these calls, for example because the lock is held."""
_CALLS: Final = {None: "call", "reads": "read", "changes": "write"}
_CONDITIONS: Final = {
    False: "a majority of the nodes was healthy and connected",
    True: "a node could reach a majority in both directions (tolerates_partial_partitions)",
}


@dataclass(frozen=True, slots=True)
class Stall:
    """From ``began_ns`` to ``ended_ns`` no call succeeded; ``calls`` went to the healthy ``nodes``.

    If there is a ``service``, this is true only of its calls. ``duration_ns`` leaves out the time
    of which nothing is known, because nobody had called for over a second. ``certain_ns`` also
    leaves out what only the failures of ``_CONDITIONAL`` calls prove.

    ``hang_ns`` counts only the certain calls that are known to have reached a node, since a smart
    client may be the one that is stuck.  It is 0 unless the faults spare a majority.
    """

    began_ns: int
    ended_ns: int
    duration_ns: int
    certain_ns: int
    nodes: tuple[str, ...]
    calls: int
    is_partial: bool
    hang_ns: int
    service: OpClass | None = None


def stalls_of(events: Sequence[Event], history: History, roles: Roles) -> Iterator[Stall]:
    """Yield the stalls of the run with this journal, as far as its calls prove them."""
    if history.ops and is_call_of(RunFinalProgram, history.ops[-1].call):
        history = replace(history, ops=history.ops[:-1])  # It runs alone, and may take long.
    yield from _stalls(events, history, roles, history.ops)
    for service, ops in ops_by_class(history).items():
        for stall in _stalls(events, history, roles, ops):
            during = _ops_between(history, stall.began_ns, stall.ended_ns)
            # If only the leader serves, it may by chance have got no call of this service.
            serving = {op.node for op in during if isinstance(op.outcome, Ok)}
            if not serving or not serving.isdisjoint(stall.nodes):
                yield replace(stall, service=service)


def _stalls(
    events: Sequence[Event], history: History, roles: Roles, ops: Sequence[Op]
) -> Iterator[Stall]:
    bounds = (ops[0].invoked if ops else 0, *ok_completion_times(ops), FOREVER)
    gaps = [(a, b) for a, b in pairwise(bounds) if b - a > STALL_MIN_NS]
    calls = _unserved_calls(events, history, ops)
    cluster_events = without_calls(events)
    for period in _healthy_periods(cluster_events, roles):
        healthy = period.majority
        for served_ns, next_ns in gaps:
            first, last = max(served_ns, period.since_ns), int(min(next_ns, period.until_ns))
            if last - first <= STALL_MIN_NS:
                continue
            # A smart client that cannot connect names no node: it had all of them to choose from.
            targets = healthy | {""} | _unreplaced_leader(cluster_events, first, last)
            to_healthy = (it for it in calls if it.node in targets and it.began_ns < last)
            if not (chain := [it for it in to_healthy if it.stalled_until_ns > first]):
                continue
            began = max(first, chain[0].began_ns)
            ended = min(last, max(it.stalled_until_ns for it in chain))
            stuck = tuple(sorted({it.node for it in chain if it.node}, key=natural_key))
            # Clients that change nodes all end up at one that hangs, though the others serve.
            recent = _ops_between(history, began - _GAP_MAX_NS, ended)
            in_use = healthy & {op.node for op in recent}
            hits_most = 2 * len(stuck) > len(in_use) or any(not it.node for it in chain)
            if (duration_ns := _proven_ns(chain, first, last)) > STALL_MIN_NS and hits_most:
                certain = [it for it in chain if it.is_certain]
                faults = [it for it in history.faults if it.began < ended and it.ended > served_ns]
                # With fewer clients than nodes, the one node that would serve may have none.
                unasked = healthy & _successors(cluster_events, faults) - {*stuck}
                is_hang = _spares_majority(faults, roles) and not unasked
                received = [it for it in certain if it.node and is_hang]
                yield Stall(
                    began,
                    ended,
                    duration_ns,
                    _proven_ns(certain, first, last),
                    stuck,
                    len(chain),
                    period.is_partial,
                    hang_ns=_proven_ns(received, first, last),
                )


def _unreplaced_leader(events: Sequence[Event], since_ns: int, until_ns: int) -> set[str]:
    """Return the leader that a fault cut off for all this time, if no other node took over.

    The other nodes send a smart client back to it, and the journal names only the last node.
    """
    began = {it.fault: it for it in events if isinstance(it, FaultBegan) and it.time <= since_ns}
    ends = [it for it in events if isinstance(it, FaultEnded) and it.time > since_ns]
    ends = [it for it in ends if it.fault in began]
    if any(it.successor is not UNSET for it in ends):
        return set()
    lasting = (began[it.fault] for it in ends if it.time + FAULT_ONSET_SLACK_NS >= until_ns)
    return {it.leader for it in lasting if it.leader and it.cuts}


def _successors(events: Sequence[Event], faults: Sequence[FaultWindow]) -> set[str]:
    """Return the nodes that took over under these ``faults``."""
    numbers = {it.number for it in faults}
    ends = (it for it in events if isinstance(it, FaultEnded) and it.fault in numbers)
    targets = (it.nodes for it in faults if it.kind == TRANSFER and it.effect)
    return {it.successor for it in ends if it.successor}.union(*targets)


def _spares_majority(faults: Sequence[FaultWindow], roles: Roles) -> bool:
    """Return whether there were faults, which together only stopped or isolated a minority."""
    failures = [it for it in faults if it.kind != TRANSFER]
    rest = roles.nodes.difference(*(it.nodes for it in failures))
    are_plain = all(affects_only_targets(it.kind) for it in failures)
    return bool(faults) and are_plain and roles.has_majority(rest)


def check_stalls(
    stalls: Sequence[Stall], history: History, stall_max_s: float, origin: str = "stall_max_s"
) -> Verdict:
    """Return ``Invalid`` if one of the ``stalls`` of ``history`` is certainly too long."""
    too_long = [stall for stall in stalls if stall.certain_ns > stall_max_s * 1e9]
    if not too_long and (doubtful := [it for it in stalls if it.duration_ns > stall_max_s * 1e9]):
        return Inconclusive(
            Cause.NOT_SERVING,
            f"no {_CALLS[doubtful[0].service]} succeeded for over {stall_max_s:g} s (stall_max_s)"
            f" from {format_seconds(doubtful[0].began_ns)} on, but the calls that failed may have"
            " found a lock held or a value changed; use a higher --rate or another workload",
        )
    total = [stall for stall in too_long if stall.service is None]
    found = [
        Anomaly(
            "stall",
            f"no {_CALLS[stall.service]} succeeded for {stall.duration_ns / 1e9:.1f} s"
            f" from {format_seconds(stall.began_ns)} on,"
            f" although {_CONDITIONS[stall.is_partial]};"
            f" {join_names(stall.nodes or ['the system'])} received"
            f" {format_count(stall.calls, 'call')}",
            symptom=stall.service or "",
            severity=Severity.DELAY,
            source=AVAILABILITY_SOURCE,
            rule="while it has a healthy majority, the system must not stall for more than"
            f" {stall_max_s:g} s ({origin})",
            details=tuple(
                f"{it.kind} of {join_names(it.nodes)},"
                f" {format_seconds(it.began)} to {format_seconds(it.ended)}"
                for it in history.faults
                if it.began <= stall.ended_ns and it.ended >= stall.began_ns - stall.duration_ns
            ),
            nodes=stall.nodes,
            since=stall.began_ns,
            at=stall.ended_ns,
        )
        for stall in too_long
        if stall in total
        or all(it.ended_ns < stall.began_ns or stall.ended_ns < it.began_ns for it in total)
    ]
    observed = Observations(used=len(history.ops), what="operations")
    note = f"no stall was longer than {stall_max_s:g} s"
    return conclude(found, observed, note)


def ok_completion_times(ops: Iterable[Op]) -> list[int]:
    return sorted(op.completed for op in ops if isinstance(op.outcome, Ok))


class _UnservedCall(NamedTuple):
    """A call that got no answer, and so proves a stall until ``stalled_until_ns``."""

    node: str
    began_ns: int
    ended_ns: int
    stalled_until_ns: int
    is_certain: bool


def _unserved_calls(
    events: Sequence[Event], history: History, ops: Iterable[Op]
) -> list[_UnservedCall]:
    """Return the calls that did not succeed, or only late.

    Once faults have begun, a call without an answer proves only that it began in a stall: it may
    have been lost, while a later one would have been served.
    """
    ends = {it.op: it.time for it in events if type(it) is Completed}
    fault_free_until_ns = min(
        (it.began - INJECTION_MAX_NS for it in history.faults), default=FOREVER
    )
    calls = []
    for op in (it for it in ops if it.node or it.index in ends):
        ended = ends.get(op.index, op.invoked)
        if not isinstance(op.outcome, Ok) or ended - op.invoked > STALL_MIN_NS:
            may_be_lost = lacks_answer(op.outcome) and ended > fault_free_until_ns
            until = op.invoked if may_be_lost else ended
            may_be_no = isinstance(op.call, _CONDITIONAL) and isinstance(op.outcome, Failed)
            is_certain = lacks_answer(op.outcome) or not may_be_no
            calls.append(_UnservedCall(op.node, op.invoked, ended, until, is_certain))
    return calls


def _proven_ns(calls: Sequence[_UnservedCall], first_ns: int, last_ns: int) -> int:
    """Return for how much of the time from ``first_ns`` to ``last_ns`` the calls prove a stall.

    Nothing is known of the time in which none had been in flight for ``_GAP_MAX_NS``.
    """
    began_ns = max(first_ns, min((it.began_ns for it in calls), default=last_ns))
    ended_ns = min(last_ns, max((it.stalled_until_ns for it in calls), default=last_ns))
    ends_ns = accumulate((it.ended_ns for it in calls), max)
    gaps_ns = (it.began_ns - end_ns for end_ns, it in zip(ends_ns, calls[1:], strict=False))
    return ended_ns - began_ns - sum(max(0, gap_ns - _GAP_MAX_NS) for gap_ns in gaps_ns)


def _ops_between(history: History, since: int, until: int) -> Sequence[Op]:
    first, last = (bisect_left(history.ops, at, key=lambda op: op.invoked) for at in (since, until))
    return history.ops[first:last]


def _healthy_periods(events: Sequence[Event], roles: Roles) -> Iterator[FaultPeriod]:
    """Yield the longest periods with a majority; each new fault gives the system its time again."""
    # A node that is asked to end may refuse calls long before the journal says that it has.
    onset_slack_ns: dict[int, int] = {
        it.time: INJECTION_MAX_NS
        if effects_of(it.kind) & Effect.TRANSFERS_LEADERSHIP and it.kind != TRANSFER
        else FAULT_ONSET_SLACK_NS
        for it in events
        if isinstance(it, FaultBegan)
    }
    first, *later = fault_periods(events, roles)
    for span in later:
        goes_on = first.majority <= span.majority and first.is_partial == span.is_partial
        if span.since_ns in onset_slack_ns or not (first.majority and goes_on):
            if first.majority:
                slack_ns = onset_slack_ns.get(span.since_ns, FAULT_ONSET_SLACK_NS)
                yield structs.replace(first, until_ns=span.since_ns - slack_ns)
            first = span
    if first.majority:
        yield structs.replace(first, until_ns=FOREVER)
