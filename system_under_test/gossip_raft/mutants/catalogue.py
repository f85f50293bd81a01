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
        "S19": "A lost position report cannot stall a commit, because every message between nodes"
        " repeats the sender's log position (transcript lost_messages_stall_nothing).",
        "S25": "A node cannot block in a sleep, because its code has no I/O or clock. The house"
        " rules ban time.sleep in all of the source (tests/tidy).",
        "S28": "Nodes cannot compare each other's clocks, because gossip records carry no"
        " timestamps. A node measures a record's age from its arrival (tests of gossip).",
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
        " request that reveals the new term. The window is short: the old leader steps down at"
        " about the time when a new one can first be elected. An earlier version of the random"
        " search found the bug once.",
        "former-leader-postpones": "Three specific faults must coincide: a former leader can send"
        " but not receive, its clock is slow, and its successor stays down for a long time.",
        "any-request-postpones": "Three specific faults must coincide: a candidate can send but"
        " not receive, its clock is fast, and the leader stays down for a long time. Also, Hearsay"
        " does not check availability while links are cut in only one direction.",
        "counts-any-term": "A node must vote for a new leader, then pull an entry from the old"
        " leader and report it, all before the old leader steps down or learns of the new term."
        " One run in 40 showed the bug when the runs combined back-to-back isolations, large clock"
        " differences and lost heartbeat answers.",
        "adoption-is-a-vote": "A voter must receive an entry from the old leader between a"
        " candidate's pre-vote and its real vote request. But the voter must also have missed that"
        " leader's heartbeats for a whole election time-out, or it would refuse to vote.",
        "forgets-vote-for-leader": "A rival's vote request must arrive after the voter learns who"
        " won, but before it pulls the winner's first entry; after that, the rival's log is too"
        " old to get a vote. Also, a voter that gets the winner's heartbeats refuses all vote"
        " requests.",
        "read-outlives-leadership": "A deposed leader normally learns the new commit point at"
        " once, so its pending reads return current data. For a stale read, the new leader must"
        " crash before announcing its commit point, and the old leader must be re-elected within"
        " the client's one-second time-out.",
        "source-guard": "The bug needs the same timing as counts-any-term, and the entry must"
        " reach the voter through an intermediate node. An earlier version of the random search"
        " found the bug once.",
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
