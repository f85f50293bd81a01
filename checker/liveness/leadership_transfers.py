"""Check that a healthy cluster transfers its leadership when it is asked to."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from hearsay.base.units import SECOND
from hearsay.checker.liveness.fault_timeline import TRANSFER, UndisturbedPeriods
from hearsay.checker.raft.timeline import cluster_timeline, value_at
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Observations, Verdict, conclude
from hearsay.histories.cluster.event import (
    Event,
    FaultBegan,
    FaultEnded,
    without_calls,
)
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.text.formatting import format_seconds

FAILURES_MIN: Final = 3
"""A transfer may fail by chance, as when its target was not scheduled in time; so many do not."""
KEPT_UP_NS: Final = 2 * SECOND
"""The target must have kept up with the leader this long before a transfer began."""
LAG_MAX_NS: Final = SECOND // 4


def check_transfers(
    events: Sequence[Event], traces: Mapping[str, Sequence[NodeEvent]]
) -> Verdict | None:
    """Return ``Invalid`` if ``FAILURES_MIN`` transfers in a row failed in a healthy cluster.

    A failure counts only if nothing else disturbed the cluster, and the target had kept up with the
    leader.  Return ``None`` if the run shows too little: none succeeded, and too few failed.
    """
    cluster_events = without_calls(events)
    transfers = [it for it in cluster_events if isinstance(it, FaultBegan) and it.kind == TRANSFER]
    if not transfers:
        return None
    ends = {it.fault: it for it in cluster_events if isinstance(it, FaultEnded)}
    undisturbed = UndisturbedPeriods(events, ignored_kind=TRANSFER)
    commits = cluster_timeline(traces, points_max=None).commit_points

    def had_to_succeed(transfer: FaultBegan) -> bool:
        (target, *others), leader = transfer.nodes, transfer.leader
        if others or leader in (None, target) or not {leader, target} <= commits.keys():
            return False
        since = transfer.time - KEPT_UP_NS
        # Otherwise the target may have needed all its time to catch up.
        leader_commit = value_at(commits[leader], since, 0)
        has_kept_up = value_at(commits[target], since + LAG_MAX_NS, 0) >= leader_commit
        return has_kept_up and undisturbed.cover(transfer.time, ends[transfer.fault].time)

    successes = 0
    failures = list[FaultBegan]()
    for transfer in (it for it in transfers if it.fault in ends):
        # The effect is unknown if the leader changed, but perhaps because of another fault.
        if (effect := ends[transfer.fault].effect) is not False:
            successes += 1 if effect else 0
            failures = []
        elif had_to_succeed(transfer):
            failures.append(transfer)
        if len(failures) == FAILURES_MIN:
            return conclude(
                [_anomaly(failures, ends)], Observations(used=FAILURES_MIN, what="transfers")
            )
    return conclude((), Observations(used=successes, what="transfers")) if successes else None


def _anomaly(failures: Sequence[FaultBegan], ends: Mapping[int, FaultEnded]) -> Anomaly:
    return Anomaly(
        kind="leadership transfer failed",
        severity=Severity.NODE_TROUBLE,
        source="Ongaro 2014, section 3.10",
        explanation=f"{len(failures)} transfers of leadership failed in a row, although no other"
        " fault was active and their targets had kept up",
        details=tuple(
            f"{format_seconds(it.time)}, from {it.leader} to {it.nodes[0]}:"
            f" {ends[it.fault].evidence}"
            for it in failures
        ),
        nodes=tuple(dict.fromkeys(it.leader for it in failures if it.leader)),
        since=failures[0].time,
        at=failures[-1].time,
    )
