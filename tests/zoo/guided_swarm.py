"""Adapt a randomly generated run so that it is likely to trigger a suspected bug.

``swarm`` chooses all settings of a run at random, and hardly ever hits the combination that a
particular bug needs. This module chooses the relevant settings again, from narrower ranges, and
keeps the others.
"""

from __future__ import annotations

import random
from collections.abc import Collection
from dataclasses import replace
from functools import partial
from typing import Final

from msgspec import structs

from hearsay.base.seeds import derive_rng
from hearsay.base.units import MS, SECOND
from hearsay.built_in_cluster.simulated.exploration.explorers import Explorer
from hearsay.built_in_cluster.simulated.exploration.sampled_settings import (
    COMPACTION_SETTINGS,
    PlanDraft,
    sample_byte_limits,
    sample_compaction,
    with_large_drift_bound,
    with_large_entries,
)
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.exploration.systematic_runs import degraded
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.nemesis.planning.plan import FaultTiming
from hearsay.options.options import GivenOptions
from hearsay.options.system_table import BUILT_IN, SYSTEMS
from hearsay.system_under_test.gossip_raft.core.messages import Consistency
from hearsay.system_under_test.gossip_raft.simulation.disk import DiskOptions
from hearsay.system_under_test.gossip_raft.simulation.network import NetworkOptions
from hearsay.system_under_test.gossip_raft.simulation.route import LinkNoise
from hearsay.workloads.options import Setting
from tests.zoo.catalogue import CATALOGUE
from tests.zoo.mutant import Mutant, Need

FAULTS_FOR: Final[dict[Need, tuple[str, ...]]] = {
    Need.ELECTION: ("kill", "partition"),
    Need.CRASH: ("kill", "crash"),
    Need.STOP: ("kill:terminate",),
    Need.POWER_LOSS: ("power",),
    Need.WIPED_DISK: ("damage:wipe",),
    Need.DISK_ERROR: ("disk:fail-sync", "disk:read-only"),
    Need.FULL_DISK: ("disk:full", "disk:quota"),
    Need.BIT_FLIP: ("damage:flip-bit",),
    Need.PARTITION: ("partition",),
    Need.ONE_WAY_PARTITION: ("partition:one-way",),
    Need.FLAPPING: ("partition:isolate",),
    Need.PARTIAL_PARTITION: ("partition:shun",),
    Need.HUB: ("partition:hub",),
    Need.LOSS: ("lossy",),
    Need.DUPLICATION: ("lossy",),
    Need.PAUSE: ("pause",),
    Need.MEMBERSHIP: ("membership",),
    Need.TRANSFER: ("membership:transfer",),
    Need.RETRIES: ("lossy", "slow", "kill"),
}
"""Maps each ``Need`` (a circumstance that triggers bugs) to the kinds of faults that cause it."""
LOW_RATE_HZ: Final = 5.0
"""Calls per second in runs that hunt for bugs that show only when clients are mostly idle.

Most log entries then come from elections and membership changes. An entry that a node wrongly keeps
also stays visible for longer, since it takes a new write to overwrite it.
"""
OVERLAPPING_FAULTS_MAX: Final = 3
"""The limit on simultaneous faults when a bug needs overlapping faults."""
WORKLOADS_FOR: Final[dict[Need, tuple[str, ...]]] = {
    Need.TRANSACTIONS: ("append",),
    Need.BATCHES: ("bank",),
    Need.EMPTY_ENTRIES: ("log",),
    Need.RETRIES: ("list", "counter", "queue"),
    Need.READS: ("register", "list"),
}
"""Maps a ``Need`` (a circumstance that triggers bugs) to the workloads that detect those bugs."""


OPTIONS_FOR: Final[dict[Need, dict[str, Setting]]] = {
    # All clients use one key, so that reads hit the key that was just written.
    Need.READS: {"keys-active": 1, "reads-percent": 60, "concurrency-per-key-max": 20},
    Need.REFUSALS: {"refused-percent": 10},
    Need.RETRIES: {"retries": "exactly-once"},
    Need.EMPTY_ENTRIES: {"empty-percent": 30},
}
"""Maps each trigger of bugs (``Need``) to the workload and client options that bring it about."""


