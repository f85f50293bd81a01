"""The command ``log`` starts its output at the failure, if the run has one."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict
from hearsay.cli.inspecting.log import LogSelection, show_log
from hearsay.cli.inspecting.time_window import AROUND_FAILURE_HINT, Window, window_around
from hearsay.histories.cluster.event import Completed, Invoked
from hearsay.histories.journal.journal import JournalWriter
from hearsay.histories.op import FOREVER
from hearsay.histories.text.notation_parser import parse_history
from hearsay.options.options import RunOptions
from hearsay.store.store import RunDirectory
from tests.checker.verdicts.verdicts import valid
from tests.commands import hearsay_here
from tests.hearsay.store.test_index import stored

HISTORY = parse_history(
    "0: write x 1                [0.000 s, 0.001 s]\n"
    "0: write x 2                [0.002 s, 0.003 s]\n"
    "2: write y 7: unknown (lost) [0.004 s, ?]\n"
    "1: read x -> 1              [0.500 s, 0.501 s]\n"
    "1: read x -> 2              [0.900 s, 0.901 s]"
)
STALE = Anomaly(kind="nonlinearizable", source="s", evidence=(0, 1, 3), explanation="stale")
MS = 1_000_000


def run_with(root: Path, verdict: Verdict) -> RunDirectory:
    run = stored(root, RunOptions(seed=1), verdict)
    with JournalWriter(run.journal) as journal:
        for op in HISTORY.ops:
            ended = op.invoked if op.completed == FOREVER else op.completed
            journal.write(Invoked(time=op.invoked, op=op.index, process=op.process, call=op.call))
            journal.write(
                Completed(time=ended, op=op.index, process=op.process, outcome=op.outcome)
            )
    return run


def test_the_failure_reaches_from_the_first_operation_of_the_proof_to_the_last(
    tmp_path: Path,
) -> None:
    part = window_around("failure", 10.0, run_with(tmp_path, Invalid((STALE,))), HISTORY)
    assert part == Window(begin_ns=-10 * MS, end_ns=511 * MS, ops=frozenset((0, 1, 3)))
    assert [op.index for op in HISTORY.ops if part.includes(op)] == [0, 1, 2, 3]


def test_a_failure_of_nodes_has_a_time_but_no_operations(tmp_path: Path) -> None:
    died = replace(STALE, evidence=(), proof=None, at=700 * MS)
    part = window_around("failure", 250.0, run_with(tmp_path, Invalid((died,))), HISTORY)
    assert part == Window(begin_ns=450 * MS, end_ns=950 * MS, ops=frozenset())


def test_without_a_failure_everything_is_shown(tmp_path: Path) -> None:
    message = hearsay_here("log", run_with(tmp_path, valid()).path).stdout
    assert message.count(" begins: ") == len(HISTORY.ops)
    assert AROUND_FAILURE_HINT not in message


def test_a_failed_run_shows_the_failing_key_and_marks_the_proof(tmp_path: Path) -> None:
    message = hearsay_here("log", run_with(tmp_path, Invalid((STALE,))).path).stdout
    title, *lines, violation, note = message.splitlines()
    assert violation.split()[:4] == ["*", "0.501000", "s", "violation"]
    assert title == "What happened on x from 0.000 s to 0.501 s (* marks the proof):"
    assert [(line[0], line.split()[6]) for line in lines] == [("*", "0:"), ("*", "1:"), ("*", "3:")]
    assert note == AROUND_FAILURE_HINT


@pytest.mark.parametrize(
    ("wanted", "operations"),
    [
        (LogSelection(), 5),
        (LogSelection(around="failure"), 4),
        (LogSelection(around="4", within_ms=1), 1),
    ],
)
def test_options_select_the_operations_of_a_failed_run(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], wanted: LogSelection, operations: int
) -> None:
    run = run_with(tmp_path, Invalid((STALE,)))
    show_log(str(run.path), replace(wanted, sources=("operations",)), tmp_path, as_json=False)
    message = capsys.readouterr().out
    assert f"\n{operations} operation" in message


def test_options_that_select_nothing_print_no_table(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run = run_with(tmp_path, valid())
    show_log(
        str(run.path), LogSelection(end_s=-1, sources=("operations",)), tmp_path, as_json=False
    )
    assert capsys.readouterr().out == "No operation matches --until -1 (out of 5 operations).\n"


@pytest.mark.parametrize(
    ("option", "message"),
    [
        ("--outcome=ok", "No operation matches --outcome ok and --from 900 together"),
        ("--who=p0", "No line matches --from 900"),
    ],
)
def test_json_stays_empty_when_nothing_matches(tmp_path: Path, option: str, message: str) -> None:
    done = hearsay_here("log", run_with(tmp_path, valid()).path, option, "--from=900", "--json")
    assert (done.returncode, done.stdout) == (0, "")
    assert done.stderr.startswith(f"{message} (out of ")
