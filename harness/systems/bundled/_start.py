"""My system, as Hearsay sees it.  Change what is marked with TODO, and begin with one node:

hearsay run --system FILE --nodes 1 --faults none --time 5
"""

import json
import socket

from hearsay import Call, CompareAndSet, Node, Ok, Outcome, Read, System, Write


class Client:
    """Make the calls of one process, one after the other.  It has a thread of its own."""

    def __init__(self, node: Node) -> None:
        # An error here means that nothing was sent, so the call has failed.
        self.connection = socket.create_connection((node.host, node.port()))
        self.lines = self.connection.makefile("r")

    def call(self, call: Call) -> Outcome:
        # Ok(...) has the values that were read.  Return Failed("why") only if the call certainly
        # took no effect.  Raise any exception if you do not know: Hearsay then allows for both.
        match call:
            case Read(key=key):
                return Ok((self.ask("get", key),))  # None if there is no such key.
            case Write(key=key, value=value):
                self.ask("put", key, value)
                return Ok()
            # Is there no such call in your system?  Then add --option writes-percent=100.
            case CompareAndSet(key=key, expected=expected, replacement=replacement):
                # The value that was there; it was replaced only if it was the expected one.
                return Ok((self.ask("cas", key, expected, replacement),))
            case _:  # Other workloads send other calls: hearsay workloads
                raise NotImplementedError(call)

    def ask(self, *question: object) -> int | None:
        # TODO: speak your system's protocol, or use its driver.
        self.connection.sendall(json.dumps(question).encode() + b"\n")
        answer = self.lines.readline()
        if not answer:
            raise ConnectionError("the server has closed the connection")
        value: int | None = json.loads(answer)
        return value

    def close(self) -> None:
        self.connection.close()


class MySystem(System):
    # What does it guarantee?  "linearizable", "sequential", "snapshot-isolation" ...
    promises = "linearizable"

    # A line in a node's log that matches one of these fails the run.
    log_alarms = ("panic:",)

    # An option: hearsay run --system ... --set sync=no
    sync: bool = True

    def command(self, node: Node) -> list[str]:
        # TODO: start your server.  It must stay in the foreground, listen on this port, and keep
        # its data in this directory, where it also starts: Path(__file__).with_name("server.py")
        # is a file beside this one.  node.address_of("n1") is where it reaches another node.
        return [
            "my-server",
            *("--port", str(node.port()), "--data", str(node.directory)),
            *(["--sync"] if self.sync else []),
        ]

    def connect(self, node: Node) -> Client:
        return Client(node)

    # There is more: ready, setup, leader, address ...  See: python -c 'help("hearsay.System")'


system = MySystem()
