"""The router, which delivers messages after latency and the faults of links."""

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
from hearsay.histories.journal.messages import MessageWriter
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.evidence import NO_TRAFFIC, Evidence
from hearsay.nemesis.links.conditions import Condition, Cut, Flapping
from hearsay.nemesis.links.layer import LinkLayer
from hearsay.nemesis.links.link_state import LinkState
from hearsay.nemesis.links.maelstrom.services import (
    MALFORMED_REQUEST,
    Service,
    all_services,
    error_body,
)
from hearsay.nemesis.links.sampling import sample_request_action
from hearsay.system_under_test.interface.maelstrom_network import MaelstromNetwork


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


class _BodyType(msgspec.Struct, gc=False):
    type: str = ""


_DECODER: Final = msgspec.json.Decoder(Message)
_TYPE_DECODER: Final = msgspec.json.Decoder(_BodyType)
_QUOTE_MAX_BYTES: Final = 200


class _InFlight(NamedTuple):
    """A message under way.

    It arrives at the event loop's time ``due_s``, or at ``base_due_s`` if the faults of its link
    end.  ``sent_ns`` is on the run's clock.
    """

    due_s: float
    message_id: int
    is_duplicate: bool
    base_due_s: float
    sent_ns: int
    sender: str
    message: Message
    link_state: LinkState | None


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
        writer: MessageWriter,
    ) -> None:
        """Make the links and services; each of ``nodes`` must then be put into ``inboxes``."""
        super().__init__((*nodes, CLIENTS), rng)
        self._loop = asyncio.get_running_loop()
        self._network = network
        self._rng = rng
        self._clock = clock
        self._writer = writer
        services = all_services(random.Random(rng.random()))
        span = nodes[0] if len(nodes) == 1 else f"{nodes[0]} to {nodes[-1]}"
        self._names = f"nodes ({span}), services ({', '.join(services)})"
        self.inboxes: Final[dict[str, Inbox]] = {
            name: partial(self._serve, service) for name, service in services.items()
        }
        self._clients: set[str] = set()
        self._states_by_pair = {
            (link.source, link.target): state for link, state in self._states.items()
        }
        self._message_ids = count()
        self._in_flight: list[_InFlight] = []
        self._timer: asyncio.TimerHandle | None = None

    @property
    def has_peer_traffic(self) -> bool:
        return True  # The nodes have no other way.

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        """Undo one ``impose``.  A cut counts even if it met no message: none could go around it."""
        evidence = await super().lift(links, condition)
        if evidence == NO_TRAFFIC and isinstance(condition, Cut | Flapping):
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
            raise _bad_message(f"printed a malformed message ({problem})", line) from None
        except ValueError, RecursionError:
            raise _bad_message(
                "printed a line that is not JSON (logs belong on stderr)", line
            ) from None
        if memoryview(message.body)[0] != ord("{"):
            raise _bad_message("printed a message whose body is not an object", line)
        for field, name in (("src", message.src), ("dest", message.dest)):
            if name not in self.inboxes:
                problem_text = f"whose {field} {name!r} is none of the {self._names} or clients"
                raise _bad_message(f"sent a message {problem_text}", line)
        return message

    def send(self, sender: str, message: Message) -> None:
        """Put ``message`` on the link from ``sender`` to its ``dest``."""
        now_s = due_s = self._loop.time()
        source = CLIENTS if sender in self._clients else sender
        target = CLIENTS if message.dest in self._clients else message.dest
        if CLIENTS not in {source, target}:  # A slow client would hide anomalies.
            due_s += self._network.sample_latency_s(self._rng)

        state = self._states_by_pair.get((source, target))
        message.id = next(self._message_ids)
        flight = _InFlight(
            due_s=due_s,
            message_id=message.id,
            is_duplicate=False,
            base_due_s=due_s,
            sent_ns=self._clock.now(),
            sender=sender,
            message=message,
            link_state=state,
        )
        if state is None:  # There is no link that a fault could hit.
            heapq.heappush(self._in_flight, flight)
        else:
            state.last_sent_s = now_s
            for copy in self._apply_faults(flight, state, now_s):
                heapq.heappush(self._in_flight, copy)
        self._set_timer()

    def record_direct(self, sender: str, message: Message) -> None:
        """Number and record a message that its caller delivers at once, past all links."""
        message.id = next(self._message_ids)
        self._write(sender, message, self._clock.now(), has_arrived=True)

    def close(self) -> None:
        super().close()
        while self._in_flight:
            self._record_outcome(self._in_flight.pop(), has_arrived=False)
        if self._timer is not None:
            self._timer.cancel()

    def _apply_faults(
        self, flight: _InFlight, state: LinkState, now_s: float
    ) -> Sequence[_InFlight]:
        """Return what the conditions of its link leave of ``flight``."""
        if not state.affects_traffic:
            return (flight,)
        action = sample_request_action(state.call_conditions, "", state.rand)
        if state.cut or action.is_lost:
            state.counts.dropped += 1
            self._record_outcome(flight, has_arrived=False)
            return ()

        delay_s = state.reserve_delay_s(len(flight.message.body), now_s)
        if delay_s > 0:
            state.counts.slowed += 1
        if action.delay_ns > 0:
            state.counts.straggled += 1
        if action.copies > 1:
            state.counts.repeated += 1

        due_s = flight.due_s + delay_s + action.delay_ns / 1e9
        return [
            flight._replace(due_s=due_s, is_duplicate=copy > 0) for copy in range(action.copies)
        ]

    def _set_timer(self) -> None:
        if not self._in_flight:
            return
        due_s = self._in_flight[0].due_s
        if self._timer is not None:
            if self._timer.when() <= due_s:
                return  # It fires soon enough.
            self._timer.cancel()
        self._timer = self._loop.call_at(due_s, self._deliver_due)

    def _deliver_due(self) -> None:
        now_s = self._loop.time()
        while self._in_flight and self._in_flight[0].due_s <= now_s:
            flight = heapq.heappop(self._in_flight)
            self._record_outcome(
                flight, has_arrived=self.inboxes[flight.message.dest](flight.message)
            )
        self._timer = None
        self._set_timer()

    def _record_outcome(self, flight: _InFlight, *, has_arrived: bool) -> None:
        if not flight.is_duplicate:  # The record counts what was sent.
            self._write(flight.sender, flight.message, flight.sent_ns, has_arrived=has_arrived)

    def _write(self, sender: str, message: Message, sent_ns: int, *, has_arrived: bool) -> None:
        try:
            kind = _TYPE_DECODER.decode(message.body).type
        except msgspec.DecodeError:  # Between nodes, any body will do.
            kind = ""
        self._writer.write(
            sent_ns=sent_ns,
            arrived_ns=self._clock.now() if has_arrived else None,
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
            answer = error_body(MALFORMED_REQUEST, f"the request lacks the field {field}")
        except (TypeError, ValueError) as problem:
            answer = error_body(MALFORMED_REQUEST, str(problem))
        answer["in_reply_to"] = request.get("msg_id")
        self.send(message.dest, message_of(message.dest, message.src, answer))
        return True

    def _begin(self, states: Sequence[LinkState], condition: Condition) -> None:
        for state in states:
            state.impose(condition)
        # A sorted list is a valid heap, and stays one when messages are left out.
        flights = sorted(self._in_flight)
        self._in_flight = []
        for flight in flights:
            if flight.link_state is not None and flight.link_state.cut:
                flight.link_state.counts.dropped += 1
                self._record_outcome(flight, has_arrived=False)
            else:
                self._in_flight.append(flight)

    def _end(self, states: Sequence[LinkState], condition: Condition) -> None:
        for state in states:
            state.lift(condition)
        healed = {state for state in states if not state.affects_traffic}
        self._in_flight = sorted(
            flight._replace(due_s=flight.base_due_s) if flight.link_state in healed else flight
            for flight in self._in_flight
        )
        self._set_timer()

    def _reset(self, states: Sequence[LinkState]) -> int:
        del states
        return 0  # There are no connections.


def _bad_message(problem: str, line: bytes) -> BadMessage:
    return BadMessage(f"{problem}: {quote(line)}")


def quote(text: bytes) -> str:
    """Return the beginning of what a node has printed, for an error message."""
    shown = text[:_QUOTE_MAX_BYTES].decode(errors="replace").strip() or "an empty line"
    return shown + (" ..." if len(text) > _QUOTE_MAX_BYTES else "")
