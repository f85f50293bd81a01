"""Compute how long a correct cluster may commit nothing if its majority needs a degraded node.

Suppose that the links of n2 carry 50 kB a second, so that it is 400 kB behind when n1 is killed.
Nothing can be committed until n2 has fetched those, which takes 8 s at best.  Then n0 or n2 may
have to be elected, with the other's vote.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from hearsay.base.units import SECOND
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.checker.liveness.cluster_state import affects_only_targets
from hearsay.checker.liveness.simulated_traces import StepLimits
from hearsay.nemesis.faults.disk import DiskSlow
from hearsay.nemesis.faults.fault import kind_of
from hearsay.nemesis.faults.network import Partition
from hearsay.nemesis.links.conditions import Slow, Throttled
from hearsay.nemesis.schedules.schedule import TimedFault
from hearsay.system_under_test.gossip_raft.simulation.clients import PADDED_SHARE, PADDING_KEYS

LINK_BYTES_PER_S_MIN: Final = 20_000
"""Gossip alone takes several kB a second, so nothing is expected of a link that carries less."""
DELAY_TIMEOUTS_MAX: Final = 0.25
"""Nothing is expected if a message and its sync take more election time-outs than this.

A leader steps down unless a round trip, with the writes that it waits for, fits into one.
"""
_ENTRY_BYTES: Final = 200
"""What a call adds to the log at most, without its padding; a guess."""
_COPIES: Final = 4
"""How often the same bytes may cross a link before a pull's time-out has grown to fit them."""


@dataclass(frozen=True, slots=True)
class _Degradation:
    """The slowest link, in ``bytes_per_s``, and what a message and its sync take in addition."""

    bytes_per_s: int
    delay_ns: int = 0


def degraded_commit_ns(plan: SimulatedPlan, limits: StepLimits) -> int | None:
    """Return the limit for the faults of ``plan``; ``None`` if a correct cluster has none."""
    simulation = plan.simulation
    steps = [step for step in plan.schedule.steps if step.duration_ns]
    node = simulation.node_config(simulation.node_names[0])
    worst = _degradation_of(steps, _Degradation(simulation.network.bytes_per_s))
    if worst is None or worst.bytes_per_s < LINK_BYTES_PER_S_MIN:
        return None
    if worst.delay_ns > DELAY_TIMEOUTS_MAX * node.election_timeout_min_ns:
        return None

    # The node may lack a snapshot, and all that clients wrote from the first fault until the faults
    # changed for the last time before they all end.
    changes_ns = sorted({at_ns for step in steps for at_ns in (step.at_ns, step.end_ns)})
    lag_ns = changes_ns[-2] - changes_ns[0]
    calls = plan.options.rate_hz * lag_ns / SECOND
    large_entries = PADDING_KEYS + PADDED_SHARE * calls
    lag_bytes = large_entries * simulation.padding_bytes + calls * _ENTRY_BYTES
    transfer_ns = _COPIES * lag_bytes * SECOND / worst.bytes_per_s

    chunks = lag_bytes / min(node.batch_bytes_max, node.snapshot_chunk_bytes)
    round_trips = 1 + chunks + calls / node.entries_max
    failover_ns = limits.step_down_ns + limits.election_ns + limits.commit_ns
    return round(failover_ns + transfer_ns + round_trips * 2 * worst.delay_ns)


def _degradation_of(steps: Sequence[TimedFault], healthy: _Degradation) -> _Degradation | None:
    """Add up the faults; return ``None`` if none degrades a node, or one does so without bound."""
    worst = healthy
    for step in steps:
        if step.when is not None:
            return None  # The schedule does not say how far a node may fall behind.
        match step.fault:
            case Partition(how=Throttled(bytes_per_s=bytes_per_s)):
                worst = replace(worst, bytes_per_s=min(worst.bytes_per_s, bytes_per_s))
            case (
                Partition(how=Slow(latency_ns=delay_ns, jitter_ns=0))
                | DiskSlow(latency_ns=delay_ns)
            ):
                worst = replace(worst, delay_ns=worst.delay_ns + delay_ns)
            case fault:
                if not affects_only_targets(kind_of(fault)):
                    return None
    return None if worst == healthy else worst
