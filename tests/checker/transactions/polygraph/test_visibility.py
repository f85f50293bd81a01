"""Each way to compute who knew of whom gives the answer that the definition does."""

from __future__ import annotations

import random
from collections.abc import Callable
from functools import partial

import pytest

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.check import infer_dependencies
from hearsay.checker.transactions.inference.client_orders import with_client_orders
from hearsay.checker.transactions.polygraph import causal_order, visibility
from hearsay.checker.transactions.polygraph.decide import OrderSolver
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.histories.history import History
from hearsay.histories.op import replace_fields
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.transactions.oracle import is_causal, is_visible
from tests.checker.transactions.random_histories import with_stale_reads

DEFINITIONS: dict[str, Callable[[History], bool | None]] = {
    "read-atomic": partial(is_visible, transitively=False),
    "strong-session-read-atomic": partial(is_visible, transitively=False, sessions=True),
    "causal-cerone": partial(is_visible, transitively=True),
    "strong-session-causal-cerone": partial(is_visible, transitively=True, sessions=True),
    "causal": is_causal,
}


@pytest.fixture(autouse=True, params=[0, 10**9], ids=["by vector clocks", "by bits"])
def smallest_blocks(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(visibility, "VECTOR_CLOCK_TXNS_MIN", request.param)
    monkeypatch.setattr(causal_order, "BLOCK_BYTES", 1)


def holds(history: History, model: str) -> bool:
    inferred = infer_dependencies(history, "wr", None)
    orders = OrderSolver(inferred, with_client_orders(inferred), Budget(), is_list_append=False)
    return orders.answer(model) is Solution.ORDER


def test_random_histories_are_checked_as_brute_force_checks_them() -> None:
    answers = set()
    for seed in range(20):
        history = with_stale_reads(random.Random(seed))
        for model, definition in DEFINITIONS.items():
            expected = definition(history)
            assert holds(history, model) == expected, (seed, model)
            answers.add((model, expected))
    assert len(answers) == 2 * len(DEFINITIONS)


@pytest.mark.parametrize("before", [0, 61, 62, 63, 64, 127])
@pytest.mark.parametrize("last", [1, 2])
def test_a_stale_read_is_found_in_any_block(before: int, last: int) -> None:
    calls = [f"0: write k{n} 1" for n in range(before)]
    calls += ["1: write x 1", "2: read x -> 1", "2: write x 2", "3: read x -> 2"]
    calls.append(f"3: read x -> {last}")
    history = parse_history("\n".join(f"{call} [{n}, {n + 1}]" for n, call in enumerate(calls)))
    assert holds(history, "causal") == (last == 2)


def test_a_client_need_not_know_what_an_earlier_process_did() -> None:
    history = parse_history("0: write x 1 [0, 1]\n1: read x -> nil [2, 3]")
    assert holds(history, "strong-session-causal-cerone")


def test_a_call_that_timed_out_knows_what_its_process_did_before() -> None:
    history = parse_history("""
        0: write x 1                           [0, 1]
        9: write y 1: unknown                  [1, ?]
        1: txn { read y; read x } -> 1 | nil   [1, 3]""")
    assert holds(history, "causal")

    write, timed_out, read = history.ops
    left = replace_fields(timed_out, left_by=write.process)
    assert not holds(History.of((write, left, read)), "causal")
