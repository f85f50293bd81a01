"""The settings that a node is started with."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Final

from hearsay.base.errors import BadField
from hearsay.base.names import NodeId
from hearsay.base.units import Nanos

ELECTION_TIMEOUT_MIN: Final = Nanos(1_000_000_000)
ELECTION_TIMEOUT_MAX: Final = Nanos(2_000_000_000)
HEARTBEAT_INTERVAL: Final = Nanos(100_000_000)
PULL_WAIT: Final = Nanos(500_000_000)
COMMIT_NOTICE_DELAY: Final = Nanos(10_000_000)
REQUEST_TIMEOUT: Final = Nanos(500_000_000)
PAYLOAD_BYTES_MAX: Final = 8 * 1024 * 1024
"""The size limit of a request's commands, so that its log entry always fits in a message."""
OPERATIONS_MAX: Final = 10_000
"""The maximum number of operations in one request.

A node spends about 50 microseconds on each operation and handles no messages meanwhile. A request
ten times as large would block the leader long enough to cause an election.
"""
OPERATIONS_IN_FLIGHT_MAX: Final = 2 * OPERATIONS_MAX
"""The most operations that may be uncommitted at once: enough for two requests of maximum size."""


class HeartbeatMode(Enum):
    """The pattern of heartbeats between nodes.

    ``GOSSIP``: every node sends what it knows to ``fanout`` others. ``PLAIN``: the leader sends to
    all, and a message describes only its sender. ``PLAIN`` exists as a baseline to compare gossip
    with ('hearsay docs protocol').
    """

    GOSSIP = "gossip"
    PLAIN = "plain"


