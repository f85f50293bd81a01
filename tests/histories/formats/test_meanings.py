"""A file whose meaning is plain is read so; any other gets no verdict that rests on a guess."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from hearsay import check
from hearsay.histories.errors import MalformedHistory
from tests.histories.formats.spellings import (
    Call,
    Record,
    jepsen_entries,
    json_lines,
    operations,
    porcupine_operations,
)

WRITES = [Call(0, "write", "x", 1, "ok", 10, 20), Call(0, "write", "x", 2, "ok", 30, 40)]
STALE = [*WRITES, Call(1, "read", "x", 1, "ok", 50, 60)]
FRESH = [*WRITES, Call(1, "read", "x", 2, "ok", 50, 60)]
TWO_KEYS = [WRITES[0], Call(0, "write", "y", 2, "ok", 30, 40), STALE[2]]


def told(folder: Path, records: list[Record] | str, **options: Any) -> str:
    """Return the verdict with its reason, or the refusal."""
    text = records if isinstance(records, str) else json_lines(records)
    (path := folder / "history").write_text(text, encoding="utf-8")
    try:
        return str(check(path, **options))
    except MalformedHistory as error:
        return f"Refused: {error}"


def with_name(records: list[Record], old: str, new: str) -> list[Record]:
    return [{new if name == old else name: item for name, item in r.items()} for r in records]


@pytest.mark.parametrize("name", ["timestamp", "Time", "time_ms", "@timestamp", "timestampUs"])
def test_the_usual_names_of_a_time_are_read(name: str, tmp_path: Path) -> None:
    by_client = sorted(jepsen_entries(STALE), key=lambda entry: -entry["process"])
    assert told(tmp_path, with_name(by_client, "time", name)).startswith("Invalid")


@pytest.mark.parametrize("name", ["ts", "wall_clock", "zzz"])
def test_a_field_that_may_be_the_time_counts_only_if_it_changes_the_verdict(
    name: str, tmp_path: Path
) -> None:
    entries = with_name(jepsen_entries(FRESH), "time", name)
    assert told(tmp_path, entries).startswith("Valid")
    reader_first = sorted(entries, key=lambda entry: -entry["process"])
    assert f"whether the unknown field {name!r} is the time" in told(tmp_path, reader_first)
    # The advice leads to the true verdict.
    assert told(tmp_path, with_name(reader_first, name, "time")).startswith("Valid")


def test_invocations_and_completions_may_name_their_times_differently(tmp_path: Path) -> None:
    entries = sorted(jepsen_entries(FRESH), key=lambda entry: -entry["process"])
    for entry in entries:
        entry["invoked_at" if entry["type"] == "invoke" else "completed_at"] = entry.pop("time")
    assert "is the time" in told(tmp_path, entries)


def test_a_field_that_may_be_the_key_is_not_ignored(tmp_path: Path) -> None:
    assert "is the key" in told(tmp_path, with_name(jepsen_entries(TWO_KEYS), "key", "object"))
    leaked = [WRITES[0], Call(1, "read", "y", 1, "ok", 50, 60)]
    assert "is the key" in told(tmp_path, with_name(jepsen_entries(leaked), "key", "object"))


@pytest.mark.parametrize(("calls", "word"), [(STALE, "Invalid"), (FRESH, "Valid")])
@pytest.mark.parametrize("write", [jepsen_entries, operations, porcupine_operations])
def test_harmless_fields_leave_the_verdict_alone(
    calls: list[Call], word: str, write: Any, tmp_path: Path
) -> None:
    records = write(calls)
    for at, record in enumerate(records):
        call = record.get("Call", record.get("start", at // 2))
        record |= {"txn_id": call, "datacenter": "east", "event": "x", "retries": [call]}
    assert told(tmp_path, records).startswith(word)


def test_two_spellings_of_one_field_are_refused(tmp_path: Path) -> None:
    entries = [entry | {"Key": "y"} for entry in jepsen_entries(FRESH)]
    assert "'key' and 'Key' are two spellings of one field" in told(tmp_path, entries)


def test_an_error_names_the_field_as_the_file_does(tmp_path: Path) -> None:
    entries = with_name(jepsen_entries(FRESH), "time", "Timestamp")
    entries[1]["Timestamp"] = "noon"
    assert "line 2, column 81: field 'Timestamp': must be a number" in told(tmp_path, entries)


@pytest.mark.parametrize(
    ("output", "if_read", "if_not_read"),
    [
        ({"Status": "OK"}, "Valid", "Invalid"),
        ({"Status": "", "Err": None}, "Valid", "Invalid"),
        ({"Err": "<nil>"}, "Valid", "Invalid"),
        ({"Err": False}, "Valid", "Invalid"),
        ({"Status": "fail"}, "Invalid", "Valid"),
        ({"Status": "fail", "Err": "no quorum"}, "Invalid", "Valid"),
        ({"Status": "fail", "Err": "timed out"}, "Valid", "Valid"),
        ({"status": "TIMEOUT"}, "Valid", "Valid"),
        ({"Result": "timeout"}, "Valid", "Valid"),
        ({"Err": {}}, "Valid", "Valid"),
        ({"Ok": False}, "Inconclusive", "Valid"),
        ({"Status": "so-so"}, "Refused", "Refused"),
        ({"Status": 2}, "Refused", "Refused"),
        ({"Code": 503}, "Refused", "Refused"),
        ({"TimedOut": True}, "Refused", "Refused"),
        ({"Applied": False}, "Refused", "Refused"),
        ({"How": "failed"}, "Refused", "Refused"),
        ({"Message": "connection lost"}, "Valid", "Inconclusive"),
    ],
)
def test_the_output_of_a_write_says_how_it_ended(
    output: Record, if_read: str, if_not_read: str, tmp_path: Path
) -> None:
    for calls, word in ((FRESH, if_read), (STALE, if_not_read)):
        records = porcupine_operations(calls)
        records[1]["Output"] = output
        assert told(tmp_path, records).startswith(word)


@pytest.mark.parametrize(
    ("fields", "word"),
    [
        ({"Status": "Timed out"}, "valid"),
        ({"exception": "TimeoutError()"}, "valid"),
        ({"result": "timeout"}, "valid"),
        ({"error": float("nan")}, "invalid"),
        ({"success": False}, "refused"),
        ({"state": "failed"}, "refused"),
    ],
)
def test_a_dict_says_how_its_call_ended(fields: Record, word: str) -> None:
    records = operations(STALE)
    del records[1]["outcome"]
    records[1] |= fields
    try:
        assert check(records).word == word
    except MalformedHistory:
        assert word == "refused"


def test_an_entry_that_denies_its_own_type_is_refused(tmp_path: Path) -> None:
    entries = jepsen_entries(STALE)
    entries[3]["status"] = 200
    assert told(tmp_path, entries).startswith("Invalid")
    entries[3]["status"] = "timeout"
    assert "line 4, column 90: field 'status'" in told(tmp_path, entries)


def test_porcupines_intervals_are_closed_even_within_one_client(tmp_path: Path) -> None:
    def verdict(read_at: int, **options: str) -> str:
        calls = [*WRITES, Call(0, "read", "x", 1, "ok", read_at, 60)]
        return told(tmp_path, porcupine_operations(calls), model="register", **options)

    assert verdict(40).startswith("Valid")
    assert verdict(41).startswith("Invalid")
    assert "record finer times" in verdict(40, consistency_model="sequential")
    assert verdict(41, consistency_model="sequential").startswith("Invalid")


def test_a_client_keeps_its_lock_where_its_calls_touch(tmp_path: Path) -> None:
    records = [
        {"ClientId": 3, "Input": {"Op": f}, "Output": None, "Call": at, "Return": at + 1}
        for at, f in enumerate(("acquire", "release", "acquire"))
    ]
    assert told(tmp_path, records, model="owned-mutex").startswith("Valid")


@pytest.mark.parametrize(("reader", "word"), [("bob", "Valid"), ("alice", "Invalid")])
def test_porcupines_clients_may_have_names(reader: str, word: str, tmp_path: Path) -> None:
    records = porcupine_operations(STALE)
    for record, name in zip(records, ("alice", "alice", reader), strict=True):
        record["ClientId"] = name
    options = {"model": "register", "consistency_model": "sequential"}
    assert told(tmp_path, records, **options).startswith(word)


@pytest.mark.parametrize(("calls", "word"), [(FRESH, "Valid"), (STALE, "Inconclusive")])
def test_answers_alone_are_valid_only_if_it_does_not_matter_when_calls_began(
    calls: list[Call], word: str, tmp_path: Path
) -> None:
    assert told(tmp_path, jepsen_entries(calls)[1::2]).startswith(word)


def test_logs_that_each_count_from_0_need_times(tmp_path: Path) -> None:
    entries = jepsen_entries(STALE)
    for entry, index in zip(entries, (0, 1, 2, 3, 0, 1), strict=True):
        entry["index"] = index
    assert told(tmp_path, entries).startswith("Invalid")
    for entry in entries:
        del entry["time"]
    assert "field 'index': goes back from 2 to 0" in told(tmp_path, entries)


def test_a_bound_on_staleness_needs_the_unit_of_small_times(tmp_path: Path) -> None:
    bound: Any = {"model": "register", "consistency_model": "bounded-staleness", "staleness_max": 1}
    entries = jepsen_entries(STALE)
    assert "--time-unit" in told(tmp_path, entries, **bound)
    assert told(tmp_path, entries, **bound).startswith("Inconclusive")
    assert told(tmp_path, entries, time_unit="s", **bound).startswith("Invalid")
    assert told(tmp_path, entries, time_unit="ms", **bound).startswith("Valid")


@pytest.mark.parametrize("f", ["add", "write"])
@pytest.mark.parametrize(("seen", "word"), [([None, "6_0"], "Valid"), (["6_1", None], "Invalid")])
def test_elle_cli_writes_subkeys_one_by_one(
    f: str, seen: list[str | None], word: str, tmp_path: Path
) -> None:
    calls = [
        (f, [6, "6_0"], [6, "6_0"]),
        (f, [6, "6_1"], [6, "6_1"]),
        ("read", [6, None], [6, seen]),
    ]
    entries = [
        {"process": 0, "type": kind, "f": name, "value": value}
        for name, *values in calls
        for kind, value in zip(("invoke", "ok"), values, strict=True)
    ]
    verdict = told(tmp_path, entries, workload="sequential")
    assert verdict.startswith(word)
    assert "left out" not in verdict


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("{'process': 0}", "line 1, column 2: not JSON: object keys must be strings"),
        ('{"process": 0, "type": "ok", "value": NaN}', "line 1, column 39: not JSON"),
        (
            '{"process": 0}\n{"process": 0, "process": 1}',
            'line 2, column 16: "process" occurs twice',
        ),
        ('{"a": "\\u003a", "v": {"b": 1, "b": 2}}', '"b" occurs twice'),
        ('{"value": ' + "[" * 70 + "]" * 70 + "}", "nested deeper than 64"),
        ("{:process :nemesis} #_", "line 1, column 21: '#_' is not allowed"),
    ],
)
def test_bad_syntax_is_named(text: str, problem: str, tmp_path: Path) -> None:
    assert problem in told(tmp_path, text)


def test_lines_that_were_cut_out_of_a_list_keep_their_commas(tmp_path: Path) -> None:
    text = "".join(f"{json.dumps(entry)},\n" for entry in jepsen_entries(STALE))
    assert told(tmp_path, text).startswith("Invalid")


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "cp1252"])
@pytest.mark.parametrize("text", ['{"process": "é"}', "{:process :é}", "0: read é -> 1 [1, 2]"])
def test_another_encoding_is_refused_for_that(text: str, encoding: str, tmp_path: Path) -> None:
    (path := tmp_path / "history").write_bytes(text.encode(encoding))
    with pytest.raises(MalformedHistory, match="save it as UTF-8"):
        check(path)


@pytest.mark.parametrize(
    "start",
    [
        "{:value [",
        '{"value": [',
        "0: write x ",
        "0\t:invoke\t:write\t[",
        "INFO  jepsen.util - 0\t:invoke\t:write\t[",
        "w(1,",
        "<title>Porcupine</title>\nconst data = [",
    ],
)
def test_every_format_refuses_a_line_past_the_limit(
    start: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hearsay.histories.formats.syntax.text_file.BLOCK_BYTES", 100)
    for module in ("text_file", "record_file"):
        monkeypatch.setattr(f"hearsay.histories.formats.syntax.{module}.VALUE_CHARS_MAX", 1000)
    assert "longer than 1,000 characters" in told(tmp_path, start + "1, " * 1000 + "\n")
