"""The decisions of the switch: a frame and a time go in, and the frames to send come out."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hearsay.nemesis.conditions import Link
from hearsay.nemesis.links.conditions import Condition, HalfOpen
from hearsay.nemesis.links.link_state import Gate
from hearsay.nemesis.links.switch.packet import IGMP, parse
from hearsay.nemesis.links.switch.wire import Outbox, Wire


class Fabric:
    """All wires of a switch.  Its owner empties ``outbox`` after each call.

    A multicast or broadcast goes to every other end, and each copy suffers the conditions of its
    own link. Times are in seconds, from any origin.
    """

    def __init__(self, addresses: Mapping[str, str], gates: Mapping[Link, Gate]) -> None:
        """Join the ends that ``addresses`` maps to IPv4 addresses; each link must have a gate."""
        self.outbox: Outbox = []
        self._wires = {link: Wire(gate, self.outbox) for link, gate in gates.items()}
        self._routes: dict[str, dict[bytes, Wire]] = {end: {} for end in addresses}
        self._holding: dict[Wire, None] = {}
        for link, wire in self._wires.items():
            wire.back = self._wires[Link(link.target, link.source)]
            self._routes[link.source][bytes(map(int, addresses[link.target].split(".")))] = wire

    def take(self, source: str, frame: bytes, now: float) -> None:
        """Switch a frame that the end ``source`` has just sent."""
        # IGMP is the kernel's, and would pass for traffic of the system that a fault has met.
        if (packet := parse(frame)) is None or packet.protocol == IGMP:
            return
        routes = self._routes[source]
        if (wire := routes.get(packet.destination)) is not None:
            wire.take(packet, now)
            self._watch(wire)
        elif packet.is_for_all:
            for wire in routes.values():
                wire.take(packet, now)
                self._watch(wire)

    @property
    def next_due(self) -> float | None:
        """Return when ``release`` will next have something to deliver, if anything is held."""
        dues = [due for wire in self._holding if (due := wire.next_due) is not None]
        return min(dues) if dues else None

    def release(self, now: float) -> None:
        """Deliver the held packets that are due."""
        for wire in self._holding:
            wire.release(now)
        self._holding = {wire: None for wire in self._holding if wire.held_bytes}

    def begin(self, gates: Sequence[Gate], condition: Condition) -> None:
        for gate in gates:
            gate.impose(condition)
        for wire in self._wires_of(gates):
            if wire.gate.cut:
                wire.drop_held()
            if isinstance(condition, HalfOpen):
                wire.desert()
            wire.thin_out()

    def end(self, gates: Sequence[Gate], condition: Condition, now: float) -> None:
        for gate in gates:
            gate.lift(condition)
        for wire in self._wires_of(gates):
            for direction in (wire, wire.back):  # A cut withholds the resets of both.
                direction.mend(now)
                self._watch(direction)

    def reset(self, gates: Sequence[Gate]) -> int:
        """Break the connections that use any of ``gates``; return how many there were."""
        return sum(wire.reset() + wire.back.reset() for wire in self._wires_of(gates))

    def _wires_of(self, gates: Sequence[Gate]) -> list[Wire]:
        return [self._wires[gate.link] for gate in gates]

    def _watch(self, wire: Wire) -> None:
        if wire.held_bytes:
            self._holding[wire] = None
