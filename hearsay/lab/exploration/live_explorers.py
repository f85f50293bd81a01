"""Choose the seed, and so the faults, of the next live run: in sequence, or by coverage.

A live run takes seconds, but drawing its schedule takes milliseconds. So ``LiveCoverage`` draws the
schedules of many seeds, and picks the most promising seed. The run is an ordinary one, which
``--seed`` repeats.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from statistics import fmean
from typing import Final

from msgspec.structs import replace

from hearsay.checker.raft.coverage import states_over_time
from hearsay.driver.planning import plan_faults
from hearsay.errors import BadInput
from hearsay.histories.cluster.event import Event
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.history import FaultWindow
from hearsay.histories.op import SECOND
from hearsay.limits import not_one_of
from hearsay.nemesis.fault import kind_of
from hearsay.runs.options import RunOptions

_CANDIDATES: Final = 32
_AFTERMATH_NS: Final = SECOND
"""The time after a fault's end during which abstract states still count as reached by that fault.

Many bugs show only while the cluster recovers.
"""


class LiveExplorer:
    """Chooses the runs of ``--repeat``: the same options each time, with consecutive seeds."""

    def __init__(self, first: RunOptions) -> None:
        self._unused = first

    def next_run(self) -> RunOptions:
        """Return the options of the next run; only the seed differs from run to run."""
        chosen = self._unused
        self._unused = replace(chosen, seed=chosen.seed + 1)
        return chosen

    def learn(
        self,
        traces: Mapping[str, Sequence[NodeEvent]],
        events: Sequence[Event],
        faults: Sequence[FaultWindow],
    ) -> None:
        """Learn from the traces, the journal and the faults of a finished run."""


class LiveCoverage(LiveExplorer):
    """Prefers kinds of faults that led to rare abstract states, and kinds that were never tried."""

    def __init__(self, first: RunOptions) -> None:
        super().__init__(first)
        self._visits: Counter[int] = Counter()
        self._reached: dict[str, list[set[int]]] = {}
        """Maps a kind of fault to the abstract states that it led to, as one set per run."""

    def next_run(self) -> RunOptions:
        draw = super().next_run
        if not self._reached:
            return draw()
        # Score each kind of fault by the states that it led to; rare states count more.
        worth = {
            kind: fmean(sum(1 / (1 + self._visits[state]) for state in states) for states in runs)
            for kind, runs in self._reached.items()
        }
        # An untried kind is assumed to reach as many states as others do, all of them new.
        untried = fmean(len(states) for runs in self._reached.values() for states in runs)

        def promise(options: RunOptions) -> float:
            kinds = dict.fromkeys(kind_of(step.fault) for step in plan_faults(options).steps[:-1])
            return sum(worth.get(kind, untried) for kind in kinds)

        return max((draw() for _ in range(_CANDIDATES)), key=promise)

    def learn(
        self,
        traces: Mapping[str, Sequence[NodeEvent]],
        events: Sequence[Event],
        faults: Sequence[FaultWindow],
    ) -> None:
        timeline = list(states_over_time(traces, events)) if traces else []
        self._visits.update({state for _, state in timeline})
        reached: dict[str, set[int]] = {fault.kind: set() for fault in faults}
        for fault in faults:
            if fault.effect is not False:
                until = fault.ended + _AFTERMATH_NS
                reached[fault.kind] |= {s for at, s in timeline if fault.began <= at <= until}
        for kind, states in reached.items():
            self._reached.setdefault(kind, []).append(states)


LIVE_EXPLORERS: Final = {"random": LiveExplorer, "coverage": LiveCoverage}


def live_explorer(name: str, first: RunOptions) -> LiveExplorer:
    """Return the strategy that chooses seeds for repeated live runs, by its ``--explore`` name.

    ``first`` holds the options that all runs share, and the seed to start from.

    Raises:
        BadInput: The name is unknown, or it is "coverage" and the options set a system or a
            schedule.
    """
    if name not in LIVE_EXPLORERS:
        raise BadInput(f"--explore: {not_one_of(name, LIVE_EXPLORERS)}")
    if name == "coverage" and first.system is not None:
        raise BadInput("--explore: coverage needs the traces of the built-in nodes; omit --system")
    if name == "coverage" and first.schedule is not None:
        raise BadInput("--explore: coverage chooses the faults itself; omit --schedule")
    return LIVE_EXPLORERS[name](first)
