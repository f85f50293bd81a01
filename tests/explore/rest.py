"""The state of a node that is saved between two steps of the exhaustive search, as plain data."""

from __future__ import annotations

from functools import cache
from typing import Final, NamedTuple, TypeAlias

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.types import (
    ClientId,
    DurableState,
    Entry,
    HardState,
    Incarnation,
    LogIndex,
    Position,
    Put,
    Session,
    Term,
)

Number: TypeAlias = int
"""The number of a node: 0 for n0, 1 for n1, and so on."""

INCARNATION: Final = Incarnation(2)
"""The incarnation (number of starts) that is on every node's disk when a search step begins.

It is 2 because 1 is reserved. The search rebuilds a leader's knowledge of its peers by feeding it
fake messages from their incarnation 1. The peers' real messages must count as newer than those.
"""


class Slot(NamedTuple):
    """One log entry, reduced to its term and whether a client requested it.

    The contents are not needed: a term and a log index identify an entry, because only the term's
    leader creates entries, and it uses each index once.
    """

    term: int
    requested: bool


Log: TypeAlias = tuple[Slot, ...]


class Report(NamedTuple):
    """The term and the last log position that a node has most recently reported to a leader.

    If the leader does not count the report toward commits, ``last`` is ``ORIGIN`` (an empty log).
    """

    term: int
    last: Position


class Rest(NamedTuple):
    """A node's saved state between two steps of the exhaustive search.

    Attributes:
        voted: True if the node has voted in ``term``. There is no need to know for whom, because no
            candidate asks twice in one term.
        stands: True if it is a candidate whose vote requests are still under way.
        reports: The term and log position that each node last sent to this leader; ``None`` for a
            node that it has not heard from. Empty if this node does not lead.
    """

    term: int = 0
    voted: bool = False
    leads: bool = False
    stands: bool = False
    log: Log = ()
    reports: tuple[Report | None, ...] = ()


@cache
def name_of(node: Number) -> NodeId:
    return NodeId(f"n{node}")


@cache
def number_of(name: str) -> Number:
    return int(name[1:])


def log_of(entries: tuple[Entry, ...]) -> Log:
    return tuple([Slot(entry.term, entry.session is not None) for entry in entries])


def disk_of(node: Number, term: int, log: Log, *, voted: bool) -> DurableState:
    hard = HardState(INCARNATION, Term(term), name_of(node) if voted else None)
    return DurableState(hard, tuple([_entry(index, slot) for index, slot in enumerate(log, 1)]))


def request_for(term: int, index: int) -> tuple[Session, tuple[Put]]:
    """Make up a unique client request (session, commands) for the entry at this term and index."""
    return Session(ClientId(f"c{term}.{index}"), 1), (Put("x", f"{term}.{index}"),)


@cache
def _entry(index: int, slot: Slot) -> Entry:
    if slot.requested:
        return Entry(Term(slot.term), LogIndex(index), *request_for(slot.term, index))
    return Entry(Term(slot.term), LogIndex(index), None, ())
