"""A file whose meaning is plain is read so; any other gets no verdict that rests on a guess."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

import hearsay
from hearsay import check
from hearsay.base.errors import BadInput
from hearsay.cli.inspecting.export import export_target
from hearsay.histories.errors import MalformedHistory
from tests.histories.formats.spellings import (
    FORMATS,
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
        record |= {"txn_id": call, "server": f"n{call % 2}", "event": "x", "retries": [call]}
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
        ({"Result": "timeout"}, "Refused", "Refused"),
        ({"Result": "no error", "Err": "-", "Status": 0}, "Valid", "Invalid"),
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
        ({"result": "connection refused"}, "refused"),
        ({"result": {"error": "timeout"}}, "refused"),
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


def test_json_lines_have_jepsens_defaults_as_a_list_has(tmp_path: Path) -> None:
    entries = [
        {"process": 0, "type": kind, "f": "read", "value": value}
        for kind, value in (("invoke", None), ("ok", {"0": 105, "1": -5}))
    ]
    for text in (json_lines(entries), json.dumps(entries)):
        assert "negative balance" in told(tmp_path, text, workload="bank")


def in_turn(*calls: Record) -> list[Record]:
    """Return records of operations that one client makes one after another."""
    return [{"process": 0, "start": 2 * at, "end": 2 * at + 1} | c for at, c in enumerate(calls)]


def go_calls(*calls: tuple[Record, Record]) -> list[Record]:
    return [
        {"ClientId": 0, "Input": request, "Output": output, "Call": 2 * at, "Return": 2 * at + 1}
        for at, (request, output) in enumerate(calls)
    ]


@pytest.mark.parametrize(
    ("result", "word"),
    [(True, "Valid"), (None, "Valid"), (False, "Invalid"), (0, "Refused"), ("timeout", "Refused")],
)
def test_the_result_of_an_entry_is_its_answer(result: object, word: str, tmp_path: Path) -> None:
    calls: list[Any] = [
        ("write", 1, {}),
        ("cas", [1, 2], {"result": result}),
        ("read", None, {"result": 2}),
    ]
    entries = [
        {"process": 0, "type": kind, "f": f, "value": value} | more
        for f, value, answer in calls
        for kind, more in (("invoke", {}), ("ok", answer))
    ]
    assert told(tmp_path, entries).startswith(word)


GET: Record = {"Op": "get"}


def put(value: object) -> Record:
    return {"Op": "put", "Value": value}


def cas(old: int, new: int) -> Record:
    return {"Op": "cas", "Old": old, "New": new}


@pytest.mark.parametrize(
    ("before", "valid", "invalid"),
    [
        ([(put(1), {}), (cas(1, 2), {"Ok": True}), (cas(7, 3), {})], {"Value": 2}, {"Value": 3}),
        ([(put(1), {"Ok": True}), (put(2), {})], {"Value": 1}, {"Value": 9}),
        ([(put(1), {}), (put(0), {})], {"Found": True}, {"Found": True, "Value": 1}),
        ([(put(1), {}), ({"Op": "put"}, {})], {"Found": True}, {"Found": True, "Value": 1}),
        ([(put(1), {})], {"Value": 1, "NotFound": False}, {"Value": 1, "NotFound": True}),
        ([(put(n), {"Value": 1}) for n in (1, 2, 3)], {"Value": 3}, {"Value": 2}),
        (
            [(put("error"), {"Value": ""}), (put("a"), {"Value": "error"})],
            {"Value": "a"},
            {"Value": "error"},
        ),
        ([(put(1), {}), (put(2), {})], {"Value": 2, "Version": 7}, {"Value": 1, "Version": 7}),
        (
            [(put(n), {"Found": False, "Success": n == 1}) for n in (1, 2)],
            {"Found": True, "Value": 1},
            {"Found": False, "Value": 0},
        ),
    ],
)
def test_the_whole_file_shows_what_a_go_struct_means(
    before: list[tuple[Record, Record]], valid: Record, invalid: Record, tmp_path: Path
) -> None:
    assert told(tmp_path, go_calls(*before, (GET, valid))).startswith("Valid")
    assert told(tmp_path, go_calls(*before, (GET, invalid))).startswith("Invalid")


def test_a_read_of_gos_zero_value_may_mean_absent(tmp_path: Path) -> None:
    records = go_calls((GET, {"Value": 0}), (put(1), {}), (GET, {"Value": 1}))
    assert "add it as --initial" in told(tmp_path, records)
    assert told(tmp_path, records, initial=0).startswith("Valid")
    assert told(tmp_path, go_calls((put(1), {}), (GET, {"Value": 0}))).startswith("Invalid")


def test_go_may_omit_client_0(tmp_path: Path) -> None:
    records = porcupine_operations([*WRITES, Call(0, "read", "x", 1, "ok", 50, 60), FRESH[2]])
    for record in records[:3]:
        del record["ClientId"]
    options = {"model": "register", "consistency_model": "sequential"}
    assert told(tmp_path, records, **options).startswith("Invalid")


@pytest.mark.parametrize("read", [1, 5])
def test_an_unknown_field_may_be_the_argument(read: int, tmp_path: Path) -> None:
    go = go_calls(({"Op": "inc", "Delta": 5}, {}), (GET, {"Value": read}))
    own = in_turn({"f": "inc", "amount": 5}, {"f": "read", "value": read})
    for records in (go, own):
        assert "is the value" in told(tmp_path, records, model="counter")


def test_a_number_that_marks_some_calls_may_be_their_outcome(tmp_path: Path) -> None:
    records = in_turn(
        {"f": "write", "value": 1, "http": 200},
        {"f": "write", "value": 2, "http": 503},
        {"f": "read", "value": 1, "http": 200},
    )
    assert "'http' is a sign of how the call ended" in told(tmp_path, records)


def test_whole_floats_are_integers_in_json_and_may_be_in_dicts(tmp_path: Path) -> None:
    records = in_turn({"f": "write", "value": 2}, {"f": "read", "value": 2.0})
    assert told(tmp_path, records).startswith("Valid")
    assert "whether 2.0 is the same value as 2" in str(check(records))


def test_a_read_has_its_answer_in_the_column_that_reads_fill(tmp_path: Path) -> None:
    for column, other in (("value", "result"), ("result", "value")):
        write = {"f": "write", "value": 1, "result": None}
        records = in_turn(write, {"f": "read", column: 1, other: None})
        assert told(tmp_path, records).startswith("Valid")
    by_input = in_turn(
        {"op": "get", "input": "y", "output": None},
        {"op": "put", "input": ["x", 1], "output": None},
        {"op": "get", "input": "x", "output": 1},
    )
    assert told(tmp_path, by_input).startswith("Valid")


def test_a_key_may_be_both_in_its_field_and_in_the_value(tmp_path: Path) -> None:
    entries = [e | {"value": [e["key"], e["value"]]} for e in jepsen_entries(TWO_KEYS)]
    assert told(tmp_path, entries).startswith("Valid")


def test_times_as_texts_can_still_contradict_the_lines(tmp_path: Path) -> None:
    entries = sorted(jepsen_entries(STALE), key=lambda entry: entry["time"] not in (10, 20, 50, 60))
    for entry in entries:
        entry["ts"] = f"10:00:{entry.pop('time')}"
    assert "'ts' is the time" in told(tmp_path, entries)


def test_the_times_of_a_log_count_even_if_they_go_back_by_a_moment(tmp_path: Path) -> None:
    write = FORMATS["jepsen-log"].write
    assert write is not None
    early = [Call(0, "write", "x", 1, "ok", 600, 700), Call(1, "read", "x", 1, "ok", 200, 300)]
    by_client = sorted(jepsen_entries(early), key=lambda entry: entry["process"])
    assert told(tmp_path, write(by_client)).startswith("Invalid")


def test_dates_in_dicts_must_be_of_one_kind() -> None:
    aware = datetime(2026, 3, 2, tzinfo=UTC)
    read = {"f": "read", "value": 1, "start": aware, "end": aware + timedelta(seconds=1)}
    assert check([read], initial=1).word != "invalid"
    with pytest.raises(MalformedHistory, match="a time zone"):
        check([read, read | {"start": aware.replace(tzinfo=None), "end": None}])


def test_a_read_of_a_list_that_is_no_list_is_refused(tmp_path: Path) -> None:
    records = in_turn({"f": "txn", "value": [["r", 1, None]], "result": [["r", 1, "1 2"]]})
    assert "must return a list" in told(tmp_path, records, workload="list-append")


def test_an_export_does_not_settle_an_open_question(tmp_path: Path) -> None:
    (path := tmp_path / "answers").write_text(json_lines(jepsen_entries(STALE)[1::2]))
    with pytest.raises(BadInput, match="the export depends on when the calls began"):
        export_target(str(path), "edn", str(tmp_path / "out"), tmp_path)
    path.write_text(json_lines(with_name(jepsen_entries(STALE), "time", "ts")))
    export_target(str(path), "edn", str(tmp_path / "out"), tmp_path)
    assert check(tmp_path / "out").word == "invalid"


@pytest.mark.parametrize("result", [True, 1, {"header": {"revision": 1}}])
@pytest.mark.parametrize(("calls", "word"), [(STALE, "Invalid"), (FRESH, "Valid")])
def test_a_drivers_reply_beside_the_values_is_no_answer(
    calls: list[Call], word: str, result: object, tmp_path: Path
) -> None:
    entries = jepsen_entries([Call(0, "read", "x", None, "ok", 1, 2), *calls])
    entries = [entry | {"result": result} if entry["type"] == "ok" else entry for entry in entries]
    assert told(tmp_path, entries, nil_reads="absent").startswith(word)


def test_a_get_without_a_value_may_have_read_a_zero(tmp_path: Path) -> None:
    assert "give its Output a field Found" in told(tmp_path, go_calls((put(0), {}), (GET, {})))
    assert told(tmp_path, go_calls((put(1), {}), (GET, {}))).startswith("Invalid")


@pytest.mark.parametrize(
    ("read_at", "word"), [(5, "Inconclusive"), (9, "Valid"), (20, "Valid"), (21, "Invalid")]
)
def test_an_empty_text_is_an_answer_while_its_key_is_written(
    read_at: int, word: str, tmp_path: Path
) -> None:
    records = [
        {"Input": put("y"), "Output": {}, "Call": 10, "Return": 20},
        {"Input": GET, "Output": {"Value": ""}, "Call": read_at, "Return": read_at + 1},
    ]
    assert told(tmp_path, records, model="kv").startswith(word)


@dataclass(frozen=True)
class BookRoom(hearsay.Call):
    start: int
    end: int


@dataclass(frozen=True)
class StorePair(hearsay.Call):
    k: str
    v: int


def test_a_users_call_does_not_take_the_fields_of_its_record() -> None:
    seen: list[hearsay.Call] = []

    def calls_in(history: hearsay.History) -> Iterator[hearsay.Anomaly]:
        seen.extend(op.call for op in history if isinstance(op.call, BookRoom | StorePair))
        yield from ()

    records = in_turn(
        {"f": "book-room", "value": [10, 15], "Result": 7}, {"f": "store-pair", "k": "a", "v": 1}
    )
    assert check(records, checkers=[calls_in]).word == "valid"
    assert seen == [BookRoom(10, 15), StorePair("a", 1)]
    assert check(records, checkers=[calls_in]).history.ops[1].outcome == hearsay.Ok()


def test_a_set_that_nobody_wrote_gets_its_hint(tmp_path: Path) -> None:
    text = "{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value #{2}}"
    assert "add --initial unknown" in told(tmp_path, text)
    assert "line 1, column 75: '#0}' is not allowed" in told(tmp_path, text.replace("#{2}", "#0"))


@pytest.mark.parametrize("read", [1, 2])
def test_a_cas_without_a_flag_may_not_have_swapped(read: int, tmp_path: Path) -> None:
    def verdict(output: Record, value: int) -> str:
        calls = go_calls((put(1), {}), (cas(value, 2), output), (GET, {"Value": read}))
        return told(tmp_path, calls)

    # The cas expects 1 if the read shows that it swapped, and 7 if it shows that it did not.
    expected = 1 if read == 2 else 7
    assert "whether a compare-and-set without an answer swapped" in verdict({}, expected)
    assert verdict({"Ok": read == 2}, expected).startswith("Valid")
    assert verdict({"Ok": read != 2}, expected).startswith("Invalid")


@pytest.mark.parametrize(
    ("expected", "read", "word"), [(1, 2, "Valid"), (7, 1, "Inconclusive"), (1, 9, "Invalid")]
)
def test_a_cas_whose_result_is_null(expected: int, read: int, word: str, tmp_path: Path) -> None:
    records = in_turn(
        {"f": "write", "value": 1, "result": None},
        {"f": "cas", "value": [expected, 2], "result": None},
        {"f": "read", "result": read},
    )
    assert told(tmp_path, records).startswith(word)


@pytest.mark.parametrize(("time", "word"), [(0, "Inconclusive"), (1, "Invalid")])
def test_a_call_with_both_times_at_zero_may_never_have_returned(
    time: int, word: str, tmp_path: Path
) -> None:
    records = [
        {"ClientId": 0, "Input": put(1), "Output": {}, "Call": time, "Return": time},
        {"ClientId": 1, "Input": put(2), "Output": {}, "Call": 3, "Return": 4},
        {"ClientId": 1, "Input": GET, "Output": {"Value": 1}, "Call": 5, "Return": 6},
    ]
    assert told(tmp_path, records).startswith(word)
