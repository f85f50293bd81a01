"""The router, which delivers messages after latency and the faults of links, and its services."""

from __future__ import annotations

import asyncio
import heapq
import random
from collections.abc import Callable, Collection, Sequence
from functools import partial
from itertools import count
from typing import Any, Final, NamedTuple, TypeAlias

import msgspec

from hearsay.base.wall_clock import RunClock
from hearsay.histories.cluster.messages import MessageWriter
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.evidence import UNMET, Evidence
from hearsay.nemesis.links.conditions import Condition, Cut, Flapping
from hearsay.nemesis.links.layer import LinkLayer
from hearsay.nemesis.links.link_state import Gate
from hearsay.nemesis.links.maelstrom.services import MALFORMED, Service, all_services, error
from hearsay.nemesis.links.sampling import fate_of_request
from hearsay.system_under_test.maelstrom_network import MaelstromNetwork


class Message(msgspec.Struct, gc=False):
    """One line of the protocol.  The router numbers the messages, and never looks into a body."""

    src: str
    dest: str
    body: msgspec.Raw
    id: int | None = None

    @property
    def fields(self) -> dict[str, Any]:
        return msgspec.json.decode(self.body, type=dict[str, Any])


def message_of(src: str, dest: str, fields: dict[str, Any]) -> Message:
    return Message(src, dest, msgspec.Raw(msgspec.json.encode(fields)))


class BadMessage(Exception):
    """A node printed a line that cannot be delivered; the text goes on from the node's name."""


Inbox: TypeAlias = Callable[[Message], bool]
"""Takes a message for its receiver; returns ``False`` if it is lost instead."""


class _Typed(msgspec.Struct, gc=False):
    type: str = ""


_DECODER: Final = msgspec.json.Decoder(Message)
_TYPE_DECODER: Final = msgspec.json.Decoder(_Typed)
_QUOTED_MAX: Final = 200


class _Flight(NamedTuple):
    """A message under way.  It is ``due`` at that time of the event loop, or ``undisturbed`` if
    the faults of its link end; ``departed`` is on the run's clock."""

    due: float
    number: int
    is_repetition: bool
    undisturbed: float
    departed: int
    sender: str
    message: Message
    gate: Gate | None


