"""A directory of traces is checked without a run, and nothing in it is passed over in silence."""

from __future__ import annotations

import json
from collections import ChainMap
from pathlib import Path
from typing import Any, get_type_hints

import msgspec
import pytest

import hearsay
from hearsay.api.check_traces import check_trace_directory
from hearsay.base.errors import BadInput
from hearsay.checker.interface.base import Budget
from hearsay.checker.raft.invariants import EVENTS_PER_DEADLINE_CHECK
from hearsay.histories.cluster.partial_trace import EVENT_TYPES, PartialEvent, required_fields
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.journal.journal import write_trace
from hearsay.store.verdict_file import read_verdicts
from tests.checker.raft.scripts import healthy
from tests.golden_files import GoldenFiles
from tests.processes import ROOT

LEADS = '{"type": "role_changed", "role": "Leader", "term": 1}'
BOOTS = '{"type": "booted"}'


def write(directory: Path, *traces: str, name: str = "n{}.jsonl") -> Path:
    for number, text in enumerate(traces):
        path = directory / name.format(number)
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
    return directory


@pytest.mark.parametrize("name", ["n{}.jsonl", "n{}/trace.jsonl", "server-{}.jsonl"])
def test_two_leaders_of_a_term_are_invalid(tmp_path: Path, name: str) -> None:
    verdict = hearsay.check(write(tmp_path, LEADS, f"\n{LEADS}\n", name=name))
    assert verdict.exit_code == 1
    assert "(line 2 of its trace)" in verdict.anomalies[0].details[1]


def test_text_json_and_report_list_what_was_checked(tmp_path: Path) -> None:
    verdict = hearsay.check(write(tmp_path, LEADS, BOOTS), report=True)
    assert verdict.report is not None
    for text in (str(verdict), verdict.report.read_text()):
        assert ": election safety" in text
        assert "log matching (needs one entry" in text
    (tmp_path / "verdict.json").write_text(verdict.to_json())
    assert read_verdicts(tmp_path / "verdict.json") == verdict.verdicts


@pytest.mark.parametrize("text", ["", BOOTS])
def test_traces_that_decide_nothing_are_inconclusive(tmp_path: Path, text: str) -> None:
    assert hearsay.check(write(tmp_path, text, text)).exit_code == 3


def test_digests_are_equal_as_numbers_and_as_text(tmp_path: Path) -> None:
    lines = [json.dumps({"type": "applied", "index": 1, "digest": d}) for d in (-7, -7.0, "-7", 8)]
    assert hearsay.check(write(tmp_path, *lines[:3]))
    assert hearsay.check(write(tmp_path, *lines)).exit_code == 1


@pytest.mark.parametrize("gap", ["", "\n", "\0\0\0"])
@pytest.mark.parametrize("restart", ["", f"{BOOTS}\n"])
def test_a_line_torn_anywhere_is_named_and_the_rest_is_read(
    tmp_path: Path, gap: str, restart: str
) -> None:
    line = '{"type": "applied", "index": 12, "digest": "{\\"a\\": 1}", "at": 1.5, "term": null}'
    for length in range(1, len(line), 3):
        verdict = hearsay.check(write(tmp_path, f"{line[:length]}{gap}{restart}{LEADS}\n", LEADS))
        assert verdict.exit_code == 1
        assert verdict.warnings == (f"{tmp_path}/n0.jsonl: line 1 is incomplete and was left out",)


@pytest.mark.parametrize(
    ("line", "problem"),
    [
        ("elected!", "not JSON"),
        ("[1]", "must be a table"),
        ('{"type": "appended", "ind', "not JSON: the line is cut short"),
        ('{"index": 1}', "field 'type': is missing"),
        ('{"type": "aplied"}', "field 'type': 'aplied' is no kind of event"),
        ('{"type": "applied"}', "field 'index': is missing"),
        ('{"type": "applied", "index": "1"}', "field 'index': must be an integer"),
        ('{"type": "applied", "index": 1, "term": -1}', "field 'term': must be an integer >= 0"),
    ],
)
def test_a_bad_line_is_refused_with_its_location(tmp_path: Path, line: str, problem: str) -> None:
    with pytest.raises(MalformedHistory, match=f"n0.jsonl: line 2: {problem}"):
        hearsay.check(write(tmp_path, f"{BOOTS}\n{line}\n{LEADS}\n"))


