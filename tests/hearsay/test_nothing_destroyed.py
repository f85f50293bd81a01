"""Hearsay deletes, damages and overwrites only what it made, and never through a link."""

from __future__ import annotations

import os
import random
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from hearsay.base.errors import BadInput
from hearsay.base.names import NodeId
from hearsay.campaign.records import CampaignDirectory
from hearsay.nemesis.disks.damage import DataFiles
from hearsay.options.options import RunOptions
from hearsay.store.index import FILE_NAME, VERDICTS, RunFilter
from hearsay.store.prune import prune
from hearsay.store.store import RunStore
from hearsay.system_under_test.gossip_raft.runtime import configuration
from hearsay.system_under_test.programs.hosts.isolation import call_in_namespaces
from hearsay.system_under_test.programs.processes import linux
from tests.checker.verdicts.verdicts import valid
from tests.commands import hearsay_here
from tests.hearsay.store.searching import search_runs
from tests.hearsay.store.test_index import INVALID, stored
from tests.skips import require_hosts


def contents(folder: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.fixture
def outside(tmp_path: Path) -> Iterator[Path]:
    """Return a folder of somebody else's, with a file and a run; fail if the test changes it."""
    folder = tmp_path / "outside"
    stored(folder, RunOptions(seed=3), valid())
    (folder / "file").write_text("precious " * 100)
    before = contents(folder)
    yield folder
    assert contents(folder) == before


@pytest.fixture
def store(tmp_path: Path) -> Path:
    return tmp_path / "runs"


@pytest.mark.parametrize("verdict", [None, *VERDICTS])
@pytest.mark.parametrize("text", ['{"status": "done"}', "{}", "", '{"schema_version": 2}'])
def test_pruning_spares_the_runs_of_other_programs(
    store: Path, text: str, verdict: str | None
) -> None:
    for name in ("plain/run.json", "judged/run.json", "judged/verdict.json"):
        (file := store / "register" / name).parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        os.utime(file, (0, 0))
    before = contents(store / "register")
    stored(store, RunOptions(seed=1), valid())
    prune(store, RunFilter(verdict=verdict), keep=0)
    assert [run.seed for run in prune(store, RunFilter(), keep=0)] in ([], [1])
    assert contents(store / "register") == before
    assert not (store / "latest").is_symlink()


def test_pruning_follows_no_link(store: Path, outside: Path) -> None:
    inside, foreign = stored(store, RunOptions(seed=1), valid()), RunStore(outside).find("latest")
    (inside.path / "data").symlink_to(outside)
    (store / "register" / "linked").symlink_to(foreign.path)
    (store / "bank").symlink_to(foreign.path.parent)
    (store / FILE_NAME).symlink_to(outside / "file")
    assert [run.seed for run in prune(store, RunFilter(), keep=0)] == [1]
    assert (store / "register" / "linked").exists()
    assert (store / FILE_NAME).is_symlink()


@pytest.mark.parametrize("is_absolute", [False, True])
def test_a_downloaded_index_leads_to_no_run_outside_the_store(
    store: Path, outside: Path, is_absolute: bool
) -> None:
    stored(store, RunOptions(seed=3), valid())
    search_runs(store)
    foreign = RunStore(outside).find("latest").path
    name = str(foreign) if is_absolute else os.path.relpath(foreign, store)
    with closing(sqlite3.connect(store / FILE_NAME)) as index, index:
        index.execute("update run set name = ?", (name,))
    assert name not in [run.name for run in prune(store, RunFilter(), keep=0)]
    assert foreign.exists()


@pytest.mark.parametrize("link", ["nodes/elsewhere", "nodes/n0/data", "nodes/n0/deep/data"])
def test_the_clean_up_of_a_run_follows_no_link(store: Path, outside: Path, link: str) -> None:
    run = stored(store, RunOptions(seed=1), valid())
    (run.nodes / "n0" / "deep").mkdir(parents=True)
    (log := run.nodes / "n0" / "server.log").touch()
    (run.path / link).symlink_to(outside)
    run.delete_node_data()
    assert list(log.parent.iterdir()) == [log]


def test_the_clean_up_spares_nodes_that_were_moved_away(store: Path, outside: Path) -> None:
    run = stored(store, RunOptions(seed=1), valid())
    run.nodes.rmdir()
    run.nodes.symlink_to(outside)
    run.delete_node_data()


def test_a_file_named_latest_stays(store: Path) -> None:
    store.mkdir()
    (store / "latest").write_text("v1.2")
    (store / "latest-failed").mkdir()
    stored(store, RunOptions(seed=1), INVALID)
    assert (store / "latest").read_text() == "v1.2"


@pytest.mark.deep
def test_checking_a_run_again_writes_through_no_link(store: Path, outside: Path) -> None:
    simulate = "simulate --seeds 0..9 --workload register --bug stale-read --failures 1 --jobs 1"
    hearsay_here(*simulate.split(), cwd=store.parent)
    run = RunStore(store).find("latest")
    for file in (run.verdict, run.report):
        file.unlink()
        file.symlink_to(outside / "file")
    assert hearsay_here("check", run.path, cwd=store.parent).returncode == 1
    assert not run.report.is_symlink()


def test_a_campaign_truncates_no_records_behind_a_link(tmp_path: Path, outside: Path) -> None:
    with CampaignDirectory(tmp_path) as directory:
        directory.records.symlink_to(outside / "file")
        with pytest.raises(BadInput, match="is a link"):
            directory.read_findings()


def test_disk_faults_damage_nothing_behind_a_link(tmp_path: Path, outside: Path) -> None:
    (node := tmp_path / "n0").mkdir()
    (node / "wal").symlink_to(outside)
    (node / "file").symlink_to(outside / "file")
    (node / "second-name").hardlink_to(next(outside.glob("register/*/run.json")))
    files, rng = DataFiles(node, ("*", "wal/*")), random.Random(1)
    assert files.flip_bit(rng).effect is False
    (node / "own").write_text("data " * 100)
    assert files.flip_bit(rng).effect
    assert files.truncate(rng, "wal/*").effect is False
    assert files.wipe().effect


def test_nothing_is_damaged_or_deleted_through_a_mount(store: Path, outside: Path) -> None:
    run = stored(store, RunOptions(seed=1), valid())
    (point := run.nodes / "n0" / "data" / "shared files").mkdir(parents=True)

    def harm(_: object) -> None:
        linux.mount(str(outside), str(point), flags=linux.MS_BIND)
        files, rng = DataFiles(point.parents[1], ("**/*",)), random.Random(1)
        assert files.flip_bit(rng).effect is False
        (own := point.with_name("own")).write_text("data")
        assert files.wipe().effect
        assert not own.exists()
        run.delete_node_data()
        assert not own.exists()
        RunStore(store).delete(run)

    require_hosts()
    call_in_namespaces(harm)


@pytest.mark.deep
def test_an_export_overwrites_a_file_only_if_it_is_named(tmp_path: Path) -> None:
    (tmp_path / "history.txt").write_text("0: write x 1 [0, 1]\n")
    (foreign := tmp_path / "history.csv").write_text("precious")
    export = ("export", "history.txt", "--to", "csv")
    assert hearsay_here(*export, cwd=tmp_path).returncode == 2
    assert foreign.read_text() == "precious"
    assert hearsay_here(*export, "--out", foreign, cwd=tmp_path).returncode == 0


@pytest.mark.parametrize("cluster", ["production", None])
def test_cluster_up_spares_another_configuration(tmp_path: Path, cluster: str | None) -> None:
    file = tmp_path / configuration.FILE_NAME
    other = configuration.Configuration(file, cluster or "", {NodeId("n0"): "127.0.0.1:4711"}, None)
    file.write_bytes(before := other.encode() if cluster else b"{}")
    done = hearsay_here("cluster", "up", "--rebuild", "--data", tmp_path)
    assert done.returncode == 2
    assert file.read_bytes() == before
