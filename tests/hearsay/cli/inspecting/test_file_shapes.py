"""Tests of ``hearsay check`` on the shapes of files that people have, and of its hints."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any

import pytest

from tests.commands import hearsay_here

VALID, INVALID, REFUSED = 0, 1, 2
Json = dict[str, Any]
Check = Callable[[str, str], CompletedProcess[str]]


@pytest.fixture
def check(tmp_path: Path) -> Check:
    """Return a function that checks a text with some options."""

    def run(text: str, options: str) -> CompletedProcess[str]:
        (tmp_path / "history").write_text(text)
        return hearsay_here("check", tmp_path / "history", *options.split())

    return run


def edn(*calls: str) -> str:
    """Return calls such as "write 1", which one client makes one after the other."""
    return "\n".join(
        f"{{:process 0, :type :{kind}, :f :{f}, :value {value}}}"
        for f, value in (call.split(maxsplit=1) for call in calls)
        for kind in ("invoke", "ok")
    )


# --- Jepsen ------------------------------------------------------------------------


def test_an_error_may_have_several_lines_but_nothing_else_may(check: Check) -> None:
    text = (
        "0\t:invoke\t:write\t4\n0\t:info\t:write\t4{}\n1\t:invoke\t:read\tnil\n1\t:ok\t:read\t4\n"
    )
    done = check(text.format("\tthe reply was\n\n{:a 1}\nalas"), "")
    assert done.returncode == VALID, done
    assert "lines after the first line of an error (2)" in done.stdout
    assert check(text.format("\nalas"), "").returncode == REFUSED
    assert check(text.format("\talas\n2\t:okay\t:read\t5"), "").returncode == REFUSED


@pytest.mark.parametrize(("seen", "verdict"), [(2, VALID), (1, INVALID)])
def test_the_logger_jepsen_print_is_read(seen: int, verdict: int, check: Check) -> None:
    calls = ((0, "write\t1"), (1, "write\t2"), (2, f"read\t{seen}"))
    text = "".join(
        f"2026-09-01 08:00:00,100{{GMT}}\tINFO\t[w] jepsen.print: {process}\t:{kind}\t:{call}\n"
        for process, call in calls
        for kind in ("invoke", "ok")
    )
    assert check(text, "").returncode == verdict


def test_entries_without_a_process_are_paired_by_their_values(check: Check) -> None:
    text = """{:type :invoke :f :write :value 1} {:type :invoke :f :write :value 2}
        {:type :ok :f :write :value 1} {:type :invoke :f :read} {:type :ok :f :read :value 1}
        {:type :ok :f :write :value 2} {:type :invoke :f :read} {:type :ok :f :read :value %d}"""
    assert check(text % 2, "").returncode == VALID
    assert check(text % 3, "").returncode == INVALID
    done = check("{:type :invoke :f :read} " * 2 + "{:type :ok :f :read :value 1}", "")
    assert done.returncode == REFUSED
    assert "it is not clear which one it completes" in done.stderr


def test_the_unit_of_times_decides_how_stale_a_read_is(check: Check) -> None:
    calls = ((0, "write", 1), (100, "write", 2), (5_000, "read", 1))
    text = "\n".join(
        json.dumps({"process": 0, "type": kind, "f": f, "value": value, "time": time + lasts})
        for time, f, value in calls
        for kind, lasts in (("invoke", 0), ("ok", 10))
    )
    bounded = "--consistency-model bounded-staleness --staleness-max 1"
    assert check(text, f"{bounded} --time-unit ms").returncode == INVALID
    assert check(text, f"{bounded} --time-unit us").returncode == VALID
    assert "The times are taken to be in ns" in check(text, bounded).stdout
    assert check(text, "--time-unit days").returncode == REFUSED
    assert check("0: write x 1 [1, 2]", "--time-unit ms").returncode == REFUSED


# --- Porcupine ---------------------------------------------------------------------


@pytest.mark.parametrize(
    ("end", "verdict"),
    [*((end, VALID) for end in (2**63 - 1, 2.0**63, 2**53 - 1, -1, 0, None)), (40, INVALID)],
)
def test_a_call_with_an_open_end_may_act_later(
    end: float | None, verdict: int, check: Check
) -> None:
    calls = (
        (10, 20, "put", "u"),
        (30, end, "put", "v"),
        (50, 60, "get", "u"),
        (70, 80, "get", "v"),
    )
    operations = [
        {
            "ClientId": 0,
            "Input": {"Op": f, "Key": "k", "Value": value if f == "put" else ""},
            "Call": called,
            "Output": {"Value": value if f == "get" else ""},
            "Return": returned,
        }
        for called, returned, f, value in calls
    ]
    assert check(json.dumps(operations), "--model kv").returncode == verdict


# --- dbcop -------------------------------------------------------------------------


def new_spelling(events: list[tuple[str, int]], done: bool) -> Json:
    listed = [{f: {"variable": 5, "version": version}} for f, version in events]
    return {"events": listed, "committed": done}


def old_spelling(events: list[tuple[str, int]], done: bool) -> Json:
    listed = [
        {"write": f == "Write", "variable": 5, "value": v, "success": True} for f, v in events
    ]
    return {"events": listed, "success": done}


@pytest.mark.parametrize("is_wrapped", [False, True])
@pytest.mark.parametrize("spelled", [new_spelling, old_spelling])
def test_dbcop_shows_a_lost_update_only_if_both_committed(
    spelled: Callable[[list[tuple[str, int]], bool], Json], is_wrapped: bool, check: Check
) -> None:
    def text(*, done: bool) -> str:
        sessions = [
            [],
            [spelled([("Read", 0), ("Write", 1)], True)],
            [spelled([("Read", 0), ("Write", 2)], done)],
        ]
        return json.dumps({"params": {}, "info": "", "data": sessions} if is_wrapped else sessions)

    options = "--workload wr --consistency-model snapshot-isolation"
    assert check(text(done=True), options).returncode == INVALID
    assert check(text(done=False), options).returncode == VALID
    refused = check(text(done=True).replace('"variable"', '"colour": 1, "variable"'), options)
    assert refused.returncode == REFUSED
    assert "session 2, transaction 1" in refused.stderr


# --- etcd --------------------------------------------------------------------------

Exchange = tuple[Json, Json]


def txn(action: Json, output: Json, *, expected: int | None = None, deleted: int = 0) -> Exchange:
    conditions = None if expected is None else [{"Key": "a", "ExpectedRevision": expected}]
    requested = {"Type": "txn", "Txn": {"Conditions": conditions, "OperationsOnSuccess": [action]}}
    return requested, output if "Error" in output else {
        "Txn": {"Results": [{"Deleted": deleted}]},
        **output,
    }


def put(key: str, value: str, *, expected: int | None = None, **output: object) -> Exchange:
    action = {"Type": "put-operation", "Put": {"Key": key, "Value": {"Value": value}, "LeaseID": 7}}
    return txn(action, output, expected=expected)


def delete(key: str, deleted: int) -> Exchange:
    return txn({"Type": "delete-operation", "Delete": {"Key": key}}, {}, deleted=deleted)


def get(seen: dict[str, str], **requested: object) -> Exchange:
    pairs = [{"Key": key, "Value": {"Value": value}} for key, value in seen.items()]
    return {"Type": "range", "Range": {"Start": "a", **requested}}, {"Range": {"KVs": pairs}}


REVOKE: Exchange = {"Type": "leaseRevoke", "LeaseRevoke": {"LeaseID": 7}}, {"LeaseRevoke": {}}


def report(folder: Path, exchanges: list[Exchange]) -> CompletedProcess[str]:
    """Check a report in which two clients take turns; a first put and get precede ``exchanges``."""
    for at, (requested, output) in enumerate(
        [put("a", "1", Revision=2), get({"a": "1"}), *exchanges]
    ):
        path = folder / f"client-{at % 2}" / "operations.json"
        path.parent.mkdir(exist_ok=True)
        times = {"Call": 10 * at, "Return": 10 * at + 5}
        with path.open("a") as stream:
            json.dump(
                {"ClientId": at % 2, "Input": requested, "Output": output, **times},
                stream,
                indent=2,
            )
    return hearsay_here("check", folder, "--model", "key-value-store")


@pytest.mark.parametrize(
    ("exchanges", "verdict"),
    [
        ([put("a", "2"), get({"a": "1"})], INVALID),
        ([put("a", "2"), get({"a": "1"}, Revision=2)], VALID),
        ([put("a", "2", Error="timeout"), get({"a": "1"}), get({"a": "2"})], VALID),
        ([delete("a", 1), get({}), delete("a", 0)], VALID),
        ([delete("a", 1), get({"a": "1"})], INVALID),
        ([delete("a", 0)], INVALID),
        ([put("b", "2"), put("c", "3"), get({"a": "1", "b": "2"}, End="c")], VALID),
        ([put("b", "2"), get({"a": "1"}, End="c")], INVALID),
        ([put("b", "2"), get({"a": "1"}, End="\0")], INVALID),
        ([put("b", "2"), get({"a": "1"}, End="c", Limit=1)], VALID),
        ([put("a", "2", expected=2, Revision=3), put("a", "3", expected=3)], VALID),
        ([put("a", "2", expected=2, Revision=3), put("a", "3", expected=2)], INVALID),
        ([put("a", "2", expected=0)], INVALID),
        ([REVOKE, get({})], VALID),
        ([get({})], INVALID),
    ],
)
def test_a_report_of_etcd_is_checked_as_a_store(
    exchanges: list[Exchange], verdict: int, tmp_path: Path
) -> None:
    done = report(tmp_path, exchanges)
    assert done.returncode == verdict, done
    assert "revisions, counts, leases and watches are not" in done.stdout


def test_an_unknown_field_in_a_report_is_refused_with_its_file(tmp_path: Path) -> None:
    done = report(tmp_path, [get({"a": "1"}), get({"a": "1"}, Colour="red")])
    assert done.returncode == REFUSED
    assert re.search(r"client-1/operations.json: line \d\d, .*`Colour`", done.stderr)


# --- hints -------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "options"),
    [
        # Each file is right for its own test, but not for a stricter model that can read it.
        (edn("broadcast 1", "read []", "read [1]"), "--workload broadcast"),
        (edn("add 1", "read #{}", "read #{1}"), "--workload set-full"),
        (edn("add 1", "read 1"), "--workload counter"),
        (
            edn("add 1", "add 2", "contains 1", "read #{1 2}").replace(
                ":ok, :f :contains, :value 1", ":ok, :f :contains, :value true"
            ),
            "--model set",
        ),
        (edn("txn [[:append 1 1]]", "txn [[:r 1 [1]]]"), "--workload append"),
        (edn("txn [[:w 1 1]]", "txn [[:r 1 1]]"), "--workload wr"),
        (edn("txn [[:w 1 1]]", "txn [[:w 1 1]]", "txn [[:r 1 1]]"), "--model multi-register"),
        (edn("enqueue 1", "enqueue 2", "dequeue 2", "drain [1]"), "--workload total-queue"),
        (edn('append "a"', 'get "a"'), "--model kv"),
        (edn("append 1", "read [1]"), "--model list-append"),
        (edn("acquire nil", "release nil"), "--model mutex"),
        (edn("generate 1", "generate 2"), "--workload unique-ids"),
    ],
)
def test_a_hint_names_options_that_check_the_file_rightly(
    text: str, options: str, check: Check
) -> None:
    done = check(text, "")
    assert done.returncode == REFUSED
    assert re.findall(r"--(?:model|workload) [\w-]+", done.stderr) == [options]
    assert check(text, options).returncode == VALID


@pytest.mark.parametrize(
    ("options", "write", "unwritten", "written"),
    [
        ("--model register", "write x 1: ok", "read x -> 0", "read x -> 1"),
        ("--model cas-register", "write x 1: ok", "cas x 0 -> 2: swapped", "cas x 1 -> 2: saw nil"),
        ("--model counter", "increment x 1: ok", "read x -> 8", "read x -> 0"),
        ("--model counter", "increment x 1: ok", "increment x 2 -> 9", "increment x 2 -> 2"),
        ("--workload counter", "increment x 1: ok", "read x -> 8", "read x -> 0"),
        ("--workload monotonic", "increment x 1: ok", "read x -> 8", "read x -> 0"),
        ("--model set", "add x 1: ok", "read x -> [1, 7]", "read x -> []"),
        ("--model set", "add x 1: ok", "contains x 7 -> true", "contains x 1 -> false"),
        ("--workload set-full", "add x 1: ok", "read x -> [1, 7]", "read x -> []"),
        ("--model list-append", "append x 1: ok", "read x -> [7, 1]", "read x -> [1, 1]"),
        ("--model kv", 'append x "b": ok', 'read x -> "ab"', 'read x -> "bb"'),
        ("--model queue", "enqueue x 1: ok", "dequeue x -> 7", "dequeue x: nothing"),
        ("--model versioned-kv", "put x 1 0 -> true", "read x -> [7, 1]", "read x -> [1, 2]"),
        ("--model owned-mutex", "acquire x 1: ok", "release x 7: ok", "acquire x 2: ok"),
        (
            "--model multi-register",
            "txn { write x 1 }: ok",
            "txn { read x } -> 0",
            "txn { read x } -> nil",
        ),
        ("--workload wr", "txn { write x 1 }: ok", "txn { read x } -> 0", "txn { read x } -> nil"),
        (
            "--workload append",
            "txn { append x 1 }: ok",
            "txn { read x } -> [7, 1]",
            "txn { read x } -> []",
        ),
    ],
)
def test_initial_is_suggested_exactly_if_nobody_wrote_the_value(
    options: str, write: str, unwritten: str, written: str, check: Check
) -> None:
    for span in ("[2 s, 3 s]", "[5 s, 6 s]"):
        done = check(f"process 1: {write} [1 s, 4 s]\nprocess 0: {unwritten} {span}\n", options)
        assert done.returncode == INVALID, done
        assert "--initial" in done.stdout
    done = check(f"process 1: {write} [1 s, 4 s]\nprocess 0: {written} [5 s, 6 s]\n", options)
    assert "--initial" not in done.stdout
    assert done.returncode != REFUSED, done


@pytest.mark.parametrize("seen", [("7", "7"), ("7", "8"), ('"a"', '"a"')])
def test_a_hint_names_only_initial_values_that_suit_all_keys(
    seen: tuple[str, str], check: Check
) -> None:
    text = edn(
        *(f"read [{key} {value}]" for key, value in enumerate(seen)), "write [0 1]", "read [0 1]"
    )
    suggested = re.findall(r"--initial '?([^\s,']+)", check(text, "").stdout)
    assert suggested
    for initial in suggested:
        assert check(text, f"--initial {initial}").returncode == VALID
