"""The events that the nodes of any system write to their traces become part of a run's verdict."""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from msgspec import structs

import hearsay
from hearsay import Defaults, Invalid, Node, System
from hearsay.analysis.traces import NodeTraces, read_run_traces, read_trace_files
from hearsay.base.units import SECOND, Nanos
from hearsay.histories.cluster.event import FaultBegan, FaultEnded, JournalHeader, Note
from hearsay.histories.formats.traces import read_partial_trace
from hearsay.options.options import RunOptions
from hearsay.store.store import RunDirectory
from hearsay.system_under_test.nodes.nodes import record_restart
from tests.hearsay.store.test_store import record
from tests.processes import ROOT


def test_a_restart_is_marked_only_in_a_trace_that_is_used(tmp_path: Path) -> None:
    node = Node(name="n0", ports={}, directory=tmp_path / "n0")
    silent = replace(node, name="n1")
    node.trace.write_text('{"type": "committed", "index": 3}\n{"type": "comm')
    silent.trace.touch()
    record_restart(node)
    record_restart(silent)
    assert not silent.trace.read_text()
    trace = read_partial_trace(node.trace, "n0")
    assert [step.type for step in trace.steps] == ["committed", "booted"]


def traces_after(directory: Path, fault: str, n1_boots_at: int = 5) -> NodeTraces:
    """Return the traces of a run whose nodes are ready at time 10, and in which n1 had a fault."""
    run = RunDirectory(directory)
    run.nodes.mkdir()
    for node, at in (("n0", 5), ("n1", n1_boots_at)):
        (run.nodes / f"{node}.jsonl").write_text(f'{{"type": "booted", "at": {at}}}\n')
    journal = (
        Note(time=Nanos(10), text="", topic="main-phase"),
        FaultBegan(time=Nanos(20), fault=0, kind=fault, nodes=("n1",), detail=""),
        FaultEnded(time=Nanos(30), fault=0, evidence=""),
    )
    return read_run_traces(run, record(), journal)


@pytest.mark.parametrize(
    ("fault", "may_forget", "keeps_time"),
    [
        ("pause", False, True),
        ("power", False, True),
        ("membership:transfer", False, True),
        ("membership:remove", True, True),
        ("damage", True, True),
        ("clock:rate", False, False),
        ("a fault of the user", True, True),
    ],
)
def test_a_fault_explains_only_its_own_effects_on_its_own_node(
    tmp_path: Path, fault: str, *, may_forget: bool, keeps_time: bool
) -> None:
    traces = traces_after(tmp_path, fault)
    assert traces.may_lose_state == ({"n1"} if may_forget else set())
    assert traces.on_one_clock == ({"n0", "n1"} if keeps_time else {"n0"})


@pytest.mark.parametrize("boots_at", [-1, 11, 10**18])
def test_a_trace_that_does_not_begin_with_the_run_is_on_another_clock(
    tmp_path: Path, boots_at: int
) -> None:
    assert traces_after(tmp_path, "pause", boots_at).on_one_clock == {"n0"}


class Idle(hearsay.Client):
    def call(self, call: Any) -> Any:
        return hearsay.Ok(None) if isinstance(call, hearsay.Read) else hearsay.Failed("read only")

    def close(self) -> None:
        return


class Tracing(System):
    """Leads term 5, or ``again`` after a restart, commits 1 and 2, and leaves half a line."""

    defaults = Defaults(nodes=1)

    def __init__(self, again: int) -> None:
        self.again = again

    def command(self, node: Node) -> list[str]:
        term = self.again if node.starts else 5
        lines = (
            f'{{"type": "role_changed", "role": "leader", "term": {term}}}\n'
            '{"type": "committed", "index": 1}\n{"type": "committed", "index": 2}\n{"ty'
        )
        server = [sys.executable, ROOT / "examples" / "server.py", node.port(), node.directory]
        script = 'printf %s "$0" >> "$HEARSAY_TRACE"; exec "$@"'
        return ["sh", "-c", script, lines, *map(str, server)]

    def connect(self, node: Node) -> Idle:
        del node
        return Idle()


