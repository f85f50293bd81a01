"""Short, dense runs that try the faults in order, or aim at states that chance seldom reaches.

Among many random faults, one hides the effects of another, and a rare variant may not come
up for minutes. Here consecutive seeds go through a list of cases, so that any stretch of seeds as
long as the list has tried them all. For example, the seed 7 of ``alone`` stands for 3.5 s
of a cluster with small limits, in which only the eighth of the ``CASES`` happens, a few times.

Each public function is an *explorer*, which ``--explore`` selects: it turns a seed and the options
that the user has ``given`` into a plan.  A *variant* is one form of a kind of fault, such as
"kill:loop".  *Churn* is a stream of administrative requests, such as transfers of leadership.

The shares, sizes and times of these runs are guesses, unless a comment gives their reason.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Iterator, Sequence
from copy import copy
from dataclasses import replace
from functools import partial
from typing import Any, Final, NamedTuple

from msgspec import structs

from hearsay.base.seeds import derive_rng
from hearsay.base.units import MS, SECOND
from hearsay.built_in_cluster.simulated.exploration.dead_branches import dead_branch_faults
from hearsay.built_in_cluster.simulated.exploration.degradations import SCENARIOS, Degradations
from hearsay.built_in_cluster.simulated.exploration.sampled_settings import (
    NodeSettings,
    PlanDraft,
    with_large_entries,
)
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.faults import NODES_MIN
from hearsay.built_in_cluster.simulated.guarantees import guarantees_of_run, stall_max_s
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.nemesis.faults.target import minority_size
from hearsay.nemesis.kinds.kinds import variants_of, without_variant
from hearsay.nemesis.planning.plan import FaultTiming
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.options.ineffective import PLAIN_READ_WORKLOADS, needs_plain_reads
from hearsay.options.options import GivenOptions
from hearsay.system_under_test.gossip_raft.core.raw_log import Retention
from hearsay.system_under_test.gossip_raft.runtime.limits import Limits
from hearsay.system_under_test.gossip_raft.simulation.churn import ChurnOptions
from hearsay.system_under_test.gossip_raft.simulation.cluster import SIMULATED_LIMITS, ClockOptions
from hearsay.system_under_test.gossip_raft.simulation.disk import DiskOptions
from hearsay.system_under_test.gossip_raft.simulation.network import NetworkOptions
from hearsay.system_under_test.gossip_raft.simulation.route import NO_NOISE, LinkNoise
from hearsay.workloads.catalogue import WORKLOADS
from hearsay.workloads.catalogue import options as options_of
from hearsay.workloads.options import Setting
from hearsay.workloads.stock.register import DELETES_PERCENT


def _shuffled[T](name: str, items: Sequence[T]) -> tuple[T, ...]:
    return tuple(derive_rng(0, name).sample(items, len(items)))


VARIANTS: Final = _shuffled("variants", [kind for kind in NODES_MIN if not variants_of(kind)])
"""Every variant of a fault that the simulator has; shuffled, so that similar ones are far apart."""

_LINK_AND_CLOCK_FAMILIES: Final = (
    "partition",
    "slow",
    "lossy",
    "connections",
    "calls",
    "gossip-cut",
    "clock",
)
# A slow close acts only through the kill that follows it, and the two take up a whole run.
_TWO_TO_A_RUN: Final = tuple(
    kind
    for kind in VARIANTS
    if without_variant(kind) in _LINK_AND_CLOCK_FAMILIES and kind != "connections:slow-close"
)
CASES: Final = _shuffled(
    "cases",
    (
        *((kind,) for kind in VARIANTS if kind not in _TWO_TO_A_RUN),
        *(_TWO_TO_A_RUN[first : first + 2] for first in range(0, len(_TWO_TO_A_RUN), 2)),
    ),
)
"""The variants of each run of ``alone``.

