"""Detect which peers seem to be down (after SWIM: Das et al., DSN 2002)."""

from __future__ import annotations

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.config import HeartbeatMode
from hearsay.system_under_test.gossip_raft.core.state import NodeState


class FailureDetector:
    """The nodes that seem to be down.

    1. A node is *suspected* after a long time without a sign of life. We then probe it with a
       heartbeat, and ask a few other nodes to do the same.
    2. It counts as *unreachable* if the probes bring none either.
    3. Any sign of life clears both states: a message from the node, a newer version of its gossip
       record, or a higher heartbeat count that others report.
    """

    def __init__(self, state: NodeState) -> None:
        self._state = state
        self._last_alive_at: dict[NodeId, Nanos] = dict.fromkeys(state.peers, state.now)
        self._probed_at: dict[NodeId, Nanos] = {}
        self._probe_requests: dict[NodeId, dict[NodeId, Nanos]] = {}
        """The pending probe requests: for each node to probe, who asked us, and when."""
        self.unreachable: tuple[NodeId, ...] = ()

    @property
    def suspected(self) -> tuple[NodeId, ...]:
        return tuple(peer for peer in self._state.peers if self.suspects(peer))

    def suspects(self, peer: NodeId) -> bool:
        state = self._state
        timeout_ns = state.config.suspicion_intervals * state.config.heartbeat_interval_ns
        silent_for = Nanos(state.now - self._last_alive_at[peer])
        return state.rules.suspects(silent_for, Nanos(timeout_ns))

    def mark_alive(self, node: NodeId) -> None:
        """Note a sign of life of ``node``, which clears any suspicion of it."""
        self._last_alive_at[node] = self._state.now
        if self._probed_at and self._probed_at.pop(node, None) is not None:
            self.unreachable = tuple(n for n in self.unreachable if n != node)

    def forget(self, node: NodeId) -> None:
        """Stop tracking ``node``, a non-member whose gossip record we no longer keep."""
        self._last_alive_at.pop(node, None)

    def tick(self) -> list[tuple[NodeId, tuple[NodeId, ...]]]:
        """Update which peers are unreachable, and return the probes to send now.

        Each probe is a pair: the suspected node, and the peers that are asked to probe it for us.
        """
        state, config = self._state, self._state.config
        suspected = self.suspected
        if not suspected and not self.unreachable:
            return []
        for peer in tuple(self._probed_at):
            if peer not in suspected:
                del self._probed_at[peer]  # It is no longer a member.

        probes = 0 if config.heartbeats is HeartbeatMode.PLAIN else config.indirect_probes
        others = [peer for peer in state.peers if peer not in suspected]
        unreachable: list[NodeId] = []
        due: list[tuple[NodeId, tuple[NodeId, ...]]] = []
        for peer in suspected:
            probed_at = self._probed_at.setdefault(peer, state.now)
            waited = Nanos(state.now - probed_at)
            if not probes or state.rules.is_unreachable(waited, config.request_timeout_ns):
                unreachable.append(peer)
            elif probed_at == state.now:  # We have only just begun to suspect it.
                due.append((peer, tuple(state.rng.sample(others, min(probes, len(others))))))
        self.unreachable = tuple(unreachable)
        return due

    # --- on behalf of others -----------------------------------------------------

    def accept_probe_request(self, node: NodeId, requester: NodeId) -> bool:
        """Note that ``requester`` wants ``node`` probed; return whether to do so."""
        if node not in self._state.peers or node == requester:
            return False
        self._probe_requests.setdefault(node, {})[requester] = self._state.now
        return True

    def pop_probe_requesters(self, node: NodeId) -> tuple[NodeId, ...]:
        """Return and forget the nodes that recently asked us to probe ``node``.

        Call this when a message from ``node`` arrives, to learn whom to tell that it is alive.
        """
        if not self._probe_requests:
            return ()
        state = self._state
        since = state.now - state.config.request_timeout_ns
        requests = self._probe_requests.pop(node, {})
        return tuple(requester for requester, at in requests.items() if at >= since)
