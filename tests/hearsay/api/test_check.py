"""``hearsay.check`` takes histories of every shape, and returns a verdict as a value."""

from __future__ import annotations

import copy
import json
import math
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

import hearsay
from hearsay import (
    Add,
    Anomaly,
    Append,
    BadInput,
    Call,
    History,
    Inconsistent,
    MalformedHistory,
    Model,
    Ok,
    Op,
    Read,
    UserCodeFailed,
    Write,
    check,
)
from hearsay.histories.op import replace_fields
from hearsay.histories.text.notation_parser import parse_history

STALE = "0: write x 1 [0, 1]\n0: write x 2 [2, 3]\n1: read x -> 1 [4, 5]"


def op(f: str, value: object, start: Any, end: Any = None, **more: object) -> dict[str, Any]:
    return {"f": f, "value": value, "start": start, "end": end, **more}


def stale(old: object = 1, new: object = 2, read: object = 1) -> list[dict[str, Any]]:
    return [op("write", old, 0, 1), op("write", new, 2, 3), op("read", read, 4, 5)]


def test_verdict_is_true_only_if_valid() -> None:
    verdicts = [check(ops) for ops in (stale(read=2), stale(), stale()[:2], [])]
    assert [verdict.word for verdict in verdicts] == ["valid", "invalid", *["inconclusive"] * 2]
    assert list(map(bool, verdicts)) == [True, False, False, False]
    assert [verdict.exit_code for verdict in verdicts] == [0, 1, 3, 3]


def test_every_shape_of_history_gives_the_same_evidence(tmp_path: Path) -> None:
    history = parse_history(STALE)
    (file := tmp_path / "stale.txt").write_text(STALE)
    entries = [
        {"process": 0, "type": kind, "f": op["f"], "value": op["value"]}
        for op in stale()
        for kind in ("invoke", "ok")
    ]
    calls = [
        {"call": Write("x", 1), "start": 0, "end": 1},
        {"call": Write("x", 2), "start": 2, "end": 3, "result": None},
        {"call": Read("x"), "start": 4, "end": 5, "result": 1},
    ]
    shapes: list[Any] = [history, iter(history.ops), file, str(file), entries, stale()[::-1], calls]
    assert {check(shape).anomalies[0].evidence for shape in shapes} == {(0, 1, 2)}


def ops_of(*made: tuple[Call, Ok]) -> list[Op]:
    times = parse_history(STALE).ops
    return [
        replace_fields(op, call=call, outcome=outcome)
        for op, (call, outcome) in zip(times, made, strict=False)
    ]


class Applying(Model[Any]):
    initial = None

    def apply(self, state: Any, call: Any) -> tuple[Any, object]:
        return (call.value, None) if isinstance(call, Write) else (state, state)


class Stepping(Model[Any]):
    initial = None

    def step(self, state: Any, call: Any, outcome: Ok | None) -> Any:
        if isinstance(call, Write):
            return call.value
        return state if outcome in (None, Ok(state)) else Inconsistent("stale")


@pytest.mark.parametrize(
    "run_check", [{}, {"workload": "register"}, {"model": Applying}, {"model": Stepping}]
)
def test_values_in_one_tuple_get_the_right_spelling(run_check: dict[str, Any]) -> None:
    errors = MalformedHistory, UserCodeFailed
    with pytest.raises(errors, match=r"write Ok\(5\)"):
        check(ops_of((Write("x", 5), Ok()), (Read("x"), Ok((5,)))), **run_check)
    with pytest.raises(errors, match=r"write Ok\(\)"):
        check(ops_of((Write("x", 5), Ok(())), (Read("x"), Ok(5))), **run_check)
    assert check(ops_of((Write("x", 5), Ok()), (Read("x"), Ok(6))), **run_check).exit_code == 1


