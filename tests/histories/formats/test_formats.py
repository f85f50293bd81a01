"""Tests of reading history files: one function handles all formats, compressed or not."""

from __future__ import annotations

import gzip
import json
from pathlib import Path

import pytest

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import (
    Append,
    CompareAndSet,
    Failed,
    Indeterminate,
    Ok,
    Read,
    Txn,
    Write,
)
from hearsay.histories.cluster.event import Invoked
from hearsay.histories.errors import MalformedHistory, UnreadableHistory
from hearsay.histories.formats import read
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.codecs.registers import RegisterCodec, StringCodec
from hearsay.histories.formats.codecs.transactions import LIST_TXNS, MIXED_TXNS, REGISTER_TXNS
from hearsay.histories.formats.parsed import ParsedHistory
from hearsay.histories.formats.read import read_history
from hearsay.histories.formats.syntax import text_file
from hearsay.histories.journal.journal import JournalWriter
from hearsay.histories.op import FOREVER, ProcessId

JEPSEN = """\
; A comment, [ and all
[{:process 0, :type :invoke, :f :write, :value 2}
 {:process :nemesis, :type :info, :f :start, :value nil}
 {:process 0, :type :ok, :f :write, :value 2}
 {:type :invoke, :process 1, :f :read, :value nil}
 {:type :invoke, :process 2, :f :cas, :value [2 3]}
 {:type :ok, :process 1, :f :read, :value 2}
 {:type :ok, :process 2, :f :cas, :value [2 3]}
 {:type :invoke, :process 2, :f :cas, :value [9 1]}
 {:type :fail, :process 2, :f :cas, :value [9 1], :error [:precondition "no match"]}
 {:type :invoke, :process 3, :f :write, :value 4}
 {:type :info, :process 3, :f :write, :value 4, :error :timeout}
 {:type :invoke, :process 4, :f :read, :value nil}
 {:type :ok, :process 4, :f :read, :value nil}
 {:type :invoke, :process 5, :f :read, :value nil}]
"""

JSON_READ = '{"process":0,"type":"invoke","f":"read"}'

WROTE = (
    "{:process 0, :type :invoke, :f :write, :value 4}{:process 0, :type :ok, :f :write, :value 4}"
)


def read_text(path: Path, text: str, codec: Codec | None = None, **renamed: str) -> ParsedHistory:
    path.write_text(text, encoding="utf-8")
    return read_history(path, codec or RegisterCodec(), rename=renamed)


def calls(reading: ParsedHistory) -> list[tuple[int, object, object]]:
    return [(op.process, op.call, op.outcome) for op in reading.history.ops]


def test_jepsen_edn_is_read_call_by_call(tmp_path: Path) -> None:
    reading = read_text(tmp_path / "history.edn", JEPSEN)
    assert reading.format == "jepsen-edn"
    assert calls(reading) == [
        (0, Write("register", 2), Ok()),
        (1, Read("register"), Ok(2)),
        (2, CompareAndSet("register", 2, 3), Ok(2)),
        (2, CompareAndSet("register", 9, 1), Failed("precondition no match")),
        (3, Write("register", 4), Indeterminate("timeout")),
        (5, Read("register"), Indeterminate("no completion was recorded")),
    ]
    assert reading.left_out == (("reads that answered nil", 1),)
    ops = reading.history.ops
    assert [(op.invoked, op.completed) for op in ops][:3] == [(0, 1), (2, 4), (3, 5)]
    assert ops[4].completed == FOREVER
    assert (reading.timed, reading.notes[0][:24]) == (False, "The file gives no times:")


