"""Check in the traces of the built-in cluster that followers stay current under faults.

Clients do not notice a follower that falls behind, until the day on which a majority needs it.

A *period* is a time in which the same faults are active. The *guarantee* is what the system has
declared: under which faults it must serve, and within which limit (``stall_max_ns``).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import permutations

from hearsay.checker.liveness.cluster_state import Period, periods_of
from hearsay.checker.liveness.fault_timeline import FAULT_ONSET_SLACK_NS
from hearsay.checker.liveness.guarantee import Guarantee
from hearsay.checker.raft.timeline import Point, SeriesByNode, cluster_timeline, value_at
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Observations, Verdict, conclude
from hearsay.histories.cluster.event import Event, without_calls
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.op import FOREVER
from hearsay.histories.text.formatting import format_seconds


def long_periods(events: Sequence[Event], guarantee: Guarantee) -> list[Period]:
    """Return the periods in which the cluster had to serve, and that outlasted its limit.

    The time after the last fault is left to the check of recovery.
    """
    shortest_ns = guarantee.stall_max_ns + FAULT_ONSET_SLACK_NS
    return [
        period
        for period in periods_of(without_calls(events))
        if period.since_ns + shortest_ns <= period.until_ns < FOREVER
        and guarantee.must_serve(period.state)
    ]


def check_followers(
    periods: Sequence[Period], traces: Mapping[str, Sequence[NodeEvent]], guarantee: Guarantee
) -> Verdict:
    """Check that a healthy node commits within ``stall_max_ns`` what a healthy neighbor has."""
    commits = cluster_timeline(traces, points_max=None).commit_points
    lags = (next(_lags(period, commits, guarantee), None) for period in periods)
    return conclude(
        [lag for lag in lags if lag is not None],
        Observations(used=len(periods), what="long periods", noun="period"),
    )


def _lags(period: Period, commits: SeriesByNode[int], guarantee: Guarantee) -> Iterator[Anomaly]:
    limit_ns = guarantee.stall_max_ns
    last_start_ns = period.until_ns - FAULT_ONSET_SLACK_NS - limit_ns

    for node, neighbor in permutations(sorted(commits), 2):
        if not guarantee.are_healthy_neighbors(period.state, node, neighbor):
            continue

        at_start = Point(period.since_ns, value_at(commits[neighbor], period.since_ns, default=0))
        later = (
            point for point in commits[neighbor] if period.since_ns < point.at <= last_start_ns
        )
        for committed in (at_start, *later):
            reached = value_at(commits[node], committed.at + limit_ns, default=0)
            if reached < committed.value:
                yield _anomaly(node, neighbor, committed, reached, limit_ns)


def _anomaly(
    node: str, neighbor: str, committed: Point[int], reached: int, limit_ns: int
) -> Anomaly:
    return Anomaly(
        kind="a node falls behind",
        severity=Severity.NODE_TROUBLE,
        explanation=f"{neighbor} had committed entry {committed.value} at"
        f" {format_seconds(committed.at)}; {limit_ns / 1e9:.1f} s later {node} had got only to"
        f" entry {reached}, although both were healthy and could reach each other",
        nodes=(node,),
        since=committed.at,
        at=committed.at + limit_ns,
    )
