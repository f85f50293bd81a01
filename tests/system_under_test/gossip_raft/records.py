"""Make log positions and gossip records, with defaults for the fields that a test ignores."""

from __future__ import annotations

from hearsay.system_under_test.gossip_raft.core.messages import GossipRecord
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    Incarnation,
    LogIndex,
    Position,
    Term,
)
from hearsay.system_under_test.names import NodeId


def at(term: int, index: int) -> Position:
    return Position(Term(term), LogIndex(index))


def record(node: str, last: Position = ORIGIN, *, term: int = 0, counter: int = 1) -> GossipRecord:
    """Make the record of a node in its first life that knows no leader and pulls from nobody."""
    return GossipRecord(
        node=NodeId(node),
        incarnation=Incarnation(1),
        counter=counter,
        term=Term(term),
        leader=None,
        last=last,
        commit=ORIGIN,
        source=None,
        unreachable=(),
    )
