"""A tentative order follows the edges that are added, and refuses those that close a cycle."""

from __future__ import annotations

import random

import networkx as nx
import pytest

from hearsay.checker.transactions.cycles.graph import adjacency, topological_order
from hearsay.checker.transactions.polygraph.order import IncrementalOrder
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.transactions.test_solve import polygraph

TXNS = 8


@pytest.mark.parametrize("seed", range(4))
def test_edges_come_and_go_as_in_a_plain_graph(seed: int) -> None:
    rng = random.Random(seed)
    lines = (f"{txn % 5}: write k{txn} 1 [{txn}, {txn + 1}]" for txn in range(TXNS))
    problem = polygraph(parse_history("\n".join(lines)), sessions=True, is_snapshot=False)
    known = list(zip(problem.src.tolist(), problem.dst.tolist(), strict=True))
    out = adjacency(problem.node_count, problem.src, problem.dst)
    topo_order = topological_order(out)
    assert topo_order is not None
    order = IncrementalOrder(problem, out, topo_order)

    assumed: dict[int, tuple[int, int]] = {}
    for label in range(60):
        src, dst = rng.sample(range(TXNS), 2)
        assumed[label] = src, dst
        if cycle := order.add_edge_or_find_cycle(src, dst, label):
            blamed = nx.DiGraph([*known, *(assumed[blamed_label] for blamed_label in cycle)])
            assert not nx.is_directed_acyclic_graph(blamed)

            # Take back the edge that was refused, and maybe some before it.
            assumed = dict(list(assumed.items())[: -rng.randint(1, 3)])
            order.backtrack([earlier in assumed for earlier in range(label)])
        assert all(order.position[a] < order.position[b] for a, b in (*known, *assumed.values()))
