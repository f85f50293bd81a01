"""Users' calls, and values of every kind, on their way through journals, files and tables."""

from __future__ import annotations

import copy
import csv
import io
import json
import sys
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from pyarrow import parquet

from hearsay import Model, check
from hearsay.base.units import Nanos
from hearsay.checker.inconclusive.answers import check_answers
from hearsay.checker.metrics.stats import stats
from hearsay.checker.verdicts.verdict import Inconclusive
from hearsay.histories.calls import call as stock
from hearsay.histories.calls.call import (
    Call,
    Failed,
    Indeterminate,
    Ok,
    Outcome,
    Txn,
    Write,
    observes,
)
from hearsay.histories.calls.json_values import convert
from hearsay.histories.calls.keys import with_prefix
from hearsay.histories.calls.user_calls import call_classes_visible_to, restore_calls
from hearsay.histories.calls.values import (
    freeze,
    freeze_call,
    strict_equal,
    value_from_key,
    value_key,
)
from hearsay.histories.cluster.event import Completed, Event, Invoked, JournalHeader, WorkloadState
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.codecs.registers import RegisterCodec
from hearsay.histories.formats.codecs.user_calls import UserCallCodec
from hearsay.histories.formats.read import read_history
from hearsay.histories.formats.tools.edn_export import export
from hearsay.histories.history import History
from hearsay.histories.journal.journal import decode_event, encode_event
from hearsay.histories.op import FOREVER, Op, ProcessId
from hearsay.histories.text.notation import describe_call
from hearsay.report.export.table import write_csv, write_parquet

SHOWN = UserCallCodec(is_for_display=True)


@dataclass(frozen=True)
class Rename(Call):
    old: str
    new: str


@dataclass(frozen=True, slots=True)
class ListNames(Call):
    read_only = True


@dataclass(frozen=True, slots=True)
class Tag(Call):
    key: Any
    tags: Any
    node: str = field(default="here", kw_only=True)


@dataclass(frozen=True)
class Read(Call):
    key: str


def run_check() -> None:
    """Stand for a user's checker, which can name the classes above."""


def history(*exchanges: tuple[Any, Any]) -> History:
    return History.of(
        Op(
            index=at,
            process=ProcessId(at),
            call=call,
            outcome=outcome,
            invoked=Nanos(2 * at),
            completed=FOREVER if isinstance(outcome, Indeterminate) else Nanos(2 * at + 1),
        )
        for at, (call, outcome) in enumerate(exchanges)
    )


def ok(*answers: Any) -> Ok:
    return Ok(*answers)


def events_of(made: History) -> list[Event]:
    events: list[Event] = [JournalHeader(workload="names")]
    for op in made.ops:
        ended = Nanos(op.invoked + 1)
        events.append(Invoked(time=op.invoked, op=op.index, process=op.process, call=op.call))
        events.append(Completed(time=ended, op=op.index, process=op.process, outcome=op.outcome))
    return events


def stored(made: History, folder: Path) -> History:
    path = folder / "journal.jsonl"
    path.write_bytes(b"".join(encode_event(event) + b"\n" for event in events_of(made)))
    reading = read_history(path, SHOWN)
    assert reading.left_out == ()
    return reading.history


MIXED = history(
    (Rename("a", "b"), ok(True)),
    (ListNames(), ok(["b"])),
    (Tag(7, {"x": [1, b"\xff"], (2, 3): {3.0}}), ok()),
    (Read("k"), ok(None, 1)),
    (stock.Read("k"), ok({"a": 1})),
    (Write("k", freeze([1, [2]])), Indeterminate("timed out")),
    (Rename("b", "12"), Failed("refused")),
)

ATOMS = st.one_of(
    *(st.none(), st.booleans(), st.integers(), st.floats(allow_nan=False), st.binary(max_size=2)),
    st.sampled_from(["", "a", "$set", "$bytes", "f", "key", "value"]),
)
VALUES = st.recursive(
    ATOMS,
    lambda inner: st.one_of(
        st.lists(inner, max_size=3),
        st.frozensets(inner.map(freeze), max_size=3),
        st.dictionaries(inner.map(freeze), inner, max_size=3),
    ),
    max_leaves=6,
)


