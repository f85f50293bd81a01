"""All messages that cross a link, as closed unions of their bodies, named after the RPCs.

Requests and replies are separate messages, matched by ``Message.request``. Either may be lost,
delayed, repeated or reordered.

Messages, like trace events and ``Ready``, are structs of msgspec: nodes create millions of them,
and structs are created and compared in C.
"""

from __future__ import annotations

from enum import Enum
from typing import Final, TypeAlias, get_args

from msgspec import Struct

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
from hearsay.system_under_test.names import Nanos, NodeId


class GossipRecord(Struct, frozen=True):
    """The state of ``node``, written by ``node`` alone and replaced only as a whole.

    1. It states durable facts only: it leaves the node after they are on disk.
    2. The record of a node with the greater (incarnation, counter) is the newer one. The
       counter grows whenever the content changes.
    3. ``term`` is the term that ``node`` was in when it wrote this. A leader counts ``last`` only
       together with it (PROTOCOL rule 6).
    4. ``unreachable`` lists the members that answered neither this node nor those it asked to probe
       them.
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


class Digest(Struct, frozen=True, order=True):
    """A summary of a gossip record: its version, and the latest sign of life of its ``node``.

    ``beat`` counts how often ``node`` has sent messages in this incarnation. A greater beat proves
    that it is alive even if its record has not changed.
    """

    node: NodeId
    incarnation: Incarnation
    counter: int
    beat: int


# --- between nodes -------------------------------------------------------------


class Heartbeat(Struct, frozen=True):
    """HeartbeatRPC: carries gossip in its envelope (``Message``); the reply shows the link works.

    ``probe`` names a node of which the sender has no news. The receiver asks that node, and sends
    the asker a heartbeat if it answers (SWIM, DSN 2002, 3.1).
    """

    probe: NodeId | None = None


class HeartbeatReply(Struct, frozen=True):
    pass


class RequestVote(Struct, frozen=True):
    """RequestVoteRPC. ``term`` is the term of the election (own term + 1 for a pre-vote).

    ``transfer`` says that the leader itself asked for the election, after giving up its lease.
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
    nanoseconds until it has entries or a newer commit point.
    """

    last: Position
    commit: Position
    entries_max: int
    wait: Nanos


class PulledEntries(Struct, frozen=True):
    """The entries that follow ``previous``, perhaps none. The source holds exactly ``previous``.

    ``last`` and ``commit`` are the end of the source's log and its commit point.
    """

    previous: Position
    entries: tuple[Entry, ...]
    last: Position
    commit: Position


class PullMismatch(Struct, frozen=True):
    """The answer of a source that does not hold the puller's last entry.

    ``runs`` has the last position of every term in the source's log, ascending. From it the puller
    finds the last entry that both hold. If that is below ``base``, the source has compacted it, and
    the puller needs a snapshot.
    """

    last: Position
    runs: tuple[Position, ...]
    base: Position = ORIGIN


class PullTooOld(Struct, frozen=True):
    """The answer of a source that has compacted the entries after the puller's last one.

    ``last`` is the end of the source's log, ``snapshot`` the position of the snapshot to pull
    instead.
    """

    last: Position
    snapshot: Position


class PullSnapshot(Struct, frozen=True):
    """PullSnapshotRPC: asks for a part of the snapshot at ``position``, from byte ``offset`` on.

    ``ORIGIN`` as position asks for whatever snapshot the source has.
    """

    position: Position
    offset: int
    bytes_max: int


class SnapshotChunk(Struct, frozen=True, kw_only=True):
    """A part of a snapshot's image, from byte ``offset`` on.

    The whole image has ``total`` bytes and the digest ``digest``. If the source no longer has the
    snapshot that was asked for, it sends the beginning of another one. ``log_digest`` and
    ``membership`` belong to the snapshot.
    """

    position: Position
    log_digest: int
    membership: Membership
    total: int
    digest: int
    offset: int
    chunk: bytes


class UpdatePosition(Struct, frozen=True):
    """UpdatePositionRPC: reports log positions, as gossip records in its envelope (``Message``)."""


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

    ``LEASE`` promises the same as ``LINEARIZABLE``, but only while clocks drift no further apart
    than the nodes are configured for. ``LOCAL`` is whatever the node has applied.
    """

    LINEARIZABLE = "linearizable"
    LOCAL = "local"
    LEASE = "lease"


