"""An inspector reads the nodes' own files, and adds what it finds there to the verdict.

python examples/inspector.py
"""

import json
import sys
import tempfile
from pathlib import Path

from client import Client

from hearsay import Anomaly, Defaults, Inspector, Invalid, Ok, System, Write, run


class Logs(Inspector):
    """No answer shows whether a write reached the log, as long as the node stays up."""

    def check(self, budget):
        log = (self.directory / "nodes" / "n0" / "store.log").read_text().splitlines()
        missing = tuple(
            Anomaly("unlogged-write", "the write was acknowledged, but is not in the log", ops=[op])
            for op in self.history.ops
            if isinstance(op.call, Write)
            and isinstance(op.outcome, Ok)
            and json.dumps([op.call.key, op.call.value]) not in log
        )
        return {"log": Invalid(missing)} if missing else {}


class Store(System):
    inspector = "inspector.py:Logs"
    defaults = Defaults(nodes=1)

    def command(self, node):
        server = Path(__file__).with_name("server.py")
        return [sys.executable, str(server), str(node.port()), str(node.directory)]

    def connect(self, node):
        return Client(node)


system = Store()

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as store:
        done = run(system, faults="none", time=1, store=store)
    print(done)
    sys.exit(done.exit_code)
