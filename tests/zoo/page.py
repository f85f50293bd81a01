"""Write docs/zoo.md, the page about the bug zoo, from the catalogue."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Final

from hearsay.system_under_test.gossip_raft.mutants.catalogue import CATALOGUE
from hearsay.system_under_test.gossip_raft.mutants.mutant import Mutant

ELSEWHERE: Final[Mapping[str, str]] = MappingProxyType(
    {
        "S17": "Bug: a client forges a term or an index. Ruled out: our requests have no field for"
        " them, and malformed messages are refused, as test_hostile_messages.py checks.",
        "S19": "Bug: a commit stalls because a follower's report of its log position was lost."
        " Ruled out: our nodes repeat their position in every message, as the transcript"
        " lost_messages_stall_nothing checks.",
        "S25": "Bug: a node blocks in a sleep. Ruled out: our node's logic has no I/O or clock, and"
        " a test in tests/tidy rejects time.sleep anywhere in Hearsay's source.",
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
        " the time when a new one can first be elected. An earlier version of the hunt found the"
        " bug once.",
        "former-leader-postpones": "The bug shows only if three faults coincide: a former leader"
        " can send but not receive, its clock is slow, and its successor stays down for a long"
        " time.",
        "any-request-postpones": "The bug shows only if three faults coincide: a candidate can"
        " send but not receive, its clock is fast, and the leader stays down for a long time."
        " Also, Hearsay does not check availability while links are cut in only one direction.",
        "counts-any-term": "For the bug to show, a node must vote for a new leader, then pull an"
        " entry from the old leader and confirm it to the old leader, all before that leader steps"
        " down or learns of the new term. In an experiment that combined back-to-back isolations,"
        " large clock differences and lost heartbeat answers, one run in 40 showed the bug.",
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
        " intermediate node. An earlier version of the hunt found the bug once.",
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
"""The bugs that random runs miss but `python -m tests.explore --bug` finds.

Each value is the number of steps in a shortest schedule that shows the bug.
"""

_INTRODUCTION = """\
# The bug zoo

<!-- Made from the catalogue: pytest --rewrite tests/zoo -->

