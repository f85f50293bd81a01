"""The search for cycles that the checkers of several workloads share."""

from __future__ import annotations

import networkx as nx
from hypothesis import given
from hypothesis import strategies as st

from hearsay.checker.by_workload.cycles import Edge, cyclic_components, shortest_cycle


def test_a_cycle_begins_with_the_first_edge_of_its_component_and_takes_short_cuts() -> None:
    edges = [(9, 0), (0, 1), (1, 2), (2, 3), (3, 0), (2, 0), (3, 5), (5, 5)]
    assert [shortest_cycle(component) for component in cyclic_components(edges)] == [
        [(0, 1), (1, 2), (2, 0)],
        [(5, 5)],
    ]


@given(st.lists(st.tuples(st.integers(0, 7), st.integers(0, 7))))
def test_exactly_the_edges_with_a_way_back_are_cyclic(edges: list[Edge]) -> None:
    graph, components = nx.DiGraph(edges), cyclic_components(edges)
    cyclic = [(source, target) for source, target in edges if nx.has_path(graph, target, source)]
    assert sorted(edge for component in components for edge in component) == sorted(cyclic)
    for component in components:
        cycle = shortest_cycle(component)
        assert set(cycle) <= set(component)
        assert cycle[-1][1] == cycle[0][0]
