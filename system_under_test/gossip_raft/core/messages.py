"""All messages between nodes and clients: the envelope ``Message`` and a class for each body.

Requests and replies are separate messages, matched by ``Message.request``. Either may be lost,
delayed, repeated or reordered.

Messages are msgspec structs, not dataclasses: nodes create millions of them, and structs are
created and compared in C.
"""

from __future__ import annotations

from enum import Enum
from typing import Final, TypeAlias, get_args

from msgspec import Struct

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.config import PAYLOAD_BYTES_MAX
from hearsay.system_under_test.gossip_raft.core.types import (
    NOTHING_COMPACTED,
    ORIGIN,
    Command,
    Compacted,
    Entry,
    Incarnation,
    LogIndex,
    Membership,
    Position,
    RequestId,
    Result,
    Session,
    Term,
    Value,
)


class GossipRecord(Struct, frozen=True):
    """The state that ``node`` gossips about itself. Other nodes pass it on but never edit it.

    1. A record is sent only after the state that it describes is on disk.
    2. A greater (incarnation, counter) marks the newer of two records of the same node. The counter
       grows whenever the content changes.
    3. ``term`` is the node's term when it wrote the record. A leader counts the log position
       ``last`` towards a commit only if ``term`` is the leader's own (PROTOCOL rule 6).
    4. ``unreachable`` lists the members that answered neither direct nor indirect probes.
    5. ``commit_delay`` is the time that a commit would take if the node led, or ``None`` while it
       cannot lead (PROTOCOL D14).
    6. ``source`` is the node's *sync source*, from which it pulls entries. ``recovering`` is true
       if it has lost its disk and has not yet caught up.
    """

    node: NodeId
    incarnation: Incarnation
    counter: int
    term: Term
    leader: NodeId | None
    last: Position
    commit: Position
    source: NodeId | None
    unreachable: tuple[NodeId, ...]
    recovering: bool = False
    commit_delay: Nanos | None = None


class Digest(Struct, frozen=True, order=True):
    """A summary of a gossip record: its version, and the latest sign of life of its ``node``.

    ``beat`` counts the batches of messages that ``node`` has sent in this incarnation. A growing
    ``beat`` shows that the node is alive even if its record has not changed.
    """

    node: NodeId
    incarnation: Incarnation
    counter: int
    beat: int


# --- between nodes -------------------------------------------------------------


class Heartbeat(Struct, frozen=True):
    """HeartbeatRPC: carries gossip in its envelope (``Message``); the reply shows the link works.

    If ``probe`` is set, the sender suspects that node to be down. The receiver then sends the
    suspect a heartbeat. If the suspect answers, the receiver tells the original sender, in a
    heartbeat, that the suspect is alive (SWIM, DSN 2002, 3.1).
    """

    probe: NodeId | None = None


class HeartbeatReply(Struct, frozen=True):
    pass


class RequestVote(Struct, frozen=True):
    """RequestVoteRPC: a candidate asks for a vote in the election for ``term``.

    In a pre-vote, ``term`` is the candidate's current term + 1. ``transfer`` is true if the leader
    asked the candidate to take over, so that voters need not respect the leader's lease.
    """

    term: Term
    last: Position
    pre_vote: bool
    transfer: bool = False


class Vote(Struct, frozen=True):
    """The answer to ``RequestVote``. ``term`` and ``pre_vote`` are those of the request."""

    term: Term
    granted: bool
    pre_vote: bool


class PullEntries(Struct, frozen=True):
    """PullEntriesRPC: asks for the entries that follow ``last``.

    ``commit`` is the puller's commit point. The source may hold back its answer for up to ``wait``
    nanoseconds until it has entries or a newer commit point. The answer has at most
    ``entries_max`` entries, and at most about ``bytes_max`` bytes unless it has only one. The call
    stays open for ``timeout`` nanoseconds.
    """

    last: Position
    commit: Position
    entries_max: int
    wait: Nanos
    bytes_max: int = PAYLOAD_BYTES_MAX
    timeout: Nanos = Nanos(0)


class PulledEntries(Struct, frozen=True):
    """The answer to a pull: the entries after ``previous``, possibly none.

    The source has checked that its log matches the position ``previous`` in term and index.

    ``last`` and ``commit`` are the end of the source's log and its commit point.
    """

    previous: Position
    entries: tuple[Entry, ...]
    last: Position
    commit: Position


