"""The checks of the built-in cluster's traces; a simulated run adds bounds to them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from hearsay.analysis.checks import run_guarded
from hearsay.built_in_cluster.simulated.backlog import check_backlog
from hearsay.built_in_cluster.simulated.guarantees import Guarantees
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


def trace_checks(
    events: Sequence[Event],
    traces: Mapping[str, Sequence[NodeEvent]],
    guarantees: Guarantees,
    budget: Budget,
) -> dict[str, Callable[[], Verdict]]:
    """Return the checks by name."""
    checks: dict[str, Callable[[], Verdict]] = {
        "raft": partial(check_traces, traces, budget=budget)
    }
    if guarantees.time_limits is not None:
        checks["availability"] = partial(
            check_simulated_traces,
            events,
            traces,
            guarantees.time_limits,
            degraded_commit_ns=guarantees.degraded_commit_ns,
        )
    if guarantees.backlog_max is not None:
        checks["backlog"] = partial(check_backlog, traces, guarantees.backlog_max)
    if guarantees.relays_entries and (followers := _followers_check(events, traces)):
        checks["followers"] = followers
    return {name: partial(run_guarded, check) for name, check in checks.items()}


def _followers_check(
    events: Sequence[Event],
    traces: Mapping[str, Sequence[NodeEvent]],
) -> Callable[[], Verdict] | None:
    """Return the check that followers stay current, if it applies to some part of the run."""
    header = events[0] if events else None
    if type(header) is not JournalHeader:
        return None
    guarantee = Guarantee.of(header, Roles.of(list(traces)))
    if guarantee is None:
        return None
    periods = long_periods(events, guarantee)
    return partial(check_followers, periods, traces, guarantee) if periods else None
