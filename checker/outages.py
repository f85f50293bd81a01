"""Count what the faults of a run did to the service, and find its stalls.

A *stall* is a period in which no call succeeded, or no read, or no change, although a majority of
the nodes was healthy and connected, and was asked.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Final, NamedTuple

from msgspec import UNSET, Struct

from hearsay.checker.answers import FAULT_ONSET_SLACK_NS
from hearsay.checker.availability import SOURCE
from hearsay.checker.causes import Cause
from hearsay.checker.failover import FailoverAttempt, failover_attempts
from hearsay.checker.fault_timeline import INJECTION_MAX_NS, fault_periods
from hearsay.checker.verdict import Anomaly, Inconclusive, Observations, Verdict, conclude
from hearsay.histories.call import Indeterminate, Ok
from hearsay.histories.cluster.event import (
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    Note,
    without_calls,
)
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.formatting import format_count, format_seconds, join_names, natural_key
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.op_classes import OpClass, ops_by_class

STALLS: Final = "stalls"
"""The name of the verdict on stalls."""
STALL_MIN_NS: Final = 500_000_000
"""Shorter stalls are not looked for."""

_GAP_MAX_NS: Final = 1_000_000_000
_RESTARTS: Final = Effect.ENDS_PROCESS | Effect.MAY_END_PROCESS


@dataclass(frozen=True, slots=True)
class Stall:
    """From ``began_ns`` to ``ended_ns`` no call succeeded; ``calls`` went to the healthy ``nodes``.

    If there is a ``service``, this is true only of its calls.  An ``excuse`` says why Hearsay
    itself may be the cause.
    """

    began_ns: int
    ended_ns: int
    nodes: tuple[str, ...]
    calls: int
    service: OpClass | None = None
    excuse: str = ""

    @property
    def duration_ns(self) -> int:
        return self.ended_ns - self.began_ns


class Impact(Struct, frozen=True, kw_only=True):
    """What the faults of one live run did, or those of many.

    Attributes:
        faults: The faults that took effect, or may have.
        failovers: The changes of the leader under a fault, before it ended.
        restarts: The times that a fault ended the process of a node.
        served_during, served_between: The calls that succeeded while a fault was active, and
            in the rest of the main phase.
        attempts: The faults that stopped the leader or cut it off, if another should take over.
        failed_over: The kinds of the faults under which the leader changed.
        stall_ns: The longest stall of all calls.
        read_stall_ns, change_stall_ns: The longest stall of reads, and of changes.
        exercised: The answer of ``Inspector.exercised``.
    """

    faults: int = 0
    failovers: int = 0
    restarts: int = 0
    served_during: int = 0
    served_between: int = 0
    attempts: tuple[FailoverAttempt, ...] = ()
    failed_over: frozenset[str] = frozenset()
    stall_ns: int = 0
    read_stall_ns: int = 0
    change_stall_ns: int = 0
    exercised: dict[str, int] = {}

    def __add__(self, other: Impact) -> Impact:
        return Impact(
            faults=self.faults + other.faults,
            failovers=self.failovers + other.failovers,
            restarts=self.restarts + other.restarts,
            served_during=self.served_during + other.served_during,
            served_between=self.served_between + other.served_between,
            attempts=self.attempts + other.attempts,
            failed_over=self.failed_over | other.failed_over,
            stall_ns=max(self.stall_ns, other.stall_ns),
            read_stall_ns=max(self.read_stall_ns, other.read_stall_ns),
            change_stall_ns=max(self.change_stall_ns, other.change_stall_ns),
            exercised={
                name: self.exercised.get(name, 0) + other.exercised.get(name, 0)
                for name in self.exercised | other.exercised
            },
        )

    def __str__(self) -> str:
        has_leader = self.attempt_kinds or self.failovers
        return (
            f"{format_count(self.faults, 'fault')}, "
            + (f"{format_count(self.failovers, 'failover')}, " if has_leader else "")
            + f"{format_count(self.restarts, 'restart')};"
            f" {format_count(self.served_during, 'call')} served"
            f" during faults and {self.served_between:,} between" + self.longest_stall
        )

    @property
    def attempt_kinds(self) -> frozenset[str]:
        """Return the kinds of the ``attempts``."""
        return frozenset(it.kind for it in self.attempts)

    @property
    def longest_stall(self) -> str:
        """Describe the longest stall as a suffix for a summary line; "" if there was none."""
        return describe_longest("stall", self.stall_ns, self.read_stall_ns, self.change_stall_ns)


def describe_longest(what: str, all_ns: int, reads_ns: int, changes_ns: int) -> str:
    """Return "; longest stall 1.0 s", and the same for a service that stood still much longer."""
    parts = [(what, all_ns)] if all_ns else []
    for service, duration_ns in (("reads", reads_ns), ("changes", changes_ns)):
        if duration_ns > all_ns + STALL_MIN_NS:
            parts.append((f"{what} of {service}", duration_ns))
    return "".join(f"; longest {name} {duration_ns / 1e9:.1f} s" for name, duration_ns in parts)


def impact_of(
    events: Sequence[Event], history: History, nodes: Sequence[str], stalls: Iterable[Stall]
) -> Impact:
    """Return what the faults did in the live run with this journal."""
    windows = history.effective_faults
    counted = {window.number for window in windows}
    began = {it.fault: it for it in events if isinstance(it, FaultBegan) and it.fault in counted}
    ends = (it for it in events if isinstance(it, FaultEnded) and it.fault in began)
    failovers = [began[it.fault].kind for it in ends if it.successor is not UNSET]
    answers = _ok_completion_times(history.ops)
    during = 0
    covered = 0
    for window in sorted(windows, key=lambda it: it.began):
        first = max(covered, bisect_left(answers, window.began))
        covered = max(first, bisect_right(answers, window.ended))
        during += covered - first
    phase_times = [it.time for it in events if isinstance(it, Note) and it.topic == "main-phase"]
    served = max(
        covered, bisect_right(answers, phase_times[1] if len(phase_times) > 1 else FOREVER)
    )
    longest = {it.service: it.duration_ns for it in sorted(stalls, key=lambda it: it.duration_ns)}
    return Impact(
        faults=len(windows),
        failovers=len(failovers),
        restarts=sum(len(it.nodes) for it in windows if effects_of(it.kind) & _RESTARTS),
        served_during=during,
        served_between=served - during,
        attempts=tuple(failover_attempts(events, nodes)),
        failed_over=frozenset(failovers),
        stall_ns=longest.get(None, 0),
        read_stall_ns=longest.get("reads", 0),
        change_stall_ns=longest.get("changes", 0),
    )


def no_failover_warning(kinds: Iterable[str]) -> str:
    """Return the warning that faults of these kinds hit the leader, but no other took over."""
    return f"faults on the leader never caused a failover ({', '.join(sorted(kinds))})"


def stalls_of(events: Sequence[Event], history: History, nodes: Sequence[str]) -> Iterator[Stall]:
    """Yield the stalls of the live run with this journal, as far as its calls prove them."""
    yield from _stalls(events, history, nodes, history.ops)
    for service, ops in ops_by_class(history).items():
        for stall in _stalls(events, history, nodes, ops):
            during = _ops_between(history, stall.began_ns, stall.ended_ns)
            # If only the leader serves, it may by chance have got no call of this service.
            serving = {op.node for op in during if isinstance(op.outcome, Ok)}
            if not serving or not serving.isdisjoint(stall.nodes):
                yield replace(stall, service=service)


def _stalls(
    events: Sequence[Event], history: History, nodes: Sequence[str], ops: Sequence[Op]
) -> Iterator[Stall]:
    bounds = (ops[0].invoked if ops else 0, *_ok_completion_times(ops), FOREVER)
    gaps = [(a, b) for a, b in pairwise(bounds) if b - a > STALL_MIN_NS]
    calls = _unserved_calls(events, history, ops)
    overloads = [it for it in events if type(it) is Note and it.topic == "overload"]
    for since, until, healthy in _healthy_periods(without_calls(events), frozenset(nodes)):
        for first, last in ((max(a, since), min(b, until)) for a, b in gaps):
            if last - first <= STALL_MIN_NS:
                continue
            to_healthy = (it for it in calls if it.node in healthy and it.began_ns < last)
            for chain in _split_at_gaps(it for it in to_healthy if it.stalled_until_ns > first):
                began = max(first, chain[0].began_ns)
                ended = min(last, max(it.stalled_until_ns for it in chain))
                stuck = sorted({it.node for it in chain}, key=natural_key)
                # Clients that change nodes all end up at one that hangs, though the others serve.
                recent = _ops_between(history, began - _GAP_MAX_NS, ended)
                in_use = healthy & {op.node for op in recent}
                if ended - began > STALL_MIN_NS and 2 * len(stuck) > len(in_use):
                    excuse = next((it.text for it in overloads if began <= it.time <= ended), "")
                    yield Stall(began, ended, tuple(stuck), len(chain), excuse=excuse)


def check_stalls(stalls: Sequence[Stall], history: History, stall_max_s: float) -> Verdict:
    """Return ``Invalid`` if one of the ``stalls`` of ``history`` is longer than allowed."""
    too_long = [stall for stall in stalls if stall.duration_ns > stall_max_s * 1e9]
    inconclusive = [
        Inconclusive(Cause.SIDE_EFFECT, f"a stall lasted {it.duration_ns / 1e9:.1f} s; {it.excuse}")
        for it in too_long
        if it.excuse
    ]
    too_long = [stall for stall in too_long if not stall.excuse]
    total = [stall for stall in too_long if stall.service is None]
    found = [
        Anomaly(
            "stall",
            f"no {stall.service or 'call'} succeeded for {stall.duration_ns / 1e9:.1f} s"
            f" from {format_seconds(stall.began_ns)} on,"
            f" although a majority was healthy and connected; {join_names(stall.nodes)} got"
            f" {format_count(stall.calls, 'call')}",
            symptom=stall.service or "",
            source=SOURCE,
            rule=f"with a healthy majority, the system serves within {stall_max_s:g} s",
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
    return conclude(found, observed, note, next(iter(inconclusive), None))


def _ok_completion_times(ops: Iterable[Op]) -> list[int]:
    return sorted(op.completed for op in ops if isinstance(op.outcome, Ok))


class _UnservedCall(NamedTuple):
    """A call that got no answer, and so proves a stall until ``stalled_until_ns``."""

    node: str
    began_ns: int
    ended_ns: int
    stalled_until_ns: int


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
    for op in ops:
        ended = ends.get(op.index, op.invoked)
        if not isinstance(op.outcome, Ok) or ended - op.invoked > STALL_MIN_NS:
            may_be_lost = isinstance(op.outcome, Indeterminate) and ended > fault_free_until_ns
            calls.append(
                _UnservedCall(op.node, op.invoked, ended, op.invoked if may_be_lost else ended)
            )
    return calls


def _split_at_gaps(calls: Iterable[_UnservedCall]) -> list[list[_UnservedCall]]:
    """Split ``calls`` wherever none was in flight for a while: nothing is known of that time."""
    chains: list[list[_UnservedCall]] = []
    latest_end_ns = -FOREVER
    for call in calls:
        if call.began_ns > latest_end_ns + _GAP_MAX_NS:
            chains.append([])
        chains[-1].append(call)
        latest_end_ns = max(latest_end_ns, call.ended_ns)
    return chains


def _ops_between(history: History, since: int, until: int) -> Sequence[Op]:
    first, last = (bisect_left(history.ops, at, key=lambda op: op.invoked) for at in (since, until))
    return history.ops[first:last]


def _healthy_periods(
    events: Sequence[Event], nodes: frozenset[str]
) -> Iterator[tuple[int, int, frozenset[str]]]:
    """Yield (since, until, majority); each new fault gives the system its time anew."""
    # A node that is asked to end may refuse calls long before the journal says that it has.
    onset_slack_ns: dict[int, int] = {
        it.time: INJECTION_MAX_NS
        if effects_of(it.kind) & Effect.TRANSFERS_LEADERSHIP
        else FAULT_ONSET_SLACK_NS
        for it in events
        if isinstance(it, FaultBegan)
    }
    since = 0
    healthy = frozenset[str]()
    for span in fault_periods(events, nodes):
        if span.since_ns in onset_slack_ns or not (healthy and healthy <= span.majority):
            if healthy:
                yield (
                    since,
                    span.since_ns - onset_slack_ns.get(span.since_ns, FAULT_ONSET_SLACK_NS),
                    healthy,
                )
            since, healthy = span.since_ns, span.majority
    if healthy:
        yield since, FOREVER, healthy