class PullMismatch(Struct, frozen=True):
    """The answer of a source that does not hold the puller's last entry.

    The field ``runs`` holds the last position of each term in the source's log, ascending. The
    puller uses it to find the last entry that both logs share. If that entry is before ``base``,
    the point up to which the source has compacted its log, the puller needs a snapshot.
    """

    last: Position
    runs: tuple[Position, ...]
    base: Position = ORIGIN


class PullTooOld(Struct, frozen=True):
    """The answer of a source that has compacted the entries after the puller's last one.

    ``last`` is the end of the source's log. ``snapshot`` is the position of the snapshot that the
    puller should fetch instead.
    """

    last: Position
    snapshot: Position


class PullSnapshot(Struct, frozen=True):
    """PullSnapshotRPC: asks for a part of the snapshot at ``position``, from byte ``offset`` on.

    If ``position`` is ``ORIGIN``, the source sends its newest snapshot. The call stays open for
    ``timeout`` nanoseconds.
    """

    position: Position
    offset: int
    bytes_max: int
    timeout: Nanos = Nanos(0)


class SnapshotChunk(Struct, frozen=True, kw_only=True):
    """A part of a snapshot's image (the serialized state machine), from byte ``offset`` on.

    The whole image has ``total`` bytes and the digest ``digest``. If the sync source no longer has
    the snapshot that was asked for, it sends the beginning of another one. ``position``,
    ``log_digest`` and ``membership`` are the other fields of the ``Snapshot``; every chunk repeats
    them.
    """

    position: Position
    log_digest: int
    membership: Membership
    total: int
    digest: int
    offset: int
    chunk: bytes


class UpdatePosition(Struct, frozen=True):
    """UpdatePositionRPC: tells a sync source how far the logs of its pullers reach.

    The body is empty: the positions are part of the gossip that every ``Message`` carries.
    """


class UpdatePositionReply(Struct, frozen=True):
    pass


class TimeoutNow(Struct, frozen=True):
    """TimeoutNowRPC: the leader of ``term`` asks its successor to campaign now."""

    term: Term


class TimeoutNowReply(Struct, frozen=True):
    pass


# --- from and to clients ---------------------------------------------------------


class Consistency(Enum):
    """The guarantee that the answer to a read gives (PROTOCOL rule 9).

    ``LEASE`` guarantees the same as ``LINEARIZABLE``, but only while clocks drift no further apart
    than the nodes are configured for. ``LOCAL`` returns the asked node's own state, which may be
    stale.
    """

    LINEARIZABLE = "linearizable"
    LOCAL = "local"
    LEASE = "lease"


class PutEntries(Struct, frozen=True):
    """PutEntriesRPC: replicate ``commands`` as one entry, and answer when it is applied.

    If ``acknowledge_to`` is set, the result is sent to that address as ``AckEntries``, and the
    caller immediately gets ``Forwarded``. A follower forwards such a request to the leader, unless
    the request was already forwarded once.
    """

    session: Session
    commands: tuple[Command, ...]
    acknowledge_to: str | None = None
    expires_in: Nanos | None = None
    """The time limit for appending the request, in nanoseconds from its arrival."""


class ReadKeys(Struct, frozen=True):
    """ReadRPC: asks for the values of ``keys``, with a time limit of ``expires_in`` nanoseconds."""

    keys: tuple[str, ...]
    consistency: Consistency
    expires_in: Nanos | None = None


class ReadLog(Struct, frozen=True):
    """ReadLogRPC: asks any node for the raw entries that it has applied, from ``first`` on.

    The gateway uses it for ``GET /log``.
    """

    first: LogIndex
    entries_max: int


class GetStatus(Struct, frozen=True):
    """StatusRPC: asks for the node's ``Status``."""


class AddServer(Struct, frozen=True):
    """A request to add ``node``, which runs at ``address``, as a learner.

    The leader answers once the change is committed. When the learner has caught up, the leader
    automatically promotes it to a voter.
    """

    node: NodeId
    address: str


class RemoveServer(Struct, frozen=True):
    """A request to remove ``node`` from the cluster, answered when that is committed."""

    node: NodeId


class TransferLeadership(Struct, frozen=True):
    """A request to make ``target`` the leader; ``None`` means the most up-to-date other voter.

    The answer is ``Results`` once the target leads. It is ``Unavailable`` if the target was never
    asked to campaign or another node won, and ``Lost`` if the outcome is unknown.
    """

    target: NodeId | None


class Results(Struct, frozen=True):
    """The request is committed and applied, at ``position``; there is one result per command."""

    position: Position
    results: tuple[Result, ...]


