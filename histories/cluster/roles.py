"""Count majorities, always within a role."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import accumulate, pairwise

from msgspec import Struct


class Roles(Struct, frozen=True):
    """The nodes of a system, in one group for each role; without roles, all are one group.

    With three stores and one gateway, the stores can spare one node, and the gateway none.
    """

    groups: tuple[frozenset[str], ...]

    @classmethod
    def of(cls, nodes: Sequence[str], sizes: Iterable[int] = ()) -> Roles:
        """Divide ``nodes`` in their order, by the ``sizes`` that ``System.roles`` declares."""
        bounds = pairwise(accumulate(tuple(sizes) or (len(nodes),), initial=0))
        return cls(tuple(frozenset(nodes[first:end]) for first, end in bounds))

    @property
    def nodes(self) -> frozenset[str]:
        return frozenset().union(*self.groups)

    def group_of(self, node: str) -> frozenset[str]:
        """Return the nodes that have the same role as ``node``, which is among them."""
        return next((group for group in self.groups if node in group), frozenset({node}))

    def has_majority(self, nodes: Iterable[str]) -> bool:
        """Return whether ``nodes`` include more than half of each role.

        Only then must a system serve, because it may need each of its roles for every call.
        """
        present = frozenset(nodes)
        return all(2 * len(group & present) > len(group) for group in self.groups)
