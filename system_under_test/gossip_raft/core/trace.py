"""The events that a node records in its trace, from which Raft's invariants are checked.

There is one class for each event of the trace format that ``hearsay.histories.cluster.trace``
documents (a test keeps the two in sync). The code that runs the node adds a timestamp to each
event, in the field ``at``.
"""

from __future__ import annotations

from typing import Final, TypeAlias

from msgspec import Struct

from hearsay.system_under_test.gossip_raft.core.types import ClientId, Incarnation, LogIndex, Term
from hearsay.system_under_test.names import NodeId

NO_INDEX: Final = LogIndex(0)


class Booted(Struct, frozen=True, kw_only=True):
    incarnation: Incarnation
    term: Term
    vote: NodeId | None
    last_term: Term
    last_index: LogIndex
    commit_index: LogIndex
    log_digest: int
    members: tuple[NodeId, ...]
    snapshot_index: LogIndex = NO_INDEX
    image_digest: int = 0
    recovering: bool = False


class TermAdopted(Struct, frozen=True):
    term: Term


class RoleChanged(Struct, frozen=True):
    role: str
    term: Term


class Voted(Struct, frozen=True):
    term: Term
    candidate: NodeId


class VoteTold(Struct, frozen=True):
    term: Term
    candidate: NodeId


class Appended(Struct, frozen=True):
    index: LogIndex
    term: Term
    digest: int


class Truncated(Struct, frozen=True):
    from_index: LogIndex


class Persisted(Struct, frozen=True):
    term: Term
    vote: NodeId | None
    last_term: Term
    last_index: LogIndex


class PositionTold(Struct, frozen=True):
    term: Term
    last_term: Term
    last_index: LogIndex


class Committed(Struct, frozen=True):
    index: LogIndex
    term: Term
    leader_term: Term | None
    learned_from: str = ""


class Applied(Struct, frozen=True):
    index: LogIndex
    term: Term
    digest: int
    result_digest: int


class Answered(Struct, frozen=True):
    index: LogIndex
    term: Term
    client: ClientId
    sequence: int


class Stopped(Struct, frozen=True):
    reason: str


class SnapshotTaken(Struct, frozen=True):
    index: LogIndex
    term: Term
    log_digest: int
    image_digest: int


class SnapshotInstalled(Struct, frozen=True):
    index: LogIndex
    term: Term
    log_digest: int
    image_digest: int


class MembershipChanged(Struct, frozen=True):
    index: LogIndex
    voters: tuple[NodeId, ...]


class SourceChosen(Struct, frozen=True):
    source: NodeId


class PullFailed(Struct, frozen=True):
    source: NodeId
    answered: bool


TraceEvent: TypeAlias = (
    Booted
    | TermAdopted
    | RoleChanged
    | Voted
    | VoteTold
    | Appended
    | Truncated
    | Persisted
    | PositionTold
    | Committed
    | Applied
    | Answered
    | Stopped
    | SnapshotTaken
    | SnapshotInstalled
    | MembershipChanged
    | SourceChosen
    | PullFailed
)
