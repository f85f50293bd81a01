"""A node that injects a fault into itself: it crashes just before or after a write to its log.

python examples/crash_points.py
hearsay run --system examples/crash_points.py --faults crash
"""

import asyncio
import os
import sys
from pathlib import Path

import server
from client import Client

from hearsay import System, run


class CrashingStore(server.Store):
    """The server, with crash points.  The request ["arm", moment, count] sets one."""

    moment, count = None, 0

    def reach(self, moment):
        if self.moment in (moment, "any"):
            self.count -= 1
            if self.count == 0:
                os._exit(1)

    def put(self, key, value):
        self.reach("persist")
        previous = super().put(key, value)
        self.reach("persisted")
        return previous

    def answer(self, request):
        if request[0] == "arm":
            _, self.moment, self.count = request
            return None
        answer = super().answer(request)
        self.reach("send")
        return answer


class Store(System):
    default_nodes = 1
    failpoints = ("crash",)

    def command(self, node):
        return [sys.executable, Path(__file__).resolve(), node.port(), node.directory]

    def connect(self, node):
        return Client(node)

    def impose(self, node, failpoint):
        Client(node).ask("arm", failpoint.moment.value, failpoint.count)

    def lift(self, node, failpoint):
        Client(node).ask("arm", None, 0)  # If the node has crashed, this raises an OSError.


system = Store()

if __name__ == "__main__" and len(sys.argv) > 1:
    server.Store = CrashingStore
    asyncio.run(server.main(*sys.argv[1:]))
elif __name__ == "__main__":
    done = run(system, faults="crash", time=2, seed=1)
    print(done.verdict)
    sys.exit(0 if done.verdict else 1)