def test_json_shows_the_same_as_edn(tmp_path: Path) -> None:
    edn = read_text(
        tmp_path / "history.edn",
        "{:process 0, :type :invoke, :f :txn, :value [[:append 1 2] [:r 1 nil]], :time 5}\n"
        '{:process 0, :type :ok, :f :txn, :value [[:append 1 2] [:r 1 [2 "é"]]], :time 9}\n'
        "{:process :nemesis, :type :info, :f :start, :time 11}\n",
        LIST_TXNS,
    )
    entries: list[dict[str, object]] = [
        {"process": 0, "type": "invoke", "f": "txn", "value": [["append", 1, 2], ["r", 1, None]]},
        {"process": 0, "type": "ok", "f": "txn", "value": [["append", 1, 2], ["r", 1, [2, "é"]]]},
        {"process": "nemesis", "type": "info", "f": "start"},
    ]
    for entry, time in zip(entries, (5, 9, 11), strict=True):
        entry["time"] = time
    for text in (
        json.dumps(entries),
        json.dumps(entries, indent=2),
        "\n".join(map(json.dumps, entries)),
    ):
        reading = read_text(tmp_path / "history.json", text, LIST_TXNS)
        assert reading.format == "jepsen-json"
        assert reading.history == edn.history
        assert reading.timed


@pytest.mark.parametrize("name", ["history.edn", "journal.jsonl"])
def test_every_file_may_be_compressed(name: str, tmp_path: Path) -> None:
    path = tmp_path / name
    if name == "history.edn":
        path.write_text(JEPSEN)
    else:
        with JournalWriter(path) as writer:
            writer.write(Invoked(time=Nanos(1), op=0, process=ProcessId(0), call=Read("x")))
    packed = tmp_path / f"{name}.gz"
    packed.write_bytes(gzip.compress(path.read_bytes()))
    assert read_history(packed, RegisterCodec()) == read_history(path, RegisterCodec())
    packed.write_bytes(packed.read_bytes()[:-20])
    with pytest.raises(MalformedHistory, match="gzip file is damaged"):
        read_history(packed, RegisterCodec())


def test_archive_that_unpacks_to_a_huge_file_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(text_file, "_RATIO_EXEMPT_BYTES", 2**22)
    bomb = tmp_path / "history.edn.gz"
    bomb.write_bytes(gzip.compress(b" " * 2**24))
    with pytest.raises(MalformedHistory, match="unpacks to over 200 times its size"):
        read_history(bomb, RegisterCodec())


def test_a_directory_of_jepsens_store_is_its_history(tmp_path: Path) -> None:
    run = tmp_path / "etcd" / "20260302T101112"
    run.mkdir(parents=True)
    with pytest.raises(UnreadableHistory, match=r"no journal\.jsonl and no Jepsen history"):
        read_history(run, RegisterCodec())
    (run / "jepsen.log").write_text("INFO [2026-03-02 10:11:12,345] main - jepsen.core Relax!\n")
    assert read_history(run, RegisterCodec()).format == "jepsen-log"
    (run / "history.txt").write_text("0\t:invoke\t:read\tnil\n")
    assert read_history(run, RegisterCodec()).format == "jepsen-text"
    (run / "history.edn").write_text(JEPSEN)
    (run.parent / "latest").symlink_to(run)
    for directory in (run, run.parent, run.parent / "latest"):
        assert read_history(directory, RegisterCodec()).format == "jepsen-edn"


def test_history_txt_is_read(tmp_path: Path) -> None:
    reading = read_text(
        tmp_path / "history.txt",
        "0\t:invoke\t:write\t4\n0\t:ok\t:write\t4\n"
        ":nemesis\t:info\t:start\t[:isolated {n1 #{n2}\n"
        "1\t:invoke\t:cas\t[4 2]\n1\t:info\t:cas\t[4 2]\tjava.net: (timed out\n",
    )
    assert reading.format == "jepsen-text"
    assert calls(reading) == [
        (0, Write("register", 4), Ok()),
        (1, CompareAndSet("register", 4, 2), Indeterminate("java.net: (timed out")),
    ]


