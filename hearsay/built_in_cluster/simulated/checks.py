"""The checks of the built-in cluster's traces; a simulated run adds bounds to them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from hearsay.analysis.checks import run_guarded
from hearsay.built_in_cluster.simulated.backlog import check_backlog
from hearsay.built_in_cluster.simulated.guarantees import guarantees_of
from hearsay.checker.interface.base import Budget
from hearsay.checker.liveness.followers import check_followers, long_periods
from hearsay.checker.liveness.guarantee import Guarantee
from hearsay.checker.liveness.simulated_traces import check_simulated_traces
from hearsay.checker.raft.invariants import check_traces
from hearsay.checker.verdicts.verdict import Verdict
from hearsay.histories.cluster.event import Event, JournalHeader
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.cluster.trace import (
    NodeEvent,
)
from hearsay.system_under_test.gossip_raft.core.config import ReplicationShape
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions


def trace_checks(
    events: Sequence[Event],
    traces: Mapping[str, Sequence[NodeEvent]],
    simulation: ClusterOptions | None,
    budget: Budget,
) -> dict[str, Callable[[], Verdict]]:
    """Return the checks by name.

    ``simulation`` is ``None`` for a live run, which has no limits for single steps.
    """
    checks: dict[str, Callable[[], Verdict]] = {
        "raft": partial(check_traces, traces, budget=budget)
    }
    guarantees = guarantees_of(simulation)
    if guarantees.time_limits is not None:
        checks["availability"] = partial(
            check_simulated_traces, events, traces, guarantees.time_limits
        )
    if guarantees.backlog_max is not None:
        checks["backlog"] = partial(check_backlog, traces, guarantees.backlog_max)
    if followers := _followers_check(events, traces, simulation):
        checks["followers"] = followers
    return {name: partial(run_guarded, check) for name, check in checks.items()}


def _followers_check(
    events: Sequence[Event],
    traces: Mapping[str, Sequence[NodeEvent]],
    simulation: ClusterOptions | None,
) -> Callable[[], Verdict] | None:
    """Return the check that followers stay current, if it applies to some part of the run."""
    if simulation is not None and simulation.node.get("shape") == ReplicationShape.STAR.value:
        return None  # In a star, a node that cannot reach the leader gets nothing.

    header = events[0] if events else None
    if type(header) is not JournalHeader:
        return None
    guarantee = Guarantee.of(header, Roles.of(list(traces)))
    if guarantee is None:
        return None
    periods = long_periods(events, guarantee)
    return partial(check_followers, periods, traces, guarantee) if periods else None
