from __future__ import annotations

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.errors import ImpossibleShape
from hearsay.nemesis.faults import partition_shapes
from hearsay.nemesis.faults.base import ClusterView
from hearsay.nemesis.faults.network import FlappingPartition
from tests.fake_system import cuts_in, node_names


def orders(smallest: int = 1) -> st.SearchStrategy[list[NodeId]]:
    return st.integers(smallest, 9).flatmap(lambda n: st.permutations(node_names(n)))


def heard_by(node: NodeId, nodes: list[NodeId], cuts: frozenset[Link]) -> frozenset[NodeId]:
    return frozenset(n for n in nodes if n == node or Link(n, node) not in cuts)


def is_symmetric(cuts: frozenset[Link]) -> bool:
    return cuts == frozenset(Link(link.target, link.source) for link in cuts)


@settings(deadline=None)
@given(orders(smallest=4))
def test_ring_gives_each_node_its_own_majority(order: list[NodeId]) -> None:
    cuts = partition_shapes.majorities_ring(order)
    heard = [heard_by(node, order, cuts) for node in order]
    assert all(len(h) > len(order) // 2 for h in heard)
    assert len(frozenset(heard)) == len(order)
    assert is_symmetric(cuts)


@pytest.mark.parametrize("count", [2, 3])
def test_ring_of_two_or_three_is_refused(count: int) -> None:
    with pytest.raises(ImpossibleShape, match=f"needs at least 4 nodes, not {count}"):
        partition_shapes.majorities_ring(node_names(count))


@settings(deadline=None)
@given(orders(smallest=3))
def test_bridge_node_alone_hears_both_halves(order: list[NodeId]) -> None:
    cuts = partition_shapes.bridge(order)
    assert heard_by(order[0], order, cuts) == frozenset(order)
    left, right = partition_shapes.halves(order[1:])
    for node in left:
        assert heard_by(node, order, cuts) == {order[0], *left}
    for node in right:
        assert heard_by(node, order, cuts) == {order[0], *right}
    assert is_symmetric(cuts)


@settings(deadline=None)
@given(orders())
def test_halves_differ_by_one_at_most_and_lose_nobody(order: list[NodeId]) -> None:
    smaller, larger = partition_shapes.halves(order)
    assert 0 <= len(larger) - len(smaller) <= 1
    assert [*smaller, *larger] == order
    cuts = partition_shapes.between(smaller, larger)
    for half in (smaller, larger):
        assert all(heard_by(node, order, cuts) == frozenset(half) for node in half)


@settings(deadline=None)
@given(orders(), st.data())
def test_isolated_nodes_hear_only_themselves(order: list[NodeId], data: st.DataObject) -> None:
    alone = data.draw(st.lists(st.sampled_from(order), unique=True, min_size=1))
    cuts = partition_shapes.isolate(order, alone)
    rest = frozenset(order) - frozenset(alone)
    for node in order:
        assert heard_by(node, order, cuts) == ({node} if node in alone else rest)


@settings(deadline=None)
@given(orders(smallest=2))
def test_of_a_non_transitive_pair_neither_hears_the_other_and_all_others_hear_both(
    order: list[NodeId],
) -> None:
    cuts = partition_shapes.non_transitive(order)
    first, second, *others = order
    assert heard_by(first, order, cuts) == frozenset(order) - {second}
    assert heard_by(second, order, cuts) == frozenset(order) - {first}
    assert all(heard_by(node, order, cuts) == frozenset(order) for node in others)
    assert is_symmetric(cuts)


@settings(deadline=None)
@given(orders(smallest=3))
def test_a_flapping_primary_component_is_always_all_nodes_but_one(order: list[NodeId]) -> None:
    fault = FlappingPartition(Nanos(1))
    view = ClusterView(tuple(order), None, random.Random(0))
    _, links = fault.choose_links(view)
    parts = list(fault.phases(links))
    alone = []
    for period in range(2 * len(order)):
        cuts = frozenset().union(*(part for how, part in parts if how.cuts_in(period)))
        (node,) = (n for n in order if heard_by(n, order, cuts) == {n})
        assert all(
            heard_by(n, order, cuts) == frozenset(order) - {node} for n in order if n != node
        )
        alone.append(node)
    assert sorted(alone) == sorted(order * 2)


@settings(deadline=None)
@given(orders(smallest=2))
def test_one_way_leaves_the_way_back_open(order: list[NodeId]) -> None:
    cuts = partition_shapes.one_way(order[:1], order)
    assert heard_by(order[0], order, cuts) == frozenset(order)
    for node in order[1:]:
        assert heard_by(node, order, cuts) == frozenset(order) - {order[0]}


def test_no_partition_of_one_node_cuts_anything() -> None:
    (node,) = nodes = node_names(1)
    assert partition_shapes.isolate(nodes, nodes) == frozenset()
    assert partition_shapes.between(*partition_shapes.halves(nodes)) == frozenset()
    assert partition_shapes.bridge(nodes) == frozenset()
    assert partition_shapes.non_transitive(nodes) == frozenset()
    assert partition_shapes.majorities_ring(nodes) == frozenset()
    assert partition_shapes.one_way([node], [node]) == frozenset()


def test_cuts_are_described_by_direction() -> None:
    cuts = [Link("n1", "n0"), Link("n0", "n1"), Link("n2", "n0")]
    assert partition_shapes.describe_cuts(cuts) == "n0 <-x-> n1, n2 -x-> n0"
    assert partition_shapes.describe_cuts([]) == "nothing to cut"


def test_the_cuts_of_many_nodes_assume_in_order_and_briefly() -> None:
    nodes = node_names(50)
    cuts = partition_shapes.between(nodes[2:3], nodes[9:])
    assert (
        partition_shapes.describe_cuts(cuts)
        == "n2 <-x-> n9, n2 <-x-> n10, n2 <-x-> n11 and 38 more"
    )
    assert partition_shapes.describe_partition(cuts).endswith(
        "n9, n10, n11, n12, n13, n14, n15, n16 and 33 more"
    )


@pytest.mark.parametrize(
    ("cuts", "message"),
    [
        ("n0 <-x-> n2, n1 <-x-> n2", "n2 is cut off from n0, n1"),
        ("n0 <-x-> n2, n0 <-x-> n3, n1 <-x-> n2, n1 <-x-> n3", "n0, n1 are cut off from n2, n3"),
        ("n1 -x-> n0, n2 -x-> n0", "n0 does not hear n1, n2"),
        ("n0 -x-> n1, n0 -x-> n2", "n1, n2 do not hear n0"),
        ("n0 <-x-> n1, n2 -x-> n0", "n0 is cut off from n1; n0 does not hear n2"),
    ],
)
def test_cuts_are_reported_as_who_does_not_hear_whom(cuts: str, message: str) -> None:
    assert partition_shapes.describe_partition([Link(*cut) for cut in cuts_in(cuts)]) == message
