"""Test a system of your own from Python, with ``hearsay.run``.

python examples/run.py
hearsay run --system examples/run.py:Store --faults kill --time 10
"""

import json
import socket
import sys
from pathlib import Path

import hearsay
from hearsay import CompareAndSet, Ok, Read, System, Write


class Client:
    def __init__(self, node):
        self.stream = socket.create_connection((node.host, node.port())).makefile("rw")

    def ask(self, *words):
        print(json.dumps(words), file=self.stream, flush=True)
        return json.loads(self.stream.readline())

    def call(self, call):
        match call:
            case Read(key):
                return Ok((self.ask("get", key),))
            case Write(key, value):
                self.ask("put", key, value)
                return Ok()
            case CompareAndSet(key, expected, value):
                return Ok((self.ask("cas", key, expected, value),))
        raise NotImplementedError(call)

    def close(self):
        self.stream.close()


class Store(System):
    default_nodes = 1

    def command(self, node):
        return [sys.executable, Path(__file__).with_name("server.py"), node.port(), node.directory]

    def connect(self, node):
        return Client(node)


if __name__ == "__main__":
    run = hearsay.run(Store(), workload="register", faults="kill", time=2, seed=1)
    print(run.verdict)
    print(f"{len(run.history.ops)} operations; the report is in {run.report}")
    sys.exit(run.exit_code)
