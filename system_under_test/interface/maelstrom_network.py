"""The settings of a network for nodes that speak Maelstrom's protocol: latency and topology."""

from __future__ import annotations

import math
import random
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal, TypeAlias, assert_never, get_args

from hearsay.base.spelling import not_one_of

LatencyDistribution: TypeAlias = Literal["constant", "uniform", "exponential"]
Topology: TypeAlias = Literal["grid", "line", "tree", "tree2", "tree3", "tree4", "total"]


@dataclass(frozen=True, slots=True, kw_only=True)
class MaelstromNetwork:
    """As ``System.messages``, it says that nodes speak Maelstrom's protocol on stdin and stdout.

    Hearsay then sends each node ``init`` whenever it starts, and delivers every message to its
    ``dest``: a node, a ``MaelstromClient``, or one of the services ``lin-kv``, ``seq-kv``,
    ``lww-kv`` and ``lin-tso``.

    Attributes:
        latency_ms: The mean time that a message takes, unless it is from or to a client.
        distribution: "constant", "uniform" (from 0 to twice the mean) or "exponential".
        topology: The neighbours of which nodes are told in the workload broadcast: "grid", "line",
            "total", or a tree with up to so many children a node: "tree2" (or "tree") to "tree4".
    """

    latency_ms: float = 0
    distribution: LatencyDistribution = "constant"
    topology: Topology = "grid"

    def __post_init__(self) -> None:
        for value, kind in ((self.distribution, LatencyDistribution), (self.topology, Topology)):
            if value not in get_args(kind):
                raise ValueError(not_one_of(value, get_args(kind)))

    def sample_latency_s(self, rng: random.Random) -> float:
        """Sample the seconds that one message takes."""
        mean_s = self.latency_ms / 1000
        match self.distribution:
            case "constant":
                return mean_s
            case "uniform":
                return rng.uniform(0, 2 * mean_s)
            case "exponential":
                return mean_s * rng.expovariate(1)
            case _:
                assert_never(self.distribution)

    def neighbours(self, nodes: Sequence[str]) -> dict[str, list[str]]:
        """Map each of ``nodes`` to its neighbours, in the order in which Maelstrom lists them."""
        count = len(nodes)
        return {
            node: [nodes[other] for other in self._adjacent(index, count) if 0 <= other < count]
            for index, node in enumerate(nodes)
        }

    def _adjacent(self, index: int, count: int) -> list[int]:
        """Return the indexes next to ``index``; some may lie outside the ``count`` that exist."""
        match self.topology:
            case "grid":
                side = math.ceil(math.sqrt(count))
                in_row = (near for near in (index + 1, index - 1) if near // side == index // side)
                return [index + side, index - side, *in_row]
            case "line":
                return [index - 1, index + 1]
            case "tree" | "tree2" | "tree3" | "tree4":
                width = int(self.topology.removeprefix("tree") or 2)
                # The parent comes first (-1 for the root), and then the children.
                return [(index - 1) // width, *range(index * width + 1, (index + 1) * width + 1)]
            case "total":
                return [other for other in range(count) if other != index]
            case _:
                assert_never(self.topology)
