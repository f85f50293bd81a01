"""Record why nodes must stay down, in live and simulated runs."""

from __future__ import annotations

from collections.abc import Hashable


class StartBlockers:
    """The reasons for which nodes must not be started, such as the faults that have killed them.

    A node starts only when its last reason is lifted, so undoing one fault cannot undo another.
    """

    def __init__(self) -> None:
        self._reasons: set[tuple[str, Hashable]] = set()

    def __contains__(self, node: str) -> bool:
        return any(node == blocked for blocked, _ in self._reasons)

    def add(self, reason: Hashable, *nodes: str) -> None:
        self._reasons.update((node, reason) for node in nodes)

    def lift(self, reason: Hashable, *nodes: str) -> None:
        self._reasons.difference_update((node, reason) for node in nodes)

    def clear(self) -> None:
        self._reasons.clear()
