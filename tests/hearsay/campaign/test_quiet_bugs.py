"""Bugs that no single answer shows turn a whole campaign red; without them it stays green."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.commands import hearsay
from tests.tiers import full_after

pytestmark = [pytest.mark.deep, pytest.mark.live]

SYSTEM = """
import sys, time
from itertools import combinations
from hearsay import Ok, Read, Reconfigurable, Replicated, Status

SERVER = "import signal, socket; it = socket.create_server(('127.0.0.1', {})); signal.pause()"

class Client:
    def __init__(self, store): self.store = store
    async def close(self): pass

    async def call(self, txn):
        # Writers read stale values, as read committed allows, so they reveal no order.
        values = self.store.values
        visible = values if all(isinstance(step, Read) for step in txn.micro) else {}
        own, seen = {}, []
        for step in txn.micro:
            if isinstance(step, Read):
                seen.append(own.get(step.key, visible.get(step.key)))
            else:
                own[step.key] = step.value
        self.store.commit(own)
        return Ok(*seen)

class Store(Replicated, Reconfigurable):
    flaw: str = ""
    leads, began = ("n0", 2), float("inf")
    promises = "read-committed"
    def command(self, node): return [sys.executable, "-c", SERVER.format(node.port())]
    async def connect(self, node): return Client(self)

    def setup(self, nodes):
        self.values, self.firsts, self.mixed, self.began = {}, {}, {}, time.monotonic()

    def commit(self, writes):
        for pair in combinations(sorted(writes), 2) if self.flaw == "write-cycle" else ():
            first = self.firsts.setdefault(pair, writes)
            if first is not writes and not self.mixed.keys() & pair:
                self.mixed |= {pair[0]: first[pair[0]], pair[1]: writes[pair[1]]}
        self.values |= writes | self.mixed

    def status(self, node):
        (leader, term), age = self.leads, time.monotonic() - self.began
        if age < 2:
            return Status(term=1, role="candidate")
        if self.flaw == "two-leaders" and age > 8:
            leader = "n1"
        return Status(term=term, role="leader" if node.name == leader else "follower")

    def transfer_leadership(self, node, nodes):
        if self.flaw != "no-transfer":
            self.leads = node.name, self.leads[1] + 1

system = Store()
"""
CAMPAIGN = """
budget = {{ groups = 0, reruns = 0 }}

[[matrix]]
world = "live"
system = "quiet.py"
set = {{ flaw = "{flaw}" }}
workload = "wr"
faults = "{faults}"
time = 10
seeds = "1"
"""


@pytest.mark.parametrize(
    ("flaw", "faults", "code", "message"),
    full_after(
        3,
        [
            (
                "absent",
                "membership:transfer",
                0,
                "election safety, terms never go back; not checked",
            ),
            ("no-transfer", "membership:transfer", 3, "no fault took effect"),
            ("two-leaders", "none", 1, "both leader of term 2"),
            ("write-cycle", "none", 1, "G0"),
        ],
    ),
)
def test_the_exit_code_shows_the_bug(
    tmp_path: Path, flaw: str, faults: str, code: int, message: str
) -> None:
    (tmp_path / "quiet.py").write_text(SYSTEM)
    (tmp_path / "quiet.toml").write_text(CAMPAIGN.format(flaw=flaw, faults=faults))
    done = hearsay("campaign", "quiet.toml", "--jobs", "1", "-v", cwd=tmp_path)
    assert done.returncode == code, done
    assert message in done.stdout
