"""Test a system of your own from Python, with ``hearsay.run``.

python examples/run.py
hearsay run --system examples/run.py:Store --faults kill --time 10
"""

import sys
from pathlib import Path

from client import Client

import hearsay
from hearsay import Defaults, System


class Store(System):
    defaults = Defaults(nodes=1)

    def command(self, node):
        return [sys.executable, Path(__file__).with_name("server.py"), node.port(), node.directory]

    def connect(self, node):
        return Client(node)


if __name__ == "__main__":
    run = hearsay.run(Store(), workload="register", faults="kill", time=2, seed=1)
    print(run.verdict)
    print(f"{len(run.history.ops)} operations; the report is in {run.report}")
    sys.exit(run.exit_code)
