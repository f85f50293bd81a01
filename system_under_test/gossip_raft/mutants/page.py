"""Write docs/zoo.md, the page about the bug zoo, from the catalogue."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from hearsay.system_under_test.gossip_raft.mutants.catalogue import (
    CATALOGUE,
    ELSEWHERE,
    EXPLORED,
    MISSED,
)
from hearsay.system_under_test.gossip_raft.mutants.mutant import Mutant

_INTRODUCTION = """\
# The bug zoo

<!-- Made from the catalogue: pytest --rewrite tests/system_under_test/gossip_raft/mutants -->

The zoo has {all} nodes with a deliberate bug, called [mutants](glossary.md#mutant). They prove that
Hearsay would notice such bugs. `hearsay run --bug NAME` switches one on.

Each bug overrides one rule of the correct node (`core/rules.py`), or wraps the storage between a
node and its disk. The correct node has no switches. Each bug also has a
[directed schedule](directed.md): a short story that shows the bug, and in which correct nodes do
nothing wrong. In the table, the name of each bug links to its schedule.

A *hunt* makes random runs with one bug switched on, until a run catches the bug or time runs out.

| column | meaning |
|---|---|
| catalogue | the bug's numbers in our collection of known bugs; the letter gives the origin: \
S = the original implementation of gossip-Raft, M = pulling and gossip, R = Raft in general, \
N = real systems since 2023 |
| seen | the system, issue or study in which the bug was seen, if we know of one |
| needs | the conditions that trigger the bug |
| nodes | the cluster size needed to show the bug |
| revealed by | what its directed schedule violates: invariants of the traces (`checker/raft`), \
`linearizability` of what clients saw, an `in-node assertion` with which a node stops itself, or \
a `claim` in the schedule, such as "there is a leader" |
| random | the runs and CPU time needed to catch the bug ({hunts} of at most 60 s); "no" if most \
hunts missed it |
| by | the checker that found it first in random runs |
| live | whether `hearsay zoo --live` looks for it in clusters of real processes |
| steps | faults and operations in the smallest simulated run that shows it (`mutants/shrunk/`) |

Random runs found {random} of {all} bugs (`hearsay zoo`, 2026-11-28), and the directed schedules
show all {all}. Three out of four random runs are adapted to the conditions that the bug needs
([exploration](exploration.md#hunting-a-certain-bug)); the fourth is not.
A failing run counts only if the same run is valid with correct nodes. If two hunts miss a bug, the
third is skipped. The bugs N01 to N18 were hunted once each, for 10 s (2026-12-22).

A later check (`hearsay zoo --hunts 1`, 2026-12-25) found the same bugs, except `index-only-vote`,
which `hearsay zoo index-only-vote` then caught in two of three hunts.

We also tried 37 bugs in live clusters, with one run of 10 s each (`--hunts 1`, 2026-11-28). These
runs caught 22 bugs and raised no false alarms. The other bugs need races or lost writes, which
occur in few runs.
"""

_HEAD = (
    "| bug | catalogue | what the wrong node does | seen | needs | nodes | revealed by | random"
    " | by | live | steps |\n|---|---|---|---|---|---|---|---|---|---|---|"
)

_MISSED = """\
## Missed by random runs

`hearsay explore --bug NAME` finds {explored} of these {missed} by trying [every schedule of a small
cluster](exhaustive.md). So the default budgets find {found} of {all} bugs;
the other {unfound} need a directed schedule.

| bug | why random runs miss it | steps in the schedule that `hearsay explore` finds |
|---|---|---|"""

_SIMULATED = """\
## Not looked for live

| why | bugs |
|---|---|"""

_ELSEWHERE = """\
## Not bugs of a node

| catalogue | why not, and what catches it instead |
|---|---|"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Hunted:
    """The result of ``hunts`` random hunts for one bug, of which ``caught`` found it.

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
    """Return the page as Markdown, with a table of the bugs and one of what is caught elsewhere.

    Args:
        steps: The number of steps in the shrunk run of each bug that has one.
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
        "hunts": "one hunt" if most == 1 else f"the median of {most} hunts",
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
    shrunk = (
        f"[{steps[name]}](../system_under_test/gossip_raft/mutants/shrunk/{name}.json)"
        if name in steps
        else ""
    )
    cells = (
        f"[{name}](../system_under_test/gossip_raft/mutants/transcripts/{name}.txt)",
        ", ".join(mutant.ids),
        mutant.summary,
        mutant.told("Seen"),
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
