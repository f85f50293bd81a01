"""Enter the facts that the polls of a run show in a ledger.

A *poll* is one answer of a node about its status or its log. The *ledger* collects facts such as
"n0 led term 3", and reports those that contradict each other. A poll is not always atomic, so most
facts are taken only from answers that stayed the same for a while.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import chain, pairwise
from typing import Final, NamedTuple

from hearsay.base.units import SECOND
from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.polls.malformed_logs import check_gaps, check_order
from hearsay.checker.raft.polls.polled_logs import (
    IndexGap,
    holes_in,
    record_logs,
    record_single_logs,
)
from hearsay.checker.raft.polls.polled_statuses import check_terms, record_leaders, record_states
from hearsay.checker.raft.polls.single_statuses import record_all_statuses, record_atomic_statuses
from hearsay.checker.raft.polls.streaks import Incarnation, incarnations_of
from hearsay.checker.raft.violations import Violations
from hearsay.checker.verdicts.verdict import Observations
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded, Note
from hearsay.histories.cluster.fault_effects import Effect, effects_of, may_lose_data
from hearsay.histories.cluster.poll import (
    LEADER,
    DisorderedLogPoll,
    LogEntry,
    LogPoll,
    NodePoll,
    Status,
    slice_log,
)
from hearsay.histories.op import FOREVER

FINAL_POLLING_MAX_NS: Final = 10 * SECOND
"""Nodes with ``SuspectedViolations`` are polled for at most this long after a run; a guess."""


def record_polls(
    polls: Sequence[NodePoll], events: Sequence[Event], ledger: Ledger
) -> Observations:
    """Enter what ``polls`` show in ``ledger``: this is a ``FactSource`` for ``check_invariants``.

    ``ledger`` gets only the facts that the polls prove. Any other contradiction between polls
    becomes a warning, because it may come from an answer that was not atomic.

    Args:
        polls: Statuses and logs, those of each node in the order in which it was asked.
        events: The run's journal, for its faults.
    """
    ordered = (poll for poll in polls if not isinstance(poll, DisorderedLogPoll))
    by_node = incarnations_of(ordered, _fault_times(events))
    all_incarnations = list(chain.from_iterable(by_node.values()))
    # The gaps between indexes at which a log may have left out entries.
    holes = holes_in(by_node)
    data_loss_times = {node: _data_loss_times(node, events) for node in by_node}

    _check_malformed_logs(polls, holes, events, ledger.violations)
    _record_single_polls(by_node, holes, data_loss_times, ledger)

    # The other facts come from answers that stayed the same over many polls.
    record_leaders(all_incarnations, ledger)
    record_states([incarnations[-1] for incarnations in by_node.values()], ledger)
    for node, incarnations in by_node.items():
        check_terms(incarnations, data_loss_times[node], ledger.violations)
        record_logs(incarnations, holes, ledger)
    ledger.finish()

    return Observations(
        used=sum(len(incarnation.polls) for incarnation in all_incarnations),
        what="polls",
        noun="poll",
    )


class _LatestLog(NamedTuple):
    """A node's latest log, its commit index before that was read, and its ``previous`` log."""

    entries: Sequence[LogEntry]
    commit_index: int
    previous: Sequence[LogEntry]

    @property
    def has_new_gap(self) -> bool:
        """Return whether the log has a gap that only one more poll can tell from a torn reading."""
        return not _gaps(self.entries) <= _gaps(self.previous)


def _gaps(log: Sequence[LogEntry]) -> set[IndexGap]:
    neighbours = pairwise(entry.index for entry in log)
    return {(before, after) for before, after in neighbours if after != before + 1}


