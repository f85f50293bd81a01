"""Two faults of a system's own: one that happens at once, and one that holds and is undone.

python examples/faults.py
hearsay list faults --system examples/faults.py
"""

import sys
from pathlib import Path

from client import Client

from hearsay import Defaults, System, fault, run


class Store(System):
    defaults = Defaults(nodes=1)

    def command(self, node):
        return [sys.executable, Path(__file__).with_name("server.py"), node.port(), node.directory]

    def connect(self, node):
        return Client(node)

    @fault
    def compact(self, node):
        """The store rewrites its log."""
        return f"kept {Client(node).ask('compact')} keys"

    @fault
    def idle_clients(self, node):
        """A hundred clients connect, and say nothing for a while."""
        idle = [Client(node) for _ in range(100)]
        yield
        for client in idle:
            client.close()


system = Store()

if __name__ == "__main__":
    done = run(system, faults="compact,idle-clients", at_once=2, time=2, seed=2)
    print(done.verdict)
    sys.exit(0 if done.verdict else 1)
