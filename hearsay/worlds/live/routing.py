"""Choose the node to which a client of a live run sends its next call."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Collection, Sequence
from typing import assert_never

from hearsay.base.errors import BadInput
from hearsay.system_under_test.interface.system import System, knows_leader
from hearsay.system_under_test.nodes.nodes import Nodes
from hearsay.workloads.client_options import Contact


def effective_routing(system: System, requested: Contact) -> Contact:
    """Return how clients choose a node; raise ``BadInput`` if ``system`` does not allow that."""
    if system.clients.smart:
        return Contact.PINNED  # Such a client chooses its nodes by itself.
    if requested is Contact.LEADER and not knows_leader(system):
        raise BadInput(
            f"--option clients=leader: {type(system).__name__} has no method leader(); add one"
        )
    if requested is not Contact.PINNED and system.locks_end_with_holder:
        raise BadInput(
            f"--option clients={requested.value}: {type(system).__name__} has"
            " locks_end_with_holder, so each client must stay at its node; leave this out"
        )
    return requested


class ClientRouter:
    """Sends calls to ``client_nodes``, the nodes that serve clients, as ``routing`` says."""

    def __init__(
        self,
        routing: Contact,
        nodes: Nodes,
        client_nodes: Sequence[str],
        *,
        permanently_down: Callable[[], Collection[str]],
        cut_off: Callable[[], Collection[str]],
    ) -> None:
        self._routing = routing
        self._nodes = nodes
        self._client_nodes = client_nodes
        self._permanently_down = permanently_down
        self._cut_off = cut_off
        self._leader: str | None = None
        self._may_roam = True

    def set_roaming(self, *, is_allowed: bool) -> None:
        """Let roaming clients move on after each call, or keep each at its own node."""
        self._may_roam = is_allowed

    def node_selector(self, node_index: int) -> Callable[[], str]:
        """Return a function that names the node for each call of a client."""
        nodes = self._client_nodes

        def or_fallback(node: str) -> str:
            if node not in (absent := self._permanently_down()):
                return node
            return next((other for other in nodes if other not in absent), node)

        first = node_index % len(nodes)
        match self._routing:
            case Contact.PINNED if self._nodes.guarded.system.clients.smart:
                # It stays if its node is lost: a second client would start its session over.
                pinned = or_fallback(nodes[first])
                return lambda: pinned
            case Contact.PINNED:
                return lambda: or_fallback(nodes[first])
            case Contact.ROAMING:
                round_robin = itertools.cycle((*nodes[first:], *nodes[:first]))
                return lambda: or_fallback(next(round_robin) if self._may_roam else nodes[first])
            case Contact.LEADER:
                return lambda: or_fallback(self._leader_for(nodes[first]))
            case _:
                assert_never(self._routing)

    def _leader_for(self, own: str) -> str:
        """Return the node that a client of the node ``own`` takes for the leader."""
        # Suppose that the leader n0 is cut off.  Both sides need calls: the others to move on, and
        # n0 to show stale answers.  So the clients of n0 stay with it for as long as it serves.
        cut_off = self._cut_off()
        if self._leader in cut_off:
            return own
        if own in cut_off and self._nodes.is_serving(own):
            return own
        return self._leader or own

    async def follow_leader(self) -> None:
        """Send clients to the leader from now on, if it is known and serves clients."""
        leader = await self._nodes.leader()
        self._leader = leader if leader in self._client_nodes else None