class SuspectedViolations:
    """Watches the polls as they arrive, for answers that look like a violation.

    The harness goes on polling after a run while ``exist()`` is true, because only a contradiction
    that lasts is a proof: it may come from a mere stall.
    """

    def __init__(self) -> None:
        self._latest: dict[str, Status] = {}
        self._logs: dict[str, _LatestLog] = {}
        self._highest_terms: dict[str, int] = {}
        """The highest term of each node, except as a candidate, whose term may be a pre-vote."""
        self._leaders: dict[int | None, set[str]] = {}
        """For each term, the nodes that claimed to lead it."""
        self._digests: dict[int, dict[str, object]] = {}
        """For each applied index, the digest of each node."""
        self._differ: dict[frozenset[str], bool] = {}
        """For each pair of nodes, whether their digests differed when they were last compared."""

    def record_status(self, node: str, status: Status) -> None:
        self._latest[node] = status
        if status.term is not None and status.role == LEADER:
            self._leaders.setdefault(status.term, set()).add(node)
        if status.term is not None and "candidate" not in (status.role or ""):
            self._highest_terms[node] = max(status.term, self._highest_terms.get(node, 0))

        if status.applied_index and status.digest is not None:
            digests = self._digests.setdefault(status.applied_index, {})
            digests[node] = status.digest
            for other, digest in digests.items():
                self._differ[frozenset((node, other))] = digest != status.digest

    def record_log(self, node: str, log: Sequence[LogEntry]) -> None:
        commit_index = self._latest.get(node, Status()).commit_index or 0
        previous = self._logs[node].entries if node in self._logs else ()
        self._logs[node] = _LatestLog(log, commit_index, previous)

    def exist(self) -> bool:
        has_new_gap = any(log.has_new_gap for log in self._logs.values())
        return has_new_gap or self._statuses_conflict() or self._logs_conflict()

    def _statuses_conflict(self) -> bool:
        """Return whether states differ, a node's term had two leaders, or its term went back."""
        if any(self._differ.values()):
            return True
        for node, status in self._latest.items():
            leaders = self._leaders.get(status.term, set())
            if node in leaders and len(leaders) > 1:
                return True
            if status.term is not None and status.term < self._highest_terms.get(node, 0):
                return True
        return False

    def _logs_conflict(self) -> bool:
        """Return whether a log lacks a commit that it should have, or contradicts one."""
        logs = self._logs.values()
        for node, own in self._logs.items():
            # A leader must have the commits of every node, and a follower only its own.
            required_index = own.commit_index
            if self._latest.get(node, Status()).role == LEADER:
                required_index = max(other.commit_index for other in logs)
            if own.entries and own.entries[-1].index < required_index:
                return True
            if any(_last_common_commit_differs(own, other) for other in logs):
                return True
        return False


def _last_common_commit_differs(own: _LatestLog, other: _LatestLog) -> bool:
    committed = slice_log(own.entries, 0, min(own.commit_index, other.commit_index) + 1)
    if not committed:
        return False
    last = committed[-1]
    return any(entry != last for entry in slice_log(other.entries, last.index, last.index + 1))


def _check_malformed_logs(
    polls: Sequence[NodePoll], holes: set[IndexGap], events: Sequence[Event], violations: Violations
) -> None:
    logs: dict[str, list[LogPoll]] = {}
    for poll in polls:
        if isinstance(poll, LogPoll):
            logs.setdefault(poll.node, []).append(poll)
    check_gaps(holes, logs, violations)

    # If every node's log was disordered in the same way, the harness has blamed the user's method
    # ``log``, and noted a user error.  Then the disorder is no violation.
    has_user_error = any(isinstance(e, Note) and e.topic == "user-error" for e in events)
    if not has_user_error:
        disordered = [poll for poll in polls if isinstance(poll, DisorderedLogPoll)]
        check_order(disordered, logs, violations)


def _record_single_polls(
    by_node: Mapping[str, Sequence[Incarnation]],
    holes: set[IndexGap],
    data_loss_times: Mapping[str, Sequence[range]],
    ledger: Ledger,
) -> None:
    """Enter the atomic statuses in ``ledger``, and warn of contradictions among all polls."""
    # A second ledger believes every poll. What it finds is kept only as a warning.
    unproven = Ledger(Violations(), dict(ledger.leaders))
    for node, incarnations in by_node.items():
        statuses = [poll for incarnation in incarnations for poll in incarnation.statuses]
        record_atomic_statuses(statuses, data_loss_times[node], ledger)
        record_all_statuses(statuses, data_loss_times[node], unproven)
        record_single_logs(incarnations, holes, unproven)
    unproven.finish()
    ledger.violations.unproven += unproven.violations.anomalies()


def _fault_times(events: Sequence[Event]) -> list[range]:
    """Return when each fault was active; one that never ended lasts until ``FOREVER``."""
    ends = {event.fault: event.time for event in events if isinstance(event, FaultEnded)}
    return [range(e.time, ends.get(e.fault, FOREVER)) for e in events if isinstance(e, FaultBegan)]


def _data_loss_times(node: str, events: Sequence[Event]) -> list[range]:
    """Return the times of the faults that may have taken durable data from ``node``.

    A user's own kind of fault may do anything, and a node that was removed may join as a new one.
    """
    faults = {
        event.fault
        for event in events
        if isinstance(event, FaultBegan)
        and (may_lose_data(event.kind) or Effect.CHANGES_MEMBERS in effects_of(event.kind))
        and (node in event.nodes or not event.nodes)
    }
    fault_events = (event for event in events if isinstance(event, FaultBegan | FaultEnded))
    return _fault_times([event for event in fault_events if event.fault in faults])