@given(VALUES)
@example({"$bytes": "ff"})  # A user's map that looks like one of our tags.
def test_every_value_comes_back_from_the_journal_the_same(value: Any) -> None:
    made = history((Tag(1, value), ok(value)), (Txn("", (Write("x", value),)), ok()))
    _, tagged, answered, written, _ = map(decode_event, map(encode_event, events_of(made)))
    back: Any = (tagged, answered, written)
    frozen = freeze(value)
    assert strict_equal(back[0].call.fields["tags"], frozen)
    assert strict_equal(back[1].outcome.values[0], frozen)
    assert strict_equal(back[2].call.micro[0].value, frozen)
    assert strict_equal(value_from_key(value_key(frozen)), frozen)


@pytest.mark.parametrize(
    "wrap", [lambda x: [x], lambda x: {x}, lambda x: {"a": x}, lambda x: {x: 0}]
)
def test_one_and_true_differ_at_any_depth(wrap: Callable[[object], object]) -> None:
    assert len({value_key(freeze(wrap(one))) for one in (1, 1.0, True, 1)}) == 3


def test_a_frozen_dict_serves_as_a_dict_but_cannot_change() -> None:
    plain = {"a": [1], "b": {"c": None}}
    call: Any = freeze_call(Tag("k", plain))
    assert call.tags == plain == call.tags == copy.deepcopy(call.tags)
    assert call.tags != {"a": [2], "b": {"c": None}}
    assert len({call, freeze_call(Tag("k", dict(reversed(plain.items()))))}) == 1
    assert json.loads(json.dumps(asdict(call)))["tags"] == plain
    with pytest.raises(TypeError, match="cannot change"):
        call.tags["b"]["c"] = 1


def test_a_wrong_call_is_refused_with_what_is_wrong() -> None:
    @dataclass
    class Thawed(Call):
        name: str

    class Bare(Call):
        pass

    class Undecorated(Rename):
        extra: int = 1

    endless: list[object] = []
    endless.append(endless)
    for call, message in (
        (Thawed("a"), "Thawed is not frozen"),
        (Bare(), "Bare is not a dataclass"),
        (Undecorated("a", "b"), "Undecorated is not a dataclass"),
        (ListNames, "is not a call"),
        (Tag("k", [Path()]), r"Tag\.tags: .*Path.* cannot be recorded"),
        (Tag("k", float("nan")), "nan cannot be recorded"),
        (Tag("k", endless), "nested"),
    ):
        with pytest.raises(MalformedHistory, match=f"op 0: .*{message}"):
            history((call, ok()))


@pytest.mark.usefixtures("both_ways")
@pytest.mark.parametrize("value", [b"a", [1, [2]], [1, 2], {"a": 1}, {1}, float("inf")])
def test_a_journal_of_any_size_keeps_values_in_stock_calls(value: Any, tmp_path: Path) -> None:
    for made in (history((Write("x", value), ok())), history((stock.Read("x"), ok(value)))):
        assert tuple(stored(made, tmp_path).ops) == made.ops


@pytest.mark.usefixtures("both_ways")
def test_stored_calls_are_shown_as_the_users_and_become_them_again(tmp_path: Path) -> None:
    read = stored(MIXED, tmp_path)
    shown = [describe_call(op.call) for op in read.ops]
    assert shown == [describe_call(op.call) for op in MIXED.ops]
    assert (shown[0], shown[1], shown[-1]) == ("rename a b", "list-names", 'rename b "12"')
    assert [op.call.read_only for op in read.ops] == [op.call.read_only for op in MIXED.ops]
    assert restore_calls(read, run_check).ops == MIXED.ops
    assert stats(read).by_function.keys() == {"rename", "list-names", "tag", "read", "write"}
    assert len(read.first_of_each_function()) == 5


def test_the_class_that_the_users_code_names_wins_over_a_newer_one(tmp_path: Path) -> None:
    @dataclass(frozen=True)
    class Rename(Call):
        old: str
        new: str

    read = stored(MIXED, tmp_path)
    assert restore_calls(read, run_check).ops[0] == MIXED.ops[0]
    assert restore_calls(read, lambda: Rename).ops[0].call == Rename("a", "b")


