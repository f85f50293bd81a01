"""A campaign keeps a few runs of each sort that can make it inconclusive."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from hearsay.base.exit_codes import ExitCode
from hearsay.campaign.kept_runs import ALIKE_RUNS_KEPT_MAX, is_redundant
from hearsay.campaign.records import NO_EFFECT, TOLERATED, TaskResult
from hearsay.campaign.task import Task
from hearsay.checker.metrics.impact import Impact
from hearsay.histories.cluster.resources import Resource
from tests.commands import hearsay
from tests.hearsay.campaign.findings import task_result

TASKS = [Task.of(1, {"system": system}, live=True) for system in ("db.py", "other.py")]
MISSED_CLOCK = Impact(ineffective={"clock": 1})
NEVER_DUE = """
[[fault]]
at = "0 s"
lasts = "1 s"
kind = "kill"
target = "all"
when = {event = "file", glob = "no-such-file"}
"""


def missed(task: int = 0, verdict: str = NO_EFFECT, **fields: Any) -> TaskResult:
    return replace(task_result(task, verdict), **{"run": "r/1", "impact": MISSED_CLOCK} | fields)


def test_only_the_first_few_runs_without_an_effect_are_kept() -> None:
    enough = [missed()] * ALIKE_RUNS_KEPT_MAX
    assert not is_redundant(missed(), enough[1:], TASKS)
    assert not is_redundant(missed(), [missed(run=""), *enough[1:]], TASKS)
    assert is_redundant(missed(), enough, TASKS)


@pytest.mark.parametrize(
    "new",
    [
        pytest.param(missed(1), id="another system"),
        pytest.param(missed(impact=Impact(ineffective={"power": 1})), id="another fault"),
        pytest.param(missed(impact=Impact(bypassed={Resource.FILES: "mmap"})), id="a bypass"),
        pytest.param(missed(goals={"kill faults": False}), id="a goal"),
    ],
)
def test_a_run_that_shows_something_new_is_kept(new: TaskResult) -> None:
    assert not is_redundant(new, [missed()] * ALIKE_RUNS_KEPT_MAX, TASKS)


@pytest.mark.parametrize("verdict", ["invalid", "inconclusive", TOLERATED])
def test_other_runs_are_all_kept(verdict: str) -> None:
    run = missed(verdict=verdict)
    assert not is_redundant(run, [run] * ALIKE_RUNS_KEPT_MAX, TASKS)


@pytest.mark.full
def test_a_campaign_that_is_inconclusive_names_a_run_that_it_has_kept(tmp_path: Path) -> None:
    schedule = tmp_path / "late.toml"
    schedule.write_text(NEVER_DUE)
    options = ("--workload", "register", "--nodes", "3", "--time", "6", "--seeds", "0..3")
    done = hearsay("simulate", *options, "--schedule", schedule, "--jobs", "1", cwd=tmp_path)
    assert done.returncode == ExitCode.INCONCLUSIVE, done
    kept = [path.parent for path in tmp_path.glob("runs/register/*/report.html")]
    assert len(kept) == ALIKE_RUNS_KEPT_MAX
    assert any(f"register/{run.name}" in done.stdout for run in kept), done
