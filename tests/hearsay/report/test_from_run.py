"""Tests of writing a stored run's report; a failure to write it never changes the verdict."""

from __future__ import annotations

import errno
from pathlib import Path
from unittest.mock import Mock

import pytest

from hearsay.analysis.stored_run import Analysis, analyze
from hearsay.built_in_cluster.diagnosis import inspector
from hearsay.built_in_cluster.diagnosis.inspector import CAPTURED_REMARK
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.report import writing
from hearsay.report.writing import messages_of, store_verdict
from hearsay.store.store import RunDirectory, RunStore
from tests.commands import hearsay_here
from tests.hearsay.stored import store_run

PLAN = sample_plan(14, {"workload": "register", "nodes": 3, "time_s": 6.0})


@pytest.fixture(scope="module")
def stored(tmp_path_factory: pytest.TempPathFactory) -> tuple[RunStore, RunDirectory, Analysis]:
    store = RunStore(tmp_path_factory.mktemp("runs"))
    run = store_run(store.root, simulate(PLAN))
    return store, run, analyze(run, Budget())


@pytest.mark.cpu_allowance(2)
def test_a_simulated_run_is_asked_again_for_its_messages(
    stored: tuple[RunStore, RunDirectory, Analysis],
) -> None:
    analysis = analyze(stored[1], Budget())
    messages, routes = messages_of(analysis), analysis.inspector.routes()
    assert messages.remark.startswith(CAPTURED_REMARK)
    assert "gossip" in {arrow.kind for arrow in messages.arrows}, "which traces do not tell"
    assert any("answered" in trail for trail in routes.values())


@pytest.mark.deep
def test_where_other_code_simulated_it_traces_show_what_they_can(
    stored: tuple[RunStore, RunDirectory, Analysis], monkeypatch: pytest.MonkeyPatch
) -> None:
    analysis = analyze(stored[1], Budget())
    other = sample_plan(12, {"workload": "register", "nodes": 3, "time_s": 6.0})
    monkeypatch.setattr(inspector, "read_plan", lambda _: other)
    messages, routes = messages_of(analysis), analysis.inspector.routes()
    assert messages.remark.startswith("The messages cannot be made again")
    assert {"client", "entries"} <= {arrow.kind for arrow in messages.arrows}
    assert "gossip" not in {arrow.kind for arrow in messages.arrows}
    assert any("acknowledged by" in trail for trail in routes.values())


def test_a_report_without_messages_is_a_report(
    stored: tuple[RunStore, RunDirectory, Analysis], monkeypatch: pytest.MonkeyPatch
) -> None:
    store, run, analysis = stored
    monkeypatch.setattr(
        inspector, "capture", Mock(side_effect=RuntimeError("nobody listens today"))
    )
    assert store_verdict(store, run, analysis).report_error == ""
    assert "nobody listens today" in run.report.read_text(encoding="utf-8")


@pytest.mark.deep
def test_a_report_that_cannot_be_written_leaves_the_verdict(
    stored: tuple[RunStore, RunDirectory, Analysis], monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(path: Path, _: bytes) -> None:
        raise OSError(28, "No space left on device", str(path))

    store, run, analysis = stored
    run.verdict.unlink(missing_ok=True)
    monkeypatch.setattr(writing, "write_atomically", full)
    done = store_verdict(store, run, analysis)
    assert "No space left on device" in done.report_error
    assert run.read_verdict() == done.analysis.verdict


@pytest.mark.deep
def test_a_run_in_a_read_only_store_gets_its_verdict(
    stored: tuple[RunStore, RunDirectory, Analysis], monkeypatch: pytest.MonkeyPatch
) -> None:
    def read_only(path: Path, *_: object) -> None:
        raise OSError(errno.EROFS, "Read-only file system", str(path))

    _, run, _ = stored
    monkeypatch.setattr(writing, "write_verdicts", read_only)
    done = hearsay_here("check", run.path)
    assert done.returncode == 0, done
    assert "Valid: " in done.stdout
    assert f"not saved: {run.verdict}: Read-only file system" in done.stdout