def plan_for_mutant(
    seed: int, mutant: Mutant | None, *, guided: bool, explorer: Explorer = sample_plan
) -> SimulatedPlan:
    """Sample a plan from ``seed`` for nodes with the bug ``mutant`` (``None``: correct nodes).

    If ``guided`` is true, the plan favours the circumstances that trigger the bug. For correct
    nodes, the seed picks a bug of the zoo whose triggers are used instead. Explorers other than
    ``sample_plan`` choose their own circumstances, and only get enough nodes.
    """
    suspected = list(CATALOGUE.values())[seed % len(CATALOGUE)] if mutant is None else mutant
    bug = None if mutant is None else mutant.name
    if guided and suspected.needs:
        nodes = None if suspected.nodes_min <= 3 else suspected.nodes_min
        given = {"bug": bug, "nodes": nodes}
        if Need.SICK_NODE in suspected.needs:
            return degraded(seed, {"bug": bug})
        return (
            guided_plan(seed, given, suspected.needs)
            if explorer is sample_plan
            else explorer(seed, given)
        )
    nodes = None if suspected.nodes_min <= 3 else suspected.nodes_min + seed % 3
    return explorer(seed, {"bug": bug, "nodes": nodes})


def guided_plan(seed: int, given: GivenOptions, needs: Collection[Need]) -> SimulatedPlan:
    """Sample a plan like ``sample_plan``, but make ``needs`` likely."""
    rng = derive_rng(seed, "suspicion")
    return sample_plan(seed, given, adjust=partial(bias_toward_triggers, rng, needs))


def bias_toward_triggers(
    rng: random.Random, needs: Collection[Need], draft: PlanDraft
) -> PlanDraft:
    """Adjust a run's settings so that the triggers of a suspected bug (``needs``) are likely.

    The resulting run is short and eventful: the cluster and its time-outs are small, and faults
    last about as long as elections.
    """
    draft = _with_short_timeouts(rng, draft)
    for adjust in (_with_run_options, _with_node_settings, _with_environment):
        draft = adjust(rng, needs, draft)
    return _with_one_long_fault(draft) if Need.HUB in needs else draft


def _with_run_options(rng: random.Random, needs: Collection[Need], draft: PlanDraft) -> PlanDraft:
    options = draft.options
    kinds = {kind for need in needs for kind in FAULTS_FOR.get(need, ())}
    if kinds:
        options = structs.replace(options, faults=tuple(sorted(kinds)))
    for need, workloads in WORKLOADS_FOR.items():
        if need in needs:
            options = structs.replace(options, workload=rng.choice(workloads))
    if Need.READS in needs or Need.OVERLOAD in needs:
        options = structs.replace(options, concurrency=20)
    chosen = {name: value for need in needs for name, value in OPTIONS_FOR.get(need, {}).items()}
    options = structs.replace(options, workload_options=chosen)
    if Need.LEASE_READS in needs:
        options = structs.replace(options, reads=Consistency.LEASE.value)
    return replace(draft, options=options)


def _with_node_settings(rng: random.Random, needs: Collection[Need], draft: PlanDraft) -> PlanDraft:
    node = draft.node
    if Need.COMPACTION in needs:
        node = node | sample_compaction(rng)
    if Need.OVERLOAD in needs:
        node = {
            name: node[name] for name in node if name not in COMPACTION_SETTINGS
        } | sample_byte_limits(rng)
    if Need.SMALL_BATCHES in needs:
        node = node | {"entries_max": rng.choice((1, 2))}
    if Need.CHAINS in needs:
        node = node | {"children_max": 1}
    draft = replace(draft, node=node)
    if Need.LARGE_ENTRIES in needs:
        draft = with_large_entries(draft, 5_000)
    if Need.GATEWAY in needs:
        draft = replace(draft, forwarding=True)
    if Need.FULL_DISK in needs:
        draft = replace(draft, limits=replace(draft.limits, ballast_bytes=2_000))
    return draft


