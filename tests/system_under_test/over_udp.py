"""A register that speaks only UDP.

n0 has the values, and the others pass requests on to it. With ``--set guesses=yes``, a node that
gets no answer replies to a read with what it saw last. That is stale only if datagrams are lost.
"""

from __future__ import annotations

import itertools
import json
import socket
import sys
from typing import Any

from hearsay import Call, CompareAndSet, Node, Ok, Outcome, Read, System, Write

NAMES = itertools.count()
PROGRAM = """
import json, socket, socketserver, sys, threading
host, port, primary, guesses = json.loads(sys.argv[1])
values, answers, lock = {}, {}, threading.Lock()

def execute(request):
    name, key, *change = json.loads(request)
    with lock:
        if name not in answers:  # A request may arrive twice.
            answers[name] = values.get(key)
            if change and change[1:] in ([], [answers[name]]):
                values[key] = change[0]
        return answers[name]

def pass_on(request):
    _, key, *change = json.loads(request)
    with socket.socket(type=socket.SOCK_DGRAM) as near:
        near.settimeout(0.4)
        near.sendto(request, (primary[0], int(primary[1])))
        try:
            values[key] = json.loads(near.recv(1000))[1]
        except TimeoutError:
            if change or not guesses:
                raise
    return values.get(key)

class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        request, server = self.request
        answer = pass_on(request) if primary else execute(request)
        server.sendto(json.dumps([json.loads(request)[0], answer]).encode(), self.client_address)

socketserver.ThreadingUDPServer.handle_error = lambda *_: None
socketserver.ThreadingUDPServer((host, port), Handler).serve_forever()
"""


class Client:
    def __init__(self, node: Node) -> None:
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.settimeout(0.6)
        self.socket.connect((node.host, node.port()))

    def call(self, call: Call) -> Outcome:
        match call:
            case Read(key=key):
                return Ok(self.ask(key))
            case Write(key=key, value=value):
                self.ask(key, value)
                return Ok()
            case CompareAndSet(key, expected, value):
                return Ok(self.ask(key, value, expected))
            case _:
                raise NotImplementedError(call)

    def ask(self, *args: object) -> Any:
        name = next(NAMES)
        self.socket.send(json.dumps([name, *args]).encode())
        while (answer := json.loads(self.socket.recv(1000)))[0] != name:
            pass
        return answer[1]

    def close(self) -> None:
        self.socket.close()


class OverUdp(System):
    automatic_failover = False
    guesses: bool = False

    def command(self, node: Node) -> list[str]:
        primary = None if node.name == "n0" else node.address_of("n0").split(":")
        settings = node.host, node.port(), primary, self.guesses
        return [sys.executable, "-S", "-c", PROGRAM, json.dumps(settings)]

    def connect(self, node: Node) -> Client:
        return Client(node)


system = OverUdp()
