"""My system, as Hearsay sees it.  Change what is marked with TODO, and then try:

hearsay run --system FILE --faults none --time 5    # Do client and server understand each other?
hearsay init --ci FILE                              # Test it every night.
"""

import json
import socket
from pathlib import Path

from hearsay import Call, CompareAndSet, Defaults, Logs, Node, Ok, Outcome, Read, System, Write

HERE = Path(__file__).resolve().parent


class Client:
    """Make the calls of one process, one after the other.  It has a thread of its own."""

    def __init__(self, node: Node) -> None:
        # An error here means that nothing was sent, so the call has failed.
        self.connection = socket.create_connection((node.host, node.port()))
        self.lines = self.connection.makefile("r")

    def call(self, call: Call) -> Outcome:
        # Return Ok(...) with the values read, or Failed("why") if the call certainly had no effect.
        # If you do not know, raise any exception: Hearsay then allows for both possibilities.
        match call:
            case Read(key=key):
                return Ok(self.request("get", key))  # None if there is no such key.
            case Write(key=key, value=value):
                self.request("put", key, value)
                return Ok()
            # If your system has no compare-and-set, add --option writes-percent=100.
            case CompareAndSet(key=key, expected=expected, replacement=replacement):
                # Return the old value.  The server replaces it only if it equals `expected`.
                return Ok(self.request("cas", key, expected, replacement))
            case _:  # Other workloads send other calls; see `hearsay list workloads`.
                raise NotImplementedError(call)

    def request(self, *command: object) -> int | None:
        # TODO: speak your system's protocol, or use its driver.
        self.connection.sendall(json.dumps(command).encode() + b"\n")
        answer = self.lines.readline()
        if not answer:
            raise ConnectionError("the server has closed the connection")
        value: int | None = json.loads(answer)
        return value

    def close(self) -> None:
        self.connection.close()


class MySystem(System):
    # State your system's guarantee: "linearizable", "sequential", "snapshot-isolation" ...
    promises = "linearizable"

    # TODO: if your servers replicate, make this 3, once a single node works.
    defaults = Defaults(nodes=1)

    # A line in a node's log that matches one of these fails the run.
    logs = Logs(alarms=("panic:",))

    # This is an option that you can set: hearsay run --system ... --set sync=yes
    sync: bool = False

    def command(self, node: Node) -> list[str]:
        # TODO: start your server.  It must stay in the foreground, listen on node.port(), and keep
        # its data in node.directory, which is also its working directory.  It reaches another node
        # at node.address_of("n1").  This method is called before every start: create files only if
        # node.starts is 0.
        return [
            str(HERE / "my-server"),  # For a script: "python3", str(HERE / "server.py"),
            *("--port", str(node.port()), "--data", str(node.directory)),
            *(["--sync"] if self.sync else []),
        ]

    def connect(self, node: Node) -> Client:
        return Client(node)

    # More methods: ready, setup, leader, address ...  See: python -c 'help("hearsay.System")'


system = MySystem()