class Router(LinkLayer):
    """Carries the messages of nodes, clients and services, in callbacks of the event loop.

    A message takes the link from whoever really sent it, whatever its ``src`` says. It is lost if
    that link is cut at any time of its flight. No fault hits a message that a node sends to
    itself, or that is from or to a service.
    """

    def __init__(
        self,
        nodes: Sequence[str],
        network: MaelstromNetwork,
        rng: random.Random,
        clock: RunClock,
        record: MessageWriter,
    ) -> None:
        """Make the links and services; each of ``nodes`` must then be put into ``inboxes``."""
        super().__init__((*nodes, CLIENTS), rng)
        self._loop = asyncio.get_running_loop()
        self._network = network
        self._rng = rng
        self._clock = clock
        self._record = record
        services = all_services(random.Random(rng.random()))
        span = nodes[0] if len(nodes) == 1 else f"{nodes[0]} to {nodes[-1]}"
        self._names = f"nodes ({span}), services ({', '.join(services)})"
        self.inboxes: Final[dict[str, Inbox]] = {
            name: partial(self._serve, service) for name, service in services.items()
        }
        self._clients: set[str] = set()
        self._between = {(link.source, link.target): gate for link, gate in self._gates.items()}
        self._numbers = count()
        self._flights: list[_Flight] = []
        self._timer: asyncio.TimerHandle | None = None

    @property
    def carries_peers(self) -> bool:
        return True  # The nodes have no other way.

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        """Undo one ``impose``.  A cut counts even if it met no message: none could go around it."""
        evidence = await super().lift(links, condition)
        if evidence == UNMET and isinstance(condition, Cut | Flapping):
            return Evidence("no node sent a message across it", effect=True)
        return evidence

    def add_client(self, inbox: Inbox) -> str:
        """Return the name of a new client.  No name is used twice, so late answers reach nobody."""
        name = f"c{len(self._clients) + 1}"
        self._clients.add(name)
        self.inboxes[name] = inbox
        return name

    def parse(self, line: bytes) -> Message:
        """Return the message in a line that a node has printed; raise ``BadMessage`` if none."""
        try:
            line.decode()  # The decoder does not check the text of a body that it skips.
            message = _DECODER.decode(line)
        except msgspec.ValidationError as problem:
            raise _bad(f"printed a malformed message ({problem})", line) from None
        except (ValueError, RecursionError):
            raise _bad("printed a line that is not JSON (logs belong on stderr)", line) from None
        if memoryview(message.body)[0] != ord("{"):
            raise _bad("printed a message whose body is not an object", line)
        for field, name in (("src", message.src), ("dest", message.dest)):
            if name not in self.inboxes:
                problem_text = f"whose {field} {name!r} is none of the {self._names} or clients"
                raise _bad(f"sent a message {problem_text}", line)
        return message

    def send(self, sender: str, message: Message) -> None:
        """Put ``message`` on the link from ``sender`` to its ``dest``."""
        now = due = self._loop.time()
        source = CLIENTS if sender in self._clients else sender
        target = CLIENTS if message.dest in self._clients else message.dest
        if CLIENTS not in {source, target}:  # A slow client would hide anomalies.
            due += self._network.draw_latency_s(self._rng)
        gate = self._between.get((source, target))
        message.id = next(self._numbers)
        flight = _Flight(due, message.id, False, due, self._clock.now(), sender, message, gate)
        if gate is not None:
            gate.heard_at = now
        for copy in (flight,) if gate is None else self._disturb(flight, gate, now):
            heapq.heappush(self._flights, copy)
        self._set_timer()

    def register(self, sender: str, message: Message) -> None:
        """Number and record a message that its caller delivers at once, past all links."""
        message.id = next(self._numbers)
        self._write(sender, message, self._clock.now(), has_arrived=True)

    def close(self) -> None:
        super().close()
        while self._flights:
            self._land(self._flights.pop(), has_arrived=False)
        if self._timer is not None:
            self._timer.cancel()

    def _disturb(self, flight: _Flight, gate: Gate, now: float) -> Sequence[_Flight]:
        """Return what the conditions of its link leave of ``flight``."""
        if not gate.may_hold:
            return (flight,)
        fate = fate_of_request(gate.calls, "", gate.draw)
        if gate.cut or fate.lost:
            gate.counts.dropped += 1
            self._land(flight, has_arrived=False)
            return ()
        hold_s = gate.hold_s(len(flight.message.body), now)
        gate.counts.slowed += hold_s > 0
        gate.counts.straggled += fate.late_ns > 0
        gate.counts.repeated += fate.copies > 1
        due = flight.due + hold_s + fate.late_ns / 1e9
        return [flight._replace(due=due, is_repetition=copy > 0) for copy in range(fate.copies)]

    def _set_timer(self) -> None:
        if self._flights and (self._timer is None or self._flights[0].due < self._timer.when()):
            if self._timer is not None:
                self._timer.cancel()
            self._timer = self._loop.call_at(self._flights[0].due, self._deliver_due)

    def _deliver_due(self) -> None:
        now = self._loop.time()
        while self._flights and self._flights[0].due <= now:
            flight = heapq.heappop(self._flights)
            self._land(flight, has_arrived=self.inboxes[flight.message.dest](flight.message))
        self._timer = None
        self._set_timer()

    def _land(self, flight: _Flight, *, has_arrived: bool) -> None:
        if not flight.is_repetition:  # The record counts what was sent.
            self._write(flight.sender, flight.message, flight.departed, has_arrived=has_arrived)

    def _write(self, sender: str, message: Message, departed: int, *, has_arrived: bool) -> None:
        try:
            kind = _TYPE_DECODER.decode(message.body).type
        except msgspec.DecodeError:  # Between nodes, any body will do.
            kind = ""
        self._record.write(
            departed=departed,
            arrived=self._clock.now() if has_arrived else None,
            source=sender,
            target=message.dest,
            kind=kind,
            body=bytes(message.body),
        )

    def _serve(self, service: Service, message: Message) -> bool:
        request: dict[str, Any] = {}
        try:
            request = message.fields
            answer = service(message.src, request)
        except KeyError as field:
            answer = error(MALFORMED, f"the request lacks the field {field}")
        except (TypeError, ValueError) as problem:
            answer = error(MALFORMED, str(problem))
        answer["in_reply_to"] = request.get("msg_id")
        self.send(message.dest, message_of(message.dest, message.src, answer))
        return True

    def _begin(self, gates: Sequence[Gate], condition: Condition) -> None:
        for gate in gates:
            gate.impose(condition)
        flights = sorted(self._flights)
        self._flights = []
        for flight in flights:
            if flight.gate is not None and flight.gate.cut:
                flight.gate.counts.dropped += 1
                self._land(flight, has_arrived=False)
            else:
                self._flights.append(flight)

    def _end(self, gates: Sequence[Gate], condition: Condition) -> None:
        for gate in gates:
            gate.lift(condition)
        mended = {gate for gate in gates if not gate.may_hold}
        self._flights = sorted(
            flight._replace(due=flight.undisturbed) if flight.gate in mended else flight
            for flight in self._flights
        )
        self._set_timer()

    def _reset(self, gates: Sequence[Gate]) -> int:
        del gates
        return 0  # There are no connections.


def _bad(problem: str, line: bytes) -> BadMessage:
    return BadMessage(f"{problem}: {quote(line)}")


def quote(text: bytes) -> str:
    """Return the beginning of what a node has printed, for an error message."""
    shown = text[:_QUOTED_MAX].decode(errors="replace").strip() or "an empty line"
    return shown + (" ..." if len(text) > _QUOTED_MAX else "")