The zoo has {all} [mutants](glossary.md#mutant): variants of a node of
[the built-in cluster](cluster.md), each with a deliberate bug. They prove that Hearsay would
notice such bugs. `hearsay run --bug NAME` runs a cluster with one of them.

The correct node contains no code for the bugs: a mutant overrides one of
[the protocol](protocol.md)'s rules (`core/rules.py`), or wraps the node's storage.
Hearsay shows a bug in three ways:

- **A [directed schedule](changing.md#a-directed-schedule)** is a hand-written script that \
triggers the bug, but does no
  harm to correct nodes. In the table, the name of each of the {all} bugs links to its schedule.
- **A hunt** makes random [simulated runs](glossary.md#simulated-run) until one catches the bug or
  60 s are up. Three out of four runs are [adapted](exploration.md#hunting-a-certain-bug) to the
  conditions that trigger the bug. A failing run counts only if the same run passes with correct
  nodes. `nox -s zoo` runs the hunts, and finds {random} bugs. When we last checked (2026-12-25),
  one hunt was enough for each of them except `index-only-vote`.
- **Live runs** use real processes. We tried 46 bugs for 10 s each (2026-12-27), caught 25, and had
  no false alarms. The other 21 need races or lost writes, which occur in few runs.

| column | meaning |
|---|---|
| catalogue | our IDs for the known bugs that the mutant reproduces. S = found in an earlier \
implementation of gossip-Raft, called the "original implementation" below; M = specific to \
pulling and gossip; \
R = possible in any Raft; N = found in real systems since 2023 |
| seen | the system, issue or study in which the bug was seen, if we know of one |
| needs | the conditions that trigger the bug; a calm run has only the planned faults |
| nodes | the cluster size needed to show the bug |
| revealed by | the checks that fail in the bug's directed schedule. Most are Raft \
[invariants](glossary.md#invariant), or `linearizability` of what clients saw. An \
`in-node assertion` is a node's check of its own state. A `claim` is an assertion written in the \
schedule, such as "there is a leader" |
| random | the runs and CPU time that a hunt needs to catch the bug ({hunts}), or "no" if hunts \
miss it. Bugs N01 to N18 were measured in a single hunt of 10 s each |
| by | the checker that caught the bug in the hunts, and its most frequent finding; "unexpected \
death" means that a node ended although no fault stopped it |
| live | whether `nox -s zoo -- --live` hunts the bug in live runs |
| steps | the number of faults plus operations in the smallest failing simulated run that we \
found; 0 if starting the cluster is enough to show the bug |
"""

_HEAD = (
    "| bug | catalogue | what the wrong node does | seen | needs | nodes | revealed by | random"
    " | by | live | steps |\n|---|---|---|---|---|---|---|---|---|---|---|"
)

_MISSED = """\
## Missed by random runs

Hunts miss the {missed} bugs below.
`python -m tests.explore --bug NAME` finds {explored} of them by trying
[every order of events](exhaustive.md) in a small cluster. In all, {found} of the {all} bugs are
found automatically; the other {unfound} need their hand-written schedule.

| bug | why random runs miss it | length of the schedule that this search finds, if any |
|---|---|---|"""

_SIMULATED = """\
## Bugs that are not hunted in live runs

`nox -s zoo -- --live` skips the bugs that need something which live runs cannot provide.

| why the bug is skipped | bugs |
|---|---|"""

_ELSEWHERE = """\
## Known bugs that have no mutant

These bugs have no mutant, because the node's design rules them out or they are not bugs of a node.

| catalogue | the bug, and what prevents it |
|---|---|"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Hunted:
    """The result of the random hunts for one bug: their number, and how many ``caught`` it.

    ``runs`` and ``cpu_s`` are the median number of runs and of CPU seconds per hunt.
    """

    hunts: int
    caught: int
    runs: float
    cpu_s: float
    found: tuple[str, ...]

    def __str__(self) -> str:
        if 2 * self.caught < self.hunts:
            return "no"
        runs = "run" if self.runs == 1 else "runs"
        return f"{self.runs:g} {runs}, {max(1, round(self.cpu_s))} s"


def zoo_page(
    steps: Mapping[str, int], hunted: Mapping[str, Hunted], not_live: Mapping[str, str]
) -> str:
    """Return docs/zoo.md as Markdown: tables of the mutants, and of known bugs with no mutant.

    Args:
        steps: The number of faults plus operations in each bug's shrunk run, if it has one.
        hunted: The result of the random hunts for each bug.
        not_live: The bugs that are not hunted in live clusters, each with the reason.
    """
    most = max((one.hunts for one in hunted.values()), default=0)
    counts = {
        "random": sum(mutant.random for mutant in CATALOGUE.values()),
        "all": len(CATALOGUE),
        "missed": len(MISSED),
        "explored": len(EXPLORED),
        "found": len(CATALOGUE) - len(MISSED) + len(EXPLORED),
        "unfound": len(MISSED) - len(EXPLORED),
        "hunts": "in one hunt" if most == 1 else f"medians of {most} hunts",
    }
    return "\n".join(
        [
            _INTRODUCTION.format_map(counts),
            _HEAD,
            *(_row(mutant, steps, hunted, not_live) for mutant in CATALOGUE.values()),
            "",
            _MISSED.format_map(counts),
            *(f"| {name} | {why} | {EXPLORED.get(name, '')} |" for name, why in MISSED.items()),
            "",
            _SIMULATED,
            *_simulated(not_live),
            "",
            _ELSEWHERE,
            *(f"| {number} | {reason} |" for number, reason in ELSEWHERE.items()),
            "",
        ]
    )


def _row(
    mutant: Mutant,
    steps: Mapping[str, int],
    hunted: Mapping[str, Hunted],
    not_live: Mapping[str, str],
) -> str:
    name, hunt = mutant.name, hunted.get(mutant.name)
    shrunk = f"[{steps[name]}](../tests/zoo/shrunk/{name}.json)" if name in steps else ""
    cells = (
        f"[{name}](../tests/zoo/transcripts/{name}.txt)",
        ", ".join(mutant.ids),
        mutant.summary,
        mutant.docstring_part("Seen"),
        ", ".join(need.value for need in mutant.needs) or "nothing",
        f"{mutant.nodes_min}",
        ", ".join(mutant.revealed_by),
        "not hunted" if hunt is None else f"{hunt}",
        "" if hunt is None else "; ".join(hunt.found[:1]),
        "no" if name in not_live else "yes",
        shrunk,
    )
    return f"| {' | '.join(cells)} |"


def _simulated(not_live: Mapping[str, str]) -> Iterator[str]:
    for why in dict.fromkeys(not_live.values()):
        yield f"| {why} | {', '.join(name for name, reason in not_live.items() if reason == why)} |"