def test_a_users_read_is_not_known_to_a_stock_codec() -> None:
    knows = RegisterCodec().vocabulary.allows
    assert knows(stock.Read("k"))
    assert not knows(Read("k"))
    assert SHOWN.vocabulary.allows(Read("k"))


def test_a_stored_call_without_a_class_is_bad_input() -> None:
    with pytest.raises(MalformedHistory, match=r"no call 'rename' with the fields \(source\)"):
        restore_calls(history((stock.StoredCall("rename", {"source": 1}), ok())), run_check)


def test_an_export_gives_back_the_journal(tmp_path: Path) -> None:
    read = stored(MIXED, tmp_path)
    lines = export(read, SHOWN, events_of(read)).lines
    assert ':f :rename, :index 1, :process 0, :time 0, :type :invoke, :value {:old "a"' in lines[1]
    (tmp_path / "run.edn").write_text("\n".join(lines))
    for codec in (SHOWN, UserCallCodec.of(run_check)):
        back = read_history(tmp_path / "run.edn", codec).history
        assert restore_calls(back, run_check).ops == MIXED.ops


@pytest.mark.parametrize(
    ("f", "requested", "answered", "call", "outcome"),
    [
        ("rename", ':value ["a" "b"]', ":value true", Rename("a", "b"), ok(True)),
        ("rename", ':value ["a" "b"]', ':value ["a" "b"]', Rename("a", "b"), ok()),
        ("Rename", ':value {:new "b" :old "a"}', ":result 0", Rename("a", "b"), ok(0)),
        ("rename", ':old "a" :new "b"', ":value false", Rename("a", "b"), ok(False)),
        ("list_names", ":value nil", ':value #{"a"}', ListNames(), ok(frozenset("a"))),
        ("read", ':value ["k" nil]', ':value ["k" 3]', Read("k"), ok(3)),
        ("tag", ":key 1 :value [2 3]", "", Tag(1, (2, 3)), ok()),
        ("write", ':key "k" :value 1', "", Write("k", 1), ok()),
    ],
)
def test_entries_become_the_users_calls(  # noqa: PLR0917
    f: str, requested: str, answered: str, call: Call, outcome: Outcome, tmp_path: Path
) -> None:
    path = tmp_path / "history.edn"
    entry = "{:process 0 :type :%s :f :%s %s}\n"
    path.write_text(entry % ("invoke", f, requested) + entry % ("ok", f, answered))
    reading = read_history(path, UserCallCodec.of(run_check))
    assert [(op.call, op.outcome) for op in reading.history.ops] == [(call, outcome)]
    assert reading.left_out == ()


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        (":f :renam :value 1", "'renam' is not a call"),
        (":f :rename :value [1 2 3]", "3 values for the fields old, new"),
        (':f :rename :old "a"', "no value for new"),
        (':f :rename :value {:old "a"}', "Rename does not take"),
    ],
)
def test_an_entry_that_fits_no_class_is_bad_input(entry: str, message: str, tmp_path: Path) -> None:
    path = tmp_path / "history.edn"
    path.write_text(f"{{:process 0 :type :invoke {entry}}}\n")
    with pytest.raises(MalformedHistory, match=f"line 1.*{message}"):
        read_history(path, UserCallCodec.of(run_check))


def test_a_field_that_the_class_lacks_is_counted_as_left_out(tmp_path: Path) -> None:
    path = tmp_path / "history.edn"
    path.write_text('{:process 0 :type :invoke :f :rename :old "a" :new "b" :force true}')
    left_out = read_history(path, UserCallCodec.of(run_check)).left_out
    assert left_out == (("values of the unknown field 'force'", 1),)


def test_a_stock_call_from_a_file_holds_a_map_as_a_mapping(tmp_path: Path) -> None:
    path = tmp_path / "history.edn"
    path.write_text("{:process 0 :type :invoke :f :write :value {:a [1 #{2}]}}")
    call: Any = read_history(path, UserCallCodec.of(run_check)).history.ops[0].call
    assert call.value == {"a": [1, {2}]}


