"""Mock servers on loopback, each of which speaks just enough of a protocol for its real driver.

Each function serves one connection.  It lets the driver connect, and answers the request that would
change data with the error that the test has chosen.  ``HANG_UP`` closes the connection instead.
"""

from __future__ import annotations

import json
import socketserver
import struct
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from io import BufferedIOBase
from pathlib import Path
from typing import Any, Final

import bson
from pika import frame, spec

from hearsay import Node

HOST: Final = "127.0.0.1"
HANG_UP: Final = "hang up"


@dataclass(frozen=True, slots=True)
class Peer:
    """The server's end of one connection."""

    incoming: BufferedIOBase
    send: Callable[[bytes], object]
    port: int

    def read(self, size_bytes: int) -> bytes:
        data = self.incoming.read(size_bytes)
        if len(data) < size_bytes:
            raise EOFError
        return data

    def read_line(self) -> bytes:
        if line := self.incoming.readline():
            return line
        raise EOFError

    def unpack(self, layout: str) -> tuple[Any, ...]:
        return struct.unpack(layout, self.read(struct.calcsize(layout)))


@contextmanager
def serving(serve: Callable[..., None], *arguments: object) -> Iterator[Node]:
    """Yield a node at whose port ``serve(peer, *arguments)`` gets each connection."""

    class Handler(socketserver.StreamRequestHandler):
        disable_nagle_algorithm = True

        def handle(self) -> None:
            with suppress(EOFError, ConnectionError):
                serve(Peer(self.rfile, self.wfile.write, port), *arguments)

    with socketserver.ThreadingTCPServer((HOST, 0), Handler) as server:
        server.daemon_threads = True
        port = server.server_address[1]
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield Node(
                name="n0",
                ports={"client": port, "amqp": port},
                directory=Path("n0"),
                members={"n0": {"client": f"{HOST}:{port}"}},
                workload="register",
            )
        finally:
            server.shutdown()


def maelstrom(peer: Peer, error: Mapping[str, object]) -> None:
    request = json.loads(peer.read_line())
    answer = {"type": "error", "in_reply_to": request["msg_id"], **error}
    peer.send(json.dumps(answer).encode() + b"\n")


def redis(peer: Peer, replies: Mapping[str, str], received: list[str]) -> None:
    """Serve Redis or Valkey.  ``replies`` has the reply to each command that gets no plain OK."""
    slots = f"*1\r\n*3\r\n:0\r\n:16383\r\n*3\r\n+{HOST}\r\n:{peer.port}\r\n+id"
    command_table = "*1\r\n*6\r\n+set\r\n:-3\r\n*0\r\n:1\r\n:1\r\n:1"
    usual = {
        "HELLO": "%1\r\n+proto\r\n:3",
        "PING": "+PONG",
        "CLUSTER": slots,
        "COMMAND": command_table,
    }
    while True:
        count = int(peer.read_line()[1:])
        words = [peer.read(int(peer.read_line()[1:]) + 2) for _ in range(count)]
        command = words[0].strip().decode()
        received.append(command)

        reply = {**usual, **replies}.get(command, "+OK")
        if reply == HANG_UP:
            return
        peer.send(f"{reply}\r\n".encode())


def postgres(peer: Peer, failing: str, sqlstate: str) -> None:
    """Answer the statement that begins with ``failing`` with an error."""

    def send(kind: bytes, body: bytes = b"") -> None:
        peer.send(kind + struct.pack("!i", len(body) + 4) + body)

    # A request for encryption has only four bytes; the first longer message opens the session.
    while len(peer.read(peer.unpack("!i")[0] - 4)) == 4:
        peer.send(b"N")
    send(b"R", bytes(4))
    send(b"S", b"client_encoding\0UTF8\0")
    send(b"Z", b"I")

    statement = ""
    while True:
        kind, size = peer.unpack("!ci")
        body = peer.read(size - 4)
        if kind in b"QP":  # A simple query, or the first message of an extended one.
            statement = body.strip(b"\0").decode(errors="replace").lower()
        if kind not in b"QS":  # An extended query is answered at its last message, Sync.
            continue

        if not statement.startswith(failing):
            if kind == b"S":  # It was parsed and bound, and returns no rows.
                send(b"1")
                send(b"2")
                send(b"n")
            send(b"C", b"UPDATE 1\0")
        elif sqlstate == HANG_UP:
            return
        else:
            send(b"E", f"SERROR\0C{sqlstate}\0Mit went wrong\0\0".encode())
        send(b"Z", b"I" if statement.startswith(("commit", "rollback")) else b"T")


def mariadb(peer: Peer, failing: str, code: int | str) -> None:
    """Answer the statement that begins with ``failing`` with an error."""

    def send(number: int, body: bytes) -> None:
        peer.send(len(body).to_bytes(3, "little") + bytes([number]) + body)

    protocol_41_and_secure_connection = 0x8200
    flags = struct.pack("<HBHHB", protocol_41_and_secure_connection, 45, 0, 0, 21)
    send(0, b"\x0a11.8.0-MariaDB\0" + bytes(4) + b"saltsalt\0" + flags + bytes(23))
    while True:
        size, number = peer.unpack("<3sB")
        statement = peer.read(int.from_bytes(size, "little"))[1:].lower()
        if not statement.startswith(failing.encode()):
            send(number + 1, bytes(7))  # OK
        elif code == HANG_UP:
            return
        else:
            send(number + 1, struct.pack("<BH", 0xFF, code) + b"#HY000it went wrong")