Faults of links and clocks reach much the same code, and leave nothing behind. So two of them take
turns in one run, which lets all variants fit into a short campaign.
"""

_DISK_AND_MEMBERSHIP_FAMILIES: Final = (
    "crash",
    "damage",
    "disk",
    "membership",
    "power",
    "transfer-cut",
)
PAIRED: Final = _shuffled(
    "pairs",
    VARIANTS
    + 2
    * tuple(kind for kind in VARIANTS if without_variant(kind) in _DISK_AND_MEMBERSHIP_FAMILIES),
)
"""The first fault of each run of ``pairs``.

The many faults of links all lose or delay messages. Each fault of disks or of the membership leads
to code of its own, so those come three times.
"""

COMPANIONS: Final = (
    "partition:isolate",
    "kill:once",
    "membership:transfer",
    "partition:isolate",
    "power",
    "membership:remove",
    "partition:isolate",
)
"""The faults that change the leader or restart a node. Most mistakes need one of them to show.

Isolation is the most frequent, since nothing else makes logs diverge as often.
"""

LONG_FAULTS: Final = (
    "partition:isolate",
    "partition:one-way",
    "partition:non-transitive",
    "kill:once",
    "pause",
    "disk:full",
    "pull-cut",
    "membership:remove",
    "partition:hub",
)

_SMALL_SETTINGS: Final = {
    "entries_max": (1, 2, 4),
    "batch_bytes_max": (200, 1_000),
    "uncommitted_bytes_max": (200, 500),
    "uncommitted_operations_max": (3, 8),
    "inbox_max": (3, 8),
    "writes_waiting_max": (2, 4),
    "reads_waiting_max": (2, 4),
    "snapshot_bytes_max": (500, 2_000),
    "request_bytes_max": (250,),
    "suspicion_intervals": (3,),
    "indirect_probes": (0, 1),
}
_SMALL_LIMITS: Final[dict[str, tuple[Any, ...]]] = {
    "calls_in_flight_max": (6, 12),
    "inbox_bytes_max": (30, 100),
    "retention": (Retention(commands_max=100, bytes_max=10_000), Retention(1_000, 2_500)),
    "gateway_writes_max": (4,),
    "gateway_operations_max": (12,),
    "log_page_entries": (15, 40),
}
"""Like ``_SMALL_SETTINGS``, values that a few seconds with some hundred calls reach."""

# In a chain, followers may pull entries from other followers.  In a star, all pull from the leader.
_DEFAULT_SHAPE: Final[NodeSettings] = {}
_LINE: Final[NodeSettings] = {"children_max": 1}
_CHAINS: Final[tuple[NodeSettings, ...]] = (
    _DEFAULT_SHAPE,
    _LINE,
    {"children_max": 2},
    {"depth_max": 1},
    {"children_max": 2, "depth_max": 6},
)
_STARS: Final[tuple[NodeSettings, ...]] = (
    {"shape": "star"},
    {"shape": "star", "heartbeats": "plain"},
)
_TOPOLOGIES: Final = (*_CHAINS, *_STARS, _DEFAULT_SHAPE, _DEFAULT_SHAPE, _LINE)
"""Those that are repeated are chosen more often."""

_WRITING_WORKLOADS: Final = ("unique-ids", "total-queue")
"""Nearly every call of these workloads adds a small entry to the log."""

_OPTION_VALUES: Final[dict[str, tuple[Setting, ...]]] = {
    "batch-max": (8,),
    "decrements-percent": (50,),
    "deletes-percent": (30,),
    "empty-percent": (30,),
    "micro-max": (8,),
    "payloads": ("texts",),
    "refused-percent": (20,),
    "updates-percent": (50,),
    "offsets": ("committed",),
    "expected": ("present",),
    "value-min": (0,),
    "increment-min": (0,),
}
"""The values of workloads' options with which the cluster gets requests of another shape."""
_FAULTS_FOR_READS: Final = {
    "lease": ("pause-cut", "membership:storm", "transfer-cut"),
    "mixed": ("clock-cut",),
}
"""The faults for each value of --reads.

Lease reads get those that end a lease early.  Mixed reads get one that breaks leases, since their
linearizable reads must still be right.
"""


