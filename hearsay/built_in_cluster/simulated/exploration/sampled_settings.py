"""The sampled settings of a simulated run, which an explorer may adjust.

An *explorer* is a strategy that turns a seed into a plan; ``explorers.py`` lists them.  The sizes
and shares here are guesses.
"""

from __future__ import annotations

import random
from dataclasses import dataclass, replace
from typing import Final, TypeAlias

from msgspec import structs

from hearsay.base.units import PPM, SECOND
from hearsay.built_in_cluster.adapter.tuning import SMALL_BATCH_BYTES, sample_setting
from hearsay.nemesis.planning.plan import FaultTiming
from hearsay.options.options import RunOptions
from hearsay.system_under_test.gossip_raft.runtime.limits import Limits
from hearsay.system_under_test.gossip_raft.simulation.churn import ChurnOptions
from hearsay.system_under_test.gossip_raft.simulation.cluster import (
    SETTLE_MAX_NS,
    SIMULATED_LIMITS,
    ClockOptions,
)
from hearsay.system_under_test.gossip_raft.simulation.disk import DiskOptions
from hearsay.system_under_test.gossip_raft.simulation.network import NetworkOptions

NodeSettings: TypeAlias = dict[str, int | str | None]
"""Fields of ``NodeConfig`` that differ from its defaults."""
COMPACTION_SETTINGS: Final = ("snapshot_entries_max", "log_keep", "snapshot_chunk_bytes")
"""The names of the node settings that the function ``sample_compaction`` chooses at random."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PlanDraft:
    """The settings of a simulated run as sampled from its seed, before its faults are planned.

    Attributes:
        rare_event_probability: The probability of something unusual, such as a long delay, for each
            message and each start of a node.
        forwarding: True if clients let any node forward their writes to the leader.
        encodes, padding_bytes, limits, churn, settle_max_ns: See ``ClusterOptions``.
        concurrent_faults: The number of faults that may be active at the same time.
    """

    options: RunOptions
    node: NodeSettings
    network: NetworkOptions
    disk: DiskOptions
    clock: ClockOptions
    pace: FaultTiming
    rare_event_probability: float
    forwarding: bool
    concurrent_faults: int
    encodes: bool
    padding_bytes: int = 0
    limits: Limits = SIMULATED_LIMITS
    churn: ChurnOptions | None = None
    settle_max_ns: int = SETTLE_MAX_NS


def int_setting(node: NodeSettings, name: str) -> int:
    value = node[name]
    assert isinstance(value, int), f"{name} must have been sampled"
    return value


def with_large_drift_bound(draft: PlanDraft) -> PlanDraft:
    """Set the nodes' limit on clock drift to 90%, and let clocks drift up to that limit.

    A correct leader shortens its lease by 90% to be safe. One that shortens it too little then
    keeps answering reads long after its lease should have ended.
    """
    bound_ppm = 900_000
    # Two clocks that drift at this rate in opposite directions are just within the limit b:
    # (1 + d) / (1 - d) = 1 + b gives d = b / (2 + b).
    drift_ppm = bound_ppm * PPM // (2 * PPM + bound_ppm)
    return replace(
        draft,
        node=draft.node | {"clock_drift_max_ppm": bound_ppm},
        clock=ClockOptions(drift_max_ppm=drift_ppm),
    )


def with_large_entries(draft: PlanDraft, size_bytes: int) -> PlanDraft:
    """Make some entries so large that a link carries only 50 of them in an election time-out."""
    election_ns = int_setting(draft.node, "election_timeout_min_ns")
    bytes_per_s = 50 * size_bytes * SECOND // election_ns
    node = {name: value for name, value in draft.node.items() if name != "request_bytes_max"}
    node |= {
        "batch_bytes_max": 2 * size_bytes,
        "snapshot_bytes_max": 8 * size_bytes,
        "snapshot_chunk_bytes": size_bytes // 2,
    }
    # Take a snapshot at most every 20 entries.  It is as large as several of them, so more
    # snapshots would overload links and disks.
    node["snapshot_entries_max"] = max(int(node.get("snapshot_entries_max") or 10_000), 20)
    return replace(
        draft,
        node=node,
        network=structs.replace(draft.network, bytes_per_s=bytes_per_s),
        disk=replace(draft.disk, bytes_per_s=2 * bytes_per_s),
        padding_bytes=size_bytes,
    )


def sample_compaction(rng: random.Random) -> NodeSettings:
    """Pick random snapshot settings that make nodes compact their logs all the time."""
    return {name: sample_setting(rng, name) for name in COMPACTION_SETTINGS}


def sample_byte_limits(rng: random.Random) -> NodeSettings:
    """Pick byte limits for batches and uncommitted entries, so low that busy nodes hit them."""
    return {
        "batch_bytes_max": SMALL_BATCH_BYTES,
        "uncommitted_bytes_max": sample_setting(rng, "uncommitted_bytes_max"),
    }
