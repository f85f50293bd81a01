"""Tests of how the seed of the next live run is chosen: in order, or guided by earlier runs."""

from __future__ import annotations

from typing import Any

import pytest

from hearsay.driver.planning import plan_faults
from hearsay.errors import BadInput
from hearsay.histories.cluster.trace import RoleChanged
from hearsay.histories.history import FaultWindow
from hearsay.histories.op import SECOND, Nanos
from hearsay.lab.exploration.live_explorers import LiveExplorer, live_explorer
from hearsay.nemesis.fault import kind_of
from hearsay.runs.options import RunOptions

FIRST = RunOptions(seed=7, faults=("kill", "pause"), time_s=10)  # 10 s fit one fault.
ELECTION = {
    "n0": [
        RoleChanged(at=4 * SECOND, role="candidate", term=1),
        RoleChanged(at=5 * SECOND, role="leader", term=1),
    ]
}


def window(kind: str, *, began_s: int, effect: bool = True) -> FaultWindow:
    began, ended = Nanos(began_s * SECOND), Nanos((began_s + 2) * SECOND)
    return FaultWindow(
        kind=kind, nodes=("n0",), detail="", began=began, ended=ended, evidence="", effect=effect
    )


def next_kinds(explorer: LiveExplorer) -> set[str]:
    return {kind_of(plan_faults(explorer.next_run()).steps[0].fault) for _ in range(6)}


def test_blind_choice_takes_consecutive_seeds_whatever_it_saw() -> None:
    explorer = live_explorer("random", FIRST)
    explorer.learn(ELECTION, (), [window("kill", began_s=3)])
    assert [explorer.next_run().seed for _ in range(3)] == [7, 8, 9]
    assert next_kinds(explorer) == {"kill", "pause"}


@pytest.mark.parametrize(("fruitful", "other"), [("kill", "pause"), ("pause", "kill")])
@pytest.mark.parametrize("barren", [{"began_s": 7}, {"began_s": 3, "effect": False}])
def test_untried_faults_come_first_and_then_those_that_led_to_states(
    fruitful: str, other: str, barren: dict[str, Any]
) -> None:
    explorer = live_explorer("coverage", FIRST)
    assert explorer.next_run() == FIRST
    explorer.learn(ELECTION, (), [window(fruitful, began_s=3)])
    assert next_kinds(explorer) == {other}
    explorer.learn(ELECTION, (), [window(other, **barren)])
    assert next_kinds(explorer) == {fruitful}


@pytest.mark.parametrize(
    ("name", "options", "message"),
    [
        ("pct", {}, "coverage"),
        ("coverage", {"system": "etcd"}, "omit --system"),
        ("coverage", {"schedule": "faults.toml"}, "omit --schedule"),
    ],
)
def test_an_explorer_that_cannot_work_is_refused(
    name: str, options: dict[str, Any], message: str
) -> None:
    with pytest.raises(BadInput, match=f"--explore: .*{message}"):
        live_explorer(name, RunOptions(seed=1, **options))
