"""The checks of the built-in cluster's traces; a simulated run adds bounds to them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from hearsay.analysis.checks import run_guarded
from hearsay.checker.interface.base import Budget
from hearsay.checker.liveness.simulated_traces import check_simulated_traces
from hearsay.checker.raft.invariants import check_traces
from hearsay.checker.verdicts.verdict import Verdict
from hearsay.histories.cluster.event import Event
from hearsay.histories.cluster.trace import (
    NodeEvent,
)
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions
from hearsay.worlds.simulated.backlog import check_backlog
from hearsay.worlds.simulated.guarantees import guarantees_of


def trace_checks(
    events: Sequence[Event],
    traces: Mapping[str, Sequence[NodeEvent]],
    simulation: ClusterOptions | None,
    budget: Budget,
) -> dict[str, Callable[[], Verdict]]:
    """Return the checks by name.

    ``simulation`` is ``None`` for a live run, which gets only "raft".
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
    return {name: partial(run_guarded, check) for name, check in checks.items()}