@pytest.mark.parametrize(("listed", "is_valid"), [(["b"], True), (["a"], False)])
def test_a_completion_that_repeats_its_arguments_is_a_success(
    listed: list[str], is_valid: bool
) -> None:
    class Name(Model[str]):
        initial = "a"

        def apply(self, state: str, call: Any) -> tuple[str, object]:
            return (call.new, True) if isinstance(call, Rename) else (state, [state])

    entries = [
        {"process": 0, "type": "invoke", "f": "rename", "value": ["a", "b"]},
        {"process": 0, "type": "ok", "f": "rename", "value": ["a", "b"]},
        {"process": 0, "type": "invoke", "f": "list-names"},
        {"process": 0, "type": "ok", "f": "list-names", "value": listed},
    ]
    assert bool(check(entries, model=Name())) is is_valid


def test_only_an_answer_that_shows_something_is_an_observation() -> None:
    blank: list[Any] = [None, False, "", b"", [], set(), {}]
    assert not any(observes(ListNames(), ok(freeze(answer))) for answer in blank)
    assert not observes(ListNames(), ok())
    assert all(observes(ListNames(), ok(answer)) for answer in (True, 0, "a", (None,)))


def test_a_stored_function_that_was_never_answered_is_named(tmp_path: Path) -> None:
    made = history((ListNames(), ok(["a"])), (Rename("a", "b"), Failed("refused")))
    verdict = check_answers(stored(made, tmp_path))
    assert isinstance(verdict, Inconclusive)
    assert "'rename'" in str(verdict)


def test_keys_of_different_types_are_different_objects() -> None:
    made = history(*((Tag(key, 0), ok()) for key in (1, "1", True, 1)), (ListNames(), ok()))
    sizes = {key: len(part.ops) for key, part in made.by_key().items()}
    assert sizes == {"1 (int)": 2, "1": 1, "True": 1, "": 1}


def test_only_a_text_key_gets_the_prefix() -> None:
    calls = (Tag("k", "v"), Tag(1, "v"), ListNames())
    assert [with_prefix(call, "p/") for call in calls] == [Tag("p/k", "v"), *calls[1:]]


@pytest.mark.deep
def test_a_frame_has_typed_columns_for_the_fields_of_all_calls() -> None:
    frame = MIXED.to_frame()
    assert frame.query("f == 'rename' and outcome == 'ok'").new.tolist() == ["b"]
    assert frame.value[[0, 5]].tolist() == [True, (1, (2,))]
    assert frame.call_node[2] == "here"
    assert frame.completed_ns.isna().tolist() == [False] * 5 + [True, False]
    registers = history((Write("x", 2**60 + 1), ok()), (stock.Read("x"), ok(None))).to_frame()
    assert (str(registers.value.dtype), registers.value[0]) == ("Int64", 2**60 + 1)
    assert list(history().to_frame()) == list(registers)


def test_a_frame_without_pandas_says_how_to_install_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "pandas", None)
    with pytest.raises(ImportError, match="pip install pandas"):
        MIXED.to_frame()


@pytest.mark.deep
def test_csv_and_parquet_have_the_columns_of_the_frame(tmp_path: Path) -> None:
    write_csv(MIXED, text := io.StringIO())
    write_parquet(MIXED, tmp_path / "ops.parquet")
    for rows in (
        list(csv.DictReader(io.StringIO(text.getvalue()))),
        parquet.read_table(tmp_path / "ops.parquet").to_pylist(),
    ):
        assert list(rows[0]) == [*MIXED.to_frame(), "call", "answer"]
        assert (rows[0]["old"], rows[0]["call"], rows[1]["result"]) == ("a", "rename a b", '["b"]')


def test_a_class_without_methods_sees_the_calls_that_it_names() -> None:
    class Named:
        call = Write

    assert call_classes_visible_to([Named()]) == (Write,)


def test_only_a_call_has_values_in_fields_named_like_those_of_a_call() -> None:
    state = {"event": "workload_state", "time": 1, "values": {"expected": "[1]"}}
    assert convert(state, WorkloadState).values == {"expected": "[1]"}
