"""Join one node to the router: its stdin and stdout, its handshake, and the port for clients.

The *handshake* is the requests that Maelstrom sends to a node when it starts: ``init``, and in the
broadcast workload also ``topology``. Each is sent when the previous one has been answered.
"""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any, Final

import msgspec

from hearsay.histories.cluster.assertions import is_sdk_banner
from hearsay.nemesis.links.maelstrom.line_stream import LineStream
from hearsay.nemesis.links.maelstrom.router import BadMessage, Message, Router, message_of, quote
from hearsay.nemesis.links.proxy.connection import Address
from hearsay.system_under_test.programs.processes.child import ChildProcess

# Both times are guesses.
HANDSHAKE_TIMEOUT_S: Final = 10.0
"""A node that has not completed its handshake after this long is ended."""
HANDSHAKE_TIMEOUT_PER_NODE_S: Final = 0.3
"""What each node adds to that time: all of them start at once, and share the processors."""


class StdioAdapter:
    """The router's end of one node, across restarts.

    The node's port is open from when it has completed the handshake until its stdout ends. So it
    looks like any server to those who start, probe and kill it. A client sends and gets bodies
    there, one a line. A node that breaks the protocol is ended, with the reason.
    """

    def __init__(
        self,
        router: Router,
        name: str,
        address: Address,
        handshake: Sequence[dict[str, Any]],
        node_count: int,
    ) -> None:
        """Prepare to greet the node ``name`` at each start; ``node_count`` is the number of all."""
        self._loop = asyncio.get_running_loop()
        self._router = router
        self._name = name
        self._address = address
        self._handshake = handshake
        self._handshake_timeout_s = HANDSHAKE_TIMEOUT_S + HANDSHAKE_TIMEOUT_PER_NODE_S * node_count
        self._process: ChildProcess | None = None
        self._stream: LineStream | None = None
        self._backlog: list[Message] | None = []
        """The messages that wait until the node has spoken, and so has read its ``init``.

        It is ``None`` once messages no longer wait: the node has spoken, or has ended.
        """
        self._handshake_client = ""
        self._answered_count = 0
        self._timer: asyncio.TimerHandle | None = None
        self._listener: socket.socket | None = None
        self._clients: set[LineStream] = set()
        self._has_forwarded = False
        """Whether the node has sent a message in another's name, which is logged only once."""
        self._previous_line = b""
        router.inboxes[name] = self._deliver

    @contextmanager
    def pipes(self, process: ChildProcess) -> Iterator[tuple[int, int]]:
        """Yield the stdin and stdout for the next start of ``process``, and greet it there."""
        if self._stream is not None:
            self.close()
            self._backlog = []  # This is a restart, so messages must wait again.
        stdin, to_node = os.pipe()
        from_node, stdout = os.pipe()
        self._process = process
        self._stream = LineStream(from_node, to_node, self._on_line, self._on_close)
        # This client needs only a name: ``_on_line`` takes its replies before they reach an inbox.
        self._handshake_client = self._router.add_client(lambda _: False)
        self._answered_count = 0
        self._send_handshake()
        self._timer = self._loop.call_later(self._handshake_timeout_s, self._on_handshake_timeout)
        try:
            yield stdin, stdout
        finally:
            self._timer.cancel()
            os.close(stdin)
            os.close(stdout)

    def close(self) -> None:
        if self._stream is not None:
            self._stream.close()

    def _deliver(self, message: Message) -> bool:
        if self._backlog is not None:
            self._backlog.append(message)
            return True
        return self._write(message)

    def _write(self, message: Message) -> bool:
        return self._stream is not None and self._stream.send(msgspec.json.encode(message))

    def _on_line(self, line: bytes) -> None:
        previous, self._previous_line = self._previous_line, line
        try:
            message = self._router.parse(line)
            if message.dest == self._handshake_client:
                self._router.record_direct(self._name, message)
                self._on_handshake_reply(message)
            else:
                self._router.send(self._name, message)
        except BadMessage as problem:
            # The Antithesis SDK for Python prints its banner on stdout, and then an empty line.
            last_text = line or previous
            if not is_sdk_banner(last_text.decode(errors="replace")):
                self._reject(str(problem))
            return

        if message.src != self._name and not self._has_forwarded:
            assert self._process is not None
            self._has_forwarded = True
            self._process.append_to_log(
                f"{self._name} sends in the name of {message.src}; such messages are delivered,"
                f" but get the faults of {self._name}'s links"
            )

        # The node has spoken, so it has read its ``init``, and may get other messages.
        backlog, self._backlog = self._backlog, None
        for waiting in backlog or ():
            self._write(waiting)

    @property
    def _is_handshake_done(self) -> bool:
        return self._answered_count == len(self._handshake)

    def _send_handshake(self) -> None:
        msg_id = self._answered_count + 1
        request = message_of(
            self._handshake_client,
            self._name,
            {**self._handshake[self._answered_count], "msg_id": msg_id},
        )
        self._router.record_direct(self._handshake_client, request)
        self._write(request)

    def _on_handshake_reply(self, message: Message) -> None:
        """Go on after a reply in the handshake; raise ``BadMessage`` if it is the wrong one."""
        if self._is_handshake_done:
            return
        request_type = self._handshake[self._answered_count]["type"]
        msg_id = self._answered_count + 1
        answer: dict[str, Any] = {}
        with suppress(ValueError):
            answer = message.fields
        if answer.get("in_reply_to") in range(1, msg_id):
            return  # An earlier request is answered again.
        if (answer.get("type"), answer.get("in_reply_to")) != (f"{request_type}_ok", msg_id):
            raise BadMessage(
                f'must answer {request_type} with "type": "{request_type}_ok"'
                f' and "in_reply_to": {msg_id}, but'
                f" answered {quote(bytes(message.body))}"
            )

        self._answered_count += 1
        if not self._is_handshake_done:
            self._send_handshake()
        else:
            self._listener = socket.create_server(self._address)
            self._listener.setblocking(False)
            self._loop.add_reader(self._listener, self._accept, self._listener)

    def _on_handshake_timeout(self) -> None:
        assert self._process is not None
        # A paused node cannot answer, so it gets the whole time again.
        if self._process.paused:
            self._timer = self._loop.call_later(
                self._handshake_timeout_s, self._on_handshake_timeout
            )
        elif not self._is_handshake_done:
            self._reject(
                f"did not answer {self._handshake[self._answered_count]['type']} within"
                f" {self._handshake_timeout_s:.0f} s;"
                " it must print its answer on stdout as one line,"
                " with the request's src as dest, and flush"
            )

    def _reject(self, problem: str) -> None:
        assert self._process is not None
        self._process.reject(problem)
        self.close()

    def _accept(self, listener: socket.socket) -> None:
        try:
            connection, _ = listener.accept()
        except BlockingIOError, ConnectionError:
            return
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        name: str | None = None

        def on_request(body: bytes) -> None:
            nonlocal name  # A probe of the port never asks, and so uses up no name.
            if name is None:
                name = self._router.add_client(lambda answer: stream.send(bytes(answer.body)))
            self._router.send(name, Message(name, self._name, msgspec.Raw(body)))

        sink = os.dup(connection.fileno())
        stream = LineStream(
            connection.detach(), sink, on_request, lambda: self._clients.remove(stream)
        )
        self._clients.add(stream)

    def _on_close(self) -> None:
        self._backlog = None
        if self._listener is not None:
            self._loop.remove_reader(self._listener)
            self._listener.close()
            self._listener = None
        for client in list(self._clients):
            client.close()