@pytest.mark.parametrize(
    "line",
    [
        "INFO [2026-03-02 10:11:12,345] jepsen worker 0 - jepsen.util 0\t{}",
        "2026-03-02 10:11:12,345{{GMT}}\tINFO\t[jepsen worker 0] jepsen.util: 0\t{}",
    ],
)
def test_operations_are_found_in_jepsens_log(line: str, tmp_path: Path) -> None:
    wrote, written, read = map(
        line.format, (":invoke\t:write\t4", ":ok\t:write\t4", ":invoke\t:read\tnil")
    )
    reading = read_text(
        tmp_path / "jepsen.log",
        "INFO [2026-03-02 10:11:12,340] jepsen test runner - jepsen.core Relax!\n"
        f"{wrote}\n\tat java.lang.Thread\n{written}\n{read}\n",
    )
    assert reading.format == "jepsen-log"
    assert calls(reading) == [
        (0, Write("register", 4), Ok()),
        (0, Read("register"), Indeterminate("no completion was recorded")),
    ]
    # All lines have the same millisecond, so their order decides.
    assert [(op.invoked, op.completed) for op in reading.history.ops] == [(0, 1), (2, FOREVER)]


def test_the_logs_of_porcupines_tests_are_read_and_nil_is_an_answer(tmp_path: Path) -> None:
    reading = read_text(
        tmp_path / "etcd.log",
        "INFO  jepsen.util - 0\t:invoke\t:read\tnil\n"
        "INFO  jepsen.util - :nemesis\t:info\t:start\tnil\n"
        "INFO  jepsen.util - 0\t:ok\t:read\tnil\n"
        "INFO  jepsen.util - 1   :invoke :cas    [1 2]\n"
        "INFO  jepsen.util - 1   :info   :cas    :timed-out\n",
    )
    assert reading.format == "porcupine-log"
    assert calls(reading) == [
        (0, Read("register"), Ok(None)),
        (1, CompareAndSet("register", 1, 2), Indeterminate("timed-out")),
    ]


OPERATIONS = [
    {
        "ClientId": 3,
        "Input": {"Op": 1, "Key": "x", "Value": "a"},
        "Call": 10,
        "Output": {"Value": ""},
        "Return": 20,
    },
    {
        "ClientId": 4,
        "Input": {"Op": "get", "Key": "x"},
        "Call": 5,
        "Output": {"Value": "a"},
        "Return": 15,
    },
    {
        "ClientId": 4,
        "Input": {"Op": "append", "Key": "y", "Value": "b"},
        "Call": 15,
        "Output": {"Err": "ErrMaybe"},
        "Return": 30,
    },
]


def test_porcupines_operations_are_read_as_json(tmp_path: Path) -> None:
    reading = read_text(tmp_path / "operations.json", json.dumps(OPERATIONS), StringCodec())
    assert reading.format == "porcupine-json"
    expected: list[tuple[object, ...]] = [
        (4, Read("x"), Ok("a"), 5, 15),
        (3, Write("x", "a"), Ok(), 10, 20),
        # It begins just when the client's previous call returns, so the two are concurrent.
        (5, Append("y", "b"), Indeterminate("ErrMaybe"), 15, FOREVER),
    ]
    assert [
        (op.process, op.call, op.outcome, op.invoked, op.completed) for op in reading.history.ops
    ] == expected
    # Porcupine tests that do not number their clients give every client the ID 0.
    nobody = [{**operation, "ClientId": 0} for operation in OPERATIONS]
    reading = read_text(tmp_path / "operations.json", json.dumps(nobody), StringCodec())
    assert len({op.process for op in reading.history.ops}) == len(OPERATIONS)


