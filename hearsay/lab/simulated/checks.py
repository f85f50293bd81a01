"""The checks of the built-in cluster's traces; a simulated world adds bounds to them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from hearsay.checker.availability import check_availability
from hearsay.checker.base import Budget
from hearsay.checker.raft.invariants import check_traces
from hearsay.checker.verdict import Verdict
from hearsay.histories.cluster.event import Event
from hearsay.histories.cluster.trace import (
    NodeEvent,
)
from hearsay.judging.judge import run_guarded
from hearsay.lab.simulated.backlog import check_backlog
from hearsay.lab.simulated.guarantees import promises_of
from hearsay.system_under_test.gossip_raft.simulation.cluster import WorldOptions


def checks_of_traces(
    events: Sequence[Event],
    traces: Mapping[str, Sequence[NodeEvent]],
    world: WorldOptions | None,
    budget: Budget,
) -> dict[str, Callable[[], Verdict]]:
    """Return the checks by name; ``world`` is ``None`` for a live run, which gets only "raft"."""
    checks: dict[str, Callable[[], Verdict]] = {
        "raft": partial(check_traces, traces, budget=budget)
    }
    promises = promises_of(world)
    if promises.patience is not None:
        checks["availability"] = partial(check_availability, events, traces, promises.patience)
    if promises.backlog_max is not None:
        checks["backlog"] = partial(check_backlog, traces, promises.backlog_max)
    return {name: partial(run_guarded, check) for name, check in checks.items()}
