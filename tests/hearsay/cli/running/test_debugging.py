"""From a failed simulated run to its step: ``hearsay replay --pdb`` and ``hearsay log``."""

from __future__ import annotations

import dataclasses
import io
import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from hearsay.base.units import SECOND
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.in_memory import InMemory
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.shrinking.simpler_plans import (
    calls_of,
    faults_of,
    with_faults,
    without_bug,
)
from hearsay.nemesis.faults.network import Isolate
from hearsay.nemesis.faults.target import Leader
from hearsay.options.options import RunOptions
from hearsay.store.provenance import new_record
from hearsay.store.store import RunStore
from hearsay.system_under_test.gossip_raft.core.state_machine import StateMachine
from hearsay.system_under_test.gossip_raft.core.types import InvariantViolation
from hearsay.system_under_test.gossip_raft.simulation.audits.auditor import Auditor
from hearsay.worlds.make_run import make_run
from hearsay.worlds.run_result import RunResult
from tests.commands import hearsay_here
from tests.hearsay.built_in_cluster.simulated.shrinking.test_regression import killed_leader
from tests.processes import ROOT
from tests.zoo.renewal import failing_plan


def stored(store: Path, plan: SimulatedPlan) -> RunResult:
    return make_run(RunStore(store), InMemory(), plan)


def debugged(store: Path, *commands: str) -> str:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("sys.stdin", io.StringIO("\n".join(commands) + "\n"))
        done = hearsay_here("replay", "--pdb", "--store", store)
    assert (done.returncode, done.stderr) == (1, ""), done
    return done.stdout


@pytest.mark.full
@pytest.mark.parametrize("has_audits", [True, False], ids=["an audit", "an invariant of traces"])
def test_the_debugger_and_the_log_point_at_the_wrong_commit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_audits: bool
) -> None:
    # Traces prove a commit wrong only if no majority ever gets the entry.
    plan = killed_leader()
    isolation = replace(faults_of(plan)[0], fault=Isolate(Leader()), duration_ns=5 * SECOND)
    plan = with_faults(plan, [replace(isolation, at_ns=calls_of(plan)[0].at_ns)])
    plan = dataclasses.replace(
        plan, options=replace(plan.options, bug="minority-commit", time_s=6.0)
    )
    if not has_audits:
        monkeypatch.setattr(Auditor, "run", lambda *_, **__: None)
    run = stored(tmp_path, plan)
    assert "--pdb" in str(run)
    (node,) = run.anomalies[0].nodes
    look = "p self.config.id, self.state.commit_index"
    shown = debugged(tmp_path, look, "return", look, "continue")
    indexes = re.findall(rf"\('{node}', (\d+)\)", shown)
    assert indexes == (["0", "1"] if has_audits else ["1", "2"])

    log = hearsay_here("log", "--store", tmp_path).stdout
    commit, step, *_, harm = re.findall(r"^\*.*", log, re.MULTILINE)
    assert "counted a majority" in commit
    assert re.search(" violation .* committed entry", step)
    assert re.search(" violation .* died by itself", harm)
    assert log.index("receives from") < log.index(harm) < log.rindex("receives from")


@pytest.mark.full
@pytest.mark.parametrize("error", [InvariantViolation("broken"), AssertionError()], ids=repr)
def test_the_debugger_stops_before_a_node_dies(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    def fail(*_: object) -> None:
        raise error

    plan = without_bug(failing_plan("minority-commit"))
    monkeypatch.setattr(StateMachine, "apply", fail)
    (node,) = stored(tmp_path, plan).anomalies[0].nodes
    assert f"('{node}', 1)" in debugged(tmp_path, "p self.config.id, entry.index", "quit")


@pytest.mark.full
def test_the_debugger_stops_before_a_wrong_answer(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    plan = failing_plan("stale-read")
    monkeypatch.setattr(Auditor, "run", lambda *_, **__: None)
    (node,) = stored(tmp_path, plan).anomalies[0].nodes
    assert f"('{node}', ReadKeys(" in debugged(tmp_path, "p self.config.id, message.body", "quit")


@pytest.mark.full
def test_a_run_without_a_violation_cannot_be_debugged(tmp_path: Path) -> None:
    assert "--pdb" not in str(stored(tmp_path, without_bug(failing_plan("stale-read"))))
    done = hearsay_here("replay", "--pdb", "--store", tmp_path)
    assert (done.returncode, "no step breaks a rule" in done.stderr) == (2, True), done


@pytest.mark.parametrize(
    ("options", "problem"), [((), "is a live run"), (("--until", "1"), "cannot be combined")]
)
def test_only_a_whole_simulated_run_can_be_debugged(
    tmp_path: Path, options: tuple[str, ...], problem: str
) -> None:
    RunStore(tmp_path).create(new_record(RunOptions(seed=1), "hearsay run", (), 17))
    done = hearsay_here("replay", "--pdb", *options, "--store", tmp_path)
    assert (done.returncode, problem in done.stderr) == (2, True), done


@pytest.mark.deep
def test_a_failed_audit_names_its_own_line(tmp_path: Path) -> None:
    stored(tmp_path, failing_plan("minority-commit"))
    text = hearsay_here("check", "latest", "--verbose", "--store", tmp_path).stdout
    ((file, line),) = re.findall(r"([\w/.-]+/audits/\w+\.py):(\d+)", text)
    assert "raise Broken" in (ROOT / file).read_text().splitlines()[int(line) - 1]


@pytest.mark.full
def test_the_log_loads_no_code_that_a_foreign_run_names(tmp_path: Path) -> None:
    run = stored(tmp_path, failing_plan("minority-commit")).directory
    assert run is not None
    (code := tmp_path / "foreign.py").write_text(f"open({str(tmp_path / 'loaded')!r}, 'w').close()")
    text = run.record.read_text()
    run.record.write_text(text.replace('"workload_place": null', f'"workload_place": "{code}:w"'))
    assert run.read_record().options.workload_place
    assert " violation " in hearsay_here("log", "--store", tmp_path).stdout
    assert not (tmp_path / "loaded").exists()


@pytest.mark.full
def test_a_transfer_is_dated_before_its_effect(tmp_path: Path) -> None:
    given = {"nodes": 3, "faults": ("membership:transfer",), "time_s": 8.0, "rate_hz": 1.0}
    transfer = stored(tmp_path, sample_plan(1, given)).history.effective_faults[0]
    period = ("--from", str(transfer.began / 1e9 - 1e-6), "--until", str(transfer.confirmed / 1e9))
    log = hearsay_here("log", *period, "--store", tmp_path).stdout
    assert log.index("begins: membership:transfer") < log.index("became candidate")