class ReplicationShape(Enum):
    """The sources that nodes may pull from: any node (``CHAINED``), or the leader (``STAR``).

    A node that knows no leader may always pull from any node.
    """

    CHAINED = "chained"
    STAR = "star"


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeConfig:
    """The configuration of one node. The defaults suit a local network.

    A follower asks for entries with *pulls*. The node that it asks is its *sync source*: the
    leader, or another follower, so that nodes can form a chain. See 'hearsay docs protocol'.

    Attributes:
        members: The voters with which the cluster began, in an order that all nodes agree on. A
            node that is not among them joins later.
        election_timeout_min_ns: The shortest election timeout. A follower that does not hear of its
            leader campaigns after a random time between this and ``election_timeout_max_ns``. A
            leader steps down after this long without contact with a majority (PROTOCOL D6).
        heartbeat_interval_ns: Time between two rounds of gossip.
        fanout: Number of random peers that get each round (all peers, if there are fewer).
        pull_wait_ns: The longest time that a sync source may keep a pull waiting while it has
            nothing new to send (long polling).
        commit_notice_delay_ns: The time that a sync source waits before it answers a pull with only
            a new commit point, in case new entries can be sent in the same answer.
        entries_max: Maximum number of entries in one answer to a pull.
        batch_bytes_max: Approximate limit on the size of the entries in one answer to a pull, so
            that they fit in a message. A single entry is sent whatever its size. A larger snapshot
            is written to disk in pieces of this size.
        request_timeout_ns: Time after which an unanswered request counts as lost. For a pull, the
            measured round trip is added, and ``pull_wait_ns`` if the source may keep it waiting.
        clock_drift_max_ppm: The most that one node's clock may run faster than another's, in parts
            per million. Only lease reads depend on it.
        suspicion_intervals: A node is suspected to be down after this many heartbeat intervals
            without hearing of it, directly or through others.
        indirect_probes: Number of nodes that are asked to probe a suspected node before it counts
            as unreachable; with 0, suspicion is enough.
        heartbeats: See ``HeartbeatMode``. Plain heartbeats require ``ReplicationShape.STAR``,
            because they would not relay the log positions of chained followers to the leader.
        shape: See ``ReplicationShape``.
        children_max: The most nodes that should pull from one node; ``None`` means no limit.
        depth_max: The most hops between a node and the leader in a chain; ``None`` means no limit.
        writes_waiting_max: Limit on the writes that a leader has appended but not yet answered.
        reads_waiting_max: Limit on the reads that a leader has accepted but not yet answered.
        uncommitted_bytes_max: Limit on the total size of a leader's uncommitted entries.
        uncommitted_operations_max: Limit on the commands in a leader's uncommitted entries; each
            step of a transaction counts as one.
        request_bytes_max: Limit on the size of the commands in one request.
        inbox_max: Limit on the incoming messages that are queued while the disk is busy.
        snapshot_entries_max: A snapshot is taken after this many applied entries, for each MiB of
            the last snapshot.
        snapshot_bytes_max: A snapshot is also taken after about this many bytes of applied entries,
            for each 4 MiB of the last snapshot.
        log_keep: Number of entries before a snapshot that stay in the log, for followers that are
            slightly behind. Fewer stay if they exceed a quarter of ``snapshot_bytes_max``.
        snapshot_chunk_bytes: Size of the chunks in which a snapshot is sent to another node.

    Raises:
        ValueError: A field is out of range; the message names field and value.
    """

    id: NodeId
    members: tuple[NodeId, ...]
    election_timeout_min_ns: Nanos = ELECTION_TIMEOUT_MIN
    election_timeout_max_ns: Nanos = ELECTION_TIMEOUT_MAX
    heartbeat_interval_ns: Nanos = HEARTBEAT_INTERVAL
    fanout: int = 4
    pull_wait_ns: Nanos = PULL_WAIT
    commit_notice_delay_ns: Nanos = COMMIT_NOTICE_DELAY
    entries_max: int = 256
    batch_bytes_max: int = 1024 * 1024
    request_timeout_ns: Nanos = REQUEST_TIMEOUT
    clock_drift_max_ppm: int = 10_000
    suspicion_intervals: int = 10
    indirect_probes: int = 3
    heartbeats: HeartbeatMode = HeartbeatMode.GOSSIP
    shape: ReplicationShape = ReplicationShape.CHAINED
    children_max: int | None = None
    depth_max: int | None = None
    writes_waiting_max: int = 10_000
    reads_waiting_max: int = 10_000
    uncommitted_bytes_max: int = 32 * 1024 * 1024
    uncommitted_operations_max: int = OPERATIONS_IN_FLIGHT_MAX
    request_bytes_max: int = PAYLOAD_BYTES_MAX
    inbox_max: int = 10_000
    snapshot_entries_max: int = 10_000
    snapshot_bytes_max: int = 16 * 1024 * 1024
    log_keep: int = 1_000
    snapshot_chunk_bytes: int = 1024 * 1024

    def __post_init__(self) -> None:
        if not self.members:
            raise BadField("members", "must name at least one node")
        if len(set(self.members)) != len(self.members):
            raise BadField("members", f"{self.members} names a node twice")
        self._check_ranges()
        self._check_election_timeouts()
        self._check_topology()

    def _check_ranges(self) -> None:
        for field in (
            "heartbeat_interval_ns",
            "fanout",
            "entries_max",
            "batch_bytes_max",
            "request_timeout_ns",
            "suspicion_intervals",
            "writes_waiting_max",
            "reads_waiting_max",
            "uncommitted_bytes_max",
            "uncommitted_operations_max",
            "request_bytes_max",
            "inbox_max",
            "snapshot_entries_max",
            "snapshot_bytes_max",
            "snapshot_chunk_bytes",
        ):
            if getattr(self, field) <= 0:
                raise BadField(field, f"must be positive, but is {getattr(self, field)}")
        for field in ("batch_bytes_max", "request_bytes_max"):
            if getattr(self, field) > PAYLOAD_BYTES_MAX:
                raise BadField(field, f"{getattr(self, field)} exceeds {PAYLOAD_BYTES_MAX}")
        for field in ("pull_wait_ns", "commit_notice_delay_ns", "log_keep", "indirect_probes"):
            if getattr(self, field) < 0:
                raise BadField(field, f"must not be negative, but is {getattr(self, field)}")
        if not 0 <= self.clock_drift_max_ppm < 1_000_000:
            raise BadField(
                "clock_drift_max_ppm", f"{self.clock_drift_max_ppm} is not between 0 and 999999"
            )

    def _check_election_timeouts(self) -> None:
        if self.election_timeout_min_ns < 2 * self.heartbeat_interval_ns:
            raise BadField(
                "election_timeout_min_ns",
                f"{self.election_timeout_min_ns} is less than two"
                f" heartbeat intervals of {self.heartbeat_interval_ns}",
            )
        if self.election_timeout_max_ns < self.election_timeout_min_ns:
            raise BadField(
                "election_timeout_max_ns",
                f"{self.election_timeout_max_ns} is less than"
                f" election_timeout_min_ns, {self.election_timeout_min_ns}",
            )

    def _check_topology(self) -> None:
        is_star = self.shape is ReplicationShape.STAR
        if self.heartbeats is HeartbeatMode.PLAIN and not is_star:
            raise BadField("heartbeats", "'plain' works only with shape 'star'")
        for field in ("children_max", "depth_max"):
            limit = getattr(self, field)
            if limit is not None and limit <= 0:
                raise BadField(field, f"must be positive, but is {limit}")
            if limit is not None and is_star:
                raise BadField(field, f"cannot be set with shape 'star', but is set to {limit}")
        if self.children_max is None or self.depth_max is None:
            return

        # For example, a tree with 2 children per node and depth 3 has room for 2 + 4 + 8 nodes.
        capacity = sum(self.children_max**depth for depth in range(1, self.depth_max + 1))
        if capacity < len(self.members) - 1:
            raise BadField(
                "children_max",
                f"{self.children_max} with depth_max {self.depth_max} allows only"
                f" {capacity} nodes besides the leader, but there are {len(self.members) - 1}",
            )

    @property
    def call_timeout_ns(self) -> Nanos:
        """Return for how long a call stays open; a late answer is as good as any other.

        Every link that is fast enough for an election can answer within this time.
        """
        return max(self.request_timeout_ns, self.election_timeout_min_ns)

    @property
    def log_keep_bytes(self) -> int:
        """Return the size limit of the entries that stay in the log, which a snapshot rewrites."""
        return self.snapshot_bytes_max // 4

    @property
    def has_chain_limits(self) -> bool:
        return self.children_max is not None or self.depth_max is not None
