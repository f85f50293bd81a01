"""Transactions against real processes, under faults."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from hearsay.histories.cluster.event import FaultBegan, FaultEnded
from hearsay.histories.journal.journal import read_journal
from hearsay.histories.journal.pairing import history_of
from hearsay.store.store import RunStore
from tests.commands import hearsay_here

pytestmark = pytest.mark.live

# A fault is skipped if the one before is undone only after its end, so each has seconds to spare.
FAULTS = """
[[fault]]
at = 0.5
lasts = 1
kind = "calls:drop-reply"
target = "leader"

[[fault]]
at = 2.5
lasts = 2
kind = "connections:half-open"
target = "leader"

[[fault]]
at = 5.5
lasts = 2
kind = "partition:isolate"
target = "leader"

[[fault]]
at = 8.5
lasts = 2
kind = "kill"
target = "leader"
"""


@pytest.mark.deep
def test_transactions_are_strict_serializable_whatever_happens_to_the_leader(
    tmp_path: Path,
) -> None:
    (tmp_path / "faults.toml").write_text(FAULTS)
    faults = ("--schedule", tmp_path / "faults.toml", "--time", "11", "--seed", "0")
    store = tmp_path / "runs"
    done = hearsay_here("run", "--workload", "append", *faults, "--store", store)
    assert done.returncode == 0, done
    (run,) = RunStore(store).runs()
    journal = read_journal(run.journal)
    assert history_of(journal).observations() > 50
    kinds = {e.fault: e.kind for e in journal.events if isinstance(e, FaultBegan)}
    did = {kinds[e.fault]: e.evidence for e in journal.events if isinstance(e, FaultEnded)}
    assert set(did) == {"partition:isolate", "kill", "calls:drop-reply", "connections:half-open"}
    assert "replies on" in did["calls:drop-reply"]
    assert did["connections:half-open"].startswith(("closed one side of", "dropped"))
    result = hearsay_here("check", run.journal, "--workload", "append", "--json")
    assert json.loads(result.stdout)["verdict"] == "valid"
