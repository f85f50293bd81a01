"""Every workload against a correct cluster in memory, and against wrong ones.

Workloads come from the catalogue, so new ones are covered as well.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

import pytest

from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict, combine
from hearsay.options.options import RunOptions
from hearsay.workloads.catalogue import WORKLOADS
from tests.hearsay.memory_cluster import (
    Behaviour,
    Defect,
    checked_in_memory,
    draw_run,
    run_in_memory,
)
from tests.processes import python
from tests.tiers import deep_after, soak_after

OF_EVERY_RUN = frozenset({"answers", "liveness", "vacuity"})
"""The checkers that every run has; ignored here, as they need more calls than a short run makes."""


def long_run(workload: str) -> RunOptions:
    return RunOptions(seed=7, workload=workload, faults=(), time_s=3.0, rate_hz=100.0)


def short_run(workload: str, seed: int) -> RunOptions:
    return RunOptions(seed=seed, workload=workload, faults=(), time_s=0.5, rate_hz=100.0)


def by_workload(verdicts: Mapping[str, Verdict]) -> Verdict:
    """Return the verdict of the workload's own checkers."""
    return combine(verdict for name, verdict in verdicts.items() if name not in OF_EVERY_RUN)


@pytest.mark.parametrize("workload", deep_after(8, WORKLOADS))
def test_a_correct_cluster_is_checked_valid(workload: str) -> None:
    assert isinstance(combine(checked_in_memory(long_run(workload), Behaviour()).values()), Valid)


@pytest.mark.deep
@pytest.mark.parametrize("workload", WORKLOADS)
def test_no_correct_cluster_is_ever_blamed(workload: str, histories: int, first_seed: int) -> None:
    undecided = 0
    for seed in range(first_seed, first_seed + histories):
        options, behaviour = draw_run(workload, seed)
        verdicts = checked_in_memory(options, behaviour)
        verdict = combine(verdicts.values())
        assert not isinstance(verdict, Invalid), (seed, options, behaviour, verdict)
        undecided += isinstance(by_workload(verdicts), Inconclusive)
    # A minority of the runs is too short for a verdict.
    print(f"{workload}: {histories} runs, {undecided} inconclusive")
    assert undecided <= 5 + 0.4 * histories


def shows(defect: Defect, workload: str) -> bool:
    """Return whether the workload finds the defect in at least three of five short runs."""
    found: Counter[bool] = Counter()
    while 3 not in found.values():
        verdicts = checked_in_memory(short_run(workload, found.total()), Behaviour(defect=defect))
        found[isinstance(by_workload(verdicts), Invalid)] += 1
    return found[True] == 3


@pytest.mark.parametrize("workload", deep_after(8, WORKLOADS))
def test_a_simple_defect_shows_in_most_short_runs(workload: str) -> None:
    # This shows that the short runs above exercise the checkers enough to reveal false alarms.
    assert any(shows(defect, workload) for defect in Defect)


DEFAULT_RUNS = """
import sys
from hearsay.options.options import RunOptions
from tests.hearsay.memory_cluster import MS, Behaviour, Defect, checked_in_memory
for behaviour in Behaviour(), Behaviour(defect=Defect.LOSES, wrong=0.005, latency=100 * MS):
    checked_in_memory(RunOptions(seed=1, workload=sys.argv[1], faults=()), behaviour)
    assert "numba" not in sys.modules, behaviour
"""


@pytest.mark.full
@pytest.mark.parametrize("workload", soak_after(3, dict.fromkeys(["append", "wr", *WORKLOADS])))
def test_no_run_of_the_default_size_imports_numba(workload: str) -> None:
    python("-c", DEFAULT_RUNS, workload)


@pytest.mark.parametrize("workload", WORKLOADS)
def test_equal_seeds_make_equal_runs(workload: str) -> None:
    first, second = (run_in_memory(*draw_run(workload, seed=3)) for _ in range(2))
    assert first == second