class WorkloadCase(NamedTuple):
    workload: str
    settings: dict[str, Setting]
    reads: str | None = None


def _workload_cases() -> Iterator[WorkloadCase]:
    for name, workload in WORKLOADS.items():
        yield WorkloadCase(name, {})
        for option in options_of(workload):
            for value in _OPTION_VALUES.get(option.name, ()):
                yield WorkloadCase(name, {option.name: value})
    for reads in 3 * tuple(_FAULTS_FOR_READS):  # A lease is seldom read just as it ends.
        yield WorkloadCase("register", {}, reads=reads)


WORKLOAD_CASES: Final = tuple(_workload_cases())
"""Each workload by itself and with each of its options, and each way to read."""

_DISTANT_SHARE: Final = 0.25
"""The share of the runs of ``workloads`` that have long links."""

_LARGE_ENTRIES_SHARE: Final = 0.3
"""The share of the runs of ``degraded`` that have large entries."""
_NEED_SICK_NODE: Final = (Degradations.needed_behind_thin_link, Degradations.needed_slow_node)
_NEEDED_ENTRY_BYTES: Final = (70_000, 150_000)
"""The sizes of large entries in those scenarios; both are above ``LARGE_ANSWER_BYTES``."""
_LARGE_ENTRY_WAIT_S: Final = 4
"""A node may get stuck only at the next large entry, which mostly comes within this time."""
_DEGRADED_ELECTION_NS: Final = 400 * MS
"""With less, a leader that is slow by a tenth of the time-out would not be worth replacing."""
_PROOF_S: Final = 2
"""A fault must outlast the limit for stalls by this much, or no call could prove one."""

_ELECTION_NS: Final = 200 * MS
"""The shortest election time-out of a run, unless its faults are long."""

_SMALL_SHARE: Final = 0.3
"""The share of the runs in which a limit is small. In the others it hides nothing."""


def alone(seed: int, given: GivenOptions) -> SimulatedPlan:
    """Return the plan of a run in which no fault overlaps with another."""
    return _dense_plan(seed, CASES[seed % len(CASES)], {"at_once": 1}, given)


def pairs(seed: int, given: GivenOptions) -> SimulatedPlan:
    """Return the plan of a run in which a variant overlaps with one of the ``COMPANIONS``.

    In every other run, faults also begin at events such as votes, rollbacks and restarts.
    """
    rounds, position = divmod(seed, len(PAIRED))
    faults = (PAIRED[position], COMPANIONS[(position + rounds) % len(COMPANIONS)])
    rng = derive_rng(seed, "pairs")
    options = {"at_once": 2, "at_events": rng.random() < 0.5, "nodes": rng.choice((3, 3, 3, 4, 5))}
    return _dense_plan(seed, faults, options, given)


def long_faults(seed: int, given: GivenOptions) -> SimulatedPlan:
    """Return the plan of a run with few calls, and one fault that lasts for a minute or two."""

    def adjust(draft: PlanDraft) -> PlanDraft:
        pace = FaultTiming(
            first_ns=15 * SECOND,
            duration_min_ns=60 * SECOND,
            duration_max_ns=120 * SECOND,
            interval_ns=100 * SECOND,
            tail_ns=20 * SECOND,
        )
        options = structs.replace(draft.options, time_s=150.0, rate_hz=1.0, concurrency=5)
        return replace(draft, options=options, pace=pace, churn=None)

    faults = (LONG_FAULTS[seed % len(LONG_FAULTS)],)
    return _dense_plan(seed, faults, {"at_once": 1}, given, adjust, election_ns=2 * SECOND)