class Values(Struct, frozen=True):
    """The answer to a read: one value per key, as of ``index``; ``None`` for an absent key."""

    index: LogIndex
    consistency: Consistency
    values: tuple[Value, ...]


class LogEntries(Struct, frozen=True):
    """The answer to ``ReadLog``: log entries with ``Raw`` commands (JSON that clients stored).

    ``applied`` is the last index that the node has applied. The node drops its oldest entries to
    save space; ``compacted`` says how many ``Raw`` commands they held.
    """

    entries: tuple[Entry, ...]
    applied: LogIndex
    compacted: Compacted = NOTHING_COMPACTED


class NotLeader(Struct, frozen=True):
    """The request was definitely not executed; ``leader`` suggests which node to ask."""

    leader: NodeId | None


class Unavailable(Struct, frozen=True):
    """The request was definitely not executed and never will be.

    ``permanent`` says that no node will ever accept such a request, so that retrying is useless.
    """

    reason: str
    permanent: bool = False


class Lost(Struct, frozen=True):
    """The outcome is unknown: the request may have been executed, may yet be, or never will."""

    reason: str


class Forwarded(Struct, frozen=True):
    """The write was passed on to ``leader``; its result will arrive in a separate message.

    The leader sends the result to the address in the request's field ``acknowledge_to``.
    """

    leader: NodeId


class Status(Struct, frozen=True, kw_only=True):
    role: str
    term: Term
    leader: NodeId | None
    last: Position
    commit: Position
    applied: LogIndex
    source: NodeId | None
    records: tuple[GossipRecord, ...]
    membership: Membership
    suspected: tuple[NodeId, ...] = ()
    reachable: tuple[NodeId, ...] = ()
    """The peers from which this node has recently received a message."""
    not_answering: tuple[NodeId, ...] = ()
    """The peers that have not answered its own calls for a while."""


class AckEntries(Struct, frozen=True):
    """AckEntriesRPC, from a node to a gateway: the answer to the request named by ``session``."""

    session: Session
    answer: Results | Lost | Unavailable | NotLeader


PeerRequest: TypeAlias = (
    Heartbeat | RequestVote | PullEntries | UpdatePosition | PullSnapshot | TimeoutNow
)
PeerReply: TypeAlias = (
    HeartbeatReply
    | Vote
    | PulledEntries
    | PullMismatch
    | UpdatePositionReply
    | PullTooOld
    | SnapshotChunk
    | TimeoutNowReply
)
AdminRequest: TypeAlias = AddServer | RemoveServer | TransferLeadership
ClientRequest: TypeAlias = PutEntries | ReadKeys | ReadLog | GetStatus | AdminRequest
ClientReply: TypeAlias = (
    Results | Values | LogEntries | NotLeader | Unavailable | Lost | Forwarded | Status
)
Body: TypeAlias = PeerRequest | PeerReply | ClientRequest | ClientReply | AckEntries

PEER_MESSAGES: Final = frozenset(get_args(PeerRequest | PeerReply))
PEER_REPLIES: Final = frozenset(get_args(PeerReply))
REPLIES: Final = frozenset(get_args(PeerReply | ClientReply))
CLIENT_REQUESTS: Final = frozenset(get_args(ClientRequest))
"""The types of clients' requests, as a set: a lookup in it is faster than ``isinstance``."""

HEARTBEAT: Final = Heartbeat()
HEARTBEAT_REPLY: Final = HeartbeatReply()


class Message(Struct, frozen=True):
    """An envelope around a body.

    1. ``request`` is an ID that the sender of a request chooses and never reuses; the reply carries
       the same ID. A node's IDs start at incarnation * 2**32 + 1 and fit in 64 bits.
    2. ``term`` and ``gossip`` show the sender's durable state when the message left, even if the
       body was written earlier. Clients send term 0 and no gossip, and get no gossip.
    3. ``gossip`` holds records, each with the state of one node: the sender's own, and any that the
       target may lack. ``digest`` says which versions of records the sender has, starting with its
       own. In a heartbeat, ``digest`` covers all records. In a heartbeat reply, it covers only
       those that are newer than the target's, and the one about the target itself.
    4. ``hears`` says whether the sender has recently received a message from the target.
    """

    source: str
    target: str
    request: RequestId
    term: Term
    gossip: tuple[GossipRecord, ...]
    body: Body
    digest: tuple[Digest, ...] = ()
    hears: bool = False