@pytest.mark.parametrize("is_new", [False, True])
def test_porcupines_page_is_read(is_new: bool, tmp_path: Path) -> None:
    shown = [
        ("put('x', 'a, (b')", 0, 10),
        ("get('x') -> 'a, (b'", 5, 15),
        ("append('x', 'c')", 20, 30),
    ]
    partition = {
        "History": [
            {"ClientId": client, "Start": start, "End": end, "Description": description}
            for client, (description, start, end) in enumerate(shown)
        ],
        "PartialLinearizations": [[{"Index": 0, "StateDescription": "a"}]],
        "Largest": {"0": 0},
    }
    data = {"Partitions": [partition], "Annotations": []} if is_new else [partition]
    page = (
        "<!doctype html>\n<html><head><title>Porcupine</title></head>\n<script>\n"
        f"      function render(data) {{}}\n\n      const data = {json.dumps(data)}\n\n"
        "      render(data)\n</script></html>\n"
    )
    reading = read_text(tmp_path / "page.html", page, StringCodec())
    assert reading.format == "porcupine-page"
    assert calls(reading) == [
        (0, Write("x", "a, (b"), Ok()),
        (1, Read("x"), Ok("a, (b")),
        (2, Append("x", "c"), Ok()),
    ]
    assert [(op.invoked, op.completed) for op in reading.history.ops] == [
        (0, 10),
        (5, 15),
        (20, 30),
    ]


def test_steps_of_isolation_checkers_are_transactions(tmp_path: Path) -> None:
    reading = read_text(
        tmp_path / "history.txt",
        "r(7,0,0,1)\nw(7,5,0,1)\nr(7,5,1,2)\nw(8,6,1,-1)\nw(8,7,0,3)\n",
        REGISTER_TXNS,
    )
    assert reading.format == "isolation-text"
    assert calls(reading) == [
        (0, Txn("", (Read("7"), Write("7", 5))), Ok(None)),
        (1, Txn("", (Read("7"),)), Ok(5)),
        (1, Txn("", (Write("8", 6),)), Failed("failed")),
        (0, Txn("", (Write("8", 7),)), Ok()),
    ]


def test_only_the_nemesis_is_no_client(tmp_path: Path) -> None:
    # Clients may have names, or the field may be called ``client``.
    processes = (3, '"2"', "worker-1", ":worker-1", '"nemesis"', ":nemesis")
    reading = read_text(
        tmp_path / "history.edn",
        "".join(WROTE.replace(":process 0", f":process {name}") for name in processes),
    )
    assert [op.process for op in reading.history.ops] == [3, 2, 4, 4]
    reading = read_text(
        tmp_path / "history.edn", WROTE.replace(":process 0", f':process "{"9" * 5_000}"')
    )
    assert [op.process for op in reading.history.ops] == [0]
    reading = read_text(tmp_path / "history.edn", WROTE.replace(":process", ":client"))
    assert [op.process for op in reading.history.ops] == [0]


def test_functions_may_be_renamed(tmp_path: Path) -> None:
    text = WROTE.replace(":write", ":save")
    with pytest.raises(MalformedHistory, match="'save' is not an operation of this test"):
        read_text(tmp_path / "history.edn", text)
    reading = read_text(tmp_path / "history.edn", text, save="write")
    assert calls(reading) == [(0, Write("register", 4), Ok())]


def test_our_own_formats_come_through_the_same_door(tmp_path: Path) -> None:
    path = tmp_path / "journal.jsonl"
    with JournalWriter(path) as writer:
        writer.write(Invoked(time=Nanos(1), op=0, process=ProcessId(0), call=Read("x")))
    reading = read_history(path, RegisterCodec())
    assert (reading.format, len(reading.events)) == ("journal", 2)
    path.write_bytes(path.read_bytes() + b'{"event":')
    assert (read_history(path, RegisterCodec()).torn or "").startswith("line 3 is incomplete")
    assert read_text(path, "").history.ops == ()
    reading = read_text(path, "# by hand\n0: write x 1 [1, 2]\n")
    assert (reading.format, len(reading.history.ops)) == ("notation", 1)