def test_an_unknown_field_and_a_member_without_a_trace_are_named(tmp_path: Path) -> None:
    boots = '{"type": "booted", "members": ["n0", "n1"], "trem": 1}'
    assert hearsay.check(write(tmp_path, f"{boots}\n{LEADS}")).warnings == (
        f"{tmp_path}/n0.jsonl: line 1: the field 'trem' of booted is unknown, and was not used",
        "n1 wrote no trace",
    )


def test_options_for_histories_are_refused(tmp_path: Path) -> None:
    with pytest.raises(BadInput, match="do not apply"):
        hearsay.check(write(tmp_path, LEADS), model="register")


def test_only_complete_traces_prove_something_by_an_absent_event(tmp_path: Path) -> None:
    nodes = healthy()
    nodes[1].append(1)
    for node in nodes:
        write_trace(tmp_path / f"{node.name}.jsonl", node.events)
    assert hearsay.check(tmp_path, report=True).no_report == ""
    assert hearsay.check(tmp_path)
    (anomaly,) = hearsay.check(tmp_path, format="complete-traces").anomalies
    assert anomaly.kind == "entries come from leaders"


@pytest.mark.parametrize("nobody", ["null", '""', "0", "-1"])
def test_a_vote_for_nobody_differs_from_one_that_is_not_given(tmp_path: Path, nobody: str) -> None:
    lines = '{"type": "vote_told", "term": 1, "candidate": 2}\n{"type": "booted", "term": 1'
    assert hearsay.check(write(tmp_path, lines + "}"))
    (anomaly,) = hearsay.check(write(tmp_path, f'{lines}, "vote": {nobody}}}')).anomalies
    assert "with a vote for nobody" in anomaly.explanation


@pytest.mark.parametrize(
    ("origin", "voters_ahead", "voted", "code"),
    [(0, 0, 4, 0), (0, 0, 6, 1), (0, 10**12, 4, 0), (0, 10**12, 6, 0), (2 * 10**18, 0, 10**6, 0)],
    ids=["in time", "late", "other machines", "late on other machines", "wall clocks"],
)
def test_a_late_vote_does_not_count_if_the_traces_are_on_one_clock(
    tmp_path: Path, origin: int, voters_ahead: int, voted: int, code: int
) -> None:
    def trace(start: int, after: int, **step: object) -> str:
        boot = {"type": "booted", "at": start, "members": ["n0", "n1", "n2"]}
        return f"{json.dumps(boot)}\n{json.dumps({'term': 1, 'at': start + after, **step})}"

    leader = trace(origin, 5, type="role_changed", role="leader")
    voter = trace(origin + voters_ahead, voted, type="vote_told", candidate="n0")
    assert hearsay.check(write(tmp_path, leader, voter, voter)).exit_code == code


def test_the_shipped_schema_is_that_of_the_types(golden: GoldenFiles) -> None:
    path = ROOT / "histories" / "cluster" / "trace.schema.json"
    golden.check(path, json.dumps(schema(), indent=1) + "\n")


@pytest.mark.parametrize(
    ("other", "in_time", "late"), [(BOOTS, 0, 3), (LEADS, 1, 1)], ids=["lawful", "two leaders"]
)
def test_the_deadline_cuts_a_check_short_but_keeps_what_it_found(
    tmp_path: Path, other: str, in_time: int, late: int
) -> None:
    write(tmp_path, other, f"{LEADS}\n" * EVENTS_PER_DEADLINE_CHECK)
    for budget, code in ((Budget(), in_time), (Budget(deadline=lambda: True), late)):
        assert check_trace_directory(tmp_path, budget, are_complete=False).exit_code == code


def schema() -> dict[str, Any]:
    """Return the JSON Schema of one line."""
    types = get_type_hints(PartialEvent, include_extras=True)

    def of_field(name: str, kind: str) -> dict[str, Any]:
        choices = msgspec.json.schema(types[name])["anyOf"]
        names = {choice["type"] for choice in choices}
        allowed = sorted(names - {"null"} if name in required_fields(kind) else names)
        return dict(ChainMap(*choices)) | {"type": allowed}

    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "One line of a node's trace",
        "oneOf": [
            {
                "title": kind,
                "description": " ".join((event.__doc__ or "").partition("\n\n")[0].split()),
                "type": "object",
                "properties": {"type": {"const": kind}}
                | {name: of_field(name, kind) for name in event.__struct_fields__},
                "required": ["type", *required_fields(kind)],
                "additionalProperties": False,
            }
            for kind, event in EVENT_TYPES.items()
        ],
    }
