"""Learn at how many nodes a healed system must grant each lock, by the rules of ``KeySpread``.

Locks are kept apart from other keys, because a node rightly refuses a lock that is held.
"""

from __future__ import annotations

from hearsay.base.units import Nanos
from hearsay.driver.ending.key_spread import KeySpread
from hearsay.driver.ending.need import Need


class LockSpread:
    """Where the locks are granted.  Nodes go by their numbers."""

    def __init__(self) -> None:
        self._spread = KeySpread()
        self._baseline: dict[str, Need] = {}
        self._lasting_keys: set[str] = set()
        """The locks that were granted before healing."""

    def record_baseline(
        self, key: str, op: int, node: int, began: Nanos, *, is_granted: bool
    ) -> None:
        """Record an acquisition before the first fault, unless a holder explains its failure."""
        need = self._baseline.setdefault(key, Need("writes", key=key))
        need.record(op, node, began, is_served=is_granted, has_effect=True)

    def learn(self, nodes_at_once: int) -> None:
        """Note what the baseline shows as it ends; ``nodes_at_once`` served calls."""
        self._spread.learn(self._baseline.values(), nodes_at_once)
        self._baseline.clear()

    def record_grant(self, key: str, contacted_node: int, *, is_healed: bool) -> None:
        """Record that a client of ``contacted_node`` got a lock, wherever it took the call.

        Hearsay can only choose whose client makes a call.  If those of n2 never get a lock, because
        its role serves no clients, then no lock is demanded there.
        """
        if is_healed:
            self._spread.healed_nodes.add(contacted_node)
        else:
            self._lasting_keys.add(key)

    def nodes_required(self, key: str) -> int:
        """Return the number of nodes whose clients must be able to take this lock."""
        # The test of recovery takes a new lock with each call.  No fault has touched those.
        if key not in self._lasting_keys:
            return 1
        return self._spread.nodes_required(key, absent=())

    def has_granted(self, key: str, node_count: int) -> bool:
        """Return whether ``node_count`` nodes granted this lock, or would have if asked."""
        return self._spread.has_served(key, node_count)