def _with_environment(rng: random.Random, needs: Collection[Need], draft: PlanDraft) -> PlanDraft:
    if Need.CLOCK_DRIFT in needs:
        draft = _with_clock_drift(rng, draft)
    if Need.DELAY in needs:
        draft = _with_slow_network(rng, draft)
    if Need.DELAY_PAST_ELECTION in needs:
        draft = _with_stragglers(rng, draft)
    if Need.FLAPPING in needs:
        draft = _with_rapid_faults(rng, draft)
    if Need.OVERLAPPING_FAULTS in needs:
        draft = replace(draft, concurrent_faults=OVERLAPPING_FAULTS_MAX)
    if Need.LOW_LOAD in needs:
        draft = replace(draft, options=structs.replace(draft.options, rate_hz=LOW_RATE_HZ))
    if Need.FAULT_FREE_PERIOD in needs:
        draft = _with_reliable_io(rng, draft)
    return draft


def _with_short_timeouts(rng: random.Random, draft: PlanDraft) -> PlanDraft:
    """Use a short run, three nodes, short time-outs, and faults about as long as an election."""
    election_ms = rng.choice((100, 200, 300))
    election_ns = election_ms * MS
    shortest, recovery = rng.choice(((0.5, 0.5), (1, 0.2), (2, 1), (4, 1)))
    return replace(
        draft,
        options=structs.replace(
            draft.options, nodes=3, time_s=6.0, rate_hz=100.0, operation_timeout_ms=1000
        ),
        node=draft.node
        | {
            "election_timeout_min_ns": election_ns,
            "election_timeout_max_ns": 2 * election_ns,
            "heartbeat_interval_ns": election_ns // 5,
            "request_timeout_ns": 2 * election_ns,
            "pull_wait_ns": election_ns * rng.choice((0, 1)),
        },
        network=NetworkOptions(latency_max_ns=election_ns // rng.choice((20, 100)), jitter=1.0),
        disk=DiskOptions(sync_max_ns=election_ns // rng.choice((20, 100))),
        pace=FaultTiming(
            first_ns=2 * election_ns,
            duration_min_ns=int(election_ns * shortest),
            duration_max_ns=int(election_ns * (shortest + 2)),
            recovery_ns=int(election_ns * recovery),
            interval_ns=int(election_ns * (shortest + recovery + 1)),
            tail_ns=2 * election_ns + SECOND,
        ),
    )


def _with_slow_network(rng: random.Random, draft: PlanDraft) -> PlanDraft:
    """Make the network so slow that old messages are still in flight during elections."""
    election_ns = int(draft.node["election_timeout_min_ns"] or 0)
    return replace(
        draft,
        node=draft.node | {"commit_notice_delay_ns": election_ns // rng.choice((10, 2))},
        network=NetworkOptions(
            latency_max_ns=int(election_ns * rng.choice((0.05, 0.1, 0.2))),
            jitter=rng.choice((1.0, 3.0)),
            link_noise=LinkNoise(
                loss=rng.choice((0.0, 0.05, 0.1)),
                straggling=rng.choice((0.0, 0.05, 0.2)),
                straggle_max_ns=election_ns * rng.choice((1, 3)),
            ),
        ),
    )


def _with_stragglers(rng: random.Random, draft: PlanDraft) -> PlanDraft:
    """Delay some messages so much that they arrive during a later election."""
    election_ns = int(draft.node["election_timeout_min_ns"] or 0)
    link_noise = LinkNoise(
        loss=rng.choice((0.0, 0.1)),
        straggling=rng.choice((0.2, 0.5)),
        straggle_max_ns=election_ns * rng.choice((2, 4)),
    )
    return replace(
        draft,
        # Requests must outlast the delays, or a node that lags would never catch up.
        node=draft.node | {"request_timeout_ns": 5 * election_ns, "entries_max": 256},
        network=structs.replace(draft.network, link_noise=link_noise),
        concurrent_faults=rng.choice((1, 2, 3)),
    )


def _with_clock_drift(rng: random.Random, draft: PlanDraft) -> PlanDraft:
    """Make clocks drift so fast that their differences dwarf the latency of messages.

    Also keep election time-outs near their minimum, and shorten the clients' time-out so that they
    soon ask another node.
    """
    election_ns = rng.choice((200, 300)) * MS
    options = structs.replace(draft.options, operation_timeout_ms=election_ns // MS)
    node = draft.node | {
        "election_timeout_min_ns": election_ns,
        "election_timeout_max_ns": 6 * election_ns // 5,
        "heartbeat_interval_ns": election_ns // 10,
        "commit_notice_delay_ns": 0,
    }
    draft = replace(draft, options=options, node=node, network=NetworkOptions(), disk=DiskOptions())
    draft = with_large_drift_bound(draft)
    least_ppm = draft.clock.drift_max_ppm * 2 // 3
    return replace(draft, clock=replace(draft.clock, drift_min_ppm=least_ppm))


def _with_rapid_faults(rng: random.Random, draft: PlanDraft) -> PlanDraft:
    """Change a run's settings so that faults come about as fast as elections, under heavy load."""
    election_ns = int(draft.node["election_timeout_min_ns"] or 0)
    return replace(
        draft,
        options=structs.replace(draft.options, concurrency=20, rate_hz=150.0),
        pace=replace(
            draft.pace,
            duration_min_ns=election_ns * 3 // 2,
            duration_max_ns=election_ns * rng.choice((3, 5)),
            recovery_ns=election_ns // rng.choice((10, 2)),
            interval_ns=5 * election_ns // 2,
        ),
        concurrent_faults=1,
    )


def _with_reliable_io(rng: random.Random, draft: PlanDraft) -> PlanDraft:
    """Make the network and the disks fast and reliable, and make the scheduled faults long.

    This exposes liveness bugs: a lack of progress during a fault cannot be blamed on slowness.
    """
    election_ns = rng.choice((100, 200)) * MS
    return replace(
        draft,
        options=structs.replace(draft.options, time_s=15.0, rate_hz=50.0),
        node=draft.node
        | {
            "election_timeout_min_ns": election_ns,
            "election_timeout_max_ns": 2 * election_ns,
            "heartbeat_interval_ns": election_ns // 5,
            "fanout": SYSTEMS[BUILT_IN].nodes_max,
            "entries_max": 256,
        },
        network=NetworkOptions(latency_max_ns=2 * MS),
        disk=DiskOptions(sync_max_ns=3 * MS),
        pace=FaultTiming(
            first_ns=rng.choice((1, 3)) * SECOND,
            duration_min_ns=17 * election_ns,
            duration_max_ns=30 * election_ns,
            recovery_ns=rng.choice((1, 10)) * election_ns,
            interval_ns=27 * election_ns,
            tail_ns=2 * SECOND,
        ),
        rare_event_probability=0.0,
        concurrent_faults=1,
    )


def _with_one_long_fault(draft: PlanDraft) -> PlanDraft:
    """Let one fault outlast the longest stall that is allowed; few heartbeats keep that cheap."""
    election_ns = 600 * MS
    fault_ns = 25 * election_ns
    return replace(
        draft,
        options=structs.replace(draft.options, nodes=5, time_s=24.0, rate_hz=8.0, concurrency=5),
        node=draft.node
        | {
            "election_timeout_min_ns": election_ns,
            "election_timeout_max_ns": 3 * election_ns // 2,
            "heartbeat_interval_ns": election_ns // 3,
        },
        pace=FaultTiming(
            duration_min_ns=fault_ns, duration_max_ns=fault_ns, interval_ns=2 * fault_ns
        ),
    )
