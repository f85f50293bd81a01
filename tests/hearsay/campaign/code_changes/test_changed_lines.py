"""A campaign lists the changed lines of the cluster that did not run."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from hearsay.base.errors import BadInput
from hearsay.built_in_cluster.simulated.exploration.systematic_runs import pairs
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.campaign.code_changes.changed_lines import CLUSTER, ChangedLines, changed_lines
from hearsay.campaign.code_changes.line_tracker import LineTracker, summarize_lines
from hearsay.campaign.coordinator import Coordinator
from hearsay.campaign.opening import open_campaign
from hearsay.campaign.spec import read_spec
from hearsay.campaign.summary.wording import overview_lines
from hearsay.campaign.workers.jobs import RunJob
from hearsay.system_under_test.programs.processes.line_coverage import Line, measuring
from tests.hearsay.campaign.findings import task, task_result
from tests.hearsay.campaign.summary.test_summary import summary
from tests.hearsay.campaign.test_coordinator import TEXT, Nobody, PretendingWorkers
from tests.processes import ROOT, TIMEOUT_S
from tests.skips import require_program

SOURCE = '''\
"""A module."""
def greet(name):
    """A docstring."""
    return print(
        # A comment.
        "first"
        "second",
        name.upper(),
    )
'''


def lines(*numbers: int) -> frozenset[Line]:
    return frozenset(("/top/a.py", number) for number in numbers)


CHANGES = ChangedLines(
    checkout="/top", base="main", digest="", lines=lines(1, 2, 3, 4, 7), at_import=lines(1)
)


def git(folder: Path, *commands: str) -> None:
    require_program("git")
    for command in commands:
        argv = ["git", "-c", "user.name=a", "-c", "user.email=a@b", *command.split()]
        subprocess.run(argv, cwd=folder, check=True, capture_output=True)


def edit(checkout: Path, name: str, old: str, new: str) -> None:
    path = checkout / CLUSTER / name
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new, 1))


def found(checkout: Path, base: str | None = None) -> set[str]:
    changes = changed_lines(base, checkout)
    return {f"{Path(path).stem}:{number}" for path, number in changes.lines} if changes else set()


@pytest.fixture
def checkout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(
        "hearsay.campaign.code_changes.changed_lines._executed_at_import", lambda _: frozenset()
    )
    (tmp_path / CLUSTER / "simulation").mkdir(parents=True)
    for name in ("a", "b", "c", "d", "simulation/e"):
        (tmp_path / CLUSTER / f"{name}.py").write_text(SOURCE)
    git(tmp_path, "init -b main", "add .", "commit -m first", "switch -c work")
    return tmp_path


def test_committed_staged_unstaged_and_new_lines_count(checkout: Path) -> None:
    for name, command in (("a", "commit -am second"), ("b", "add ."), ("c", "status")):
        edit(checkout, f"{name}.py", "upper", "lower")
        git(checkout, command)
    edit(checkout, "simulation/e.py", "upper", "lower")
    (checkout / CLUSTER / "d.py").unlink()
    (checkout / CLUSTER / "new ü.py").write_text("\nnot Python at all\n")
    assert found(checkout) == {"a:8", "b:8", "c:8", "new ü:2"}
    assert found(checkout, "HEAD") == {"b:8", "c:8", "new ü:2"}
    assert not found(checkout, "none")


def test_only_code_counts_and_by_the_line_that_python_reports(checkout: Path) -> None:
    for word in ("module", "docstring", "comment"):
        edit(checkout, "a.py", word, "change")
    assert changed_lines(None, checkout) is None
    edit(checkout, "a.py", "second", "last")
    assert found(checkout) == {"a:6"}
    edit(checkout, "a.py", "    )\n", "    )\n    declared: int\n    unreachable()\n")
    assert found(checkout) == {"a:6", "a:11"}


def test_a_base_must_exist_only_if_it_is_named(checkout: Path) -> None:
    installed = checkout / "site-packages"
    shutil.copytree(checkout / CLUSTER, installed / CLUSTER)
    assert changed_lines(None, installed) is None
    for folder, base in ((installed, "main"), (checkout, "mian"), (checkout, "--octopus")):
        with pytest.raises(BadInput, match="is not in the git history"):
            changed_lines(base, folder)


def test_measuring_costs_less_than_a_fifth_of_the_runs() -> None:
    tracker, spent_s = LineTracker(CHANGES), 0.0
    for number in range(100):
        result = replace(task_result(number), seconds=1.0)
        if tracker.on_start(task(number, live=False)):
            result = replace(result, seconds=2.4, executed=frozenset())
        tracker.on_end(task(number, live=False), result)
        spent_s += result.seconds
    assert 0.8 < 100 / spent_s < 0.9


@pytest.mark.parametrize(
    "given",
    [
        {"deterministic": True},
        {"rate_hz": 900},
        {"system": "etcd"},
        {"settings": {"election_timeout_ms": "300"}},
    ],
)
def test_a_live_run_is_not_measured_if_that_could_only_harm(given: dict[str, Any]) -> None:
    live = task(0, live=True).with_options({"nodes": 3, "rate_hz": 50})
    runtime = replace(CHANGES, lines=frozenset({(f"/top/{CLUSTER}/runtime/a.py", 1)}))
    assert LineTracker(runtime).on_start(live)
    assert not LineTracker(CHANGES).on_start(live)
    assert not LineTracker(runtime).on_start(live.with_options(given))


@pytest.mark.parametrize(("digest", "wanted"), [("", lines(7)), ("edited", lines(2, 3, 4, 7))])
def test_a_resumed_campaign_looks_only_for_the_remaining_lines(
    tmp_path: Path, digest: str, wanted: frozenset[Line]
) -> None:
    (file := tmp_path / "small.toml").write_text(TEXT)
    with open_campaign(tmp_path, file, *read_spec(file), changes=CHANGES)[0] as directory:
        directory.append(replace(task_result(0), executed=lines(2, 3, 4)))
    changes, workers = replace(CHANGES, digest=digest), PretendingWorkers()
    directory, record = open_campaign(
        tmp_path, file, *read_spec(file), resume=True, changes=changes
    )
    with directory:
        Coordinator(directory, record, workers, Nobody()).run()
    assert {job.lines for job in workers.did if isinstance(job, RunJob) and job.lines} == {wanted}


@pytest.mark.parametrize(
    ("second", "ending"),
    [
        (None, "; 3 did not run in any measured run (1 of 2 runs):\n  a.py:3-4, 7"),
        (lines(3), "; 2 did not run in any run:\n  a.py:4, 7"),
        (lines(3, 4, 7), ", and all of them ran."),
    ],
)
def test_the_summary_says_what_was_measured(second: frozenset[Line] | None, ending: str) -> None:
    results = replace(task_result(0), executed=lines(2)), replace(task_result(1), executed=second)
    made = replace(summary(*results), changed_lines=summarize_lines(CHANGES, results))
    assert f"5 lines of the cluster changed since main{ending}" in "\n".join(overview_lines(made))


@pytest.mark.full
def test_measuring_does_not_change_a_simulated_run() -> None:
    executed: set[Line] = set()
    with measuring([str(ROOT / CLUSTER / "host.py")], executed):
        measured = simulate(pairs(0, {}))
    assert executed
    assert measured.traces == simulate(pairs(0, {})).traces


@pytest.mark.full
@pytest.mark.live
def test_a_campaign_sees_imports_simulated_runs_and_live_processes(tmp_path: Path) -> None:
    for path in (
        ROOT / "hearsay",
        *(path for path in (ROOT / "hearsay").iterdir() if path.is_symlink()),
    ):
        shutil.copytree(ROOT / path.name, tmp_path / path.name, symlinks=True)
    git(tmp_path, "init", f"add {CLUSTER}", "commit -m first")
    edit(tmp_path, "host.py", "\nclass Host", "\ndef unused():\n    return 1\nclass Host")
    for name, code in (
        ("host.py", "self._node = self._make_node"),
        ("runtime/__main__.py", "on_termination(stop)"),
        ("runtime/gateway/gateway.py", "service = GatewayService"),
    ):
        edit(tmp_path, name, code, f"str(); {code}")

    def missing(matrix: str) -> dict[str, int]:
        (tmp_path / "one.toml").write_text(
            f'canary = "none"\n[[matrix]]\nseeds = "1"\nfaults = "none"\ntime = 8\n{matrix}'
        )
        argv = [sys.executable, "-m", "hearsay", "campaign", "one.toml", "--base", "HEAD"]
        subprocess.run(argv, cwd=tmp_path, check=True, timeout=TIMEOUT_S)
        made = json.loads(max(tmp_path.glob("runs/campaigns/one/2*/summary.json")).read_text())
        return {
            Path(path).stem: len(lines) for path, lines in made["changed_lines"]["missing"].items()
        }

    assert missing('world = "simulated"') == {"host": 1, "__main__": 1, "gateway": 1}
    assert missing('world = "live"\nnodes = 1\nrate = 20\nset = "gateway=yes"') == {"host": 1}