def aged(seed: int, given: GivenOptions) -> SimulatedPlan:
    """Return the plan of a run whose log grows to about 1,800 entries, under large limits.

    Other runs imitate an old cluster with small limits.  That reaches only the code whose limits
    are settings, so this run makes a log that is really long.
    """
    rng = derive_rng(seed, "aged")

    def adjust(draft: PlanDraft) -> PlanDraft:
        node = {name: value for name, value in draft.node.items() if name not in _SMALL_SETTINGS}
        node |= {
            "entries_max": 256,
            "snapshot_entries_max": rng.choice((300, 1_100, 10_000)),
            "log_keep": rng.choice((0, 100, 1_000)),
            "snapshot_chunk_bytes": 20_000,
        }
        return replace(
            draft,
            options=structs.replace(draft.options, rate_hz=600.0, concurrency=60),
            node=node,
            network=NetworkOptions(),
            disk=DiskOptions(sync_min_ns=5 * MS, sync_max_ns=15 * MS),  # Batches cost less.
            pace=replace(draft.pace, interval_ns=6 * _ELECTION_NS),
            encodes=False,
            limits=SIMULATED_LIMITS,
        )

    # Clients leave after a while, so that sessions grow old, too.
    clients = {"clients": "leader", "reconnect-ops": 5}
    options = {
        "at_once": 1,
        "workload": rng.choice(_WRITING_WORKLOADS),
        "workload_options": clients,
    }
    return _dense_plan(seed, ("partition:isolate", "kill:once"), options, given, adjust)


def branches(seed: int, given: GivenOptions) -> SimulatedPlan:
    """Return the plan of a run in which five nodes repair dead branches, in small batches.

    A *dead branch* is the tail of a log that will never be committed.
    """
    rng = derive_rng(seed, "branches")

    def adjust(draft: PlanDraft) -> PlanDraft:
        node = draft.node | {"entries_max": rng.choice((1, 1, 2)), "fanout": 2}
        node["request_timeout_ns"] = _ELECTION_NS // 2
        node["log_keep"] = rng.choice((0, 50, 50, 50))  # A snapshot repairs a log all at once.
        options = structs.replace(draft.options, time_s=10.5, rate_hz=10.0, concurrency=20)
        return replace(draft, options=options, node=node, disk=DiskOptions(), churn=None)

    options = {"nodes": 5, "workload": rng.choice(_WRITING_WORKLOADS)}
    faults = ("partition:isolate", "partition:one-way")
    plan = _dense_plan(seed, faults, options, given, adjust, topologies=_CHAINS)
    nodes, until_ns = plan.simulation.node_names, int(plan.options.time_s * SECOND)
    if _user_replaced_faults(plan, faults):
        return plan  # The user's options rule these faults out.
    steps = dead_branch_faults(rng, nodes, _ELECTION_NS, until_ns)
    schedule = Schedule(steps=(*steps, heal_at(until_ns))) if steps else plan.schedule
    return replace(plan, schedule=schedule)


def resizes(seed: int, given: GivenOptions) -> SimulatedPlan:
    """Return the plan of a run in which voters leave and join all the time, while leaders fail."""
    rng = derive_rng(seed, "resizes")
    # A wiped disk or a removal by the nemesis is safe only while the voters stay the same.
    has_own_faults = given.get("faults") is None and given.get("schedule") is None
    churn = ChurnOptions(
        interval_ns=_ELECTION_NS // 3, until_ns=3 * SECOND, changes_voters=has_own_faults
    )

    def adjust(draft: PlanDraft) -> PlanDraft:
        # So small a cluster serves little under faults, so the run ends with a quiet time.
        options = structs.replace(draft.options, time_s=5.0)
        pace = replace(draft.pace, tail_ns=2 * SECOND)
        return replace(draft, options=options, pace=pace, churn=churn)

    return _dense_plan(
        seed,
        ("partition:isolate", rng.choice(("partition:one-way", "kill:once", "power", "pull-cut"))),
        {
            "at_once": rng.choice((1, 2)),
            "nodes": rng.choice((2, 2, 2, 3, 3, 4)),
            "workload": rng.choice(_WRITING_WORKLOADS),
        },
        given,
        adjust,
        topologies=(_DEFAULT_SHAPE, _LINE, *_STARS),
    )


