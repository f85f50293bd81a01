"""Write docs/zoo.md, the page about the bug zoo, from the catalogue."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import BUGS
from tests.zoo.catalogue import CATALOGUE, ZOO

OFFERED: Final = dict(BUGS)
"""The bugs of ``--bug``, before a fixture adds the others."""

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
        "R30": "Bug: a refused transaction leaves writes behind. The flaw 'refused' in"
        " tests/workloads/test_flaws.py shows that the workloads catch this.",
        "R31": "Bug: some writes of one request are lost. The flaw 'torn' in"
        " tests/workloads/test_flaws.py shows that the workloads catch this.",
    }
)
"""Known bugs that have no mutant, because our node cannot have them or another test has them.

Each text states the bug, and then what prevents or tests it.
"""

MISSED: Final[Mapping[str, str]] = MappingProxyType(
    {
        "forgets-vote-for-leader": "The bug shows only if the loser of an election asks for a vote"
        " within a short window. The voter must already know who won, but must not yet have pulled"
        " the winner's first entry; after that, it would reject the loser's log as too old. The"
        " voter must also have stopped getting the winner's heartbeats, because a node refuses to"
        " vote while it hears a leader.",
    }
)
"""The bugs that random runs miss, each with the rare circumstances that it needs to show."""

_PAGE = """\
# The bug zoo

<!-- Made from the catalogue: pytest --rewrite tests/zoo -->

The zoo has {all} *mutants*: nodes of [the built-in cluster](cluster.md), each with a deliberate
bug. They show that Hearsay would notice such bugs. Many were seen in real systems or in papers;
their docstrings in `tests/zoo/mutants/` say where. The correct node contains no code for them: a
mutant overrides one of [the protocol](protocol.md)'s rules, replaces the storage or another part of
the runtime by a subclass, or patches the source of a method while it runs.

## The bugs of `--bug`

These bugs come with Hearsay, for `--bug` and for the self-test of a campaign. The others need a
checkout.

| bug | what goes wrong |
|---|---|
{planted}

## How the bugs are caught

```sh
nox -s zoo -- stale-read --hunts 1       # how many random runs it takes to catch this one
```

| method | bugs caught, of the {simulated} in the node and its storage port |
|---|---|
| a hand-written [schedule](changing.md#a-directed-schedule) for each bug, in \
`tests/zoo/transcripts/` | {simulated} |
| random [simulated runs](exploration.md), for up to two minutes a bug | {random} |

Each bug lists what it *needs*, such as delayed messages or frequent snapshots, and `nox -s zoo`
adapts three out of four runs to these needs. If a minute of those misses the bug, it tries
[the faults in pairs](exploration.md#faults-in-order) for another. A failing run counts only if the
same run passes with correct nodes. `--live` makes live runs instead, for the bugs that they can
show. The random runs of this table were made between 28 November 2026 and 4 January 2027.

The other bugs are in the codec, the files, the client and the gateway. Random simulated runs find
them all.

## Missed by random runs

| bug | why random runs miss it |
|---|---|
{missed}
"""


def zoo_page() -> str:
    """Return docs/zoo.md as Markdown."""
    random = sum(mutant.found_by_random_runs for mutant in CATALOGUE.values())
    rows = (f"| `{name}` | {reason} |" for name, reason in MISSED.items())
    return _PAGE.format(
        all=len(ZOO),
        planted="\n".join(f"| `{name}` | {bug.summary} |" for name, bug in OFFERED.items()),
        simulated=len(CATALOGUE),
        random=random,
        missed="\n".join(rows),
    )
