"""The search finds the worst class of cycles that a graph has, as listing all its cycles would."""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence

import numpy as np
import pytest

from hearsay.checker.interface.base import Deadline, no_deadline
from hearsay.checker.transactions.common_jit import PROCESS, REALTIME, RW, WR, WW, WW_INFERRED
from hearsay.checker.transactions.consistency_models import ruled_out_by
from hearsay.checker.transactions.cycles.classes import CycleEdge, classify_cycle
from hearsay.checker.transactions.cycles.find import EXAMPLES_MAX, Cycles, find_cycles
from hearsay.checker.transactions.cycles.graph import Graph, cyclic_edge_mask

NODES = 20


def search(
    edges: Sequence[CycleEdge], model: str = "strict-serializable", deadline: Deadline = no_deadline
) -> Cycles:
    rows = [(edge.src, edge.dst, edge.kind, edge.key) for edge in edges]
    src, dst, kind, key = np.array(rows, dtype=np.int32).T.copy()
    graph = Graph(
        txn_count=NODES, node_count=NODES, src=src, dst=dst, kind=kind.astype(np.uint8), key=key
    )
    writers = np.zeros(NODES, dtype=np.uint8)
    return find_cycles(
        graph, cyclic_edge_mask(graph), writers, known=(), requested=[model], deadline=deadline
    )


def ring(*kinds: int, first: int = 0) -> list[CycleEdge]:
    """Return a cycle with edges of these kinds, each on a key of its own."""
    return [
        CycleEdge(src=first + at, dst=first + (at + 1) % len(kinds), kind=kind, key=at)
        for at, kind in enumerate(kinds)
    ]


def all_cycles(edges: list[CycleEdge], path: list[CycleEdge]) -> Iterator[list[CycleEdge]]:
    """Yield each simple cycle that begins with ``path``."""
    if path[-1].dst == path[0].src:
        yield path
    elif path[-1].dst not in {step.src for step in path}:
        for edge in edges:
            if edge.src == path[-1].dst:
                yield from all_cycles(edges, [*path, edge])


@pytest.mark.parametrize(
    ("kinds", "name"),
    [
        ((WW, WW), "G0"),
        ((WW, WW_INFERRED), "G1c"),
        ((WW, PROCESS, REALTIME), "G0-realtime"),
        ((WR, WW, PROCESS), "G1c-process"),
        ((RW, WW, WR), "G-single"),
        ((RW, WR, RW, WR), "long-fork"),
        ((RW, WR, RW, WW), "G-nonadjacent"),
        ((RW, WR, RW, WR, WR), "G-nonadjacent"),
        ((RW, RW), "write-skew"),
        ((RW, WR, RW), "G2-item"),
        ((RW, RW, WW, RW, WR), "G2-item"),
    ],
)
def test_a_cycle_is_named_by_the_kinds_of_its_edges(kinds: tuple[int, ...], name: str) -> None:
    assert search(ring(*kinds)).found[0].name == name


def test_a_walk_through_one_transaction_twice_is_cut_down_to_a_cycle() -> None:
    # The two rings share node 1, so one walk has both rw edges, and they are not adjacent.
    edges = [*ring(RW, WW), *ring(WW, RW, WW, first=1)]
    for cycle in search(edges).found:
        assert list(cycle.edges) in [
            candidate for edge in edges for candidate in all_cycles(edges, [edge])
        ]


def test_a_prefix_violation_has_each_missed_write_right_after_a_read() -> None:
    assert "prefix-violation" in [cycle.name for cycle in search(ring(RW, WW, WR)).found]
    assert "prefix-violation" not in [cycle.name for cycle in search(ring(RW, WR, WW)).found]


def test_the_cycles_found_rule_out_as_much_as_all_cycles_do() -> None:
    in_time = (PROCESS, REALTIME)
    kinds = (WW, WW_INFERRED, WR, WR, RW, RW, RW, *in_time, *in_time)
    for seed in range(80):
        rng = random.Random(seed)
        pairs = (rng.sample(range(6), 2) for _ in range(11))
        edges = [CycleEdge(src=a, dst=b, kind=rng.choice(kinds), key=a) for a, b in pairs]
        # Time does not go back.
        edges = [edge for edge in edges if edge.kind not in in_time or edge.src < edge.dst]
        cycles = [cycle for edge in edges for cycle in all_cycles(edges, [edge])]

        found = [list(cycle.edges) for cycle in search(edges).found]
        assert all(cycle in cycles for cycle in found), seed
        expected = ruled_out_by(map(classify_cycle, cycles))
        assert ruled_out_by(map(classify_cycle, found)) == expected, seed


def test_a_forbidden_anomaly_gets_several_examples_and_an_allowed_one_only_one() -> None:
    edges = ring(WR, WR, WR)
    for first in range(3, 15, 2):
        edges += ring(WR, WR, first=first)
    assert [len(cycle.edges) for cycle in search(edges).found] == [2] * EXAMPLES_MAX
    assert len(search(edges, "read-uncommitted").found) == 1


def test_at_the_deadline_only_the_classes_that_may_be_there_are_undecided() -> None:
    assert search(ring(WR, PROCESS), deadline=lambda: True) == Cycles((), ("G1c-process",))
