"""The shapes of partitions, as the links that they cut (Jepsen calls these grudges).

Only links between nodes are cut.  Clients still reach every node, so their calls can expose a stale
leader. The functions here assign nodes to sides by their position in a list, so callers shuffle
that list first.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from itertools import combinations
from typing import Final

from hearsay.base.names import NodeId
from hearsay.histories.text.formatting import list_names, natural_key
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.errors import ImpossibleShape

RING_NODES_MIN = 4
_LISTED_LINKS_MAX: Final = 20
_EXAMPLE_LINKS: Final = 3


def one_way(sources: Iterable[NodeId], targets: Collection[NodeId]) -> frozenset[Link]:
    """Return the links from ``sources`` to ``targets``, in that direction only."""
    return frozenset(Link(a, b) for a in sources for b in targets if a != b)


def between(left: Collection[NodeId], right: Collection[NodeId]) -> frozenset[Link]:
    """Return the links between ``left`` and ``right``, in both directions."""
    return one_way(left, right) | one_way(right, left)


def isolate(nodes: Collection[NodeId], isolated: Collection[NodeId]) -> frozenset[Link]:
    """Return all links from and to any node in ``isolated``, including the links among them."""
    return between(isolated, nodes)


def halves(order: Sequence[NodeId]) -> tuple[tuple[NodeId, ...], tuple[NodeId, ...]]:
    """Return the first n // 2 nodes and the rest, whose sizes differ by at most one.

    If n is odd the second half is the majority; if n is even neither is.
    """
    middle = len(order) // 2
    return tuple(order[:middle]), tuple(order[middle:])


def bridge(order: Sequence[NodeId]) -> frozenset[Link]:
    """Return the links to cut between two halves; ``order[0]`` is the bridge that hears both.

    Nothing is cut if there are fewer than three nodes: the bridge needs a node on each side.
    """
    return between(*halves(order[1:]))


def non_transitive(order: Sequence[NodeId]) -> frozenset[Link]:
    """Return the links between the first two nodes: cutting them leaves all other links intact.

    A cluster of two nodes is simply split.
    """
    return between(order[:1], order[1:2])


def majorities_ring(order: Sequence[NodeId]) -> frozenset[Link]:
    """Return the links to cut so that every node hears a majority, but no two hear the same one.

    The nodes are arranged in a ring, as listed in ``order``. Each keeps its links with its nearest
    neighbors, as many on each side as it needs for a majority. A cluster of one has nothing to cut.

    Raises:
        ImpossibleShape: There are two or three nodes, so every node would have to hear all the
            others.
    """
    count = len(order)
    if 1 < count < RING_NODES_MIN:
        raise ImpossibleShape(f"partition:ring needs at least {RING_NODES_MIN} nodes, not {count}")

    reach = (count // 2 + 1) // 2  # The number of neighbors that a node keeps on each side.
    cuts = []
    for i, j in combinations(range(count), 2):
        distance = min(j - i, count - (j - i))
        if distance > reach:
            cuts.append(between((order[i],), (order[j],)))
    return frozenset().union(*cuts)


def describe_cuts(links: Iterable[Link]) -> str:
    """Return the links as sorted text: ``n0 <-x-> n1`` if cut both ways, else ``n2 -x-> n0``."""
    cut = frozenset(links)
    parts = []
    for link in sorted(cut, key=lambda link: (natural_key(link.source), natural_key(link.target))):
        if Link(link.target, link.source) not in cut:
            parts.append(f"{link.source} -x-> {link.target}")
        elif natural_key(link.source) < natural_key(link.target):
            parts.append(f"{link.source} <-x-> {link.target}")
    if len(parts) > _LISTED_LINKS_MAX:
        return f"{', '.join(parts[:_EXAMPLE_LINKS])} and {len(parts) - _EXAMPLE_LINKS:,} more"
    return ", ".join(parts) or "nothing to cut"


def describe_partition(links: Collection[Link]) -> str:
    """Return who does not hear whom: "n2 is cut off from n0, n1; n0 does not hear n1"."""
    both_ways = [link for link in links if Link(link.target, link.source) in links]
    single_way = [link for link in links if Link(link.target, link.source) not in links]

    parts = []
    cut_off = _deaf_by_unheard(both_ways)
    for unheard, deaf in cut_off.items():
        has_mirror = cut_off.get(deaf) == unheard
        mirror_is_shorter = (len(unheard), unheard) < (len(deaf), deaf)
        if has_mirror and mirror_is_shorter:
            continue  # Say "n2 is cut off from n0, n1", and not also the reverse.
        verb = "is" if len(deaf) == 1 else "are"
        parts.append(f"{list_names(deaf)} {verb} cut off from {list_names(unheard)}")
    for unheard, deaf in _deaf_by_unheard(single_way).items():
        verb = "does" if len(deaf) == 1 else "do"
        parts.append(f"{list_names(deaf)} {verb} not hear {list_names(unheard)}")
    return "; ".join(parts)


def _deaf_by_unheard(links: Collection[Link]) -> dict[tuple[str, ...], tuple[str, ...]]:
    """Group the targets of ``links`` that have the same sources; small groups come first.

    If n2 hears neither n0 nor n1, the result has ``("n0", "n1"): ("n2",)``.
    """
    groups: dict[tuple[str, ...], tuple[str, ...]] = {}
    for node in sorted({link.target for link in links}):
        sources = tuple(sorted(link.source for link in links if link.target == node))
        groups[sources] = (*groups.get(sources, ()), node)
    return dict(sorted(groups.items(), key=lambda item: (len(item[1]), item[1])))
