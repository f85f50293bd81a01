"""Find the stalls of a run, and check them against the system's ``Guarantee``.

A *stall* is a period in which the system gets calls, but serves no read, or no write.  For example,
n0 leads, and is paused at 2 s.  From then on n1 and n2 refuse every call, until n0 resumes at 70 s.
With a limit of 60 s this is a violation, and the calls that prove it are those that n1 and n2
refused: they came without a long lull, and both nodes still refused calls after 62 s.

The check narrows the run down in four steps:

  1. ``_windows`` finds the times in which the guarantee demands service, by the active faults.
  2. ``_gaps`` finds the long parts of those in which no call succeeded.
  3. ``_split_at_lulls`` keeps only the times in which clients really kept calling.
  4. ``_is_proven`` demands that a stall exceeds the limit, and that each node which might have
     served was still asked after that.

A *service* is the reads, the writes, or all calls. A *period* is a time in which the same faults
are active. A *smart client* looks for the node that serves by itself.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Final, NamedTuple, TypeAlias

from hearsay.base.units import SECOND
from hearsay.checker.liveness.cluster_state import (
    TRANSFER,
    ClusterState,
    affects_only_targets,
    is_degradation,
    periods_of,
)
from hearsay.checker.liveness.fault_timeline import FAULT_ONSET_SLACK_NS
from hearsay.checker.liveness.guarantee import Guarantee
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
from hearsay.histories.calls.op_classes import OpClass, ops_by_class
from hearsay.histories.calls.program_runs import RunFinalProgram, is_call_of
from hearsay.histories.cluster.event import (
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    Note,
    NotRecovered,
    without_calls,
)
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.text.formatting import format_count, format_seconds, join_names, natural_key

STALLS: Final = "stalls"
"""The name of the verdict on stalls."""
STALL_MIN_NS: Final = SECOND // 2
"""Shorter stalls are not looked for, unless the limit itself is shorter; a guess.

