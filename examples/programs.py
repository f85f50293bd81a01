"""Test programs as the workload: the system needs neither a client nor a model.

    python examples/programs.py

``tester.py`` is an ordinary program that writes a key and reads it back.  At the end of the run, it
looks whether all the keys that were acknowledged are still there.
"""

import sys
from pathlib import Path

from hearsay import Defaults, Node, Programs, System, run

SERVER = Path(__file__).with_name("server.py")
TESTER = [sys.executable, Path(__file__).with_name("tester.py")]


class Store(System):
    defaults = Defaults(nodes=1)
    workloads = (Programs({"write": [*TESTER, "write"]}, final=[*TESTER, "audit"]),)

    def command(self, node: Node) -> list[str]:
        return [sys.executable, str(SERVER), str(node.port()), str(node.directory)]


system = Store()

if __name__ == "__main__":
    result = run(system, faults="kill", time=4, rate=10, seed=1)
    print(result)
    sys.exit(not result.verdict)
