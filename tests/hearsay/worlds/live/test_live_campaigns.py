"""Whole campaigns as a user runs them: real processes, proxies, signals and files."""

from __future__ import annotations

import json
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from hearsay.histories.calls.call import Ok
from hearsay.histories.cluster.event import FaultBegan, FaultEnded, LagChecked
from hearsay.histories.journal.journal import read_journal
from hearsay.histories.journal.pairing import history_of
from hearsay.report.log_diff import log_diff_rows
from hearsay.store.store import RunDirectory, RunStore
from hearsay.store.verdict_file import read_verdicts
from tests.checker.raft.scripts import found
from tests.commands import caught_live, command, hearsay_here
from tests.processes import TIMEOUT_S, wait_until_dead
from tests.zoo.test_command import zoo

pytestmark = pytest.mark.live

DOCS = Path(__file__).parents[4] / "docs"
ENDLESS = ("--time", "60", "--rate", "20", "--seed", "2")


def processes_of(run: Path) -> list[int]:
    """Return the IDs of all processes whose command line has ``--data`` with a path in ``run``."""
    found = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                arguments = (entry / "cmdline").read_bytes()
            except OSError:
                continue  # The process ended meanwhile.
            if f"--data\0{run}".encode() in arguments:
                found.append(int(entry.name))
    return found


def lines_until(campaign: subprocess.Popen[str], text: str) -> Iterator[str]:
    assert campaign.stdout is not None
    for line in campaign.stdout:
        yield line
        if text in line:
            return
    raise AssertionError(f"the campaign ended before it said {text!r}")


def started(store: Path, *arguments: str) -> subprocess.Popen[str]:
    return subprocess.Popen(
        command("run", "-v", "--store", store, *arguments), stdout=subprocess.PIPE, text=True
    )


def only_run(store: Path) -> RunDirectory:
    (run,) = RunStore(store).runs()
    return run


@pytest.mark.full
def test_the_zoo_is_hunted_live_where_it_can_be(tmp_path: Path) -> None:
    bugs = ("crashes-without-leader", "field-merge")
    table = tmp_path / "zoo.json"
    done = zoo(*bugs, "--live", "--hunts", "2", "--json", table, "--store", tmp_path)
    assert done.returncode == 0, done
    assert "crashes-without-leader: liveness: unexpected death" in done.stdout
    assert "field-merge: simulated only: needs messages delayed for a whole election" in done.stdout
    assert "caught 1 of 1 bug that live clusters can show" in done.stdout
    caught, simulated = json.loads(table.read_text())
    assert (caught["bug"], caught["why_not"]) == ("crashes-without-leader", None)
    assert caught["found"][0] == "liveness: unexpected death"
    assert (simulated["bug"], simulated["found"]) == ("field-merge", [])


@pytest.mark.deep
def test_a_campaign_on_the_correct_cluster_is_valid_and_checked_alike_again(tmp_path: Path) -> None:
    done = hearsay_here("run", "--time", "5", "--seed", "3", "--store", tmp_path)
    assert done.returncode == 0, done
    run = only_run(tmp_path)
    journal = read_journal(run.journal)
    history = history_of(journal)
    assert sum(isinstance(op.outcome, Ok) for op in history.ops) > 100
    assert len(history.faults) >= 1
    assert [event.caught_up for event in journal.events if isinstance(event, LagChecked)] == [True]
    assert run.report.stat().st_size > 10_000
    assert sorted(run.complete_traces()) == ["n0", "n1", "n2"]
    assert processes_of(run.path) == []
    first = run.verdict.read_bytes()
    assert hearsay_here("check", run.path).returncode == 0
    assert run.verdict.read_bytes() == first
    shown = json.loads(hearsay_here("check", "-v", run.path, "--json").stdout)
    assert shown["verdict"] == "valid"
    assert shown["faults"]


@pytest.mark.deep
@pytest.mark.parametrize(
    ("bug", "faults", "anomaly"),
    [
        ("stale-read", "partition", "not linearizable"),
        ("minority-commit", "partition", "nodes had it on disk"),
        ("forgets-vote", "kill", "terms never go back"),
    ],
)
def test_a_wrong_node_is_caught_and_the_anomaly_named(
    tmp_path: Path, bug: str, faults: str, anomaly: str
) -> None:
    arguments = ("--bug", bug, "--faults", faults, "--time", "5", "--seed", "6")
    caught_live(tmp_path, *arguments)
    explained = hearsay_here("check", "-v", "latest-failed", "--store", tmp_path)
    assert explained.returncode == 1
    assert anomaly in explained.stdout
    assert f"--bug {bug} --seed 6" in explained.stdout


@pytest.mark.deep
def test_the_documented_run_breaks_log_matching_and_shows_the_commands(tmp_path: Path) -> None:
    arguments = "--bug unchecked-pull --faults partition --time 10 --seed 1"
    assert f"hearsay run {arguments}\n" in (DOCS / "invariants.md").read_text()
    caught_live(tmp_path, *arguments.split())
    (path,) = tmp_path.glob("register/2*/verdict.json")
    logs = found(read_verdicts(path)["raft"], "log matching").logs
    assert logs is not None
    *_, first, last = (row for row in log_diff_rows(logs) if row.is_marked or row.remark == "same")
    assert (first.is_marked, last.remark) == (True, "same")
    assert "no-op" in (first.left.contents, first.right.contents)


@pytest.mark.deep
def test_ctrl_c_heals_stops_and_still_checks_what_was_recorded(tmp_path: Path) -> None:
    with started(tmp_path, *ENDLESS, "--faults", "partition") as campaign:
        seen = list(lines_until(campaign, "partition:isolate"))
        campaign.send_signal(signal.SIGINT)
        assert campaign.stdout is not None
        seen += list(campaign.stdout)
        assert campaign.wait(TIMEOUT_S) == 3, seen
    run = only_run(tmp_path)
    assert processes_of(run.path) == []
    events = read_journal(run.journal).events
    began = [event for event in events if isinstance(event, FaultBegan)]
    ended = [event for event in events if isinstance(event, FaultEnded)]
    assert len(began) == len(ended) >= 1
    assert "The run is incomplete: interrupted." in "".join(seen)
    assert run.report.exists()


@pytest.mark.deep
def test_killing_the_harness_leaves_no_process_and_a_history_that_can_be_checked(
    tmp_path: Path,
) -> None:
    with started(tmp_path, *ENDLESS) as campaign:
        list(lines_until(campaign, "(leader"))
        run = only_run(tmp_path)
        nodes = processes_of(run.path)
        assert len(nodes) >= 2
        campaign.kill()
        campaign.wait(TIMEOUT_S)
    wait_until_dead(*nodes)
    assert processes_of(run.path) == []
    for recorded in (run.journal, run.path):
        result = hearsay_here("check", recorded, "--store", tmp_path)
        assert result.returncode == 3, result
        assert "the run ended before its recovery could be checked" in result.stdout


@pytest.mark.full
def test_two_campaigns_at_once_do_not_disturb_each_other(tmp_path: Path) -> None:
    arguments = ("--time", "6", "--seed", "5")
    with started(tmp_path, *arguments) as one, started(tmp_path, *arguments) as other:
        for campaign in (one, other):
            message, _ = campaign.communicate(timeout=TIMEOUT_S)
            assert campaign.returncode == 0, message
    assert len(list(RunStore(tmp_path).runs())) == 2
