"""Detect which peers seem to be down (after SWIM: Das et al., DSN 2002)."""

from __future__ import annotations

from typing import NamedTuple

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.config import HeartbeatMode
from hearsay.system_under_test.gossip_raft.core.state import NodeState


class Probe(NamedTuple):
    """A suspected node, and the peers that are asked to probe it for us."""

    suspect: NodeId
    helpers: tuple[NodeId, ...]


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
        self._suspected_since: dict[NodeId, Nanos] = {}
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
        if node in self._suspected_since:
            del self._suspected_since[node]
            self.unreachable = tuple(n for n in self.unreachable if n != node)

    def forget(self, node: NodeId) -> None:
        """Stop tracking ``node``, a non-member whose gossip record we no longer keep."""
        self._last_alive_at.pop(node, None)

    def tick(self) -> list[Probe]:
        """Update which peers are unreachable, and return the probes to send now."""
        state, config = self._state, self._state.config
        suspected = self.suspected
        if not suspected and not self.unreachable:
            return []
        for peer in tuple(self._suspected_since):
            if peer not in suspected:
                del self._suspected_since[peer]  # It is no longer a member.

        uses_probes = config.heartbeats is not HeartbeatMode.PLAIN and config.indirect_probes > 0
        trusted = [peer for peer in state.peers if peer not in suspected]
        unreachable: list[NodeId] = []
        due: list[Probe] = []
        for peer in suspected:
            waited = Nanos(state.now - self._suspected_since.setdefault(peer, state.now))
            if not uses_probes or state.rules.is_unreachable(waited, config.request_timeout_ns):
                unreachable.append(peer)
            elif waited == 0:  # We have only just begun to suspect it.
                helpers = state.rng.sample(trusted, min(config.indirect_probes, len(trusted)))
                due.append(Probe(peer, tuple(helpers)))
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
