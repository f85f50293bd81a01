"""Check Raft's invariants on a few events that the nodes wrote, without a run.

python examples/events.py

In a run, each node appends such lines to the file ``os.environ["HEARSAY_TRACE"]`` instead.
"""

import json
import tempfile
from pathlib import Path

import hearsay


def trace(file, kind, **fields):
    with file.open("a") as lines:
        print(json.dumps({"type": kind, **fields}), file=lines)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        n0, n1, n2 = (Path(directory, f"n{number}.jsonl") for number in range(3))

        trace(n0, "role_changed", role="leader", term=1)
        for node in (n0, n1, n2):
            trace(node, "appended", index=1, term=1, digest="put x 1")
        for node in (n0, n1):
            trace(node, "appended", index=2, term=1, digest="put x 2")
            trace(node, "committed", index=2)
            trace(node, "applied", index=2, digest="put x 2")
        assert hearsay.check(directory)

        # n2 wins an election, although it lacks the second entry.
        trace(n2, "role_changed", role="leader", term=2)
        trace(n2, "appended", index=2, term=2, digest="put x 3")
        verdict = hearsay.check(directory)
        assert not verdict
        print(verdict)
