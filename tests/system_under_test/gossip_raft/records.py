"""Test helpers: builders of log positions, entries and gossip records, and a minimal host."""

from __future__ import annotations

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.messages import GossipRecord
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.ready import Ready
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    Entry,
    Incarnation,
    LogIndex,
    Position,
    Put,
    Term,
)


def at(term: int, index: int) -> Position:
    return Position(Term(term), LogIndex(index))


def record(node: str, last: Position = ORIGIN, *, term: int = 0, counter: int = 1) -> GossipRecord:
    """Make a gossip record of a node that has never restarted and has no leader or sync source."""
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


def entry(index: int, term: int = 1) -> Entry:
    return Entry(Term(term), LogIndex(index), None, (Put("x", index),))


def drain(node: Node) -> list[Ready]:
    """Take every pending ``Ready`` (batch of effects) from ``node``, and return them.

    Like a host, confirm the node's disk writes and apply its committed entries. No message is sent.
    """
    readys = []
    while ready := node.take_ready():
        readys.append(ready)
        if ready.persist is not None:
            node.on_persisted(Nanos(0))
        for entry in ready.committed:
            node.apply(entry)
    return readys