def test_list_of_one_element_is_an_answer_where_lists_are() -> None:
    assert check(ops_of((Add("x", 5), Ok()), (Read("x"), Ok((5,)))), model="set")
    assert check(ops_of((Add("x", 5), Ok()), (Read("x"), Ok([6]))), model="set").exit_code == 1
    for model in ("register", Applying):
        assert check(ops_of((Write("x", (5,)), Ok()), (Read("x"), Ok([5]))), model=model)  # type: ignore[arg-type]
    with pytest.raises(MalformedHistory, match=r"write Ok\('a'\)"):
        check(ops_of((Append("x", "a"), Ok()), (Read("x"), Ok(("a",)))), model="kv")


def test_model_that_expects_values_in_one_tuple_gets_the_right_spelling() -> None:
    class Wrapping(Stepping):
        def step(self, state: Any, call: Any, outcome: Ok | None) -> Any:
            if isinstance(call, Write):
                return call.value
            return state if outcome in (None, Ok((state,))) else Inconsistent("stale")

    with pytest.raises(UserCodeFailed, match=r"expects Ok\(\(5,\)\).*write Ok\(5\)"):
        check(ops_of((Write("x", 5), Ok()), (Read("x"), Ok(5))), model=Wrapping)


@pytest.mark.parametrize(
    ("outcome", "text"), [(Ok(), "Ok()"), (Ok((5,)), "Ok((5,))"), (Ok((), None), "Ok((), None)")]
)
def test_outcome_is_copied_and_printed_as_it_was_written(outcome: Ok, text: str) -> None:
    rebuild, arguments = outcome.__reduce__()
    assert rebuild(*arguments) == copy.deepcopy(outcome) == outcome
    assert repr(outcome) == text
    assert not Ok.__match_args__, "case Ok(value) would bind all values"


def test_verdict_shows_its_evidence_as_text_json_and_html(tmp_path: Path) -> None:
    verdict = check(stale("<b>", "b", "<b>"), report=tmp_path / "a.html")
    assert repr(verdict) == "<Result: invalid>"
    assert str(verdict).startswith("Invalid: Missed write")
    assert "op 2: process 2: read" in str(verdict)
    assert str(verdict).endswith(f"report  {tmp_path / 'a.html'}")
    assert json.loads(verdict.to_json())["verdict"] == "invalid"
    shown = verdict._repr_html_()
    assert "<iframe" in shown
    assert "&lt;b&gt;" in shown
    assert "<b>" not in shown
    assert "Missed write" in verdict.write_report(tmp_path / "b.html").read_text(encoding="utf-8")
    assert "report  none (" in str(check(stale(), report=tmp_path / "no" / "folder.html"))


@pytest.mark.parametrize(
    ("old", "new"), [(b"\xff", b"\xfe"), ({"a": [1]}, {"a": [2]}), ([1, 2], [2, 1]), (b"a", "b'a'")]
)
def test_bytes_lists_and_dicts_are_values(old: object, new: object) -> None:
    assert check(stale(old, new, new))
    assert check(stale(old, new, old)).word == "invalid"


@pytest.mark.parametrize(
    "at",
    [
        lambda s: s * 10**9,
        float,
        lambda s: 1_766_700_000.5 + s,
        lambda s: datetime(2026, 1, 1, tzinfo=UTC) + timedelta(seconds=s),
    ],
)
def test_times_are_seconds_or_nanoseconds(at: Any) -> None:
    ops = [{**op, "start": at(op["start"]), "end": at(op["end"])} for op in stale()]
    assert [op.invoked for op in check(ops).history.ops] == [0, 2 * 10**9, 4 * 10**9]


@pytest.mark.parametrize(
    "unknown",
    [
        {"end": None},
        {"end": math.nan},
        {"end": math.inf},
        {"outcome": "unknown"},
        {"type": "info"},
        {"error": TimeoutError()},
    ],
)
def test_write_of_unknown_outcome_may_take_effect_late(unknown: dict[str, object]) -> None:
    first, second, read = ({**op, "process": 0} for op in stale())
    late = op("read", 2, 6, 7, process=0)
    assert check([first, second | unknown, read, late])
    assert check([first, second, read, late]).word == "invalid"
    assert check([first, second | {"outcome": "fail"}, read, late]).word == "invalid"


