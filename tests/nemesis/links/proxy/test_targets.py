"""The proxy layer can name the node behind each of its ports."""

from __future__ import annotations

import random

from hearsay.nemesis.links.proxy.proxy_layer import ProxyLayer


async def test_each_port_names_the_node_to_which_it_leads() -> None:
    services = ("client", "peer")
    layer = ProxyLayer(
        ["a", "b"], random.Random(1), services=services, identify_caller=lambda _: "a"
    )
    async with layer:
        targets = layer.targets()
        assert targets[layer.address("a", "b")[1]] == "b"
        assert targets[layer.address("b", "a")[1]] == "a"
        assert targets[layer.shared_address("b", "peer")[1]] == "b"