def degraded(seed: int, given: GivenOptions) -> SimulatedPlan:
    """Return the plan of a calm run in which sick nodes must not stop the cluster."""
    rng = derive_rng(seed, "degraded")
    scenario, sizes = SCENARIOS[seed % len(SCENARIOS)]
    if given.get("nodes") and given["nodes"] < min(sizes):
        scenario = Degradations.sick_minority  # It adapts to the size of the cluster.

    def adjust(draft: PlanDraft) -> PlanDraft:
        node = {name: value for name, value in draft.node.items() if name not in _SMALL_SETTINGS}
        node |= {
            "election_timeout_max_ns": 2 * _DEGRADED_ELECTION_NS,
            "request_timeout_ns": _DEGRADED_ELECTION_NS // 2,
            "entries_max": 256,
            "snapshot_entries_max": 20,
            "log_keep": rng.choice((0, 1_000)),
        }
        calm = replace(
            draft,
            options=structs.replace(draft.options, time_s=8.0, rate_hz=12.0, concurrency=10),
            node=node,
            network=NetworkOptions(),
            disk=DiskOptions(),
            clock=ClockOptions(),
            limits=SIMULATED_LIMITS,
            churn=None,
        )
        if scenario is Degradations.distant_hub:
            return _with_slow_snapshots(calm)
        if scenario in _NEED_SICK_NODE:
            # Links and batches keep their sizes, so that the nodes must fit their pulls themselves.
            node.pop("snapshot_chunk_bytes", None)
            return replace(calm, node=node, padding_bytes=rng.choice(_NEEDED_ENTRY_BYTES))
        return with_large_entries(calm, 5_000) if rng.random() < _LARGE_ENTRIES_SHARE else calm

    options = {"nodes": rng.choice(sizes), "workload": rng.choice(("register", "unique-ids"))}
    faults = ("slow", "disk")
    topologies = _CHAINS if scenario is Degradations.sick_minority else (_DEFAULT_SHAPE,)
    plan = _dense_plan(
        seed,
        faults,
        options,
        given,
        adjust,
        election_ns=_DEGRADED_ELECTION_NS,
        topologies=topologies,
    )
    limit_s = stall_max_s(plan)
    if (
        _user_replaced_faults(plan, faults)
        or limit_s is None
        or minority_size(plan.options.nodes) == 0
    ):
        return plan  # The user's options rule these scenarios out.

    def sample(lasting_s: float) -> list[TimedFault]:
        sampler = Degradations(
            rng=copy(rng),  # The same faults each time.
            nodes=plan.simulation.node_names,
            election_ns=_DEGRADED_ELECTION_NS,
            lasting_ns=math.ceil(lasting_s + _PROOF_S) * SECOND,
            large_entry_bytes=plan.simulation.padding_bytes,
        )
        return scenario(sampler)

    steps = sample(limit_s)
    if scenario in _NEED_SICK_NODE:  # Their limit follows from the faults, and is longer.
        with_faults = _with_steps(plan, steps, steps[-1].end_ns / SECOND)
        limit_ns = guarantees_of_run(with_faults).degraded_commit_ns or 0
        steps = sample(limit_ns / SECOND + _LARGE_ENTRY_WAIT_S)
    time_s = float(given.get("time_s") or math.ceil(steps[-1].end_ns / SECOND) + 1)
    return _with_steps(plan, steps, time_s)


def _user_replaced_faults(plan: SimulatedPlan, faults: tuple[str, ...]) -> bool:
    return plan.options.faults != faults or plan.options.schedule is not None


def _with_steps(plan: SimulatedPlan, steps: Sequence[TimedFault], time_s: float) -> SimulatedPlan:
    """Let ``plan`` last for ``time_s``, with as much of ``steps`` as fits."""
    end_ns = round(time_s * SECOND)
    within_time = (
        structs.replace(step, duration_ns=min(step.end_ns, end_ns) - step.at_ns)
        for step in steps
        if step.at_ns < end_ns
    )
    return replace(
        plan,
        options=structs.replace(plan.options, time_s=time_s),
        schedule=Schedule(steps=(*within_time, heal_at(end_ns))),
    )


