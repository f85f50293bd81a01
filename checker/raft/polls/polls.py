"""Enter the facts that the polls of a run show in a ledger."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import product
from typing import Final

from hearsay.base.units import SECOND
from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.polls.malformed_logs import check_gaps, check_order
from hearsay.checker.raft.polls.polled_logs import holes_in, record_logs, record_single_logs
from hearsay.checker.raft.polls.polled_statuses import check_terms, record_leaders, record_states
from hearsay.checker.raft.polls.single_statuses import record_all_statuses, record_atomic_statuses
from hearsay.checker.raft.polls.streaks import incarnations_of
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
"""Nodes are polled for at most this long after a run, while there are ``SuspectedViolations``."""


def record_polls(
    polls: Sequence[NodePoll], events: Sequence[Event], ledger: Ledger
) -> Observations:
    """Enter what ``polls`` show in ``ledger``: this is a ``FactSource`` for ``check_invariants``.

    ``ledger`` gets only what the polls prove.  A second ledger takes every poll at its word, and
    what is broken there has not held, although it may not be the system's fault.

    Args:
        polls: Statuses and logs, those of each node in the order in which it was asked.
        events: The run's journal, for its faults.
    """
    disordered = [poll for poll in polls if isinstance(poll, DisorderedLogPoll)]
    ordered = (poll for poll in polls if not isinstance(poll, DisorderedLogPoll))
    by_node = incarnations_of(ordered, _fault_times(events))
    holes = holes_in(by_node)

    logs: dict[str, list[LogPoll]] = {}
    for poll in polls:
        if isinstance(poll, LogPoll):
            logs.setdefault(poll.node, []).append(poll)
    check_gaps(holes, logs, ledger.violations)
    # If all logs are disordered alike, the run has ended with an error in the method ``log``.
    if not any(isinstance(event, Note) and event.topic == "user-error" for event in events):
        check_order(disordered, logs, ledger.violations)

    all_incarnations = [
        incarnation for incarnations in by_node.values() for incarnation in incarnations
    ]
    losses = {node: _fault_times(_data_losses(node, events)) for node in by_node}
    unproven = Ledger(Violations(), dict(ledger.leaders))
    for node, incarnations in by_node.items():
        statuses = [poll for incarnation in incarnations for poll in incarnation.statuses]
        record_atomic_statuses(statuses, losses[node], ledger)
        record_all_statuses(statuses, losses[node], unproven)
        record_single_logs(incarnations, holes, unproven)
    unproven.finish()
    ledger.violations.unproven += unproven.violations.anomalies()
    record_leaders(all_incarnations, ledger)
    record_states([incarnations[-1] for incarnations in by_node.values()], ledger)
    for node, incarnations in by_node.items():
        check_terms(incarnations, losses[node], ledger.violations)
        record_logs(incarnations, holes, ledger)
    ledger.finish()
    return Observations(
        used=sum(len(incarnation.polls) for incarnation in all_incarnations), what="polls"
    )


class SuspectedViolations:
    """Is true while the latest polls look like a violation; more polls may show a mere stall."""

    def __init__(self) -> None:
        self._latest: dict[str, Status] = {}
        self._terms: dict[str, int] = {}
        self._leaders: dict[int | None, set[str]] = {}
        self._digests: dict[int, dict[str, object]] = {}
        self._differ: dict[frozenset[str], bool] = {}
        self._logs: dict[str, tuple[Sequence[LogEntry], int]] = {}
        """Each node's latest log, and its commit index before that was read."""

    def record_status(self, node: str, status: Status) -> None:
        self._latest[node] = status
        if status.term is not None and status.role == LEADER:
            self._leaders.setdefault(status.term, set()).add(node)
        if status.term is not None and "candidate" not in (status.role or ""):
            self._terms[node] = max(status.term, self._terms.get(node, 0))
        if status.applied_index and status.digest is not None:
            digests = self._digests.setdefault(status.applied_index, {})
            digests[node] = status.digest
            for other, digest in digests.items():
                self._differ[frozenset((node, other))] = digest != status.digest

    def record_log(self, node: str, log: Sequence[LogEntry]) -> None:
        self._logs[node] = log, self._latest.get(node, Status()).commit_index or 0

    def __bool__(self) -> bool:
        return self._statuses_conflict() or self._logs_conflict()

    def _logs_conflict(self) -> bool:
        """Return whether a log lacks a commit that it should have, or contradicts one."""
        for (node, (log, own_commit)), (_, (other, commit_index)) in product(
            self._logs.items(), repeat=2
        ):
            is_leader = self._latest.get(node, Status()).role == LEADER
            if log and log[-1].index < (commit_index if is_leader else own_commit):
                return True
            shared = slice_log(log, 0, min(own_commit, commit_index) + 1)[-1:]
            if any(
                e != mine for mine in shared for e in slice_log(other, mine.index, mine.index + 1)
            ):
                return True
        return False

    def _statuses_conflict(self) -> bool:
        return any(self._differ.values()) or any(
            {node} < self._leaders.get(status.term, set())
            or (status.term is not None and status.term < self._terms.get(node, 0))
            for node, status in self._latest.items()
        )


def _fault_times(events: Sequence[Event]) -> list[range]:
    """Return when each fault was active; one that never ended lasts until ``FOREVER``."""
    ends = {event.fault: event.time for event in events if isinstance(event, FaultEnded)}
    return [range(e.time, ends.get(e.fault, FOREVER)) for e in events if isinstance(e, FaultBegan)]


def _data_losses(node: str, events: Sequence[Event]) -> list[Event]:
    """Return the events of the faults that may have taken durable data from ``node``.

    A user's own kind of fault may do anything, and a node that was removed may join as a new one.
    """
    faults = {
        event.fault
        for event in events
        if isinstance(event, FaultBegan)
        and (may_lose_data(event.kind) or Effect.CHANGES_MEMBERS in effects_of(event.kind))
        and (node in event.nodes or not event.nodes)
    }
    return [e for e in events if isinstance(e, FaultBegan | FaultEnded) and e.fault in faults]
