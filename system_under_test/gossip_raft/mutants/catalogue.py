"""All planted bugs, by name."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from hearsay.system_under_test.gossip_raft.mutants import (
    clients,
    commitment,
    durability,
    elections,
    membership,
    replication,
    snapshots,
    transactions,
    votes,
)
from hearsay.system_under_test.gossip_raft.mutants.mutant import Mutant

CATALOGUE: Final[Mapping[str, Mutant]] = MappingProxyType(
    {
        mutant.name: mutant
        for mutant in (
            *elections.MUTANTS,
            *votes.MUTANTS,
            *commitment.MUTANTS,
            *replication.MUTANTS,
            *durability.MUTANTS,
            *snapshots.MUTANTS,
            *membership.MUTANTS,
            *clients.MUTANTS,
            *transactions.MUTANTS,
        )
    }
)

ELSEWHERE: Final[Mapping[str, str]] = MappingProxyType(
    {
        "S17": "Clients cannot forge a term or an index, because requests have no field for them."
        " The codec refuses malformed messages (tests of hostile messages).",
        "S19": "No position is sent only once, because every message between nodes states its"
        " sender's. The transcript lost_messages_stall_nothing loses one after the other.",
        "S25": "Nodes cannot sleep, because they are pure. The house rules ban time.sleep in all of"
        " the source (tests/tidy).",
        "S28": "Clock readings cannot be compared, because no record carries one. A record is fresh"
        " by the local time of its arrival (tests of gossip).",
        "S31": "This is a bug of a client. Sessions know all nodes, and ask the next one when one"
        " is down (tests of the client session).",
        "R25": "This is a bug of a harness. A session that timed out is always indeterminate"
        " (tests of the driver).",
        "R27": "Sessions never expire, so no clock decides which ones are forgotten. Instead, the"
        " table of sessions grows with the number of clients.",
    }
)
"""Known bugs that no planted node can have: why, and what would catch them instead."""

MISSED: Final[Mapping[str, str]] = MappingProxyType(
    {
        "answers-without-term": "A deposed leader must get answers to its heartbeats, but no"
        " request from any node that knows the next term. And this must happen before the leader"
        " notices that it lost its majority, which is just when another one may be elected. An"
        " earlier mixture of runs showed it once.",
        "former-leader-postpones": "Three aimed faults must hold at once: a former leader is heard"
        " by all but hears nobody, its clock is slow, and the leader elected after it is down for"
        " long.",
        "any-request-postpones": "Three aimed faults must hold at once: the node that asks for"
        " votes is heard but hears no answer, its clock is fast, and the leader is down for long."
        " Besides, nobody judges what a majority does while links are cut in one direction only.",
        "counts-any-term": "The old leader must still lead when the next one is elected. One of the"
        " next leader's voters must then get an entry from the old leader and report it, before"
        " anything else tells the old leader of the new term. One run in 40 showed it with"
        " isolations one right after the other, clocks far apart and lost answers to heartbeats.",
        "adoption-is-a-vote": "Nodes that hear a leader promise not to elect another one, which"
        " also protects them from this bug. So they must not hear it for a whole time-out, and yet"
        " get an entry from it, between a candidate's question and its request for the vote.",
        "forgets-vote-for-leader": "The same promise protects from this bug. Besides, a late"
        " request must come from a node whose log lacks the leader's first entry, so the voter must"
        " know the leader but not have pulled from it yet.",
        "read-outlives-leadership": "A deposed leader hears at once what is committed, so its old"
        " reads are right. Its successor must crash before it has told anybody, and the old leader"
        " must win again within the second for which a client waits.",
        "source-guard": "This needs the same as counts-any-term, and another node in between. An"
        " earlier mixture of runs showed it once.",
    }
)
"""Bugs that only directed schedules show: why random hunts miss them, and what they would need."""

EXPLORED: Final[Mapping[str, int]] = MappingProxyType(
    {
        "answers-without-term": 6,
        "counts-any-term": 4,
        "adoption-is-a-vote": 4,
        "source-guard": 6,
    }
)
"""The ``MISSED`` bugs that `hearsay explore --bug` finds, with the steps of a shortest schedule."""
