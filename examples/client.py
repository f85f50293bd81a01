"""The client of ``server.py``, which the other examples share."""

import json
import socket

from hearsay import CompareAndSet, Ok, Read, Write


class Client:
    def __init__(self, node):
        with socket.create_connection((node.host, node.port()), timeout=5) as connection:
            self.stream = connection.makefile("rw")

    def ask(self, *words):
        print(json.dumps(words), file=self.stream, flush=True)
        if not (answer := self.stream.readline()):
            raise ConnectionError("the server hung up")
        return json.loads(answer)

    def call(self, call):
        match call:
            case Read(key):
                return Ok(self.ask("get", key))
            case Write(key, value):
                self.ask("put", key, value)
                return Ok()
            case CompareAndSet(key, expected, value):
                return Ok(self.ask("cas", key, expected, value))
        raise NotImplementedError(call)

    def close(self):
        self.stream.close()
