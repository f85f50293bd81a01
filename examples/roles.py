"""Nodes with roles, and a first start that differs from a restart.

    python examples/roles.py

A router passes every request on to one shard.  Clients connect only to the router.
"""

import sys
from pathlib import Path

from client import Client

from hearsay import Clients, Node, System, run

SERVER = Path(__file__).with_name("server.py")
ROUTER = """
import socket, socketserver, sys
class Relay(socketserver.StreamRequestHandler):
    def handle(self):
        with socket.create_connection(sys.argv[2].split(":")) as to, to.makefile("rwb", 0) as shard:
            for line in self.rfile:
                shard.write(line)
                self.wfile.write(shard.readline() or sys.exit())
socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("127.0.0.1", int(sys.argv[1])), Relay).serve_forever()
"""


class Sharded(System):
    roles = {"router": 1, "shard": 1}
    clients = Clients(roles=("router",))

    def command(self, node: Node) -> list[str]:
        if node.role == "router":
            (shard,) = node.roles["shard"]
            return [sys.executable, "-c", ROUTER, str(node.port()), node.address_of(shard)]
        data = node.directory / "data"
        if node.starts == 0:  # After a kill, the shard goes on with the data that it has.
            data.mkdir()
        return [sys.executable, str(SERVER), str(node.port()), str(data)]

    def connect(self, node: Node) -> Client:
        return Client(node)


system = Sharded()

if __name__ == "__main__":
    result = run(system, workload="register", faults="kill", time=4, seed=1)
    print(result)
    sys.exit(not result.verdict)