A call that succeeds counts as a wait, too, if it took longer than this.
"""
_LULL_SHARE_MAX: Final = 0.5
"""A stall ends where no call is in flight for more than this share of the limit; a guess."""

_ALL_CALLS: Final = None
_Service: TypeAlias = OpClass | None
"""The reads, the writes, or ``_ALL_CALLS``."""

_CONDITIONAL: Final = (Acquire, Release, CompareAndSet, Transfer)
"""A healthy system may fail these calls, for example because the lock is held."""
_CALLS: Final = {_ALL_CALLS: "call", "reads": "read", "writes": "write"}
_NO_NODE: Final = ""
"""The node of a call whose smart client found no node to serve it, or does not say which."""


class _Call(NamedTuple):
    """A call that shows that nobody served from ``began_ns`` to ``unserved_until_ns``.

    ``may_be_proper_refusal`` is true if a healthy system might have refused it, too.
    """

    node: str
    began_ns: int
    ended_ns: int
    unserved_until_ns: int
    may_be_proper_refusal: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Stall:
    """From ``began_ns`` to ``ended_ns``, none of the ``calls`` of this ``service`` succeeded."""

    service: _Service
    began_ns: int
    ended_ns: int
    calls: Sequence[_Call]

    @property
    def duration_ns(self) -> int:
        return self.ended_ns - self.began_ns

    @property
    def nodes(self) -> tuple[str, ...]:
        """Return the nodes that got the calls."""
        return tuple(sorted({call.node for call in self.calls} - {_NO_NODE}, key=natural_key))

    def __str__(self) -> str:
        return (
            f"no {_CALLS[self.service]} succeeded for {self.duration_ns / 1e9:.1f} s"
            f" from {format_seconds(self.began_ns)} on"
        )


class StallChecker:
    """The stalls of one run during which its system had to serve.

    Args:
        events: The journal.
        history: Its operations, or those that Hearsay has not interfered with.
        clients_choose_nodes: True if the clients look for the node that serves, as smart clients
            do.  Otherwise it is up to Hearsay to call every node.
        crossed_cuts: The partitions that did not separate their nodes.
    """

    def __init__(
        self,
        events: Sequence[Event],
        history: History,
        guarantee: Guarantee,
        *,
        clients_choose_nodes: bool,
        crossed_cuts: Collection[int] = (),
    ) -> None:
        self._history = history
        self._guarantee = guarantee
        self._clients_choose_nodes = clients_choose_nodes
        self._cluster_events = _without_ineffective_partitions(without_calls(events), crossed_cuts)
        self._periods = list(periods_of(self._cluster_events))
        self._starts_ns = [period.since_ns for period in self._periods]
        self._able_nodes_by_period = [
            guarantee.could_serve(period.state) for period in self._periods
        ]
        self._cut_off_nodes_by_period = [
            guarantee.cut_off(period.state) for period in self._periods
        ]

        self._ended_ns = {event.op: event.time for event in events if type(event) is Completed}
        self._first_fault_ns = min((fault.began for fault in history.faults), default=FOREVER)
        self._ops: dict[_Service, Sequence[Op]] = {_ALL_CALLS: history.ops}
        self._ops.update(ops_by_class(history).items())
        self._repeated = _repeated_final_calls(history)

    def stalls(self) -> Iterator[Stall]:
        """Yield the stalls of the nodes that had to serve; those of all calls come first."""
        for service, since_ns, until_ns in self._times_without_service():
            calls = self._calls_to_majority(self._ops[service], since_ns, until_ns)
            yield from self._split_at_lulls(service, calls, since_ns, until_ns)

    def longest_ns(self) -> int:
        """Return the longest time that clients waited for a majority that had to serve.

        Users derive their limit from this, so it counts the calls that prove nothing, too.  Smart
        clients wait 3 s for a paused leader, for example, and its successor refuses no call.
        """
        longest_ns = 0
        for service, since_ns, until_ns in self._times_without_service():
            calls = self._unserved_calls_between(self._ops[service], since_ns, until_ns)
            waits = (call._replace(unserved_until_ns=call.ended_ns) for call in calls)
            for stall in self._split_at_lulls(service, waits, since_ns, until_ns):
                longest_ns = max(longest_ns, stall.duration_ns)
        return longest_ns

    def check(self) -> Verdict:
        """Return ``Invalid`` if the calls prove a stall beyond the limit.

        Return ``Inconclusive`` if clients saw one, but the calls do not prove it.
        """
        stalls = list(filter(self._is_limited, self.stalls()))

        proven: list[Stall] = []
        for stall in stalls:
            if self._is_proven(stall) and not _overlaps_stall_of_all_calls(stall, proven):
                proven.append(stall)

        # These doubts decide the verdict only if no stall is proven.
        undecided = (
            self._check_ambiguous_failures(stalls)
            or self._check_nodes_not_asked()
            or self._check_untried_faults()
        )
        limit_s = self._guarantee.stall_max_ns / 1e9
        return conclude(
            [self._anomaly(stall) for stall in proven],
            Observations(used=len(self._history.ops), what="operations", noun="operation"),
            f"no stall was longer than {limit_s:g} s",
            undecided=undecided,
        )

    # --- finding stalls ------------------------------------------------------------

    def _times_without_service(self) -> Iterator[tuple[_Service, int, int]]:
        """Yield (service, since, until) for each long time in which the majority did not serve."""
        windows = list(self._windows())
        for service, ops in self._ops.items():
            # A leader that is cut off may go on answering, but that is no service of the majority.
            cut_off = self._cut_off_nodes_by_period
            served = (op for op in ops if op.node not in cut_off[self._period_index_at(op.invoked)])
            for since_ns, until_ns in self._gaps(ok_completion_times(served), windows):
                yield service, since_ns, until_ns

    def _windows(self) -> Iterator[tuple[int, int]]:
        """Yield (since, until) for each time in which the system had one limit to keep."""
        since_ns: int | None = None
        for index, period in enumerate(self._periods):
            must_serve = self._guarantee.must_serve(period.state)
            if since_ns is not None and (not must_serve or self._has_got_worse(index)):
                # A death, for example, is journaled only when Hearsay has noticed it.
                yield since_ns, period.since_ns - FAULT_ONSET_SLACK_NS
                since_ns = None
            if since_ns is None and must_serve:
                since_ns = period.since_ns
        if since_ns is not None:
            yield since_ns, FOREVER

    def _has_got_worse(self, index: int) -> bool:
        """Return whether period ``index`` begins with a new fault, or with the loss of a node.

        The system then gets its full time again: n0 is killed, n1 is elected 4 s later, and is
        paused at once.  The end of a fault gives it no more time.
        """
        before, after = self._periods[index - 1].state, self._periods[index].state
        if len(after.faults) > len(before.faults):
            return True
        # These are sets: some node that could serve before no longer can.
        return not self._able_nodes_by_period[index - 1] <= self._able_nodes_by_period[index]

    def _gaps(
        self, successes_ns: Sequence[int], windows: Iterable[tuple[int, int]]
    ) -> Iterator[tuple[int, int]]:
        """Yield (since, until) for the long parts of ``windows`` that have no success."""
        shortest_ns = min(STALL_MIN_NS, self._guarantee.stall_max_ns)
        for since_ns, until_ns in windows:
            first, last = bisect_right(successes_ns, since_ns), bisect_left(successes_ns, until_ns)
            for earlier_ns, later_ns in pairwise((since_ns, *successes_ns[first:last], until_ns)):
                if later_ns - earlier_ns > shortest_ns:
                    yield earlier_ns, later_ns

    def _calls_to_majority(self, ops: Sequence[Op], since_ns: int, until_ns: int) -> list[_Call]:
        """Return the calls in this time that the majority should have served."""
        always_counted = {_NO_NODE}
        if self._clients_choose_nodes:
            # n1 and n2 send a smart client back to n0, which is paused, and the journal names only
            # n0.  That is the fault of n1 and n2 if the system itself says that n0 still leads.
            always_counted |= self._unreplaced_leaders(since_ns, until_ns)

        return [
            call
            for call in self._unserved_calls_between(ops, since_ns, until_ns)
            if call.node in always_counted
            or self._should_serve(call.node, max(call.began_ns, since_ns))
        ]

    def _should_serve(self, node: str, time_ns: int) -> bool:
        """Return whether a failed call to ``node`` at this time counts against the majority."""
        index = self._period_index_at(time_ns)
        # A smart client that stays with a slow follower shows nothing about the healthy nodes.
        if self._clients_choose_nodes and node in self._periods[index].state.degraded:
            return False
        return node in self._able_nodes_by_period[index]

    def _unserved_calls_between(
        self, ops: Sequence[Op], since_ns: int, until_ns: int
    ) -> Iterator[_Call]:
        """Yield the calls that show a lack of service at some moment of this time."""
        for op in ops[: bisect_left(ops, until_ns, key=lambda op: op.invoked)]:
            ended_ns = self._ended_ns.get(op.index, op.invoked)
            if ended_ns <= since_ns:
                continue  # This only saves time.
            if is_call_of(RunFinalProgram, op.call):
                continue  # The final program runs alone, and may take as long as recovery.
            if op.index in self._repeated:
                continue
            if isinstance(op.outcome, Ok) and ended_ns - op.invoked <= STALL_MIN_NS:
                continue  # This call ends a stall, and does not show how long that has lasted.

            # A fault may have swallowed this call, while a later one would have been served.  It
            # then shows only that it began in a stall.
            may_be_lost = lacks_answer(op.outcome) and ended_ns > self._first_fault_ns
            unserved_until_ns = op.invoked if may_be_lost else ended_ns

            is_refused = isinstance(op.outcome, Failed) and not lacks_answer(op.outcome)
            may_be_proper_refusal = is_refused and isinstance(op.call, _CONDITIONAL)
            if unserved_until_ns > since_ns:
                yield _Call(op.node, op.invoked, ended_ns, unserved_until_ns, may_be_proper_refusal)

    def _split_at_lulls(
        self, service: _Service, calls: Iterable[_Call], since_ns: int, until_ns: int
    ) -> Iterator[Stall]:
        """Yield a stall for each series of ``calls`` that has no long lull.

        A write that fails in an election, and another that fails a minute later on a dead
        connection, say nothing about the time between them.
        """
        all_series: list[list[_Call]] = []
        busy_until_ns = 0
        for call in calls:
            lull_ns = call.began_ns - busy_until_ns
            if not all_series or lull_ns > _LULL_SHARE_MAX * self._guarantee.stall_max_ns:
                all_series.append([])
            all_series[-1].append(call)
            busy_until_ns = max(busy_until_ns, call.ended_ns)

        for series in all_series:
            yield Stall(
                service=service,
                began_ns=max(since_ns, series[0].began_ns),
                ended_ns=min(until_ns, max(call.unserved_until_ns for call in series)),
                calls=series,
            )

    def _period_index_at(self, time_ns: int) -> int:
        return bisect_right(self._starts_ns, time_ns) - 1

    def _faults_at(self, time_ns: int) -> Sequence[FaultBegan]:
        return self._periods[self._period_index_at(time_ns)].state.faults

    def _successors(self, time_ns: int) -> set[str]:
        """Return the nodes that took over under the faults that were active at ``time_ns``."""
        active = {fault.fault for fault in self._faults_at(time_ns)}
        ends = (event for event in self._cluster_events if isinstance(event, FaultEnded))
        return {end.successor for end in ends if end.fault in active and end.successor}

    def _unreplaced_leaders(self, since_ns: int, until_ns: int) -> set[str]:
        """Return the old leaders under the faults that last until the limit, if none took over."""
        if self._successors(since_ns):
            return set()
        last_moment_ns = min(until_ns, since_ns + self._guarantee.stall_max_ns) - 1
        still_active = self._faults_at(last_moment_ns)
        return {fault.leader for fault in still_active if fault.leader is not None}

    # --- proving them --------------------------------------------------------------

    def _is_too_long(self, stall: Stall) -> bool:
        return stall.duration_ns > self._guarantee.stall_max_ns

    def _is_proven(self, stall: Stall) -> bool:
        # A lock that is held for a minute is rightly refused for a minute.  So the stall must still
        # exceed the limit when the failures that may be proper answers are left out.
        certain = [call for call in stall.calls if not call.may_be_proper_refusal]
        parts = self._split_at_lulls(stall.service, certain, stall.began_ns, stall.ended_ns)
        return any(map(self._is_too_long_at_all_nodes, parts))

    def _is_too_long_at_all_nodes(self, stall: Stall) -> bool:
        return self._is_too_long(stall) and not self._nodes_not_asked(stall)

    def _nodes_not_asked(self, stall: Stall) -> frozenset[str]:
        """Return the nodes that might have served when the limit was reached, but got no call.

        With two clients for three nodes, n1 may refuse every call because n2 leads.
        """
        deadline_ns = stall.began_ns + self._guarantee.stall_max_ns
        asked = {call.node for call in stall.calls if call.unserved_until_ns > deadline_ns}
        return self._nodes_that_might_serve(stall, deadline_ns) - asked

    def _nodes_that_might_serve(self, stall: Stall, deadline_ns: int) -> frozenset[str]:
        healthy = self._able_nodes_by_period[self._period_index_at(deadline_ns)]
        if self._clients_choose_nodes:
            # They would have found any node that serves, unless they missed a known failover.
            return healthy & self._successors(stall.began_ns)

        # Clients call only some roles: the routers, say, and not the stores behind them.
        called = {op.node for op in self._history.ops}
        groups = (group for group in self._guarantee.roles.groups if group & called)
        return healthy & frozenset[str]().union(*groups)

    def _is_limited(self, stall: Stall) -> bool:
        """Return whether this check has to compare ``stall`` with the limit."""
        if self._is_failed_recovery(stall):
            return False
        return self._needs_only_failover(stall) or not self._guarantee.limits_only_failovers

    def _needs_only_failover(self, stall: Stall) -> bool:
        """Return whether faults met ``stall``, and did no more than stop or isolate a minority."""
        since_ns = stall.began_ns - FAULT_ONSET_SLACK_NS
        faults = [
            fault
            for fault in self._history.faults
            if fault.began < stall.ended_ns and fault.ended > since_ns
        ]
        failures = [fault for fault in faults if fault.kind != TRANSFER]
        if not faults or not all(affects_only_targets(fault.kind) for fault in failures):
            return False
        roles = self._guarantee.roles
        return roles.has_majority(roles.nodes.difference(*(fault.nodes for fault in failures)))

    def _is_failed_recovery(self, stall: Stall) -> bool:
        """Return whether ``stall`` never ended, and the run already reports that as a violation."""
        if not any(
            isinstance(event, NotRecovered) and event.is_violation for event in self._cluster_events
        ):
            return False
        successes_ns = ok_completion_times(self._ops[stall.service])
        return max(successes_ns, default=0) < stall.ended_ns

    def _check_ambiguous_failures(self, stalls: Iterable[Stall]) -> Inconclusive | None:
        """Return ``Inconclusive`` if only failures that may be proper answers show a violation."""
        # Unlike in ``_is_proven``, the failures that may be proper answers count here.
        stall = next(filter(self._is_too_long_at_all_nodes, stalls), None)
        if stall is None:
            return None
        return Inconclusive(
            Cause.NOT_SERVING,
            f"{stall}, which is beyond stall_max_s, but too few of the failed calls prove it,"
            " since a lock or a compare-and-set may be refused anyway; use more clients, a higher"
            " --rate or another workload",
        )

    def _check_nodes_not_asked(self) -> Inconclusive | None:
        """Return ``Inconclusive`` if clients saw a stall beyond the limit, but at too few nodes."""
        too_long = filter(self._is_too_long, self._stalls_at_ends_of_periods())
        stall = next(filter(self._is_limited, too_long), None)
        if stall is None:
            return None

        missing = sorted(self._nodes_not_asked(stall), key=natural_key)
        if not self._clients_choose_nodes:
            advice = "use more clients, a shorter --timeout or a higher --rate"
        elif self._successors(stall.began_ns):
            advice = "use a shorter --timeout, or look how your client finds a new leader"
        else:
            advice = "look at your client, or let leader() say whether a node took over"
        return Inconclusive(
            Cause.NOT_SERVING,
            f"{stall}, which is beyond stall_max_s, but"
            f" {join_names(missing or ['the healthy nodes'])} got too few of the calls to"
            f" prove a violation; {advice}",
        )

    def _check_untried_faults(self) -> Inconclusive | None:
        """Return ``Inconclusive`` if the run has left out required faults because of a stall.

        The first of five ways of losing the leader seems to cause a stall, so the run tries no
        other.  If the calls then do not prove that stall, the run must not pass for complete.
        """
        for event in self._cluster_events:
            if isinstance(event, Note) and event.topic == "untried-faults":
                return Inconclusive(
                    Cause.NOT_SERVING,
                    f"{event.text}, but they do not prove a violation; use more clients, a shorter"
                    " --timeout or a higher --rate",
                )
        return None

    def _stalls_at_ends_of_periods(self) -> Iterator[Stall]:
        """Yield the stalls, at whichever nodes, that lasted until a fault began or ended."""
        # The last period is left out, because it never ends.
        *bounded, _ = self._periods
        limit_ns = self._guarantee.stall_max_ns  # Leaving out shorter periods only saves time.
        long = (period for period in bounded if period.until_ns - period.since_ns > limit_ns)
        periods = [period for period in long if self._guarantee.must_serve(period.state)]

        for service, ops in self._ops.items():
            successes_ns = ok_completion_times(ops)
            for period in periods:
                # The old leader may answer again a moment before the end of its fault is journaled.
                until_ns = period.until_ns - FAULT_ONSET_SLACK_NS
                since_ns = period.since_ns
                if earlier_count := bisect_left(successes_ns, until_ns):
                    last_success_ns = successes_ns[earlier_count - 1]
                    since_ns = max(since_ns, last_success_ns)
                calls = self._unserved_calls_between(ops, since_ns, until_ns)
                yield from self._split_at_lulls(service, calls, since_ns, until_ns)

    def _anomaly(self, stall: Stall) -> Anomaly:
        state = self._periods[self._period_index_at(stall.began_ns)].state
        hint = (
            "if longer stalls are by design, raise stall_max_s in your system's class (by default"
            " it is recovery_timeout_s); if no other node is meant to take over, declare"
            " automatic_failover = False"
        )
        return Anomaly(
            "stall",
            f"{stall}, although {self._describe_health(state)};"
            f" {format_count(len(stall.calls), 'call')} went to"
            f" {join_names(stall.nodes or ['the system'])}",
            symptom=stall.service or "",
            severity=Severity.DELAY,
            rule="a healthy, connected majority must serve reads and writes within"
            f" {self._guarantee.stall_max_ns / 1e9:g} s (stall_max_s)",
            hint=hint,
            nodes=stall.nodes,
            since=stall.began_ns,
            at=stall.ended_ns,
        )

    def _describe_health(self, state: ClusterState) -> str:
        if self._guarantee.is_partial_partition(state):
            return "a node could reach a majority in both directions (tolerates_partial_partitions)"
        if any(map(is_degradation, state.faults)):
            return "the degraded nodes left a healthy majority (tolerates_partial_partitions)"
        return "a majority of the nodes was healthy and connected"


def ok_completion_times(ops: Iterable[Op]) -> list[int]:
    return sorted(op.completed for op in ops if isinstance(op.outcome, Ok))


def _repeated_final_calls(history: History) -> set[int]:
    """Return the failed calls at the end of a run whose like some node has served by then.

    Hearsay asks each node for each key, again and again.  A sharded system answers at once where
    the key lives, and then only gets the calls that it must refuse.  That is no stall; whether
    enough nodes serve a key is a matter of the recovery.
    """
    served: dict[tuple[type, str], int] = {}
    repeated = set()
    first = bisect_left(history.ops, history.last_reads_from, key=lambda op: op.invoked)
    for op in history.ops[first:]:
        like = type(op.call), repr(op.call if op.call.read_only else op.call.key)
        if isinstance(op.outcome, Ok):
            served.setdefault(like, op.completed)
        elif served.get(like, FOREVER) <= op.invoked:
            repeated.add(op.index)
    return repeated


def _without_ineffective_partitions(
    events: Sequence[Event], crossed_cuts: Collection[int]
) -> list[Event]:
    """Leave out the partitions that dropped nothing, or that values have crossed.

    If the nodes share a database and never talk to each other, an isolated leader is not cut off
    from anything.  It rightly goes on, and the others rightly refuse calls.
    """
    partitions = {event.fault for event in events if isinstance(event, FaultBegan) and event.cuts}
    ends = (event for event in events if isinstance(event, FaultEnded))
    ineffective = {end.fault for end in ends if end.fault in partitions and end.effect is False}
    ineffective.update(crossed_cuts)  # These did drop something, but separated nobody.
    return [
        event
        for event in events
        if not (isinstance(event, FaultBegan | FaultEnded) and event.fault in ineffective)
    ]


def _overlaps_stall_of_all_calls(stall: Stall, reported: Iterable[Stall]) -> bool:
    """Return whether a stall of all calls overlaps this one, and so says the same and more."""
    totals = (other for other in reported if other.service is _ALL_CALLS)
    return any(
        stall.began_ns < total.ended_ns and total.began_ns < stall.ended_ns for total in totals
    )
