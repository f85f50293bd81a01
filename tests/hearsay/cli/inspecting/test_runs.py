"""``hearsay runs`` and ``hearsay serve`` with the options that users type."""

from __future__ import annotations

import json
import socket
from pathlib import Path

import pytest

from hearsay.base.errors import BadInput
from hearsay.cli.inspecting.runs import parse_time_bound
from hearsay.options.options import RunOptions
from hearsay.store.index import FILE_NAME
from tests.checker.verdicts.verdicts import valid
from tests.commands import hearsay_here
from tests.hearsay.store.test_index import INVALID, stored


@pytest.fixture
def store(tmp_path: Path) -> Path:
    root = tmp_path / "runs"
    stored(root, RunOptions(seed=1), valid(), "2026-01-01T00:00:00Z")
    stored(root, RunOptions(seed=2, bug="stale-read", faults=("kill",)), INVALID, injected=["kill"])
    stored(root, RunOptions(seed=3, workload="set"), None, "2026-02-01T00:00:00Z")
    return root


def seeds(store: Path, *options: str) -> list[int]:
    done = hearsay_here("runs", "--json", "--store", store, *options)
    assert done.returncode == 0, done
    return [run["seed"] for run in json.loads(done.stdout)]


def test_runs_are_listed_oldest_first_and_filtered(store: Path) -> None:
    assert seeds(store) == [1, 2, 3]
    assert seeds(store, "--limit", "2") == [2, 3]
    assert seeds(store, "--verdict", "invalid", "--fault", "kill", "--bug", "any") == [2]
    assert seeds(store, "--since", "2026-01-02", "--before", "2026-02", "--reindex") == [2]
    table = hearsay_here("runs", "--store", store).stdout
    for text in ("20260102T030405Z-2", "invalid", "stale-read", "not checked"):
        assert text in table


def test_runs_show_system_and_workload_in_80_columns(
    store: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stored(store, RunOptions(seed=2**40, system="/home/me/kv.py:system", workload="bank"), valid())
    stored(store, RunOptions(seed=5, system="etcd_lock", workload="lock"), valid())
    monkeypatch.setenv("COLUMNS", "80")
    lines = hearsay_here("runs", "--store", store).stdout.splitlines()
    assert max(map(len, lines)) <= 80
    shown = {tuple(line.split()[2:4]) for line in lines}
    assert shown >= {("system", "workload"), ("kv.py", "bank"), ("gossip-raft", "register")}
    for name in ("kv", "kv.py", "./kv.py", "/home/me/kv.py"):
        assert seeds(store, "--system", name) == [2**40]
    assert seeds(store, "--system", "gossip-raft") == [1, 2, 3]
    assert seeds(store, "--system", "etcd") == []
    assert hearsay_here("runs", "--store", store, "--system", "v.py").returncode == 2


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ("--workload set --bug any", "--workload set and --bug any together"),
        ("--workload set --fault clock", "--fault clock"),
        ("--text nix --before 2020", "--before 2020, nor --text nix"),
    ],
)
def test_a_filter_that_matches_nothing_is_named(store: Path, options: str, named: str) -> None:
    message = f"No run matches {named} (out of 3 runs).\n"
    assert hearsay_here("runs", "--store", store, *options.split()).stdout == message
    done = hearsay_here("runs", "--store", store, "--json", *options.split())
    assert (done.returncode, done.stdout, done.stderr) == (0, "[]\n", message)


def test_pruning_says_how_to_delete_what_it_spares(store: Path) -> None:
    message = hearsay_here("runs", "--prune", "--keep-last", "0", "--store", store).stdout
    assert "Deleted 1 run" in message
    assert (
        "Kept 1 invalid run. To delete such runs, add --keep-last 0 --verdict invalid." in message
    )
    assert "inconclusive" not in message
    assert "Kept 1 run without a verdict. Such runs may hold a violation" in message


def test_pruning_counts_what_remains_even_if_the_index_cannot_be_written(store: Path) -> None:
    (store / FILE_NAME).mkdir()
    message = hearsay_here("runs", "--prune", "--keep-last", "0", "--store", store).stdout
    assert "; 2 runs (" in message


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        (("runs", "--verdict", "fine"), "--verdict: 'fine' is not one of valid, invalid"),
        (("runs", "--since", "yesterday"), "--since: 'yesterday' is not a time"),
        (("runs", "--limit", "-1"), "--limit"),
        (("runs",), "there are no runs in nowhere"),
        (("runs", "--prune"), "there are no runs in nowhere"),
        (("serve", "--port", "70000"), "--port: 70000 is more than 65,535"),
        (("serve",), "--store: nowhere: there is no such directory"),
    ],
)
def test_a_wrong_option_exits_2(arguments: tuple[str, ...], problem: str, tmp_path: Path) -> None:
    done = hearsay_here(*arguments, "--store", "nowhere", cwd=tmp_path)
    assert done.returncode == 2, done
    assert problem in done.stderr
    assert len(done.stderr.splitlines()) == 1, done.stderr


def test_a_port_that_is_taken_exits_4(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = str(taken.getsockname()[1])
        done = hearsay_here("serve", "--port", port, "--store", tmp_path)
    assert done.returncode == 4, done
    assert port in done.stderr


@pytest.mark.parametrize("text", ["2026", "2026-11", "2026-11-28", "2026-11-28T10:15", "7d", "12h"])
def test_a_moment_can_be_as_rough_as_one_likes(text: str) -> None:
    assert parse_time_bound("--since", text) <= "9999"


@pytest.mark.parametrize(
    "text", ["", "26", "2026-13", "2026-11-28 10", "7 days", "99999999999d", "9" * 5_000 + "d"]
)
def test_malformed_moment_is_refused(text: str) -> None:
    with pytest.raises(BadInput, match="--since"):
        parse_time_bound("--since", text)


@pytest.mark.deep
def test_a_search_says_when_the_store_is_large(
    store: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hearsay.cli.inspecting.runs.LARGE_STORE_BYTES", 1)
    options = ("--seeds", "0", "--time", "0.1", "--nodes", "1", "--faults", "none", "--jobs", "1")
    message = hearsay_here("simulate", *options, "--workload", "register", "--store", store).stdout
    assert "'hearsay runs --prune' deletes old ones." in message
