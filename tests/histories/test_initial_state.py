"""The values that objects had before a history began are either given or inferred."""

from __future__ import annotations

import pytest

from hearsay.analysis.checks import run_checker
from hearsay.checker.by_workload.kafka import KafkaChecker
from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability.check import check
from hearsay.checker.models.catalogue import CODECS, MODELS
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.histories.calls.call import Value
from hearsay.histories.initial_state import infer_initial_values, with_initial_state
from hearsay.histories.text.notation_parser import parse_history

BEGUN: dict[str, tuple[str, dict[str, Value]]] = {
    "register": ("0: read k -> 7 [0, 1]\n0: write k 1 [2, 3]", {"k": 7}),
    "cas-register": ("0: cas k 7 -> 8: swapped [0, 1]\n0: read k -> 8 [2, 3]", {"k": 7}),
    "kv": (
        '0: read k -> "ab" [0, 1]\n0: append k "c" [2, 3]\n0: read k -> "abc" [4, 5]',
        {"k": "ab"},
    ),
    "list-append": ("0: append k 3 [0, 1]\n0: read k -> [1, 2, 3] [2, 3]", {"k": (1, 2)}),
    "set": ("0: add k 3 [0, 1]\n0: read k -> [3, 1] [2, 3]", {"k": (1,)}),
    "counter": ("0: increment k 3 [0, 1]\n0: read k -> 10 [2, 3]", {"k": 7}),
    "queue": ("0: dequeue k -> 1 [0, 1]\n0: dequeue k -> 2 [2, 3]", {"k": (1, 2)}),
    "owned-mutex": ('0: release k "a" [0, 1]\n0: acquire k "b" [2, 3]', {"k": "a"}),
    "versioned-kv": (
        '0: read k -> ["a", 2] [0, 1]\n0: put k "b" 2 -> true [2, 3]\n0: read k -> ["b", 3] [4, 5]',
        {"k": ("a", 2)},
    ),
    "multi-register": ("0: txn { read x; read y } -> 1 | 2 [0, 1]", {"x": 1, "y": 2}),
}


@pytest.mark.parametrize("model", BEGUN)
def test_a_second_run_is_valid_once_its_initial_state_is_known(model: str) -> None:
    text, contents = BEGUN[model]
    history, made = parse_history(text), MODELS[model](None)
    vocabulary = CODECS[model].vocabulary
    functions = vocabulary.functions | vocabulary.steps
    assert isinstance(check(history, made, budget=Budget()), Invalid)
    assert infer_initial_values(history) == contents
    assert isinstance(check(with_initial_state(history, contents, functions), made), Valid)


def test_one_value_is_that_of_every_key() -> None:
    history = parse_history("0: read a -> 0 [0, 1]\n1: read b -> 0 [0, 1]")
    begun = with_initial_state(history, 0, {"read", "write"})
    assert isinstance(check(begun, MODELS["register"](None)), Valid)
    assert begun.ops == history.ops
    assert begun.initial.contents == {"a": 0, "b": 0}


def test_a_value_that_somebody_wrote_by_then_is_no_initial_state() -> None:
    assert not infer_initial_values(parse_history("0: write k 7 [0, 9]\n1: read k -> 7 [1, 2]"))
    late = parse_history("0: write k 7 [0, 1]\n1: read k -> 8 [2, 3]")
    assert infer_initial_values(late) == {"k": 8}
    assert not infer_initial_values(late, before_writes=True)


def test_a_sum_shows_the_initial_state_only_when_nothing_is_being_added() -> None:
    text = "0: increment k 1 [0, 9]\n1: read k -> 5 [1, 2]\n1: read k -> 6 [10, 11]"
    assert infer_initial_values(parse_history(text)) == {"k": 5}


def test_messages_that_nobody_sent_were_in_the_log_before() -> None:
    text = "0: txn { send x 3 } -> 2 [0, 1]\n1: txn { poll x } -> [0, 1, 1, 2, 2, 3] [2, 3]"
    history = parse_history(text + "\n2: txn { poll x } -> [0, 1, 1, 2] [2, 3]")
    assert isinstance(KafkaChecker().check(history, Budget()), Invalid)
    assert infer_initial_values(history) == {"x": (1, 2)}
    begun = with_initial_state(history, infer_initial_values(history), {"txn", "send", "poll"})
    assert isinstance(run_checker(KafkaChecker(), begun, Budget()), Valid)


def test_initial_value_that_an_object_cannot_hold_is_refused() -> None:
    history = parse_history("0: read k -> 7 [0, 1]")
    with pytest.raises(ValueError, match="k can hold only one value"):
        with_initial_state(history, (1, 2), {"read", "write"})
    with pytest.raises(ValueError, match="counter k"):
        with_initial_state(history, "x", {"read", "increment"})
    with pytest.raises(ValueError, match="a version from 1"):
        with_initial_state(history, ("a", 10**9), {"read", "put"})
