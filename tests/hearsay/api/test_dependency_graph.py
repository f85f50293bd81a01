"""A verdict on transactions gives their dependencies as a networkx graph."""

from __future__ import annotations

import pytest

import hearsay


def checked(workload: str, *transactions: object) -> hearsay.Result:
    ops = [{"f": "txn", "value": steps, "start": 0.0, "end": 1.0} for steps in transactions]
    return hearsay.check(ops, workload=workload)


def edges_of(verdict: hearsay.Result) -> list[tuple[int, int, str, str]]:
    edges = verdict.dependency_graph().edges(data=True)
    return sorted((earlier, later, data["kind"], data["on"]) for earlier, later, data in edges)


def test_a_valid_history_has_a_node_for_each_transaction_and_edges_of_each_kind() -> None:
    verdict = checked(
        "list-append",
        [["append", "x", 1]],
        [["r", "x", [1]]],
        [["append", "x", 2]],
        [["r", "x", [1, 2]]],
        [["append", "y", 1]],
    )
    assert verdict
    graph = verdict.dependency_graph()
    assert [graph.nodes[index]["op"] for index in graph] == list(verdict.history.ops)
    assert edges_of(verdict) == [
        (0, 1, "wr", "x"),
        (0, 2, "ww", "x"),
        (1, 2, "rw", "x"),
        (2, 3, "wr", "x"),
    ]


def test_the_cycle_of_an_anomaly_is_in_the_graph() -> None:
    verdict = checked(
        "rw-register", [["r", "x", None], ["w", "y", 1]], [["r", "y", None], ["w", "x", 1]]
    )
    cycle = sorted(
        (edge.earlier, edge.later, edge.kind, edge.key) for edge in verdict.anomalies[0].cycle
    )
    assert edges_of(verdict) == cycle == [(0, 1, "rw", "x"), (1, 0, "rw", "y")]


def test_each_of_many_readers_precedes_each_other_writer_of_what_it_missed() -> None:
    count = 12
    verdict = checked("rw-register", *([["r", "x", None], ["w", "x", n]] for n in range(count)))
    assert edges_of(verdict) == [
        (reader, writer, "rw", "x")
        for reader in range(count)
        for writer in range(count)
        if reader != writer
    ]


def test_a_history_of_registers_has_no_graph() -> None:
    verdict = hearsay.check([{"f": "write", "value": 1, "start": 0.0, "end": 1.0}])
    with pytest.raises(hearsay.BadInput, match="only transactions have a dependency graph"):
        verdict.dependency_graph()