@pytest.mark.parametrize(
    ("content", "location", "problem"),
    [
        ("hello", "line 1, column 1", "unknown format: the file begins with 'hello'"),
        ("[{:f 1}\n \x00]", "line 2, column 2", "the byte 0x00"),
        (JEPSEN[:-40], "line 15, column 13", "ends in the middle of a value"),
        ("[{:process 0, :type", "line 1, column 20", "ends in the middle"),
        ('[{:process 0, :type "ok', "line 1, column 21", "a string lacks its closing quote"),
        ("[{:process 0, :type}]", "line 1, column 20", "a map has a key without a value"),
        ("[{:process 0 :process 1}]", "line 1, column 14", ":process occurs twice in one map"),
        ("[1 2]", "line 1, column 2", "'1' is not an entry of a history"),
        ("[{:process 0 ]}]", "line 1, column 14", "']' is not allowed here"),
        ("[{:process 1.5}]", "line 1, column 12: field 'process'", "neither a whole number nor"),
        ("[{:process 0 :f :read}]", "line 1, column 2: field 'type'", "the entry has no type"),
        ("[{:process 0 :type :huh}]", "line 1, column 20: field 'type'", "'huh' is not one of"),
        (
            "[{:process 0 :type :invoke :f :fly}]",
            "line 1, column 31: field 'f'",
            "'fly' is not an operation",
        ),
        (
            "[{:process 0 :type :invoke :f :cas :value 1}]",
            "line 1, column 43: field 'value'",
            "needs two values, [expected replacement]",
        ),
        (
            "[{:process 0 :type :invoke :f :read}\n{:process 0 :type :invoke :f :read}]",
            "line 2, column 11: field 'process'",
            "process 0 calls again before its last call has ended",
        ),
        ("[" * 5000, "line 1, column 66", "nested deeper than 64 levels"),
        (f"[{JSON_READ}", "line 1, column 42", "ends in the middle of a value"),
        (r'[{"error": "\ud800"}]', "line 1, column 12", "unpaired surrogate"),
        (
            "INFO  jepsen.util - 0 :invoke :read nil\nnonsense",
            "line 2, column 1",
            "must have the form 'process :type :f value'",
        ),
        (
            "INFO  jepsen.util - 0 :invoke :cas [1 2",
            "line 1, column 36: field 'value'",
            "is not EDN",
        ),
        (
            "r(7,0,0,1)\nr(7,0,0)",
            "line 2, column 1",
            "must have the form r(key,value,session,transaction)",
        ),
        (
            '[{"ClientId": 0, "Return": 2}]',
            "line 1, column 2",
            "needs the fields Call and",
        ),
        ("<title>Porcupine</title>", "line 1, column 1", "the page lacks the data"),
        ("0: write x 1 [1, 2]\n  nonsense", "line 2, column 3", "must have the form"),
        (
            '{"event":"opened","schema_version":1}\n'
            '{"event":"invoked","time":1,"op":0,"process":0,"call":{"f":"fly","key":"x"}}\n',
            "line 2, column 60: field 'call.f'",
            "Invalid value 'fly'",
        ),
        (
            '{"event":"opened","schema_version":1}\n'
            '{"event":"invoked","time":1,"op":7,"process":0,"call":{"f":"read","key":"x"}}\n',
            "line 2, column 34: field 'op'",
            "the next op must have the number 0, not 7",
        ),
        (
            '{"event":"opened","schema_version":1}\n{"event":"note","time":}\n',
            "line 2, column 24",
            "not JSON",
        ),
    ],
)
def test_broken_files_are_refused_with_file_line_column_and_field(
    tmp_path: Path, content: str, location: str, problem: str
) -> None:
    path = tmp_path / "history"
    with pytest.raises(MalformedHistory) as caught:
        read_text(path, content)
    assert str(caught.value).startswith(f"{path}: {location}: ")
    assert problem in caught.value.problem
    assert "\n" not in str(caught.value)


