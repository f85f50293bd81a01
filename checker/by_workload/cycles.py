"""Find cycles in a directed graph whose nodes are numbers from 0."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import TypeAlias

import numpy as np

Edge: TypeAlias = tuple[int, int]
"""The node where an edge begins, and the node where it ends."""


def cyclic_components(edges: Sequence[Edge]) -> list[list[Edge]]:
    """Return the edges that lie on cycles, grouped by strongly connected component.

    The groups, and the edges in each, are in the order of ``edges``.

    Cost: O(nodes + edges).  It is compiled for large graphs, since valid histories pay it too.
    """
    if not edges:
        return []
    from hearsay.checker.transactions.cycles.graph import strong_components  # noqa: PLC0415  Slow.

    source, target = np.array(edges, dtype=np.int32).T.copy()
    _, component = strong_components(int(max(source.max(), target.max())) + 1, source, target)
    groups: dict[int, list[Edge]] = {}
    for at in np.flatnonzero(component[source] == component[target]).tolist():
        groups.setdefault(int(component[source[at]]), []).append(edges[at])
    return list(groups.values())


def shortest_cycle(component: Sequence[Edge]) -> list[Edge]:
    """Return a shortest cycle that begins with the first edge of a strongly connected component.

    Equal arguments give equal cycles.  Cost: O(edges).
    """
    import networkx as nx  # noqa: PLC0415  It takes long to import, and most histories are valid.

    source, target = component[0]
    return list(pairwise([source, *nx.shortest_path(nx.DiGraph(component), target, source)]))
