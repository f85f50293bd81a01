"""Tests of how the proxies tell whether a fault took effect.

For example, a pause took effect only if the proxies saw no traffic from the paused node. A cut
cannot take effect if the nodes have never used the proxies, so imposing it raises
``IneffectiveFault``.
"""

from __future__ import annotations

from types import SimpleNamespace
from typing import cast

import pytest

from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.errors import IneffectiveFault
from hearsay.nemesis.links import layer
from hearsay.nemesis.links.conditions import Cut
from hearsay.nemesis.links.links import Links
from hearsay.system_under_test.nodes.nodes import Nodes
from tests.nemesis.links.proxy.cluster import Cluster, open_connections
from tests.nemesis.links.proxy.conftest import cluster
from tests.system_under_test.interface.test_definition import Base

__all__ = ["cluster"]

AB = Link("a", "b")


async def test_nodes_that_never_used_their_links_cannot_be_parted(cluster: Cluster) -> None:
    nodes = SimpleNamespace(guarded=SimpleNamespace(system=Base()), root_pids=dict, all=())
    system = Links(cluster.layer, cast("Nodes", nodes))
    await cluster.connect(CLIENTS, "b")
    with pytest.raises(
        IneffectiveFault, match=r"with the addresses from Node\.address_of.*--network hosts"
    ):
        await system.impose([AB], Cut())
    await system.impose([AB, Link(CLIENTS, "b")], Cut())
    await system.heal()
    await cluster.connect("b", "c")
    await system.impose([AB], Cut())
    assert not (await system.lift([AB], Cut())).effect, "nobody wanted to send anything"


async def test_a_connection_that_nobody_answers_proves_a_cut(cluster: Cluster) -> None:
    for opener, cut in (("a", AB), ("b", AB)):
        await cluster.layer.impose([cut], Cut())
        near = await cluster.dial(opener, "b" if opener == "a" else "a")
        await cluster.until(lambda: open_connections(cluster.layer) > 0)
        assert (await cluster.layer.lift([cut], Cut())).effect
        await near.is_reset()


async def test_paused_node_that_goes_on_talking_was_not_silent(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(layer, "IN_FLIGHT_MAX_S", 0.0)
    near, far = await cluster.connect("a", "b")
    near.send(b"before")
    await far.hears(b"before")
    assert cluster.layer.was_silent("a") is None
    cluster.layer.expect_silence("a")
    far.send(b"are you there?")
    await near.hears(b"are you there?")
    assert cluster.layer.was_silent("a") is True
    cluster.layer.expect_silence("a")
    near.send(b"!")
    await far.hears(b"before!")
    assert cluster.layer.was_silent("a") is False