def mongodb(peer: Peer, last_command: str, is_primary: threading.Event) -> None:
    """Be the primary until ``last_command`` arrives; then hang up, and be a secondary."""
    op_reply, op_query, op_msg = 1, 2004, 2013
    address = f"{HOST}:{peer.port}"
    while True:
        size, request_id, _, opcode = peer.unpack("<4i")
        body = peer.read(size - 16)
        # The command follows the name of a collection and two numbers, or else five bytes.
        start = body.index(0, 4) + 9 if opcode == op_query else 5
        if last_command in next(bson.decode_iter(body[start:])):
            is_primary.clear()
            return

        # One document serves as the answer to every command.
        answer = bson.encode(
            {
                "ok": 1,
                "n": 1,
                "ismaster": is_primary.is_set(),
                "secondary": not is_primary.is_set(),
                "setName": "hearsay",
                "hosts": [address],
                "maxWireVersion": 25,
                "logicalSessionTimeoutMinutes": 30,
            }
        )
        if opcode == op_query:
            reply = struct.pack("<3iiqii", 0, request_id, op_reply, 0, 0, 0, 1) + answer
        else:
            reply = struct.pack("<3iib", 0, request_id, op_msg, 0, 0) + answer
        peer.send(struct.pack("<i", len(reply) + 4) + reply)


def nats(peer: Peer, error: Mapping[str, int] | None) -> None:
    """Answer each publication with JetStream's ``error``; with ``None``, nobody listens."""
    peer.send(b'INFO {"headers": true, "max_payload": 1048576, "version": "2.11.0"}\r\n')
    subscription = ""
    while True:
        match peer.read_line().decode().split():
            case ["PING"]:
                peer.send(b"PONG\r\n")
            case ["SUB", _, number]:
                subscription = number
            case ["PUB", _, inbox, _] if error is None:
                status = "NATS/1.0 503\r\n\r\n"
                sizes = f"{len(status)} {len(status)}"
                peer.send(f"HMSG {inbox} {subscription} {sizes}\r\n{status}\r\n".encode())
            case ["PUB", _, inbox, _]:
                body = json.dumps({"error": error})
                peer.send(f"MSG {inbox} {subscription} {len(body)}\r\n{body}\r\n".encode())
            case _:
                pass


def rabbitmq(peer: Peer, reaction: str) -> None:
    """Answer a published message as ``reaction`` says: "return", "nack" or ``HANG_UP``."""
    replies = {
        spec.Connection.StartOk: spec.Connection.Tune(),
        spec.Connection.Open: spec.Connection.OpenOk(),
        spec.Channel.Open: spec.Channel.OpenOk(),
        spec.Confirm.Select: spec.Confirm.SelectOk(),
        spec.Queue.Declare: spec.Queue.DeclareOk("k", 0, 0),
        spec.Channel.Close: spec.Channel.CloseOk(),
        spec.Connection.Close: spec.Connection.CloseOk(),
    }
    peer.read(len(b"AMQP0091"))
    features = {"capabilities": {"publisher_confirms": True, "basic.nack": True}}
    peer.send(frame.Method(0, spec.Connection.Start(server_properties=features)).marshal())
    while True:
        head = peer.read(7)
        _, received = frame.decode_frame(head + peer.read(int.from_bytes(head[3:]) + 1))
        channel = received.channel_number
        if isinstance(received, frame.Method) and type(received.method) in replies:
            peer.send(frame.Method(channel, replies[type(received.method)]).marshal())
        if not isinstance(received, frame.Body):
            continue

        if reaction == HANG_UP:
            return
        if reaction == "nack":
            peer.send(frame.Method(channel, spec.Basic.Nack(1)).marshal())
        else:
            peer.send(frame.Method(channel, spec.Basic.Return(312, "NO_ROUTE", "", "k")).marshal())
            peer.send(frame.Header(channel, 0, spec.BasicProperties()).marshal())
            peer.send(frame.Method(channel, spec.Basic.Ack(1)).marshal())


def zookeeper(peer: Peer, code: int | str) -> None:
    """Find that every znode exists, and answer a write to it with the error ``code``."""

    def send(body: bytes) -> None:
        peer.send(struct.pack("!i", len(body)) + body)

    set_data, stat = 5, bytes(68)
    peer.read(peer.unpack("!i")[0])
    send(struct.pack("!iiqi16s?", 0, 4000, 1, 16, b"", False))
    while True:
        request_id, kind = struct.unpack_from("!ii", peer.read(peer.unpack("!i")[0]))
        if kind != set_data:
            send(struct.pack("!iqi", request_id, 1, 0) + struct.pack("!q", 1) + stat[8:])
        elif code == HANG_UP:
            return
        else:
            send(struct.pack("!iqi", request_id, 1, code))
