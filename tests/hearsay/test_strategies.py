"""Hypothesis generates schedules for ``hearsay.run``, and shrinks those that fail."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from hypothesis import Phase, assume, event, find, given, settings
from hypothesis import strategies as st

import hearsay
from hearsay.nemesis.faults.fault import kind_of
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import Leader
from hearsay.nemesis.kinds.supported import catalogue_of
from hearsay.nemesis.schedules.schedule import Schedule, check_against_cluster
from hearsay.planning.system_file import load_system
from hearsay.strategies import schedules
from tests.fake_system import node_names
from tests.processes import ROOT

SIMULATED: dict[str, Any] = {"simulated": True, "faults": "all", "nodes": 3, "time": 10}
OWN_SYSTEM = str(ROOT / "examples" / "faults.py")
PHASES = (Phase.generate, Phase.shrink)
FOUND = settings(derandomize=True, database=None, max_examples=200, phases=PHASES)


@pytest.mark.deep
@settings(max_examples=max(2, settings().max_examples // 30), phases=PHASES)
@given(data=st.data(), nodes=st.sampled_from((3, 5)), seed=st.integers(0, 2**32))
def test_no_schedule_breaks_the_built_in_cluster(
    pytestconfig: pytest.Config, data: st.DataObject, nodes: int, seed: int
) -> None:
    """``nox -s schedules`` runs this with 100 new examples."""
    options: dict[str, Any] = SIMULATED | {"nodes": nodes}
    store = pytestconfig.rootpath / pytestconfig.getoption("--hearsay-store")
    run = hearsay.run(schedule=data.draw(schedules(**options)), seed=seed, store=store, **options)
    event(run.word)
    assume(run.word != "inconclusive")
    assert run


@pytest.mark.soak
def test_a_planted_bug_is_found_and_shrunk_to_one_kill(tmp_path: Path) -> None:
    options: dict[str, Any] = SIMULATED | {"workload": "register", "time": 4, "store": tmp_path}
    options["seed"] = 2  # With some seeds, nodes also crash without a planned fault.

    def fails(schedule: Schedule) -> bool:
        # An audit would notice the bug without any fault.
        result = hearsay.run(schedule=schedule, bug="nothing-on-disk", **options)
        return any(anomaly.kind == "terms never go back" for anomaly in result.anomalies)

    smallest = find(schedules(simulated=True, faults="all", time=4), fails, settings=FOUND)
    (step,) = smallest.steps[:-1]
    assert (step.fault, step.at_ns, step.duration_ns) == (Kill(Leader()), 500_000_000, 0)
    assert hearsay.run(schedule=smallest, **options)


@pytest.mark.deep
@pytest.mark.parametrize(("system", "nodes"), [("gossip-raft", 5), (OWN_SYSTEM, 1)])
@given(data=st.data())
def test_a_schedule_fits_its_system_and_ends_before_the_run(
    system: str, nodes: int, data: st.DataObject
) -> None:
    schedule = data.draw(schedules(system, faults="all", nodes=nodes, time="20s"))
    catalogue_of(load_system(system)).check(schedule)
    check_against_cluster(schedule, node_names(nodes))
    assert schedule.steps[-1].at_ns < 20e9


@pytest.mark.deep
def test_a_system_gets_its_own_faults_and_only_the_kinds_that_were_named() -> None:
    def kinds_in(schedule: Schedule) -> set[str]:
        kinds = {kind_of(step.fault) for step in schedule.fault_steps}
        assert kinds <= {"pause", "compact"}
        return kinds

    strategy = schedules(OWN_SYSTEM, faults="pause,compact")
    find(strategy, lambda schedule: len(kinds_in(schedule)) == 2, settings=FOUND)


def test_any_fault_shrinks_to_a_kill_if_that_suffices() -> None:
    strategy = schedules(simulated=True, faults="all")
    smallest = find(strategy, lambda schedule: len(schedule.steps) > 1, settings=FOUND)
    assert [type(step.fault) for step in smallest.steps[:-1]] == [Kill]


@pytest.mark.parametrize(
    ("faults", "problem"),
    [("plague", "plague"), ("connections:split", "have no bytes"), ("none", "at least one kind")],
)
def test_faults_that_cannot_be_chosen_are_refused(faults: str, problem: str) -> None:
    with pytest.raises(hearsay.BadInput, match=f"--faults.*{problem}"):
        schedules(simulated=True, faults=faults)
