"""Tests of ``TransactionRefuter``, which proves that a part of a history has no valid order.

It must agree with the full search for an order (``OrderSolver``).
"""

from __future__ import annotations

import random
from collections import Counter

import pytest

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.transactions.inference.client_orders import with_client_orders
from hearsay.checker.transactions.inference.registers import infer_from_registers
from hearsay.checker.transactions.polygraph.decide import ORDER_SPECS, OrderSolver
from hearsay.checker.transactions.polygraph.refuter import TransactionRefuter
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.histories.columns.txn_columns import to_txn_columns
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.transactions.random_histories import small_history


def has_no_order(inferred: Inferred, model: str) -> bool:
    orders = OrderSolver(inferred, with_client_orders(inferred), Budget(), is_list_append=False)
    return orders.answer(model) is Solution.NO_ORDER


@pytest.mark.deep
@pytest.mark.parametrize("model", ORDER_SPECS)
def test_refuted_history_has_no_order(model: str, histories: int) -> None:
    counts: Counter[tuple[bool, bool]] = Counter()
    for seed in range(2 * histories):
        ops = small_history(random.Random(seed), lists=False, read_back=True).ops
        inferred = infer_from_registers(to_txn_columns(ops, is_list_append=False))
        if not inferred.problem_flags.any():  # Skip histories in which a read is wrong by itself.
            is_refuted = TransactionRefuter(inferred, ORDER_SPECS[model]).refutes(range(len(ops)))
            counts[is_refuted, has_no_order(inferred, model)] += 1
    assert counts.keys() == {(True, True), (False, False)}


def test_an_anomaly_is_looked_for_among_few_successive_transactions() -> None:
    fine = "".join(f"0: write z {n}    [{2 * n}, {2 * n + 1}]\n" for n in range(200))
    torn = """
        1: txn { write x 1; write y 1 }       [300, 330]
        2: txn { write x 2; write y 2 }       [300, 330]
        3: txn { read x; read y } -> 1 | 2    [300, 330]"""
    for text, found in ((fine + torn, 3), (fine, 0)):
        columns = to_txn_columns(parse_history(text).ops, is_list_append=False)
        refuter = TransactionRefuter(infer_from_registers(columns), ORDER_SPECS["read-atomic"])
        part = refuter.failing_window()
        assert len(part) == (32 if found else 0)
        assert refuter.refutes(part) == bool(found)