def test_file_that_is_no_text_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "history.edn"
    path.write_bytes("; ä\n[é".encode() + b"\xff\xfe]")
    with pytest.raises(MalformedHistory, match=r"line 2, column 3: the byte 0xff .* UTF-8"):
        read_history(path, RegisterCodec())
    with pytest.raises(UnreadableHistory, match="No such file"):
        read_history(tmp_path / "missing", RegisterCodec())


def test_in_a_line_that_is_too_long_nobody_looks_for_a_column(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "journal.jsonl"
    line = '{"event":"invoked","time":"'
    path.write_text(f'{{"event":"opened"}}\n{line}"}}\n')
    with pytest.raises(MalformedHistory, match="line 2, column 27: field 'time'"):
        read_history(path, RegisterCodec())

    def look(*_: object) -> None:
        pytest.fail("somebody looks")

    monkeypatch.setattr(read, "scan_spans", look)
    path.write_text(f'{{"event":"opened"}}\n{line}{"x" * 2**20}"}}\n')
    with pytest.raises(MalformedHistory, match="line 2: field 'time'"):
        read_history(path, RegisterCodec())


def test_transactions_on_lists_are_read_alike_by_both_codecs(tmp_path: Path) -> None:
    path = tmp_path / "history.edn"
    path.write_text(
        "{:process 0, :type :invoke, :f :txn, :index 0, :value [[:append 3 1] [:r 3 nil]]}\n"
        "{:process 1, :type :invoke, :f :txn, :index 1, :value [[:append 3 2]]}\n"
        '{:process :nemesis, :type :info, :f :start-partition, :value {"n1" #{"n2"}}}\n'
        "{:process 0, :type :ok, :f :txn, :index 9, :value [[:append 3 1] [:r 3 [1]]]}\n"
        "{:process 1, :type :info, :f :txn, :value [[:append 3 2]], :error [:timeout 5]}\n"
        "{:process 2, :type :invoke, :f :txn, :value [[:append :x 8] [:r 3]]}\n"
        "{:process 2, :type :fail, :f :txn, :value [[:append :x 8] [:r 3]], :error :aborted}\n"
        "{:process 0, :type :invoke, :f :txn, :value [[:append 3 4.5]]}\n"
        "{:process 0, :type :ok, :f :txn, :value [[:append 3 4.5]]}\n"
        '{:process 0, :type :invoke, :f :txn, :value [[:r 3 nil] [:r "3" nil]]}\n'
        '{:process 0, :type :ok, :f :txn, :value [[:r 3 ["a" 2]] [:r "3" nil]]}\n'
    )
    lists, general = (read_history(path, codec).history for codec in (LIST_TXNS, MIXED_TXNS))
    assert [op.call for op in lists.ops] == [op.call for op in general.ops]
    assert lists.faults == general.faults
    assert len(lists.faults) == 1
    assert [op.outcome for op in lists.ops] == [
        Ok((1,)),
        Indeterminate("timeout 5"),
        Failed("aborted"),
        Ok(),
        Ok(("a", 2), ()),
    ]


def test_an_error_in_a_transaction_has_its_position(tmp_path: Path) -> None:
    path = tmp_path / "history.edn"
    path.write_text(
        "{:index 7, :process 0, :type :invoke, :f :txn, :value [[:append 3 1]]}\n"
        "{:index 8, :process 0, :type :ok, :f :txn, :value [[:append 3 2]]}\n"
    )
    with pytest.raises(MalformedHistory, match="have different steps") as caught:
        read_history(path, LIST_TXNS)
    assert (caught.value.line, caught.value.column, caught.value.field) == (2, 51, "value")


def test_a_log_line_with_unbalanced_brackets_is_refused(tmp_path: Path) -> None:
    with pytest.raises(MalformedHistory) as caught:
        read_text(tmp_path / "history.txt", "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1] [2\n")
    assert (caught.value.line, caught.value.field) == (2, "value")
