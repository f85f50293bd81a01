"""Compute how much time and memory a correct simulated cluster may need, from its configuration.

Checkers need these bounds (``Guarantees``) as input, since traces do not record them.  They are
stored in ``run.json``, because they describe the cluster that made the run, and not a later one.

The margins in them are guesses.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, replace
from typing import Final

from msgspec import ValidationError, convert

from hearsay.base.errors import BadInput
from hearsay.base.units import SECOND
from hearsay.built_in_cluster.simulated.degraded_limit import degraded_commit_ns
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.checker.liveness.cluster_state import is_clock_jump
from hearsay.checker.liveness.simulated_traces import StepLimits
from hearsay.nemesis.faults.fault import kind_of
from hearsay.store.record import RunRecord
from hearsay.store.store import RunDirectory
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig, ReplicationShape
from hearsay.system_under_test.gossip_raft.core.rules import DELAY_GAIN_MIN
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions

ELECTION_ROUNDS_MIN: Final = 8
"""The time limit for electing a leader allows for at least this many failed elections."""
FALSE_ALARM_PROBABILITY: Final = 1e-5
"""The accepted probability that split votes make a correct cluster miss its election deadline."""
FOLLOWER_LAG_MAX: Final = 1_000
"""The number of entries or snapshot parts by which a follower is assumed to lag at most.

A commit may have to wait for a follower to catch up. So the liveness check extends its deadline for
commits by the time needed to fetch this many.
"""
_COMMIT_STEPS: Final = 20
"""The messages and syncs that a commit may take, besides those for catching up."""
ENTRY_BYTES_MIN: Final = 32
"""Every log entry counts as at least this many bytes toward ``uncommitted_bytes_max``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Guarantees:
    """Bounds that a cluster guarantees; ``None`` means that there is no bound to check by.

    Attributes:
        time_limits: The time limits for electing a leader, for an isolated leader to step down, and
            for committing an entry.
        backlog_max: The number of uncommitted entries of its own term that a leader may hold.
        relays_entries: False if a node that cannot reach the leader gets nothing, as in a star.
        message_loss: The share of all messages that the network drops without any fault.
        degraded_commit_ns: The time limit for a commit while the majority may need a node whose
            links or disk are slow.  It depends on the run's faults.
    """

    time_limits: StepLimits | None = None
    backlog_max: int | None = None
    relays_entries: bool = True
    message_loss: float = 0.0
    degraded_commit_ns: int | None = None


def stored_guarantees(run: RunDirectory, record: RunRecord) -> Guarantees:
    """Return the guarantees of a stored run; raise ``BadInput`` if they are malformed.

    A live cluster has no limits for single steps, because its machine may be slow.
    """
    if not record.is_simulated:
        return Guarantees()
    try:
        return convert(record.guarantees, Guarantees)
    except ValidationError as error:
        raise BadInput(f"{run.record}: guarantees: {error}") from error


def guarantees_of_run(plan: SimulatedPlan) -> Guarantees:
    """Return what today's cluster guarantees with the settings and the faults of ``plan``."""
    guarantees = guarantees_of(plan.simulation)
    if guarantees.time_limits is None:
        return guarantees
    return replace(guarantees, degraded_commit_ns=degraded_commit_ns(plan, guarantees.time_limits))


def guarantees_of(simulation: ClusterOptions) -> Guarantees:
    """Return what today's cluster guarantees with these settings."""
    node = simulation.node_config(simulation.node_names[0])
    backlog_max = None
    if "uncommitted_bytes_max" in simulation.node:
        # Three entries may exceed the byte limit: a leader's first entry, one that is always
        # accepted, and one that changes the membership.
        backlog_max = node.uncommitted_bytes_max // ENTRY_BYTES_MIN + 3
    return Guarantees(
        time_limits=_time_limits(simulation, node),
        backlog_max=backlog_max,
        relays_entries=node.shape is not ReplicationShape.STAR,
        message_loss=simulation.network.link_noise.loss,
    )


