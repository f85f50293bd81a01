"""Whoever tests another system loads nothing of the built-in cluster but its commands' names."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from hearsay.built_in_cluster.adapter.requests import consistencies_of
from hearsay.cli.output.check_progress import EXPLAINING_MESSAGE
from hearsay.options.parsing import READ_MODES
from hearsay.options.system_table import BUILT_IN, SYSTEMS
from hearsay.system_under_test.gossip_raft.core.messages import Consistency
from tests.processes import ROOT, TIMEOUT_S

STORE = ROOT / "docs" / "store" / "system.py"

# Forked workers inherit the finder, and it exits, since a campaign survives any exception.
REFUSING = """
import os, sys

class Refuse:
    def find_spec(self, name, *_):
        if name.startswith(("grpc", "google.protobuf", "hearsay.protos")) or "gossip_raft" in name:
            print("imported", name, file=sys.stderr, flush=True)
            os._exit(99)

sys.meta_path.insert(0, Refuse())
from hearsay.cli.main import main
main()
"""


def refusing(*arguments: str | Path, cwd: Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-c", REFUSING, *map(str, arguments)]
    return subprocess.run(
        command, cwd=cwd, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )


@pytest.mark.full
def test_users_run_and_its_files_need_no_built_in_cluster(tmp_path: Path) -> None:
    # These nodes share nothing, so the run is invalid, and is diagnosed and drawn as well.
    run = (
        "run",
        "--system",
        STORE,
        "--nodes",
        "3",
        "--faults",
        "none",
        "--time",
        "1",
        "--seed",
        "1",
    )
    journal = tmp_path / "runs" / "latest" / "journal.jsonl"
    for command, code in (run, 1), (("check", journal), 1), (("log", "latest"), 0):
        done = refusing(*command, cwd=tmp_path)
        errors = done.stderr.replace(EXPLAINING_MESSAGE, "").strip().splitlines()
        assert done.returncode == code, done
        assert all(line.startswith("warning: ") for line in errors), done


@pytest.mark.full
def test_users_campaign_needs_no_built_in_cluster(tmp_path: Path) -> None:
    (tmp_path / "mine.toml").write_text(
        '[budget]\nreruns = 0\nshrink_seconds = 4\n[[matrix]]\nworld = "live"\n'
        f'system = "{STORE}"\nnodes = 3\nfaults = "none"\ntime = 1\nseeds = "1"\n'
    )
    done = refusing("campaign", "mine.toml", "--jobs", "1", cwd=tmp_path)
    assert done.returncode == 1, done
    assert "imported" not in done.stderr
    (records,) = tmp_path.glob("runs/campaigns/mine/2*/records.jsonl")
    assert '"type":"Shrunk"' in records.read_text()


@pytest.mark.deep
def test_import_of_the_built_in_cluster_is_noticed(tmp_path: Path) -> None:
    assert refusing("run", "--bug", "list", cwd=tmp_path).returncode == 99


def test_table_names_every_bundled_system_and_only_what_exists() -> None:
    bundled = list((ROOT / "system_under_test" / "databases").glob("[!_]*.py"))
    assert set(SYSTEMS) == {BUILT_IN, *(path.stem for path in bundled)}
    inspected = {name for name, entry in SYSTEMS.items() if entry.has_inspector}
    assert inspected == {BUILT_IN}
    assert not any("inspector =" in path.read_text() for path in bundled)


def test_reads_that_can_be_requested_are_those_of_the_built_in_cluster() -> None:
    assert {consistency for reads in READ_MODES for consistency in consistencies_of(reads)} == set(
        Consistency
    )
