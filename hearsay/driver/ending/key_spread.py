"""Learn from the calls before the first fault at how many nodes a healed system must serve a key.

Most systems serve every key at each node that serves at all.  If n0, n1 and n2 did so, then a
healed n1 that serves k1 but refuses k0 has not recovered, even if k0 was first used after a fault.

A sharded system serves each key at a few nodes only: n0 and n1 may have k0, and n2 may have k1.
Each of its keys must then be served at as many nodes as that very key was.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field

from hearsay.driver.ending.need import Need


@dataclass(slots=True)
class KeySpread:
    """Where the keys of one class of calls, reads or writes, are served.  Nodes go by numbers.

    Attributes:
        healed_nodes: The nodes that have served some key since healing.
    """

    healed_nodes: set[int] = field(default_factory=set)
    _serving_count: int = 0
    """How many nodes served at once before the first fault."""
    _is_sharded: bool = True
    _node_counts: dict[str, int] = field(default_factory=dict)
    """How many nodes served each key then."""
    _refused_keys: set[str] = field(default_factory=set)
    """The keys that a node which served others had tried and never served."""

    def learn(self, keys: Collection[Need], nodes_at_once: int) -> None:
        """Note what ``keys`` show as the first fault begins; ``nodes_at_once`` served calls."""
        serving = {node for need in keys for node in need.served}
        self._serving_count = min(nodes_at_once, len(serving))
        for need in keys:
            count = len(need.served.keys() - need.failures.keys())
            self._node_counts[need.key] = min(count, self._serving_count)
            if not serving.isdisjoint(need.failures.keys() - need.served.keys()):
                self._refused_keys.add(need.key)

        # Some keys have had too few calls to show either.
        everywhere = sum(count == self._serving_count for count in self._node_counts.values())
        self._is_sharded = everywhere <= len(self._refused_keys)

    @property
    def refuses_by_design(self) -> bool:
        """Return whether the system is sharded, and was seen to refuse a key at a serving node."""
        return self._is_sharded and bool(self._refused_keys)

    def nodes_required(self, key: str, absent: Collection[str]) -> int:
        """Return the number of nodes that must serve ``key``, given those that serve other keys."""
        count = self._node_counts.get(key, 0) if self._is_sharded else self._serving_count
        # A node that serves nothing any more may have been one of this key's.  Whether it had to
        # come back is a matter of the kinds of calls.
        serving_now = sum(f"n{node}" not in absent for node in self.healed_nodes)
        dropped_out = max(0, self._serving_count - serving_now)
        return max(1, count - dropped_out)

    def has_served(self, key: str, node_count: int) -> bool:
        """Return whether ``node_count`` nodes served ``key``, or would have if asked."""
        return key not in self._refused_keys or node_count <= self._node_counts[key]
