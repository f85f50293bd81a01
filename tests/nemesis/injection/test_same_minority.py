"""Damage stays on the same minority of nodes, whatever its target is."""

from __future__ import annotations

import random

import pytest

from hearsay.base.names import NodeId
from hearsay.nemesis.errors import NoTarget
from hearsay.nemesis.faults.base import ClusterView
from hearsay.nemesis.faults.damage import FlipBit
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import All, AnyNode, Follower, Leader, Minority, Named, Target
from hearsay.nemesis.injection.outage import Outage
from tests.fake_system import node_names


@pytest.mark.parametrize(("count", "minority"), [(1, 1), (2, 1), (3, 1), (5, 2), (7, 3)])
@pytest.mark.parametrize("target", [Leader(), Follower(), AnyNode(), Minority(), All()])
def test_every_damage_hits_and_a_majority_never_is(
    count: int, minority: int, target: Target
) -> None:
    rng, nodes, damaged = random.Random(1), node_names(count), set[NodeId]()
    for _ in range(30):
        view = ClusterView(tuple(nodes), rng.choice(nodes), rng, damaged=damaged)
        hit = Outage().choose(FlipBit(target), view).nodes
        assert hit
        damaged.update(hit)
    assert len(damaged) == minority


def test_only_damage_spares_a_named_node() -> None:
    n0, n1, _ = nodes = tuple(node_names(3))
    view = ClusterView(nodes, None, random.Random(1), damaged={n0})
    with pytest.raises(NoTarget, match="damage stays on n0, because a majority"):
        Outage().choose(FlipBit(Named((n1,))), view)
    assert Outage().choose(Kill(Named((n1,))), view).nodes == (n1,)
    assert Outage().choose(FlipBit(Named((n1,))), ClusterView(nodes, None, view.rng)).nodes == (n1,)
