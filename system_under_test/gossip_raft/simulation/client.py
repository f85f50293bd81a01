"""A simulated client: it sends the messages of a ``ClientSession``, and feeds the results back."""

from __future__ import annotations

from collections.abc import Callable
from typing import assert_never

from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallRefused,
    CallTimedOut,
    ClientSession,
    Ending,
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
    client's ``ClientSession`` is told of both, as over gRPC.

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
        self._writing: PutEntries | None = None
        self._transmitted: list[RequestId] = []
        self._scheduler = scheduler
        self._send = transmit
        self._timer = Timer(scheduler, self._woken)
        self._ended: Callable[[Ending], None] | None = None
        self._open: dict[RequestId, str] = {}

    def call(self, request: Request, ended: Callable[[Ending], None]) -> None:
        """Begin an operation; the callback ``ended`` is called once, with the result."""
        self._ended = ended
        self._obey(self._session.begin(request, self._scheduler.now))

    def abandon(self) -> None:
        """Forget the current operation, so that its ``ended`` callback is never called."""
        self._ended = None
        self._timer.cancel()
        self._open.clear()

    def receive(self, message: Message) -> None:
        if isinstance(message.body, AckEntries):
            self._acknowledged(message, message.body)
            return
        self._open.pop(message.request, None)
        self._obey(self._session.receive(message, self._scheduler.now))

    def _acknowledged(self, message: Message, ack: AckEntries) -> None:
        """Handle an ``AckEntries``, which may answer any attempt to send the pending write."""
        if self._writing is None or ack.session != self._writing.session:
            return
        answer: Body = ack.answer
        if len(self._transmitted) > 1 and not isinstance(answer, Results):
            answer = Lost("one attempt was refused, but another may have been executed")
        again = structs.replace(message, request=self._transmitted[-1], body=answer)
        self._obey(self._session.receive(again, self._scheduler.now))

    def undelivered(self, request: RequestId) -> None:
        """Tell the session that ``request`` never reached a node, so it certainly had no effect."""
        self._open.pop(request, None)
        self._obey(self._session.undelivered(request, self._scheduler.now))

    def connection_broke(self, node: NodeId) -> bool:
        """Tell this client that ``node`` went down, so its requests there will get no answer.

        Return whether any requests to that node were still unanswered.
        """
        if node not in self._open.values():
            return False
        self.unknown(self.open_at(node))
        return True

    def open_at(self, node: NodeId) -> tuple[RequestId, ...]:
        """Return the requests that ``node`` has not answered."""
        return tuple(request for request, target in self._open.items() if target == node)

    def unknown(self, requests: tuple[RequestId, ...]) -> None:
        """Tell the session that ``requests`` will get no answer, and may have been executed."""
        for request in requests:
            if self._open.pop(request, None) is not None:
                self._obey(self._session.unknown_fate(request, self._scheduler.now))

    def _forwarded(self, message: Message) -> Message:
        if not isinstance(message.body, PutEntries):
            return message
        put = message.body
        if self._writing is None or self._writing.session != put.session:
            self._transmitted.clear()
        self._writing = put
        self._transmitted.append(message.request)
        body = structs.replace(put, acknowledge_to=self._session.client)
        return structs.replace(message, body=body)

    def _woken(self) -> None:
        self._obey(self._session.wake(self._scheduler.now))

    def _obey(self, effects: tuple[SessionEffect, ...]) -> None:
        ended = self._ended
        if ended is None:
            return
        for effect in effects:
            match effect:
                case Transmit(message=message):
                    self._open[message.request] = message.target
                    self._send(self._forwarded(message) if self._forwarding else message)
                case WakeAt(time=time):
                    self._timer.set(time)
                case CallAnswered() | CallRefused() | CallTimedOut():
                    self._ended = None
                    self._timer.cancel()
                    self._open.clear()
                    ended(effect)
                case _:
                    assert_never(effect)
