"""A stall quotes what the nodes logged when it began and ended; no output lacks a diagnosis."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from hearsay.analysis.diagnosis.diagnosed import lines_at_both_ends
from hearsay.analysis.node_logs import LogLine
from hearsay.base.units import Nanos
from hearsay.built_in_cluster.simulated.run import simulate
from tests.commands import hearsay_here
from tests.hearsay.stored import store_run
from tests.zoo.renewal import failing_plan


@pytest.mark.parametrize(
    ("times", "quoted"),
    [
        (range(100), [19, 20, 21, 69, 70, 71]),
        ([18, 22], [18, 22]),
        ([20] * 3 + [21] * 5, [20, 20, 20, 21, 21, 21]),
    ],
)
def test_the_lines_nearest_to_both_ends_are_quoted(times: list[int], quoted: list[int]) -> None:
    lines = [LogLine(at=Nanos(at), source="log", who="n0", text="PUT /k") for at in times]
    assert [line.at for line in lines_at_both_ends(lines, 20, 70)] == quoted


@pytest.mark.deep
def test_a_check_that_stores_nothing_has_the_same_diagnoses(tmp_path: Path) -> None:
    run = store_run(tmp_path, simulate(failing_plan("stale-read")))
    unsaved, saved = (
        json.loads(hearsay_here("check", run.path, "--json", *more).stdout)["checkers"]
        for more in ((), ("--report",))
    )
    assert any(checker.get("diagnoses") for checker in saved)
    assert unsaved == saved