@pytest.mark.full
@pytest.mark.live
def test_a_term_that_a_restart_forgets_is_found_without_an_inspector(tmp_path: Path) -> None:
    run = hearsay.run(Tracing(again=1), faults="kill", time=2, seed=1, store=tmp_path)
    verdict = run.verdicts["raft"]
    assert isinstance(verdict, Invalid)
    assert [anomaly.kind for anomaly in verdict.anomalies] == ["terms never go back"]
    assert verdict.scope is not None
    assert "commit points never go back" in verdict.scope.checked

    assert run.path is not None
    RunDirectory(run.path).partial_traces()["n0"].write_text("")
    again = hearsay.check(run.path, store=tmp_path)
    assert "raft" not in again.verdicts
    assert any("changed or lost after the run" in warning for warning in again.warnings)


@pytest.mark.parametrize("boots_at", [0, 10])
def test_a_trace_that_begins_while_the_nodes_start_is_on_their_clock(
    tmp_path: Path, boots_at: int
) -> None:
    assert traces_after(tmp_path, "pause", boots_at).on_one_clock == {"n0", "n1"}


def write_trace(path: Path, *steps: Mapping[str, object]) -> Path:
    path.write_text("".join(json.dumps({"type": "booted", **step}) + "\n" for step in steps))
    return path


def test_times_are_put_on_the_clock_of_the_journal_unless_they_are_far_from_the_run(
    tmp_path: Path,
) -> None:
    run = RunDirectory(tmp_path)
    run.nodes.mkdir()
    write_trace(run.nodes / "n0.jsonl", *({"at": s * SECOND} for s in (400, 401, 1649, 1650)))
    wipe = FaultBegan(time=Nanos(50 * SECOND), fault=0, kind="damage", nodes=(), detail="")
    options = RunOptions(seed=1, nodes=3)
    of_run = structs.replace(record(), options=options, clock_origin_ns=1000 * SECOND)

    traces = read_run_traces(run, of_run, [JournalHeader(), wipe])
    assert [step.at for step in traces.steps["n0"]] == [None, -599 * SECOND, 649 * SECOND, None]
    assert traces.is_timed
    assert traces.reports_restarts
    assert traces.may_lose_state == {"n0", "n1", "n2"}, "a fault that names no node may hit all"
    assert traces.warnings == ("n1 and n2 wrote no trace",)


@pytest.mark.parametrize(
    ("step", "n1_boots_at", "is_one_clock"),
    [
        ({"type": "committed", "index": 1}, 20, True),
        ({"type": "committed", "index": 1}, 21, False),
        ({"type": "role_changed", "role": "leader", "term": 1}, 21, False),
        ({"type": "role_changed", "role": "candidate", "term": 1}, 21, True),
    ],
)
def test_files_are_on_one_clock_if_all_begin_before_a_step_that_takes_several_nodes(
    tmp_path: Path, step: dict[str, object], n1_boots_at: int, *, is_one_clock: bool
) -> None:
    n0 = write_trace(tmp_path / "n0", {"at": 15}, step | {"at": 20})
    n1 = write_trace(tmp_path / "n1", {"at": n1_boots_at})
    traces = read_trace_files({"n0": n0, "n1": n1})
    assert bool(traces.on_one_clock) == is_one_clock
    assert [step.at for step in traces.steps["n0"]] == [0, 5]
    assert traces.events()["n0"][-1].at == 5


def test_silent_voters_and_unknown_fields_are_each_mentioned_once(tmp_path: Path) -> None:
    voters = {"type": "membership_changed", "index": 0, "voters": ["n0", "n3"]}
    files = {
        "n0": write_trace(tmp_path / "n0", {"colour": 1}, voters),
        "n1": write_trace(tmp_path / "n1", {"colour": 1}),
        "n2": write_trace(tmp_path / "n2"),
    }
    traces = read_trace_files(files)
    assert not traces.is_timed
    assert traces.warnings == (
        f"{files['n0']}: line 1: the field 'colour' of booted is unknown, and was not used",
        "n2 and n3 wrote no trace",
    )
