"""Sample a simulated run from its seed (swarm testing: Groce et al., ISSTA 2012).

A run with every feature switched on hides bugs that show only with some of them off. So each seed
also picks a subset of the fault kinds. It may also make the nodes' size limits (for batches, logs
and snapshots) so small that they are reached all the time.

The shares, and the values among which a seed chooses, are guesses.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from msgspec import structs

from hearsay.base.errors import BadOption
from hearsay.base.seeds import derive_rng
from hearsay.base.units import MS, SECOND, US
from hearsay.built_in_cluster.adapter.tuning import SMALL_BATCH_BYTES, sample_setting
from hearsay.built_in_cluster.simulated.exploration.sampled_settings import (
    NodeSettings,
    PlanDraft,
    int_setting,
    sample_byte_limits,
    sample_compaction,
    with_large_drift_bound,
    with_large_entries,
)
from hearsay.built_in_cluster.simulated.faults import NODES_MIN, SIMULATED_FAULTS
from hearsay.built_in_cluster.simulated.guarantees import stall_max_s
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.nemesis.faults.clock import breaks_leases
from hearsay.nemesis.faults.membership import MembershipFault
from hearsay.nemesis.faults.network import Hub
from hearsay.nemesis.kinds.kinds import SAMPLE_NODES, faults_of, variants_of
from hearsay.nemesis.planning.plan import FaultTiming
from hearsay.nemesis.schedules.schedule import TimedFault
from hearsay.options.ineffective import PLAIN_READ_WORKLOADS, needs_plain_reads
from hearsay.options.options import OPTIONS, GivenOptions, RunOptions
from hearsay.options.parsing import refuse_message_limit, validate_options
from hearsay.options.user_objects import NO_OBJECTS, UserObjects
from hearsay.options.workload_file import workload_of
from hearsay.planning.faults import options_for_schedule, plan_faults
from hearsay.system_under_test.gossip_raft.core.messages import Consistency
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import BUGS
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClockOptions, ClusterOptions
from hearsay.system_under_test.gossip_raft.simulation.disk import DiskOptions
from hearsay.system_under_test.gossip_raft.simulation.network import NetworkOptions
from hearsay.system_under_test.gossip_raft.simulation.route import NO_NOISE, LinkNoise
from hearsay.workloads.base import Workload
from hearsay.workloads.catalogue import WORKLOADS, options
from hearsay.workloads.options import Setting
from hearsay.workloads.stock.log import WORKLOAD as RAW_LOG
from hearsay.workloads.stock.register import DELETES_PERCENT

FAST_ELECTION_MS: Final = 300
"""Runs whose election time-out is below this many milliseconds get a shorter duration.

Such runs pack more elections into each virtual second, so each second costs more to simulate.
"""
FAULT_GROUPS: Final = (
    "partition",
    "kill",
    "pause",
    "slow",
    "connections",
    "membership",
    "lossy",
    "clock",
    "clock:drift",
    "power",
    "crash",
    "disk,damage",
    "kill:terminate",
    "kill:restart",
    "kill:loop",
    "kill:rolling",
    "kill:all",
    "clock:skew",
    "clock:strobe",
    "crash:torn",
    "membership:replace",
    "connections:slow-close",
    "membership:storm",
    "slow:random",
    "slow:throttle",
    "connections:refuse",
    "connections:half-open",
    "connections:limit",
    "partition:flapping",
    "partition:non-transitive,partition:hub",
    "partition:slow",
    "gossip-cut",
    "pull-cut,transfer-cut",
    *variants_of("calls"),
)
"""The faults that a seed switches on or off together.  Any change here gives seeds other runs."""
ENCODING_SHARE: Final = 0.1
"""The share of the runs in which all messages pass the codec, which makes a run slower."""

LARGE_ENTRIES_SHARE: Final = 0.1
"""The share of the runs in which some entries are large."""
DISTANT_SHARE: Final = 0.1
"""The share of the runs in which a round trip takes nearly an election time-out."""

SNAPSHOT_BYTES_MAX: Final = 200_000
"""The size of a large snapshot of small entries: sessions keep the long lists that they read."""

HUB_EXTENSION_MAX_S: Final = 30
"""``_extend_hub`` lengthens a run only if the cluster may stall for at most this long.

