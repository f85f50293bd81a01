"""Decide which mutants can be caught in live runs, and choose runs that provoke their bugs."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec import structs

from hearsay.options.options import RunOptions
from hearsay.system_under_test.gossip_raft.core.messages import Consistency
from tests.zoo.guided_swarm import (
    FAULTS_FOR,
    LOW_RATE_HZ,
    OPTIONS_FOR,
    OVERLAPPING_FAULTS_MAX,
    WORKLOADS_FOR,
)
from tests.zoo.mutant import Mutant, Need
from tests.zoo.mutants.runtime import RUNTIME_CATALOGUE

NOT_LIVE: Final[Mapping[Need, str]] = {
    Need.FAULT_FREE_PERIOD: (
        "needs checks of time limits, and the timing of live runs is too noisy for that"
    ),
    Need.DELAY: "needs messages delayed for a whole election",
    Need.DELAY_PAST_ELECTION: "needs messages delayed for several elections",
    Need.COMPACTION: "needs more frequent snapshots than live nodes take",
    Need.SMALL_BATCHES: "needs smaller batches of entries than live nodes send",
    Need.OVERLOAD: "needs lower size limits for batches and backlogs than live nodes have",
    Need.CHAINS: "needs longer chains of sync sources than live nodes form",
    Need.CLOCK_DRIFT: "needs clocks that drift throughout the run",
    Need.GATEWAY: "needs clients that let followers forward their requests",
}
"""The reasons why some bugs cannot be hunted in live runs, keyed by the bug's trigger (``Need``).

Each reason is printed after the name of a bug.
"""


def why_not_live(mutant: Mutant) -> str | None:
    """Return why a bug cannot be hunted in a live cluster; ``None`` if it can."""
    return next((NOT_LIVE[need] for need in mutant.needs if need in NOT_LIVE), None)


def options_of_live_run(mutant: Mutant | None, seed: int, time_s: float) -> RunOptions:
    """Return the options of a live run in which ``mutant`` is likely to show.

    If ``mutant`` is ``None``, the nodes are correct.
    """
    if mutant is None:
        return RunOptions(seed=seed, time_s=time_s)
    kinds = {kind for need in mutant.needs for kind in FAULTS_FOR.get(need, ())}
    workloads = [names[0] for need, names in WORKLOADS_FOR.items() if need in mutant.needs]
    options = RunOptions(
        seed=seed,
        workload=workloads[0] if workloads else "register",
        nodes=mutant.nodes_min,
        faults=tuple(sorted(kinds)),
        at_once=OVERLAPPING_FAULTS_MAX if Need.OVERLAPPING_FAULTS in mutant.needs else None,
        time_s=time_s,
        concurrency=10,
        bug=mutant.name,
        reads=(
            Consistency.LEASE if Need.LEASE_READS in mutant.needs else Consistency.LINEARIZABLE
        ).value,
        workload_options={
            name: value
            for need in mutant.needs
            for name, value in OPTIONS_FOR.get(need, {}).items()
        },
    )
    return (
        structs.replace(options, rate_hz=LOW_RATE_HZ) if Need.LOW_LOAD in mutant.needs else options
    )


def options_for_runtime_bug(bug: str, seed: int, time_s: float) -> RunOptions:
    """Return the options of the live run that a bug of the runtime declares."""
    mutant = RUNTIME_CATALOGUE[bug]
    return RunOptions(
        seed=seed,
        time_s=time_s,
        bug=bug,
        nodes=mutant.nodes_min,
        workload=mutant.workload,
        faults=mutant.faults,
        settings=dict(mutant.settings),
    )
