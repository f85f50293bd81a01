"""A run is the user's own as long as its record, and the files that it leads to, are the same."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.base.errors import BadInput
from hearsay.options.options import RunOptions
from hearsay.store import own_runs
from hearsay.store.project import resolve_for_looking
from hearsay.store.record import RunRecord
from hearsay.store.store import RunDirectory, RunStore


@pytest.fixture(autouse=True)
def _project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("project", "download"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "own_logs.py").touch()
    monkeypatch.chdir(tmp_path / "project")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


def make(inspector: str = "own_logs.py:Logs", seed: int = 1) -> RunDirectory:
    record = RunRecord(
        options=RunOptions(seed=seed, inspector=inspector),
        command="",
        arguments=(),
        started="",
        versions={},
        commit=None,
        clock_origin_ns=0,
    )
    return RunStore(Path("runs")).create(record)


def may_look(run: RunDirectory) -> bool:
    try:
        return resolve_for_looking(RunDirectory(run.path)).is_trusted
    except BadInput:
        return False


@pytest.mark.parametrize("inspector", ["own_logs.py:Logs", "own_logs:Logs"])
def test_a_run_may_move_but_its_code_may_not(
    inspector: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    run = RunStore(Path("../download/runs")).adopt(make(inspector))
    assert may_look(run)
    monkeypatch.chdir("../download")
    assert not may_look(run)


@pytest.mark.parametrize("state", ["/dev/null/state", "relative"])
def test_without_a_usable_home_runs_are_made_but_not_remembered(
    state: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", state)
    run = make()
    assert resolve_for_looking(run).is_trusted
    assert not may_look(run)
    assert may_look(make("hearsay.analysis.inspector:Inspector"))


@pytest.mark.parametrize(
    "inspector",
    ["hearsay.py:A", "hearsay.py.workloads[a]", "hearsay.a/b.py:c.workloads[d:e]", "\0.py"],
)
def test_a_file_cannot_pass_for_a_module_of_hearsay(
    inspector: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    run = make(inspector)
    monkeypatch.setenv("XDG_STATE_HOME", "/dev/null/state")
    assert not may_look(run)


def test_the_oldest_runs_are_forgotten(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(own_runs, "LIST_BYTES_MAX", 100)  # That is two lines.
    runs = [make(seed=seed) for seed in range(5)]
    assert list(map(may_look, runs)) == [False, False, True, True, True]
