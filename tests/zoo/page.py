"""Write docs/zoo.md, the page about the bug zoo, from the catalogue."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from hearsay.system_under_test.gossip_raft.mutants.catalogue import CATALOGUE
from hearsay.system_under_test.gossip_raft.runtime.mutants import RUNTIME_CATALOGUE, ZOO

ELSEWHERE: Final[Mapping[str, str]] = MappingProxyType(
    {
        "S17": "Bug: a client forges a term or an index. Ruled out: our requests have no field for"
        " them, and malformed messages are refused, as test_hostile_messages.py checks.",
        "S19": "Bug: a commit stalls because a follower's report of its log position was lost."
        " Ruled out: our nodes repeat their position in every message, as the transcript"
        " lost_messages_stall_nothing checks.",
        "S25": "Bug: a node blocks in a sleep. Ruled out: our node's logic has no I/O or clock, and"
        " lint rejects time.sleep anywhere in Hearsay's source.",
        "S28": "Bug: nodes compare times from each other's clocks. Ruled out: our gossip carries no"
        " timestamps, and a node uses only its own clock to tell how long ago gossip arrived, as"
        " test_gossip.py checks.",
        "S31": "Bug: a client depends on a single node. Ruled out: our clients know all nodes and"
        " ask the next when one is down, as test_client_session.py checks.",
        "R25": "Bug: a test harness counts a time-out as a failure. Ruled out: Hearsay always"
        " records a time-out as indeterminate, as the tests of the driver check.",
        "R27": "Bug: nodes disagree on when a client's session expires. (A session is the record by"
        " which nodes recognize a repeated request.) Ruled out: our sessions never expire. The"
        " price is that the session table grows with the number of clients.",
    }
)
"""Known bugs that have no mutant, because our node cannot have them.

Each text states the bug, and then what prevents it.
"""

MISSED: Final[Mapping[str, str]] = MappingProxyType(
    {
        "answers-without-term": "The buggy leader overlooks a new term in answers, but not in"
        " requests. So the bug shows only if a deposed leader gets answers to its heartbeats, but"
        " no request from another node. The window is short: the old leader steps down at about"
        " the time when a new one can first be elected.",
        "former-leader-postpones": "The bug shows only if three faults coincide: a former leader"
        " can send but not receive, its clock is slow, and its successor stays down for a long"
        " time.",
        "any-request-postpones": "The bug shows only if three faults coincide: a candidate can"
        " send but not receive, its clock is fast, and the leader stays down for a long time."
        " Also, Hearsay does not check availability while links are cut in only one direction.",
        "counts-any-term": "For the bug to show, a node must vote for a new leader, then pull an"
        " entry from the old leader and confirm it to the old leader, all before that leader steps"
        " down or learns of the new term.",
        "adoption-is-a-vote": "For the bug to show, a voter must receive an entry from the old"
        " leader between a candidate's pre-vote and its real vote request. But the voter must also"
        " have missed that leader's heartbeats for a whole election time-out, because a node"
        " refuses to vote while it hears a leader.",
        "forgets-vote-for-leader": "The bug shows only if the loser of an election asks for a vote"
        " within a short window. The voter must already know who won, but must not yet have pulled"
        " the winner's first entry; after that, it would reject the loser's log as too old. The"
        " voter must also have stopped getting the winner's heartbeats, because a node refuses to"
        " vote while it hears a leader.",
        "read-outlives-leadership": "For the bug to show, a leader must be deposed while a read is"
        " pending, and be re-elected within the client's one-second time-out. Its successor must"
        " also crash before announcing its commit point; otherwise the read returns current data.",
        "source-guard": "As with counts-any-term, a node must vote for a new leader and then still"
        " pull an entry of the old leader. In addition, that entry must come through an"
        " intermediate node.",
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
"""The bugs that random runs miss but the exhaustive search finds.

Each value is the number of steps in a shortest schedule that shows the bug.
"""

_PAGE = """\
# The bug zoo

<!-- Made from the catalogue: pytest --rewrite tests/zoo -->

The zoo has {all} *mutants*: nodes of [the built-in cluster](cluster.md), each with a deliberate
bug. They show that Hearsay would notice such bugs. Many were seen in real systems, in papers, or in
an earlier implementation of the protocol; their docstrings in
`system_under_test/gossip_raft/mutants/` say where. The correct node contains no code for them: a
mutant overrides one of [the protocol](protocol.md)'s rules, wraps the node's storage, or replaces a
part of [the runtime](#bugs-of-the-runtime) by a subclass.

```sh
hearsay run --bug list                   # all bugs
nox -s zoo -- stale-read --hunts 1       # how many random runs it takes to catch this one
```

| method | bugs caught, of the {simulated} in the node and its storage port |
|---|---|
| a hand-written [schedule](changing.md#a-directed-schedule) for each bug, in \
`tests/zoo/transcripts/` | {simulated} |
| random [simulated runs](exploration.md), for up to a minute a bug | {random} |
| those, and [the exhaustive search](exploration.md#every-schedule-of-a-small-cluster) | {found} |

Each bug lists what it *needs*, such as delayed messages or frequent snapshots, and `nox -s zoo`
adapts three out of four runs to these needs. A failing run counts only if the same run passes with
correct nodes. `--live` makes live runs instead, for the bugs that they can show.

## Bugs of the runtime

These bugs are in the codec, the log file, the snapshot files, the client and the gateway. Random
simulated runs find them all; they have no hand-written schedules, which run no such code.

| bug | what goes wrong | options of a live run that shows it |
|---|---|---|
{runtime}

## Missed by random runs

| bug | why random runs miss it | steps in the exhaustive search |
|---|---|---|
{missed}
"""


def zoo_page() -> str:
    """Return docs/zoo.md as Markdown."""
    random = sum(mutant.found_by_random_runs for mutant in CATALOGUE.values())
    rows = (
        f"| `{name}` | {reason} | {EXPLORED.get(name, 'not found')} |"
        for name, reason in MISSED.items()
    )
    runtime = (
        f"| `{name}` | {mutant.summary} | `{mutant.arguments}` |"
        for name, mutant in RUNTIME_CATALOGUE.items()
    )
    return _PAGE.format(
        all=len(ZOO),
        simulated=len(CATALOGUE),
        random=random,
        found=random + len(EXPLORED),
        runtime="\n".join(runtime),
        missed="\n".join(rows),
    )