def _with_slow_snapshots(draft: PlanDraft) -> PlanDraft:
    """Cut a snapshot into about 100 chunks, so that its transfer outlasts several elections."""
    draft = with_large_entries(draft, 5_000)
    node = draft.node | {"snapshot_entries_max": 5, "log_keep": 10, "snapshot_chunk_bytes": 150}
    return _with_latency(replace(draft, node=node), _DEGRADED_ELECTION_NS // 40)


def _with_latency(draft: PlanDraft, one_way_ns: int) -> PlanDraft:
    network = structs.replace(
        draft.network, latency_min_ns=one_way_ns, latency_max_ns=one_way_ns, jitter=0.2
    )
    # A request takes up to six hops, and a client must have time for a second attempt.
    timeout_ms = max(draft.options.operation_timeout_ms, 20 * one_way_ns // MS)
    options = structs.replace(draft.options, operation_timeout_ms=timeout_ms)
    return replace(draft, network=network, options=options)


def workloads(seed: int, given: GivenOptions) -> SimulatedPlan:
    """Return the plan of a run with the next of the ``WORKLOAD_CASES``, and changes of leader."""
    rounds, position = divmod(seed, len(WORKLOAD_CASES))
    workload, settings, reads = WORKLOAD_CASES[position]
    options: dict[str, Any] = {"workload": workload, "at_once": 1}
    faults: tuple[str, ...] = (PAIRED[seed % len(PAIRED)], COMPANIONS[rounds % len(COMPANIONS)])
    if reads is not None:
        options["reads"], faults = reads, _FAULTS_FOR_READS[reads]
    elif given.get("workload") is None:
        options["workload_options"] = settings

    def adjust(draft: PlanDraft) -> PlanDraft:
        draft = replace(draft, encodes=True)
        # A node's calls to a peer overlap only if a round trip outlasts the gap between two.
        is_distant = derive_rng(seed, "workloads").random() < _DISTANT_SHARE
        return _with_latency(draft, _ELECTION_NS // 6) if is_distant else draft

    return _dense_plan(seed, faults, options, given, adjust)


def _dense_plan(
    seed: int,
    faults: tuple[str, ...],
    explorer_options: dict[str, Any],
    given: GivenOptions,
    adjust: Callable[[PlanDraft], PlanDraft] = lambda draft: draft,
    *,
    election_ns: int = _ELECTION_NS,
    topologies: Sequence[NodeSettings] = _TOPOLOGIES,
) -> SimulatedPlan:
    """Sample a run with ``faults`` and ``explorer_options``; what is ``given`` overrides them.

    The settings are made in four layers, of which each overrides those before it: the random draft
    of ``sample_plan``, ``_densify``, ``adjust``, and at last the options.
    """
    rng = derive_rng(seed, "ordered")
    nodes_needed = (NODES_MIN[kind] for kind in faults)
    chosen = explorer_options | {"nodes": max(explorer_options.get("nodes", 3), *nodes_needed)}
    if given.get("schedule") is None:
        size = given.get("nodes") or chosen["nodes"]
        chosen["faults"] = tuple(kind for kind in dict.fromkeys(faults) if NODES_MIN[kind] <= size)

    # Half of the runs get "register" or "log", because only these delete keys and use the raw log.
    # ``None`` leaves the choice to ``sample_plan``.
    workload = rng.choice(("register", "register", "log", None, None, None))
    if (
        workload is not None
        and given.get("workload") is None
        and "workload" not in explorer_options
    ):
        chosen["workload"] = workload
        if workload == "register":
            chosen["workload_options"] = {"deletes-percent": DELETES_PERCENT}
    if needs_plain_reads(given) and chosen.get("workload") not in PLAIN_READ_WORKLOADS:
        chosen.pop("workload", None)
        chosen.pop("workload_options", None)

    chosen |= {name: value for name, value in given.items() if value is not None}
    densify = partial(_densify, rng, election_ns, rng.choice(topologies))
    return sample_plan(seed, chosen, adjust=lambda draft: adjust(densify(draft)))


def _densify(
    rng: random.Random, election_ns: int, topology: NodeSettings, draft: PlanDraft
) -> PlanDraft:
    """Make a run short and eventful: quick time-outs, many snapshots, small limits, noisy links."""
    node: NodeSettings = {
        "election_timeout_min_ns": election_ns,
        "election_timeout_max_ns": election_ns * rng.choice((3, 4)) // 2,
        "heartbeat_interval_ns": election_ns // rng.choice((3, 4)),
        "request_timeout_ns": election_ns * rng.choice((1, 2)),
        "pull_wait_ns": election_ns * rng.choice((1, 2)) // 2,
        "commit_notice_delay_ns": rng.choice((0, 10, 50)) * MS,
        "fanout": rng.choice((1, 2, 4)),
        "entries_max": 256,
        **topology,
    }
    if "clock_drift_max_ppm" in draft.node:
        node["clock_drift_max_ppm"] = draft.node["clock_drift_max_ppm"]
    if rng.random() < 0.7:
        node["snapshot_entries_max"] = rng.choice((4, 8, 20))
        node["log_keep"] = rng.choice((0, 0, 2, 15))
        node["snapshot_chunk_bytes"] = rng.choice((300, 1_000, 100_000))
    node |= _sample_small(rng, _SMALL_SETTINGS)

    # In one run of five, small writes may run in the event loop; 0 turns that off.
    quick_sync_max_ns = rng.choice((0, 0, 0, 0, Limits().quick_sync_max_ns))
    noise = LinkNoise(
        loss=rng.choice((0.0, 0.02)),
        duplication=rng.choice((0.0, 0.05)),
        straggling=rng.choice((0.02, 0.1)),
        straggle_max_ns=election_ns * rng.choice((1, 1, 3, 15)),
    )
    churn = ChurnOptions(interval_ns=election_ns * 2 // 3, until_ns=3 * SECOND)
    return replace(
        draft,
        options=structs.replace(
            draft.options,
            time_s=3.5,
            rate_hz=35.0,
            concurrency=10,
            operation_timeout_ms=rng.choice((1, 3, 5)) * election_ns // MS,
        ),
        node=node,
        network=NetworkOptions(
            latency_max_ns=rng.choice((2, 6, 15)) * MS,
            link_noise=noise if rng.random() < 0.4 else NO_NOISE,
            noisy_clients=True,
            echo_max_ns=election_ns * rng.choice((0, 2, 8)),
        ),
        disk=DiskOptions(sync_max_ns=rng.choice((2, 10, 25)) * MS),
        pace=_quick_pace(rng, election_ns),
        rare_event_probability=0.0,
        forwarding=rng.random() < 0.3,
        limits=Limits(
            quick_sync_max_ns=quick_sync_max_ns,
            ballast_bytes=rng.choice((200, 2_000)),
            **_sample_small(rng, _SMALL_LIMITS),
        ),
        churn=churn if rng.random() < 0.5 else None,
        # A run that is stuck would otherwise cost as much as thirty others.
        settle_max_ns=60 * election_ns,
    )


def _sample_small(rng: random.Random, values: dict[str, Any]) -> dict[str, Any]:
    return {
        name: rng.choice(small) for name, small in values.items() if rng.random() < _SMALL_SHARE
    }


def _quick_pace(rng: random.Random, election_ns: int) -> FaultTiming:
    """Return the timing of two to four faults, of which some end in the middle of elections."""
    shortest, recovery = rng.choice(((1, 1), (2, 1), (3, 2)))
    return FaultTiming(
        first_ns=5 * election_ns // 2,
        duration_min_ns=shortest * election_ns,
        duration_max_ns=(shortest + 3) * election_ns,
        recovery_ns=recovery * election_ns // 2,
        interval_ns=(shortest + recovery + 1) * election_ns,
        tail_ns=2 * election_ns,
    )
