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
        "S17": "A client forges a term or an index. Our requests have no field for them, and"
        " malformed messages are refused, as test_hostile_messages.py checks.",
        "S19": "A commit stalls because a follower's report of its log position was lost. Our"
        " nodes repeat their position in every message, as the transcript"
        " lost_messages_stall_nothing checks.",
        "S25": "A node blocks in a sleep. Our node's logic has no I/O or clock, and a test in"
        " tests/tidy rejects time.sleep anywhere in Hearsay's source.",
        "S28": "Nodes compare times from each other's clocks. Our gossip carries no timestamps: a"
        " node measures the age of news from its arrival, as test_gossip.py checks.",
        "S31": "A client depends on a single node. Our clients know all nodes and ask the next"
        " when one is down, as test_client_session.py checks.",
        "R25": "A test harness counts a time-out as a failure. Hearsay always records a time-out"
        " as indeterminate, as the tests of the driver check.",
        "R27": "Nodes disagree on when a client's session (their record of its requests, kept to"
        " detect repeats) expires. Our sessions never expire, so their table grows with the number"
        " of clients.",
    }
)
"""Known bugs that have no mutant, because our node cannot have them.

Each text states the bug, and then what prevents it.
"""

MISSED: Final[Mapping[str, str]] = MappingProxyType(
    {
        "answers-without-term": "The buggy leader overlooks a new term in answers, but not in"
        " requests. So after it is deposed, it must get answers to its heartbeats, but no request."
        " The window is short: the old leader steps down at about the time when a new one can first"
        " be elected. An earlier version of the random search found the bug once.",
        "former-leader-postpones": "The bug shows only if three faults coincide: a former leader"
        " can send but not receive, its clock is slow, and its successor stays down for a long"
        " time.",
        "any-request-postpones": "The bug shows only if three faults coincide: a candidate can"
        " send but not receive, its clock is fast, and the leader stays down for a long time."
        " Also, Hearsay does not check availability while links are cut in only one direction.",
        "counts-any-term": "For the bug to show, a node must vote for a new leader, then pull an"
        " entry from the old leader and confirm it to that leader, all before the old leader steps"
        " down or learns of the new term. One run in 40 showed the bug when the runs combined"
        " back-to-back isolations, large clock differences and lost heartbeat answers.",
        "adoption-is-a-vote": "For the bug to show, a voter must receive an entry from the old"
        " leader between a candidate's pre-vote and its real vote request. But the voter must also"
        " have missed that leader's heartbeats for a whole election time-out, or it would refuse"
        " to vote.",
        "forgets-vote-for-leader": "For the bug to show, a rival's vote request must arrive after"
        " the voter learns who won, but before it pulls the winner's first entry; after that, the"
        " rival's log is too old to get a vote. Also, a voter that gets the winner's heartbeats"
        " refuses all vote requests.",
        "read-outlives-leadership": "For the bug to show, a leader must be deposed while a read is"
        " pending, and be re-elected within the client's one-second time-out. Its successor must"
        " also crash before announcing its commit point, or the read returns current data.",
        "source-guard": "As for counts-any-term, a node must vote for a new leader and then still"
        " pull an entry of the old leader. Here that entry must also come through an intermediate"
        " node. An earlier version of the random search found the bug once.",
    }
)
"""The bugs that random runs miss, each with the rare circumstances that it needs to show."""

EXPLORED: Final[Mapping[str, int]] = MappingProxyType(
    {
        "answers-without-term": 6,
        "counts-any-term": 4,
        "adoption-is-a-vote": 4,
        "source-guard": 6,
    }
)
"""The bugs that random runs miss but `hearsay explore --bug` finds.

Each value is the number of steps in a shortest schedule that shows the bug.
"""