A longer stall would cost several ordinary runs; ``--explore long`` has time for those.
"""

FAULT_FREE_CALLS_MIN: Final = 75
"""A run is lengthened until its fault-free time suffices for this many calls.

This is 1.5 times the minimum below which ``VacuityChecker`` makes a run inconclusive.
"""


def sample_plan(
    seed: int,
    given: GivenOptions,
    objects: UserObjects = NO_OBJECTS,
    *,
    adjust: Callable[[PlanDraft], PlanDraft] | None = None,
) -> SimulatedPlan:
    """Sample the plan of a simulated run from its seed.

    Args:
        given: The options that the caller fixes, by field name. Options that are missing or
            ``None`` are sampled from the seed.
        adjust: Changes the sampled settings, for a caller that designs its own kind of run.  If it
            is given, then queue limits, large entries and long links are not sampled, and the run
            is never extended.

    Raises:
        BadInput: One of the given options is wrong.
    """
    for option in OPTIONS.values():
        if option.only_live and given.get(option.field):
            raise BadOption(f"--{option.name}", "simulated runs do not have this option")

    draft = _sample_draft(seed)
    # The user's options are applied after this, so that they do not change what is sampled.
    if adjust is not None:
        draft = adjust(draft)
    else:
        queue_limits = _sample_queue_limits(derive_rng(seed, "swarm", "queues"))
        draft = replace(draft, node=draft.node | queue_limits)
        draft = _sample_size_and_distance(derive_rng(seed, "swarm", "scale"), draft)
    draft = _allow_for_snapshots(_fit_to_load(draft))

    fixed = {name: value for name, value in given.items() if value is not None}
    options = _run_options(seed, draft, fixed, objects)
    schedule = plan_faults(options, SIMULATED_FAULTS, timing=draft.pace, leader_first=False)
    if "reads" not in fixed and any(breaks_leases(step.fault) for step in schedule.steps):
        options = structs.replace(options, reads=Consistency.LINEARIZABLE.value)

    simulation = _lift_batch_limits(options, _simulation_options(options, draft))
    plan = SimulatedPlan(options=options, schedule=schedule, simulation=simulation, objects=objects)
    is_designed_by_caller = adjust is not None
    may_extend = not is_designed_by_caller and fixed.keys().isdisjoint({"time_s", "schedule"})
    return _extend_hub(_extend_for_min_calls(plan, draft)) if may_extend else plan


def _sample_draft(seed: int) -> PlanDraft:
    rng = derive_rng(seed, "swarm")
    # Everything is always sampled in the same order, so that setting one option changes no other.
    election_ms = sample_setting(rng, "election_timeout_ms")
    is_fast = election_ms < FAST_ELECTION_MS
    sampled = RunOptions(
        seed=seed,
        workload=derive_rng(seed, "swarm", "workload").choice(tuple(WORKLOADS)),
        nodes=rng.choice((3, 3, 3, 3, 4, 5, 5, 5, 6, 7)),
        faults=_sample_faults(rng),
        time_s=rng.choice((5.0, 6.0, 8.0) if is_fast else (10.0, 15.0, 20.0)),
        concurrency=rng.choice((5, 10, 10, 20)),
        # A run with fewer calls may prove nothing.
        rate_hz=rng.choice((50.0, 100.0) if is_fast else (20.0, 30.0, 50.0)),
        operation_timeout_ms=rng.choice((500, 1000, 1000, 3000)),
        reads=rng.choice((Consistency.LINEARIZABLE.value, Consistency.LEASE.value)),
    )

    # A reliable run has no noise on its links, no stalls of its disks, and no rare events.
    reliable = rng.random() < 0.35
    node = _sample_node_settings(rng, election_ms)
    network = _sample_network(rng, election_ms, reliable=reliable)
    disk = _sample_disk(rng, election_ms, reliable=reliable)
    drift_ppm = rng.choice((0, 0, 100, 4_000))
    has_large_drift = rng.random() < 0.1
    rare = rng.choice((0.0,) if reliable else (0.0, 0.0, 0.001, 0.01))
    draft = PlanDraft(
        options=sampled,
        node=node,
        network=network,
        disk=disk,
        clock=ClockOptions(drift_max_ppm=drift_ppm),
        pace=_sample_pace(rng, node),
        rare_event_probability=rare,
        forwarding=rng.random() < 0.2,
        concurrent_faults=rng.choice((1, 1, 1, 2, 3)),
        encodes=rng.random() < ENCODING_SHARE,
    )
    return with_large_drift_bound(draft) if has_large_drift else draft


def _run_options(
    seed: int, draft: PlanDraft, fixed: Mapping[str, Any], objects: UserObjects
) -> RunOptions:
    """Return the sampled options with the ``fixed`` ones; raise ``BadInput`` if those are wrong."""
    options = structs.replace(draft.options, **{"at_once": draft.concurrent_faults, **fixed})
    is_unsuitable = needs_plain_reads(fixed) and draft.options.workload not in PLAIN_READ_WORKLOADS
    if is_unsuitable and "workload" not in fixed:
        workload = derive_rng(seed, "swarm", "reads").choice(PLAIN_READ_WORKLOADS)
        options = structs.replace(options, workload=workload)
    validate_options(options, BUGS)
    workload_of(options, objects)  # A wrong --option must show before any seed is simulated.
    refuse_message_limit(options)

    options = _with_workload_options(seed, options, draft, fixed, objects)
    return _with_possible_faults(options, fixed)


def _with_workload_options(
    seed: int, options: RunOptions, draft: PlanDraft, fixed: Mapping[str, Any], objects: UserObjects
) -> RunOptions:
    with_defaults = workload_of(structs.replace(options, workload_options={}), objects)
    sampled = _sample_workload_options(derive_rng(seed, "swarm", "options"), with_defaults)
    chosen = sampled | draft.options.workload_options | fixed.get("workload_options", {})
    return structs.replace(options, workload_options=chosen)


def _with_possible_faults(options: RunOptions, fixed: Mapping[str, Any]) -> RunOptions:
    options = options_for_schedule(options, SIMULATED_FAULTS)
    if fixed.keys().isdisjoint({"faults", "schedule"}):
        possible = tuple(kind for kind in options.faults if NODES_MIN[kind] <= options.nodes)
        options = _safe_for_leases(structs.replace(options, faults=possible))
    return options


def _simulation_options(options: RunOptions, draft: PlanDraft) -> ClusterOptions:
    return ClusterOptions(
        nodes=options.nodes,
        node=draft.node,
        network=draft.network,
        disk=draft.disk,
        clock=draft.clock,
        rare=draft.rare_event_probability,
        forwarding=draft.forwarding,
        encodes=draft.encodes,
        padding_bytes=draft.padding_bytes,
        limits=draft.limits,
        churn=draft.churn,
        settle_max_ns=draft.settle_max_ns,
    )


def _lift_batch_limits(options: RunOptions, simulation: ClusterOptions) -> ClusterOptions:
    """Remove the byte limits on batches of log entries if the workload is the raw log.

    That workload's final read must return the whole log, to show whether entries are missing. The
    limits would truncate the answer.
    """
    if options.workload != RAW_LOG.name:
        return simulation
    node = {name: value for name, value in simulation.node.items() if name != "batch_bytes_max"}
    return replace(
        simulation, node=node, network=structs.replace(simulation.network, entries_bytes_max=None)
    )


def _safe_for_leases(options: RunOptions) -> RunOptions:
    """Remove the kinds of faults that can break leases, if the run uses lease reads."""
    if options.reads != Consistency.LEASE.value:
        return options
    kept = tuple(
        kind
        for kind in options.faults
        if kind not in SIMULATED_FAULTS.kinds
        or not any(map(breaks_leases, faults_of(SIMULATED_FAULTS.templates(kind, SAMPLE_NODES))))
    )
    return structs.replace(options, faults=kept)


def _sample_workload_options(rng: random.Random, workload: Workload) -> dict[str, Setting]:
    """Sample options for client behaviour and key choice; return those that are not defaults."""
    sampled: dict[str, Setting] = {
        "clients": rng.choice(("pinned", "pinned", "roaming")),
        "reconnect-ops": rng.choice((0, 0, 0, 1, 5)),
        "retries": rng.choice(("none", "exactly-once", "exactly-once")),
        "refused-percent": rng.choice((0, 0, 10)),
        "key-distribution": rng.choice(("uniform", "uniform", "zipf", "hot")),
        "deletes-percent": rng.choice((0, 0, DELETES_PERCENT)),
    }
    defaults = {option.name: option.default for option in options(workload)}
    return {
        name: value
        for name, value in sampled.items()
        if name in defaults and value != defaults[name]
    }


def _sample_faults(rng: random.Random) -> tuple[str, ...]:
    """Sample the kinds of faults: sometimes none, mostly a few, sometimes all."""
    chosen = rng.sample(FAULT_GROUPS, rng.choice((0, 1, 2, 3, 4, 6, len(FAULT_GROUPS))))
    return tuple(kind for group in FAULT_GROUPS if group in chosen for kind in group.split(","))


def _sample_pace(rng: random.Random, node: NodeSettings) -> FaultTiming:
    """Sample the timing of faults: how long they last, and how long the pauses between them are.

    In half of the runs the times scale with the election time-out, so that faults begin and end in
    the middle of elections.
    """
    election_max_ns = int_setting(node, "election_timeout_max_ns")
    # All numbers below count in ``unit_ns``: a millisecond, or 1/2000 of the election time-out.
    shortest, recovery = rng.choice(((2000, 1500), (500, 1500), (500, 200), (100, 100)))
    unit_ns = rng.choice((MS, election_max_ns // 2_000))
    return FaultTiming(
        first_ns=rng.choice((0, 1000, 3000)) * unit_ns,
        duration_min_ns=shortest * unit_ns,
        duration_max_ns=max(shortest * 2, rng.choice((1000, 5000))) * unit_ns,
        recovery_ns=recovery * unit_ns,
        interval_ns=(shortest + recovery) * rng.choice((1, 2)) * unit_ns,
        # Time for an election, and for calls that show what the faults have done.
        tail_ns=election_max_ns + 2 * SECOND,
    )


def _sample_node_settings(rng: random.Random, election_ms: int) -> NodeSettings:
    spread_ms = election_ms * sample_setting(rng, "election_spread_percent") // 100
    settings: NodeSettings = {
        "election_timeout_min_ns": election_ms * MS,
        "election_timeout_max_ns": (election_ms + spread_ms) * MS,
        "heartbeat_interval_ns": election_ms * rng.choice((10, 20, 20, 20)) // 100 * MS,
        "pull_wait_ns": sample_setting(rng, "pull_wait_ms") * MS,
        "request_timeout_ns": sample_setting(rng, "request_timeout_ms") * MS,
        "commit_notice_delay_ns": sample_setting(rng, "commit_notice_delay_ms") * MS,
        "fanout": sample_setting(rng, "fanout"),
        "entries_max": sample_setting(rng, "entries_max"),
    }
    if rng.random() < 0.5:
        settings |= sample_compaction(rng)
    if rng.random() < 0.3:
        settings["children_max"] = sample_setting(rng, "children_max")
    if rng.random() < 0.2:
        settings |= sample_byte_limits(rng)
    return settings


def _sample_queue_limits(rng: random.Random) -> NodeSettings:
    """Sample limits for some of the queues of a node; the others keep their defaults."""
    names = ("inbox_max", "writes_waiting_max", "reads_waiting_max")
    return {name: sample_setting(rng, name) for name in names if rng.random() < 0.15}


def _sample_size_and_distance(rng: random.Random, draft: PlanDraft) -> PlanDraft:
    """Give some runs large entries, and some a round trip near the election time-out."""
    election_ns = int_setting(draft.node, "election_timeout_min_ns")
    if rng.random() < LARGE_ENTRIES_SHARE:
        draft = with_large_entries(draft, rng.choice((5_000, 100_000)))
    if rng.random() < DISTANT_SHARE:
        one_way_ns = int(election_ns * rng.uniform(0.2, 0.42))
        network = structs.replace(
            draft.network, latency_min_ns=one_way_ns * 3 // 4, latency_max_ns=one_way_ns, jitter=0.1
        )
        # Votes are split all the time unless the time-outs differ by more than a message takes.
        node = draft.node | {"election_timeout_max_ns": 2 * election_ns}
        draft = replace(draft, network=network, node=node)
    return draft


def _sample_network(rng: random.Random, election_ms: int, *, reliable: bool) -> NetworkOptions:
    link_noise = LinkNoise(
        loss=rng.choice((0.0, 0.0, 0.01, 0.05)),
        duplication=rng.choice((0.0, 0.0, 0.01, 0.05)),
        straggling=rng.choice((0.0, 0.0, 0.01, 0.05)),
    )
    limit_us = election_ms * 1000 // 50  # 2 % of the time-out.
    slowest_us = min(rng.choice((2_000, 2_000, 10_000, 40_000)), limit_us)
    return NetworkOptions(
        latency_min_ns=min(200, slowest_us) * US,
        latency_max_ns=slowest_us * US,
        jitter=rng.choice((0.2, 1.0, 5.0)),
        link_noise=NO_NOISE if reliable else link_noise,
    )


def _sample_disk(rng: random.Random, election_ms: int, *, reliable: bool) -> DiskOptions:
    stall_probability = rng.choice((0.0, 0.0, 0.0, 0.001, 0.01))
    return DiskOptions(
        sync_max_ns=min(rng.choice((1, 3, 10, 50)), election_ms // 20) * MS,
        hiccup=0.0 if reliable else stall_probability,
        hiccup_max_ns=rng.choice((100, 1000, 4000)) * MS,
    )


def _fit_to_load(draft: PlanDraft) -> PlanDraft:
    """Adjust batches and client time-outs so that a healthy cluster can keep up.

    A pull fetches one batch of entries. With small batches and slow links, a backlog would grow all
    the time. Nearly every call would time out, so the run would prove nothing, and followers might
    not catch up within the time limit for settling.
    """
    options, node, network, disk = draft.options, draft.node, draft.network, draft.disk
    pull_ns = 2 * _one_way_ns(network) + disk.sync_max_ns
    entries_min = math.ceil(options.rate_hz * pull_ns / SECOND)
    entries_max = max(int_setting(node, "entries_max"), entries_min)
    # An answer must be possible within one attempt, which gets half of the call's time-out.
    timeout_ms = max(options.operation_timeout_ms, 2 * _call_latency_ns(network, disk) // MS)

    # The network drops a message that is far above the nodes' limit, as a real transport would.
    has_small_batches = "batch_bytes_max" in node and not draft.padding_bytes
    limit_bytes = 3 * SMALL_BATCH_BYTES // 2 if has_small_batches else None
    return replace(
        draft,
        options=structs.replace(options, operation_timeout_ms=timeout_ms),
        node={**node, "entries_max": entries_max},
        network=structs.replace(network, entries_bytes_max=limit_bytes),
    )


def _allow_for_snapshots(draft: PlanDraft) -> PlanDraft:
    """Give the nodes the time to settle that a follower needs for two snapshots.

    Suppose that chunks have 300 bytes, and a round trip takes 30 ms. A snapshot of 96 kB then takes
    10 s. If the calls end just as one transfer has begun, the follower needs another after it.
    """
    chunk_bytes = int(draft.node.get("snapshot_chunk_bytes") or SNAPSHOT_BYTES_MAX)
    transfer_ns = 2 * _one_way_ns(draft.network) * SNAPSHOT_BYTES_MAX // chunk_bytes
    needed_ns = math.ceil(2 * transfer_ns / SECOND) * SECOND
    return replace(draft, settle_max_ns=max(draft.settle_max_ns, needed_ns))


def _extend_for_min_calls(plan: SimulatedPlan, draft: PlanDraft) -> SimulatedPlan:
    """Extend the run until a healthy cluster has time to answer ``FAULT_FREE_CALLS_MIN`` calls.

    Only the periods without faults count. The start of each is deducted, because the cluster is
    still electing a leader and clients are still waiting for lost calls.

    If membership changes can overlap with other faults, only the period before the first fault
    counts, because the run may then deadlock. For example, a change waits for a leader, the
    election waits for a partition to heal, and the nemesis heals nothing until the change is done.
    """
    # Use the sampled values, so that options set by the user do not shift the faults in time.
    rate_hz, concurrency = draft.options.rate_hz, draft.options.concurrency
    call_ns = max(SECOND / rate_hz, _call_latency_ns(draft.network, draft.disk) / concurrency)
    election_max_ns = int_setting(draft.node, "election_timeout_max_ns")
    warm_up_ns = 2 * election_max_ns + draft.options.operation_timeout_ms * MS // 2

    options, steps = plan.options, plan.schedule.steps
    # The last step of a schedule is the healing, and no fault.
    gaps_ns = _fault_free_gaps_ns(steps[:-1], int(options.time_s * SECOND))
    may_deadlock = draft.concurrent_faults > 1 and any(
        isinstance(step.fault, MembershipFault) for step in steps
    )
    counted_gaps_ns = gaps_ns[:1] if may_deadlock else gaps_ns
    usable_ns = sum(max(0, gap_ns - warm_up_ns) for gap_ns in counted_gaps_ns)
    missing_ns = int(FAULT_FREE_CALLS_MIN * call_ns) - usable_ns
    if missing_ns <= 0:
        return plan

    # The added time goes to the last of these gaps.  If that is shorter than the warm-up, the rest
    # of the warm-up comes on top.
    missing_ns += max(0, warm_up_ns - counted_gaps_ns[-1])
    if may_deadlock:
        steps = tuple(structs.replace(step, at_ns=step.at_ns + missing_ns) for step in steps)
    time_s = options.time_s + math.ceil(missing_ns / SECOND)
    return replace(
        plan,
        options=structs.replace(options, time_s=time_s),
        schedule=structs.replace(plan.schedule, steps=steps),
    )


def _extend_hub(plan: SimulatedPlan) -> SimulatedPlan:
    """Lengthen the first hub that isolates the leader, so that it outlasts the allowed stall.

    A *hub* is a partition in which nodes reach only one node, the center.  So only the center can
    win an election.  If the fault ended sooner, a cluster that fails to elect it would go
    unnoticed.  All that follows the hub is delayed by the added time.
    """
    allowed_s, steps = stall_max_s(plan), plan.schedule.steps
    hubs = (step for step in steps if isinstance(step.fault, Hub) and step.fault.isolates_leader)
    hub = next(hubs, None)
    if hub is None or allowed_s is None or allowed_s > HUB_EXTENSION_MAX_S:
        return plan
    extra_s = math.ceil(allowed_s) + 1

    def delay_ns(time_ns: int) -> int:
        return extra_s * SECOND if time_ns >= hub.end_ns else 0

    steps = tuple(
        structs.replace(
            step,
            at_ns=step.at_ns + delay_ns(step.at_ns),
            duration_ns=step.duration_ns + delay_ns(step.end_ns) - delay_ns(step.at_ns),
        )
        for step in steps
    )
    return replace(
        plan,
        options=structs.replace(plan.options, time_s=plan.options.time_s + extra_s),
        schedule=structs.replace(plan.schedule, steps=steps),
    )


def _fault_free_gaps_ns(steps: Sequence[TimedFault], until_ns: int) -> list[int]:
    """Return the length in nanoseconds of each fault-free gap before, between and after faults."""
    gaps_ns = []
    ended_ns = 0
    for step in steps:
        gaps_ns.append(max(0, step.at_ns - ended_ns))
        ended_ns = max(ended_ns, step.at_ns + step.duration_ns)
    return [*gaps_ns, max(0, until_ns - ended_ns)]


def _one_way_ns(network: NetworkOptions) -> int:
    """Estimate a message's latency generously: only rare messages take longer."""
    return int(network.latency_max_ns * (1 + network.jitter / 3))


def _call_latency_ns(network: NetworkOptions, disk: DiskOptions) -> int:
    """Estimate a slow call's latency: four hops (client, leader, follower, back) and two syncs."""
    return 4 * _one_way_ns(network) + 2 * disk.sync_max_ns