def stall_max_s(plan: SimulatedPlan) -> float | None:
    """Return the longest stall that a correct cluster may have in this run; ``None`` if unbounded.

    In the worst case a leader steps down, the others elect a new one, and that commits an entry.
    """
    limits = guarantees_of(plan.simulation).time_limits
    # A simulated node has only one clock, so its timers stand still when that is set back.
    if limits is None or any(is_clock_jump(kind_of(step.fault)) for step in plan.schedule.steps):
        return None
    return round((limits.step_down_ns + limits.election_ns + limits.commit_ns) / SECOND, 1)


def _time_limits(simulation: ClusterOptions, node: NodeConfig) -> StepLimits | None:
    network, disk = simulation.network, simulation.disk
    if simulation.rare > 0 or disk.hiccup > 0 or not network.link_noise.is_zero:
        return None  # Chance alone may delay nodes without any bound.
    if simulation.churn is not None:
        return None  # Leaders change, and refuse writes, without any fault.
    # A step is the longest time to deliver a message and sync it to the receiver's disk.
    step_ns = int(network.latency_max_ns * (1 + network.jitter)) + disk.sync_max_ns
    for bytes_per_s in (network.bytes_per_s, disk.bytes_per_s):
        step_ns += simulation.padding_bytes * SECOND // bytes_per_s
    timeout_ns = node.election_timeout_max_ns
    if timeout_ns < 10 * step_ns:
        return None  # Raft needs timeouts much longer than messages take (its paper, section 5.6).
    rounds = _election_rounds(simulation, node)
    if rounds is None:
        return None

    # Before a commit, a follower may have to find a source that answers, and then catch up.
    find_source_ns = timeout_ns + node.request_timeout_ns + node.pull_wait_ns
    catch_up_steps = 2 * FOLLOWER_LAG_MAX // node.entries_max  # Two steps for each batch.
    round_trip_ns = 2 * step_ns
    return StepLimits(
        election_ns=rounds * timeout_ns,
        step_down_ns=2 * timeout_ns + node.heartbeat_interval_ns,
        commit_ns=find_source_ns + (_COMMIT_STEPS + catch_up_steps) * step_ns,
        # A leader hands over to a node that is faster by this much, which slow steps allow.
        may_resign=round_trip_ns >= DELAY_GAIN_MIN,
    )


def _election_rounds(simulation: ClusterOptions, node: NodeConfig) -> int | None:
    """Return how many consecutive split votes to tolerate; ``None`` if there is no bound.

    Votes are not split if the first candidate's request reaches the others before the election
    timeout of any of them ends.  Reaching them takes a round trip for the pre-vote, a disk sync for
    the candidate's own vote, and one more message for the request.
    """
    network, disk = simulation.network, simulation.disk
    mean_jitter = network.jitter / 3  # The network scales it by the square of a uniform sample.
    one_way_ns = (network.latency_min_ns + network.latency_max_ns) * (1 + mean_jitter) / 2
    vote_request_ns = 3 * one_way_ns + (disk.sync_min_ns + disk.sync_max_ns) / 2
    spread_ns = node.election_timeout_max_ns - node.election_timeout_min_ns
    if vote_request_ns >= spread_ns:
        return None

    # For example, a request takes 10 ms and time-outs are spread over 100 ms.  With three nodes, an
    # election is clean with probability 0.9 ** 2 = 0.81, and n elections in a row are split with
    # 0.19 ** n.  The result is the first n at which that falls to ``FALSE_ALARM_PROBABILITY``.
    p_no_split = (1 - vote_request_ns / spread_ns) ** (simulation.nodes - 1)
    if p_no_split == 1:  # As with a single node.
        return ELECTION_ROUNDS_MIN
    return max(
        ELECTION_ROUNDS_MIN, math.ceil(math.log(FALSE_ALARM_PROBABILITY) / math.log1p(-p_no_split))
    )
