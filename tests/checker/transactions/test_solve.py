"""The search finds an order of writes to skewed keys, even if the times tell nothing about it."""

from __future__ import annotations

import random
from collections import Counter
from dataclasses import replace
from math import inf

import numpy as np
import pytest
from msgspec import structs

from benchmarks.transactions import skewed
from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget, no_deadline
from hearsay.checker.transactions.analysis.columns import columns_of
from hearsay.checker.transactions.check import check
from hearsay.checker.transactions.common_jit import PROCESS, REALTIME
from hearsay.checker.transactions.cycles.graph import adjacency, topological_order
from hearsay.checker.transactions.inference.client_orders import with_client_orders
from hearsay.checker.transactions.inference.registers import infer_from_registers
from hearsay.checker.transactions.polygraph import solve
from hearsay.checker.transactions.polygraph.decide import ORDER_SPECS
from hearsay.checker.transactions.polygraph.deduction import bytes_to_deduce, deduce
from hearsay.checker.transactions.polygraph.problem import Polygraph, accesses_of, polygraph_of
from hearsay.checker.transactions.polygraph.refuter import TransactionRefuter
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.checker.verdicts.verdict import Valid
from hearsay.histories.history import History
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.transactions.executors import ReadCommitted, Shape, SnapshotIsolated, Stale, run
from tests.checker.transactions.oracle import is_serializable, is_snapshot_isolated
from tests.checker.transactions.random_histories import with_stale_reads


def hidden(history: History) -> History:
    """Return the history as if its processes had run one after another."""
    ops = sorted(history.ops, key=lambda op: op.process)
    return History.of(
        structs.replace(op, index=index, invoked=Nanos(2 * index), completed=Nanos(2 * index + 1))
        for index, op in enumerate(ops)
    )


def polygraph(history: History, *, sessions: bool, is_snapshot: bool) -> Polygraph:
    inferred = infer_from_registers(columns_of(history, "wr"))
    return polygraph_of(
        inferred,
        with_client_orders(inferred),
        accesses_of(inferred, is_list_append=False),
        ignored_edges=(REALTIME,) if sessions else (PROCESS, REALTIME),
        is_snapshot=is_snapshot,
    )


@pytest.mark.deep
@pytest.mark.parametrize("limit", [0, inf], ids=["deducing", "only learning"])
def test_hidden_orders_are_checked_as_brute_force_checks_them(
    limit: float, monkeypatch: pytest.MonkeyPatch, depth: int
) -> None:
    monkeypatch.setattr(solve, "_CONFLICTS_PER_TXN", limit)
    answers: Counter[bool] = Counter()
    for seed in range(36 * depth):
        database = (SnapshotIsolated, ReadCommitted, Stale)[seed % 3]
        sessions, is_snapshot = seed % 2 == 0, seed % 4 < 2
        shape = Shape(txns=7, processes=4, keys=3, lists=False, skewed=True)
        history = hidden(run(database, random.Random(seed), shape))
        oracle = is_snapshot_isolated if is_snapshot else is_serializable
        model = "strong-session-" * sessions + ("serializable", "snapshot-isolation")[is_snapshot]
        is_valid = isinstance(check(history, workload="wr", models=[model]), Valid)
        assert is_valid == oracle(history, sessions=sessions), seed
        answers[is_valid] += 1
    assert answers[True] > 15 * depth
    assert answers[False] >= depth


@pytest.mark.parametrize("is_snapshot", [False, True])
def test_the_search_the_deduction_and_the_refuter_agree_with_brute_force(is_snapshot: bool) -> None:
    oracle = is_snapshot_isolated if is_snapshot else is_serializable
    spec = ORDER_SPECS["snapshot-isolation" if is_snapshot else "serializable"]
    answers: Counter[bool] = Counter()
    for seed in range(40):
        history = with_stale_reads(random.Random(seed))
        holds = bool(oracle(history))
        problem = solve._preprocess(polygraph(history, sessions=False, is_snapshot=is_snapshot))
        found = solve._search(problem, Budget(), inf)
        assert found is not None
        assert (found.answer is Solution.ORDER) == holds, seed

        # Histories as small as these need no search, so the two incomplete methods decide them.
        if topological_order(adjacency(problem.node_count, problem.src, problem.dst)) is not None:
            assert (deduce(problem, no_deadline) is not None) == holds, seed
            answers[holds] += 1
        refuter = TransactionRefuter(infer_from_registers(columns_of(history, "wr")), spec)
        assert refuter.refutes(range(len(history.ops))) != holds, seed
    assert min(answers[True], answers[False]) >= 3


@pytest.mark.parametrize("is_snapshot", [False, True])
def test_learning_alone_orders_what_is_too_large_to_deduce(is_snapshot: bool) -> None:
    problem = polygraph(hidden(skewed(100, 1.5, 0.5)), sessions=True, is_snapshot=is_snapshot)
    budget = Budget(bytes_max=bytes_to_deduce(solve._preprocess(problem)) - 1)
    assert solve.solve(problem, budget) is Solution.ORDER


@pytest.mark.deep
def test_the_order_of_processes_guides_a_search_that_need_not_respect_it() -> None:
    problem = polygraph(hidden(skewed(400, 0.9, 0.1)), sessions=False, is_snapshot=True)
    for process, gives_up in ((problem.process, False), (np.arange(400), True)):
        deduced = deduce(solve._preprocess(replace(problem, process=process)), no_deadline)
        assert deduced is not None
        found = solve._search(deduced, Budget(), conflicts_max=100)
        assert (found is None) == gives_up
        assert found is None or found.answer is Solution.ORDER


@pytest.mark.parametrize(
    ("order", "holds"),
    [
        ("6 7 0 1 4 2 3 5", True),
        ("6 7 2 3 0 1 4 5", True),
        ("6 7 0 1 2 3 4 5", False),  # The value is overwritten before it is read.
        ("6 7 0 2 3 1 4 5", False),  # The writers overlap.
        ("6 7 2 3 0 4 1 5", False),  # The value is read before it is committed.
    ],
)
def test_an_order_is_verified(order: str, holds: bool) -> None:
    # Transaction t starts at node 2 t and commits at 2 t + 1; the initial state comes last.
    history = parse_history("0: write x 1 [0, 9]\n1: write x 2 [1, 9]\n2: read x -> 1 [2, 9]")
    problem = solve._preprocess(polygraph(history, sessions=False, is_snapshot=True))
    assert problem.node_count == problem.moment_count
    assert solve.is_valid_order(problem, np.argsort(list(map(int, order.split())))) == holds
