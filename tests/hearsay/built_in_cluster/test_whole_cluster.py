"""Live runs reach the parts of the built-in cluster that the simulator lacks."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import hearsay
from hearsay import Ok, Read, RunResult, Write
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.system_under_test.gossip_raft.runtime.configuration import (
    FILE_NAME,
    load_configuration,
)
from hearsay.system_under_test.gossip_raft.runtime.wire import rpc
from tests.tiers import full_after

pytestmark = [pytest.mark.live, pytest.mark.deep]

KILL = '[[fault]]\nat = 1\nlasts = 5\nkind = "kill"\ntarget = "follower"\n'


def run(tmp_path: Path, **options: Any) -> RunResult:
    (schedule := tmp_path / "kill.toml").write_text(KILL)
    done = hearsay.run(schedule=str(schedule), time=9, seed=1, store=tmp_path, **options)
    assert done, done
    return done


def test_a_plain_run_deletes_keys_and_ships_snapshots(tmp_path: Path) -> None:
    done = run(tmp_path)
    assert done.impact is not None
    assert done.impact.exercised["snapshots installed"]
    assert done.impact.exercised["recoveries from disk"] == 1
    assert not done.impact.exercised["acknowledgements to gateways"]
    writes = [op.call for op in done.history.ops if isinstance(op.outcome, Ok)]
    assert any(isinstance(call, Write) and call.value is None for call in writes)


@pytest.mark.parametrize("workload", full_after(1, ["register", "log"]))
def test_calls_go_through_gateways_that_fail_with_their_nodes(
    workload: str, tmp_path: Path
) -> None:
    done = run(tmp_path, workload=workload, set={"gateway": "yes"})
    assert done.impact is not None
    assert bool(done.impact.exercised["acknowledgements to gateways"]) == (workload == "log")
    assert ("indexes" in done.verdicts) == (workload == "log")
    reads = [op.outcome for op in done.history.ops if isinstance(op.call, Read)]
    assert any(not isinstance(read, Ok) and "gateway" in read.reason for read in reads)


def test_an_added_node_is_reached_by_the_address_in_the_log(tmp_path: Path) -> None:
    done = run(tmp_path, workload="log", set={"gateway": "yes", "founders": 2})
    assert done.impact is not None
    assert done.impact.exercised["membership changes"]
    files = sorted(tmp_path.glob(f"log/*/nodes/*/{FILE_NAME}"))
    known = [" ".join(load_configuration(file).addresses) for file in files]
    assert known == ["n0 n1", "n0 n1", "n0 n1 n2"]


@pytest.mark.full
@pytest.mark.parametrize("has_default_limit", [True, False])
def test_the_huge_request_fails_only_if_nodes_cannot_pull_it(
    has_default_limit: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if has_default_limit:
        (tmp_path / "sitecustomize.py").write_text(
            f"import {rpc.__name__} as rpc\n"
            "options = rpc.CHANNEL_OPTIONS\n"
            "rpc.CHANNEL_OPTIONS = [option for option in options if 'receive' not in option[0]]\n"
        )
        monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    settings = {"huge_request": "yes", "request_timeout_ms": 2000}
    done = hearsay.run(faults="none", time=2, seed=1, store=tmp_path, set=settings)
    assert bool(done) != has_default_limit, done
    assert isinstance(done.verdicts["liveness"], Invalid) == has_default_limit, done