class PutEntries(Struct, frozen=True):
    """PutEntriesRPC: replicate ``commands`` as one entry, and answer when it is applied.

    If ``acknowledge_to`` names an address, the answer goes there as ``AckEntries``, and the caller
    gets ``Forwarded`` immediately. A follower then forwards the request to the leader it knows, but
    never one that another node has forwarded.
    """

    session: Session
    commands: tuple[Command, ...]
    acknowledge_to: str | None = None
    expires_in: Nanos | None = None
    """Nanoseconds from arrival after which the request must no longer be appended."""


class ReadKeys(Struct, frozen=True):
    """ReadRPC: asks for the values of ``keys``. ``expires_in`` is the time left, in nanoseconds."""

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

    It is answered when that is committed. Once the learner has caught up, the leader makes it a
    voter by itself.
    """

    node: NodeId
    address: str


class RemoveServer(Struct, frozen=True):
    """A request to remove ``node`` from the cluster, answered when that is committed."""

    node: NodeId


class TransferLeadership(Struct, frozen=True):
    """A request to make ``target`` the leader, or the best prepared voter if there is no target.

    The answer is ``Results`` once it leads, ``Unavailable`` if it was never asked to campaign or
    another node leads instead, and ``Lost`` if nobody knows.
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
    """The answer to ``ReadLog``: the raw entries still kept; ``compacted`` counts older ones."""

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
    """The fate of the request is unknown: it may have been executed, may yet be, or never will."""

    reason: str


class Forwarded(Struct, frozen=True):
    """The request was passed on to ``leader``, which will answer to ``acknowledge_to``."""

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
    """The nodes that it has recently heard directly."""


class AckEntries(Struct, frozen=True):
    """AckEntriesRPC, from leader to gateway: the answer to the request named by ``session``."""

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
Administration: TypeAlias = AddServer | RemoveServer | TransferLeadership
ClientRequest: TypeAlias = PutEntries | ReadKeys | ReadLog | GetStatus | Administration
ClientReply: TypeAlias = (
    Results | Values | LogEntries | NotLeader | Unavailable | Lost | Forwarded | Status
)
Body: TypeAlias = PeerRequest | PeerReply | ClientRequest | ClientReply | AckEntries

BETWEEN_NODES: Final = frozenset(get_args(PeerRequest | PeerReply))
PEER_REPLIES: Final = frozenset(get_args(PeerReply))
FROM_CLIENTS: Final = frozenset(get_args(ClientRequest))
"""These three sets classify message bodies: ``type(body) in`` is faster than ``isinstance``."""

HEARTBEAT: Final = Heartbeat()
HEARTBEAT_REPLY: Final = HeartbeatReply()


class Message(Struct, frozen=True):
    """An envelope around a body.

    1. ``request`` is chosen by the asker and unique for that source (nodes number from incarnation
       * 2**32 + 1, in 64 bits). A reply repeats it.
    2. ``term`` and ``gossip`` show the sender's durable state when the message left, even if the
       body was written earlier. Clients send term 0 and no gossip, and get no gossip.
    3. ``gossip`` holds the sender's own record, and the other records that the target is not known
       to have. ``digest`` begins with the digest of the sender's own record. A heartbeat has the
       digests of the whole map; its answer has the newer digests, and always the digest of the
       target's record.
    4. ``hears`` says whether the sender has recently heard the target directly.
    """

    source: str
    target: str
    request: RequestId
    term: Term
    gossip: tuple[GossipRecord, ...]
    body: Body
    digest: tuple[Digest, ...] = ()
    hears: bool = False