def test_read_of_none_means_absent_and_a_result_is_an_answer() -> None:
    assert check([op("write", 1, 0, 1), op("read", None, 2, 3)]).word == "invalid"
    assert check([op("write", 1, 0, 1), op("cas", [1, 2], 2, 3, result=True)])
    assert check([op("write", 1, 0, 1), op("cas", [1, 2], 2, 3, result=False)]).word == "invalid"


@pytest.mark.parametrize(
    ("item", "problem"),
    [
        ({"f": "read"}, "field 'start': is missing"),
        (op("read", 1, "noon"), "field 'start': 'noon' is not a time"),
        (op("read", 1, 9, 8), "field 'end': 8 is before the start"),
        (op("read", 1, 9, outcome="ok"), "field 'end': is missing"),
        (op("read", 1, 8, 9, outcome="fine"), "field 'outcome': 'fine' is not one of"),
        (op("read", object(), 8, 9), "field 'value': <object"),
        (op("cas", 1, 8, 9), "field 'value': a compare-and-set needs two values"),
        (op("", 1, 8, 9), "field 'f': is missing"),
        (op("fly", 1, 8, 9), "field 'f': 'fly' is not an operation"),
        (op("read", 1, 1.0, 9.0, process=0), "field 'start': process 0 made a call before"),
        ((1, 2), "(1, 2) is not a dict"),
    ],
)
def test_error_names_the_item_and_the_field(item: Any, problem: str) -> None:
    with pytest.raises(MalformedHistory) as raised:
        check([op("write", 1, 0.0, 5.0, process=0), item], model="cas-register")
    assert str(raised.value).startswith(f"item 1: {problem}")


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ({"model": "regster"}, "did you mean register"),
        ({"model": object()}, "is not a hearsay.Model"),
        ({"workload": dict}, "is not a hearsay.Workload"),
        ({"checkers": "mine"}, "is not a list of functions"),
        ({"budget": -1}, "--budget"),
        ({"initial": b"x"}, "--initial"),
        ({"rename": {"get": "read"}}, "no operation in history is named 'get'"),
    ],
)
def test_wrong_option_is_bad_input(options: dict[str, Any], problem: str) -> None:
    with pytest.raises(BadInput, match=problem):
        check(stale(), **options)


def test_options_are_python_values() -> None:
    ops = [op("look", "a", 0, 1, key="x")]
    assert check(ops, rename={"look": "read"}, initial="a")
    assert check(ops, rename={"look": "read"}, initial={"x": "b"}).word == "invalid"
    assert check(stale(), consistency_model="bounded-staleness", staleness_max=2, time_unit="s")


@dataclass(frozen=True)
class Take(Call):
    amount: int


class Stock(Model[int]):
    def __init__(self, initial: int = 3) -> None:
        self.initial = initial

    def apply(self, state: int, call: Any) -> tuple[int, bool]:
        return (state - call.amount, True) if call.amount <= state else (state, False)


def greedy(history: History) -> Iterator[Anomaly]:
    for op in history:
        if isinstance(op.call, Take) and op.call.amount > 2 and op.outcome == Ok(True):
            yield Anomaly("greed", "somebody took too much", ops=[op])


def test_model_is_a_class_an_instance_or_an_import_path() -> None:
    ops = [op("take", 2, 0, 1, result=True), op("take", 2, 2, 3, result=True)]
    assert check(ops, model=Stock).word == check(ops, model=f"{__name__}:Stock").word == "invalid"
    assert check(ops, model=Stock(4))


def test_checkers_check_alone_or_beside_a_model() -> None:
    little, much = ([op("take", amount, 0, 1, result=True)] for amount in (2, 3))
    assert check(little, checkers=[greedy])
    assert list(check(much, checkers=[greedy]).verdicts) == ["greedy"]
    both = check(much, model=Stock, checkers=[greedy])
    assert list(both.verdicts) == ["linearizable", "greedy"]
    assert [anomaly.kind for anomaly in both.anomalies] == ["greed"]
    with pytest.raises(hearsay.UserCodeFailed, match=r"test_check\.py"):
        check(little, checkers=[lambda history: history.nothing])  # type: ignore[attr-defined]
