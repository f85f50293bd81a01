"""The decisions of the switch: a frame and a time go in, and the frames to send come out.

An *end* is a host on the switch: a node, or the clients. Each link from one end to another has a
``Wire``, which delivers, delays (*holds*) or drops its packets.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hearsay.nemesis.conditions import Link
from hearsay.nemesis.links.conditions import Condition, HalfOpen
from hearsay.nemesis.links.link_state import LinkState
from hearsay.nemesis.links.switch.loopback import LoopbackPorts
from hearsay.nemesis.links.switch.packet import IGMP, parse
from hearsay.nemesis.links.switch.wire import Outbox, Wire


class Fabric:
    """All wires of a switch.  Its owner empties ``outbox`` after each call.

    A multicast or broadcast goes to every other end, and each copy is under the conditions of its
    own link. Times are in seconds, from any origin.
    """

    def __init__(
        self,
        addresses: Mapping[str, str],
        states: Mapping[Link, LinkState],
        loopback: LoopbackPorts | None = None,
    ) -> None:
        """Join the ends that ``addresses`` maps to IPv4 addresses, by the links in ``states``.

        If there is a ``loopback``, it says which end gets a packet for 127.0.0.1.
        """
        self.outbox: Outbox = []
        self._loopback = loopback
        self._wires = {link: Wire(state, self.outbox) for link, state in states.items()}
        self._routes: dict[str, dict[bytes, Wire]] = {end: {} for end in addresses}
        self._holding: dict[Wire, None] = {}
        for link, wire in self._wires.items():
            wire.reverse = self._wires[Link(link.target, link.source)]
            self._routes[link.source][bytes(map(int, addresses[link.target].split(".")))] = wire

    def on_frame(self, source: str, frame: bytes, now_s: float) -> None:
        """Switch a frame that the end ``source`` has just sent."""
        # IGMP is the kernel's, and would pass for traffic of the system that a fault has met.
        if (packet := parse(frame)) is None or packet.protocol == IGMP:
            return
        routes = self._routes[source]
        if (wire := routes.get(packet.destination)) is not None:
            wire.on_packet(packet, now_s)
            self._track_held(wire)
        elif packet.is_multicast:
            for wire in routes.values():
                wire.on_packet(packet, now_s)
                self._track_held(wire)
        elif packet.is_loopback and self._loopback is not None:
            target = self._loopback.owner_of(packet.receiving_port) or source
            if (wire := self._wires.get(Link(source, target))) is not None:
                wire.on_packet(packet, now_s)
                self._track_held(wire)
            else:  # No fault hits what a host sends to itself, or exchanges with the harness.
                self.outbox.append((target, frame))

    @property
    def next_due_s(self) -> float | None:
        """Return when ``release`` will next have something to deliver, if anything is held."""
        due_times_s = [due_s for wire in self._holding if (due_s := wire.next_due_s) is not None]
        return min(due_times_s) if due_times_s else None

    def release(self, now_s: float) -> None:
        """Deliver the held packets that are due."""
        for wire in self._holding:
            wire.release(now_s)
        self._holding = {wire: None for wire in self._holding if wire.held_bytes}

    def begin(self, states: Sequence[LinkState], condition: Condition) -> None:
        for state in states:
            state.impose(condition)
        for wire in self._wires_of(states):
            if wire.link_state.cut:
                wire.drop_held()
            if isinstance(condition, HalfOpen):
                wire.make_half_open()
            wire.enforce_connection_limit()

    def end(self, states: Sequence[LinkState], condition: Condition, now_s: float) -> None:
        for state in states:
            state.lift(condition)
        for wire in self._wires_of(states):
            for direction in (wire, wire.reverse):  # A cut withholds the resets of both.
                direction.recover(now_s)
                self._track_held(direction)

    def reset(self, states: Sequence[LinkState]) -> int:
        """Break the connections that use any of ``states``; return how many there were."""
        return sum(wire.reset() + wire.reverse.reset() for wire in self._wires_of(states))

    def _wires_of(self, states: Sequence[LinkState]) -> list[Wire]:
        return [self._wires[state.link] for state in states]

    def _track_held(self, wire: Wire) -> None:
        if wire.held_bytes:
            self._holding[wire] = None
