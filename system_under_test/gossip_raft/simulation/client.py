"""A simulated client: it sends the messages of a ``ClientSession``, and feeds the results back."""

from __future__ import annotations

from collections.abc import Callable
from typing import assert_never

from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallOutcome,
    CallRefused,
    CallTimedOut,
    ClientSession,
    Request,
    SessionEffect,
    Transmit,
    WakeAt,
)
from hearsay.system_under_test.gossip_raft.core.messages import (
    AckEntries,
    Body,
    Lost,
    Message,
    PutEntries,
    Results,
)
from hearsay.system_under_test.gossip_raft.core.types import RequestId
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler, Timer


class SimulatedClient:
    """A simulated client, which runs one operation at a time; its clock is never faulty.

    A connection to a node that is down is refused, and one to a node that goes down breaks. The
    client's ``ClientSession`` is notified of both, as over gRPC.

    If ``forwarding`` is set, the client acts like the gateway: any node forwards its writes to the
    leader, and the leader acknowledges them directly to the client.
    """

    def __init__(
        self,
        session: ClientSession,
        scheduler: Scheduler,
        transmit: Callable[[Message], None],
        *,
        forwarding: bool = False,
    ) -> None:
        self._session = session
        self._forwarding = forwarding
        self._pending_write: PutEntries | None = None
        self._transmitted: list[RequestId] = []
        self._scheduler = scheduler
        self._send = transmit
        self._timer = Timer(scheduler, self._on_timer)
        self._on_done: Callable[[CallOutcome], None] | None = None
        self._in_flight: dict[RequestId, str] = {}

    def call(self, request: Request, on_done: Callable[[CallOutcome], None]) -> None:
        """Begin an operation; the callback ``on_done`` is called once, with the result."""
        self._on_done = on_done
        self._run_effects(self._session.begin(request, self._scheduler.now))

    def cancel(self) -> None:
        """Forget the current operation, so that its ``on_done`` callback is never called."""
        self._on_done = None
        self._timer.cancel()
        self._in_flight.clear()

    def receive(self, message: Message) -> None:
        if isinstance(message.body, AckEntries):
            self._on_ack(message, message.body)
            return
        self._in_flight.pop(message.request, None)
        self._run_effects(self._session.receive(message, self._scheduler.now))

    def _on_ack(self, message: Message, ack: AckEntries) -> None:
        """Handle an ``AckEntries``, which may answer any attempt to send the pending write."""
        if self._pending_write is None or ack.session != self._pending_write.session:
            return
        answer: Body = ack.answer
        if len(self._transmitted) > 1 and not isinstance(answer, Results):
            answer = Lost("one attempt was refused, but another may have been executed")
        reply = structs.replace(message, request=self._transmitted[-1], body=answer)
        self._run_effects(self._session.receive(reply, self._scheduler.now))

    def on_not_sent(self, request: RequestId) -> None:
        """Tell the session that ``request`` never reached a node, so it certainly had no effect."""
        self._in_flight.pop(request, None)
        self._run_effects(self._session.on_not_sent(request, self._scheduler.now))

    def disconnect(self, node: NodeId) -> bool:
        """Tell this client that ``node`` went down, so its requests there will get no answer.

        Return whether any requests to that node were still unanswered.
        """
        if node not in self._in_flight.values():
            return False
        self.on_connection_lost(self.in_flight_to(node))
        return True

    def in_flight_to(self, node: NodeId) -> tuple[RequestId, ...]:
        """Return the requests that ``node`` has not answered."""
        return tuple(request for request, target in self._in_flight.items() if target == node)

    def on_connection_lost(self, requests: tuple[RequestId, ...]) -> None:
        """Tell the session that ``requests`` will get no answer, and may have been executed."""
        for request in requests:
            if self._in_flight.pop(request, None) is not None:
                self._run_effects(self._session.on_connection_lost(request, self._scheduler.now))

    def _prepare_forwarding(self, message: Message) -> Message:
        if not isinstance(message.body, PutEntries):
            return message
        put = message.body
        if self._pending_write is None or self._pending_write.session != put.session:
            self._transmitted.clear()
        self._pending_write = put
        self._transmitted.append(message.request)
        body = structs.replace(put, acknowledge_to=self._session.client)
        return structs.replace(message, body=body)

    def _on_timer(self) -> None:
        self._run_effects(self._session.wake(self._scheduler.now))

    def _run_effects(self, effects: tuple[SessionEffect, ...]) -> None:
        on_done = self._on_done
        if on_done is None:
            return
        for effect in effects:
            match effect:
                case Transmit(message=message):
                    self._in_flight[message.request] = message.target
                    self._send(self._prepare_forwarding(message) if self._forwarding else message)
                case WakeAt(time=time):
                    self._timer.set(time)
                case CallAnswered() | CallRefused() | CallTimedOut():
                    self._on_done = None
                    self._timer.cancel()
                    self._in_flight.clear()
                    on_done(effect)
                case _:
                    assert_never(effect)
