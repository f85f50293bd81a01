"""Check that a healthy cluster transfers its leadership when it is asked to."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from hearsay.base.units import SECOND
from hearsay.checker.liveness.cluster_state import TRANSFER
from hearsay.checker.liveness.fault_timeline import UndisturbedTimes
from hearsay.checker.raft.timeline import SeriesByNode, cluster_timeline, value_at
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Observations, Verdict, conclude
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded, without_calls
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.text.formatting import format_seconds

# These three numbers are guesses.
FAILURES_MIN: Final = 3
"""This many failures in a row are a violation.

One transfer may fail by chance, for example because its target was not scheduled in time.
"""

LOOK_BACK_NS: Final = 2 * SECOND
"""The target's replication lag is measured this long before a transfer began."""

LAG_MAX_NS: Final = SECOND // 4
"""A target has kept up if it learned of the leader's commits at most this much later."""


class _Transfer(NamedTuple):
    """The two events of a transfer in the journal."""

    began: FaultBegan
    ended: FaultEnded


def check_transfers(
    events: Sequence[Event], traces: Mapping[str, Sequence[NodeEvent]]
) -> Verdict | None:
    """Return ``Invalid`` if ``FAILURES_MIN`` transfers in a row failed in a healthy cluster.

    A failure counts only if nothing else disturbed the cluster, and the target had kept up with the
    leader.  Return ``None`` if the run shows too little: none succeeded, and too few failed.
    """
    transfers = _finished_transfers(without_calls(events))
    if not transfers:
        return None  # This only saves time: most runs have none, and their traces are long.
    undisturbed = UndisturbedTimes(events, ignored_kind=TRANSFER)
    commits = cluster_timeline(traces, points_max=None).commit_points

    successes = 0
    failures: list[_Transfer] = []
    for transfer in transfers:
        if transfer.ended.effect:
            successes += 1
            failures = []
        elif transfer.ended.effect is None:
            # The leader changed, but perhaps because of another fault.  That proves no success,
            # but we can no longer say that the failures came in a row.
            failures = []
        elif _had_to_succeed(transfer, undisturbed, commits):
            failures.append(transfer)

        if len(failures) == FAILURES_MIN:
            return conclude(
                [_anomaly(failures)],
                Observations(used=FAILURES_MIN, what="transfers", noun="transfer"),
            )

    if not successes:
        return None
    return conclude((), Observations(used=successes, what="transfers", noun="transfer"))


def _finished_transfers(events: Sequence[Event]) -> list[_Transfer]:
    ends = {event.fault: event for event in events if isinstance(event, FaultEnded)}
    faults = [event for event in events if isinstance(event, FaultBegan)]
    return [
        _Transfer(fault, ends[fault.fault])
        for fault in faults
        if fault.kind == TRANSFER and fault.fault in ends
    ]


def _had_to_succeed(
    transfer: _Transfer, undisturbed: UndisturbedTimes, commits: SeriesByNode[int]
) -> bool:
    leader = transfer.began.leader
    target, *other_targets = transfer.began.nodes
    if other_targets:
        return False  # If both n1 and n2 are asked to lead, they cannot both succeed.
    if leader == target:
        return False  # There is nothing to hand over.
    if leader is None or not commits.keys() >= {leader, target}:
        return False  # No leader was known, or a trace is missing, so the lag is unknown.

    # Suppose that the transfer begins at 10 s, and that the leader had committed entry 80 at 8 s.
    # If the target lacked that at 8.25 s, it may have needed the whole transfer to catch up.
    measured_ns = transfer.began.time - LOOK_BACK_NS
    leader_commit = value_at(commits[leader], measured_ns, default=0)
    target_commit = value_at(commits[target], measured_ns + LAG_MAX_NS, default=0)
    if target_commit < leader_commit:
        return False

    return undisturbed.cover(transfer.began.time, transfer.ended.time)


def _anomaly(failures: Sequence[_Transfer]) -> Anomaly:
    leaders = [failure.began.leader for failure in failures]
    return Anomaly(
        kind="leadership transfer failed",
        severity=Severity.NODE_TROUBLE,
        explanation=f"{len(failures)} transfers of leadership failed in a row, although no other"
        " fault was active and their targets had kept up",
        details=tuple(
            f"{format_seconds(began.time)}, from {began.leader} to {began.nodes[0]}:"
            f" {ended.evidence}"
            for began, ended in failures
        ),
        nodes=tuple(dict.fromkeys(filter(None, leaders))),
        since=failures[0].began.time,
        at=failures[-1].began.time,
    )
