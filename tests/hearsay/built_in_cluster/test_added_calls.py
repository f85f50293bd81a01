"""A call that a user adds to the built-in cluster works wherever a stock call does."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

from hearsay import read_regression
from hearsay.base.units import Nanos
from hearsay.built_in_cluster.adapter.requests import outcome_of
from hearsay.built_in_cluster.diagnosis.routes import writes_of
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.in_memory import InMemory
from hearsay.histories.calls.call import Call, Indeterminate, Ok, Remove, StoredCall, Write
from hearsay.histories.history import History
from hearsay.histories.op import Op, ProcessId
from hearsay.store.store import RunStore
from hearsay.system_under_test.gossip_raft.core.types import Executed, Refused
from hearsay.worlds.make_run import make_run
from tests.commands import hearsay_here
from tests.hearsay.built_in_cluster import added_calls
from tests.hearsay.built_in_cluster.adapter.test_requests import results, values
from tests.hearsay.built_in_cluster.added_calls import GetPair, SwapPairs, add_calls

SWAP = SwapPairs((("a", 1), ("b", 2)), {})


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a folder with the user's workload, and a simulated run of it that has failed."""
    add_calls(monkeypatch)
    folder = tmp_path / "project"
    folder.mkdir()
    monkeypatch.chdir(folder)
    shutil.copy(added_calls.__file__, "pairs.py")
    workload = {"workload": "pairs", "workload_place": f"{folder}/pairs.py:Pairs"}
    plan = sample_plan(0, workload | {"bug": "stale-read", "nodes": 3, "time_s": 2.0, "faults": ()})
    assert "linearizable" in make_run(RunStore(folder / "runs"), InMemory(), plan).signatures[0]
    return folder


def test_the_answer_has_the_values_of_all_commands_or_keys() -> None:
    assert outcome_of(GetPair(), values(1, None)) == Ok(1, None)
    assert outcome_of(SWAP, results(Executed((7,)), Executed((8,)))) == Ok(7, 8)
    # The first command has taken effect, so the call has neither failed nor succeeded.
    assert isinstance(outcome_of(SWAP, results(Executed((7,)), Refused("no"))), Indeterminate)
    assert isinstance(outcome_of(Write("a", 1), values(1)), Indeterminate)


@pytest.mark.parametrize(
    ("call", "is_write"),
    [
        (StoredCall("swap-pairs", {"pairs": (), "labels": None}), True),
        (StoredCall("get-pair", {}, read_only=True), False),
        (StoredCall("get-pair-through-log", {}, read_only=True), True),
        (StoredCall("gone-with-its-branch", {}), True),
        (StoredCall("gone-with-its-branch", {}, read_only=True), False),
        (Remove("s", 1), True),
    ],
)
def test_a_stored_call_is_numbered_if_it_went_through_the_log(
    monkeypatch: pytest.MonkeyPatch, *, call: Call, is_write: bool
) -> None:
    add_calls(monkeypatch)
    times = {"invoked": Nanos(0), "completed": Nanos(1)}
    op = Op(index=0, process=ProcessId(4), call=call, outcome=Ok(), **times)  # type: ignore[arg-type]
    assert writes_of(History(ops=(op,)), "pairs") == ({("p4", 1): 0} if is_write else {})


@pytest.mark.deep
def test_the_run_is_shown_exported_and_replayed(project: Path) -> None:
    log = hearsay_here("log", cwd=project)
    assert (log.returncode, "swap-pairs" in log.stdout) == (0, True), log
    for to in ("perfetto", "edn", "csv", "dot"):
        exported = hearsay_here("export", "--to", to, "--out", "-", cwd=project)
        assert "swap-pairs" in exported.stdout, exported
    assert hearsay_here("export", "--to", "shiviz", cwd=project).returncode == 0
    assert "is identical" in hearsay_here("replay", cwd=project).stdout


@pytest.mark.deep
def test_the_run_is_shrunk_to_a_test_that_works_in_another_checkout(project: Path) -> None:
    shrunk = hearsay_here("shrink", "--runs", "12", "--budget", "4s", cwd=project)
    assert (shrunk.returncode, "swap-pairs" in shrunk.stdout) == (1, True), shrunk
    checkout = project.with_name("checkout")
    (checkout / "tests").mkdir(parents=True)
    shutil.copy(project / "runs/latest/shrunk.json", checkout / "tests")
    assert "is identical" in hearsay_here("replay", cwd=project).stdout

    shutil.move(project / "pairs.py", checkout)
    regression = replace(read_regression(checkout / "tests/shrunk.json"), seeds=1)
    assert regression.fails()
    regression.assert_fixed(checkout / "runs")
