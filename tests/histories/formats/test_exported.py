"""The export of a run, read back, is checked as its journal is."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from msgspec import structs

from hearsay.analysis.checker_choice.check_spec import DEFAULT_CHECK_OPTIONS, check_spec_of
from hearsay.analysis.checks import run_checker
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid, Valid, Verdict, combine
from hearsay.cli.inspecting.export import export_target
from hearsay.histories.calls.call import Ok, observes
from hearsay.histories.cluster.event import Completed, Event, Invoked
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.parsed import ParsedHistory
from hearsay.histories.formats.read import read_header, read_history
from hearsay.histories.journal.journal import encode_event
from hearsay.workloads.catalogue import WORKLOADS
from tests.tiers import full_after


def run_of(name: str) -> list[Event]:
    given = {"workload": name, "faults": ("partition", "kill"), "nodes": 3, "time_s": 4.0}
    return list(simulate(sample_plan(7, given)).events)


def exported(events: list[Event], folder: Path) -> tuple[Path, Path]:
    """Write a journal and its export; return both paths."""
    journal, edn = folder / "journal.jsonl", folder / "history.edn"
    journal.write_bytes(b"".join(encode_event(event).rstrip() + b"\n" for event in events))
    export_target(str(journal), "edn", str(edn), folder)
    return journal, edn


def checked(path: Path) -> tuple[ParsedHistory, Verdict]:
    spec = check_spec_of(DEFAULT_CHECK_OPTIONS, read_header(path))
    reading = read_history(path, spec.codec)
    return reading, combine(
        run_checker(checker, reading.history, Budget()) for checker in spec.checkers
    )


@pytest.mark.deep
@pytest.mark.parametrize("name", full_after(8, sorted(WORKLOADS)))
def test_a_run_of_every_workload_is_read_back_whole(name: str, tmp_path: Path) -> None:
    journal, edn = exported(run_of(name), tmp_path)
    (again, verdict), run = checked(edn), read_history(journal, WORKLOADS[name].codec).history
    assert read_header(edn) == read_header(journal)
    assert isinstance(verdict, Valid)
    assert not again.left_out
    assert replace(again.history, ops=()) == replace(run, ops=())
    for op, original in zip(again.history.ops, run.ops, strict=True):
        # The name of a single store is not exported.
        call: Any = op.call
        call = call if call.key else structs.replace(call, key=original.call.key)
        assert structs.replace(op, call=call) == original


def corrupted(events: list[Event], how: str) -> list[Event]:
    """Return the journal with the later half of its observations wrong."""
    calls = {event.op: event.call for event in events if isinstance(event, Invoked)}
    for at, event in list(enumerate(events))[len(events) // 2 :]:
        if isinstance(event, Completed) and isinstance(event.outcome, Ok):
            values = event.outcome.values
            if observes(calls[event.op], event.outcome) and values:
                wrong = {"nil": None, "empty": (), "number": 10**6}[how]
                events[at] = structs.replace(event, outcome=Ok(wrong, *values[1:]))
    return events


@pytest.mark.deep
@pytest.mark.parametrize(
    ("name", "how"),
    [("register", "nil"), ("cas-register", "number"), ("counter", "number"), ("bank", "number"),
     ("set", "empty"), ("append", "empty")],
)  # fmt: skip
def test_an_invalid_run_stays_invalid(name: str, how: str, tmp_path: Path) -> None:
    for path in exported(corrupted(run_of(name), how), tmp_path):
        assert isinstance(checked(path)[1], Invalid), path


def test_the_export_says_what_jepsens_fields_lack(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    notation = tmp_path / "history.txt"
    notation.write_text("0: write x 1: ok [0, 1]\n")
    export_target(str(notation), "edn", "-", tmp_path)
    assert not capsys.readouterr().err
    notation.write_text("0: write x 1: ok [0, 1]\n0: cas x 2 -> 3: saw 1 [2, 3]\n")
    export_target(str(notation), "edn", "-", tmp_path)
    assert "1 operation, " in capsys.readouterr().err


def test_the_export_says_that_it_cuts_a_session(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "history.txt"
    path.write_text("0 :invoke :write 1\n0 :info :write 1\n0 :invoke :write 2\n0 :ok :write 2\n")
    export_target(str(path), "edn", "-", tmp_path)
    assert "1 call of unknown outcome a new process" in capsys.readouterr().err


@pytest.mark.deep
def test_an_edited_entry_counts_and_a_broken_one_is_placed(tmp_path: Path) -> None:
    _, edn = exported(run_of("register"), tmp_path)
    text = edn.read_text()
    edn.write_text(re.sub(r"(:f :read, .* :ok, :value \S+) nil", r"\1 -1", text, count=1))
    reading, verdict = checked(edn)
    assert isinstance(verdict, Invalid)
    assert "edited" in reading.left_out[0][0]
    edn.write_text(text.replace(':hearsay "[', ':hearsay "', 1))
    with pytest.raises(MalformedHistory, match=r"line \d+, column \d+: field 'hearsay'"):
        checked(edn)
