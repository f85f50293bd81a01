"""A value that was seen but never written hints at a store that did not begin empty."""

from __future__ import annotations

from typing import Any

import pytest

from hearsay.checker.unknown_initial_state.unwritten_values import unwritten_values
from hearsay.histories.calls.call import Ok, Read, Value, Write
from hearsay.histories.history import History
from hearsay.histories.text.notation_parser import parse_history
from tests.ops import op_of


def unwritten(text: str, *, in_real_time: bool = True) -> list[Value]:
    history = parse_history(text)
    return [value for _, value in unwritten_values(history, history.ops, in_real_time=in_real_time)]


@pytest.mark.parametrize(
    ("calls", "values"),
    [
        ("write x 1 / read x -> 1 / read x -> nil / read x: failed", []),
        ("write y 1: failed / read x -> 1", [1]),
        ("cas x 1 -> 2: saw 1 / read x -> 2", [1]),
        ("write x 3 / cas x 1 -> 2: saw 3 / read x -> 2", [2]),
        ("cas x 1 -> 2: mismatch", []),
        ("cas x 1 -> 1: saw 1", [1]),
        ("add x 1 / read x -> [1, 2]", [2]),
        ("add x 1 / contains x 1 -> true / contains x 2 -> true / contains x 3 -> false", [2]),
        ("enqueue x 1 / dequeue x -> 1 / dequeue x -> 2", [2]),
        ('acquire x "a" / release x "a" / release x "b"', ["b"]),
        ('append x "b" / append x "bc" / read x -> "abcb"', ["a"]),
        ('append x "b" / read x -> "b"', []),
        ('write x "b" / read x -> "ab"', ["ab"]),
        ('put x "a" 0 -> true / read x -> ["a", 1] / read x -> ["b", 2]', ["b"]),
        ("txn { send x 5 } -> 2 / txn { poll x } -> [0, 3, 1, 4, 2, 5]", [3, 4]),
        ("increment x 2 / read x -> 2", []),
        ("increment x 2 / read x -> 7", [7]),
        ("increment x 2 -> 7", [5]),
        # The first answer shows that the counter began at 0.
        ("increment x 2 -> 2 / read x -> 7 / read x -> 9", []),
        ('transfer "" "a" "b" 3 / txn { read a; read b } -> -3 | 4', [4]),
    ],
)
def test_each_kind_of_object_shows_what_nobody_wrote(calls: str, values: list[Value]) -> None:
    lines = (f"0: {call} [{2 * n}, {2 * n + 1}]" for n, call in enumerate(calls.split(" / ")))
    assert unwritten("\n".join(lines)) == values


@pytest.mark.parametrize(
    ("began", "in_real_time", "values"), [(1, True, []), (2, True, [1]), (2, False, [])]
)
def test_in_real_time_a_write_must_begin_before_its_value_is_seen(
    began: int, in_real_time: bool, values: list[Value]
) -> None:
    text = f"0: read x -> 1 [0, 1]\n1: write x 1 [{began}, 3]"
    assert unwritten(text, in_real_time=in_real_time) == values


def test_a_list_in_a_register_hints_at_nothing_because_none_can_be_its_initial_value() -> None:
    whole: Any = (1, 2)
    ops = (op_of(0, 0, Write("x", whole), Ok(), (0, 1)), op_of(1, 0, Read("x"), Ok((1, 3)), (2, 3)))
    assert not list(unwritten_values(History.of(ops), ops, in_real_time=True))
