"""Tests that run ``hearsay campaign`` as a user does, including killing and resuming it."""

from __future__ import annotations

import json
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from hearsay.cli.running.campaign import CampaignOptions
from hearsay.store.index import RunFilter
from tests.commands import command, hearsay, hearsay_here
from tests.hearsay.campaign.findings import written
from tests.hearsay.store.searching import search_runs
from tests.processes import ROOT, eventually

SIMULATED = """\
[budget]
shrink_seconds = 1

[[matrix]]
world = "simulated"
workloads = ["register"]
bugs = ["none", "forgets-vote"]
faults = ["kill"]
time = [10]
seeds = "0..2"
"""
BOTH = (
    SIMULATED.replace("0..2", "0..1")
    .replace("forgets-vote", "forgets-the-wipe")  # This bug needs a fault, even for the audits.
    .replace("kill", "damage:wipe")
    .replace("[budget]", 'keep = "all"\n[budget]')
    .replace("shrink_seconds = 1", "shrink_seconds = 5")
    + """
[[matrix]]
world = "live"
time = [3]
faults = ["partition"]
seeds = "1"
"""
)


def result(tmp_path: Path) -> dict[str, object]:
    (summary,) = (tmp_path / "runs" / "campaigns" / "small").glob("*/summary.json")
    found: dict[str, object] = json.loads(summary.read_text())
    return found


def after_runs(
    count: int, process: subprocess.Popen[str], tmp_path: Path, do: Callable[[], None]
) -> str:
    """Call ``do`` when the campaign has recorded ``count`` runs; return its output at its end."""

    def recorded() -> int:
        files = tmp_path.glob("runs/campaigns/small/*/records.jsonl")
        return sum(file.read_text().count('"Ran"') for file in files)

    with process:
        eventually(lambda: recorded() >= count)
        do()
        return process.communicate()[0]


def started(*arguments: str | Path) -> subprocess.Popen[str]:
    return subprocess.Popen(
        command(*arguments),
        cwd=ROOT,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def check_complete(tmp_path: Path) -> None:
    """Check that the campaign "small" has counted each of its six runs exactly once.

    Also check that its ``records.jsonl`` names only runs that are in the run store.
    """
    summary = result(tmp_path)
    counts = summary["counts"]
    assert isinstance(counts, dict)
    assert sum(counts.values()) == summary["tasks"] == 6, summary
    assert counts["invalid"] == 3
    assert counts["environment"] == 0
    (records,) = (tmp_path / "runs" / "campaigns" / "small").glob("*/records.jsonl")
    lines = [json.loads(line) for line in records.read_text().splitlines()]
    tasks = [line["task"] for line in lines if line["type"] == "Ran"]
    assert sorted(tasks) == list(range(6))
    spoken_of = {line["run"] for line in lines if line.get("run")}
    kept = search_runs(tmp_path / "runs", RunFilter(text="small/"))
    assert {run.name for run in kept} >= spoken_of


@pytest.mark.full
@pytest.mark.parametrize("sent", [signal.SIGKILL, signal.SIGTERM])
def test_a_campaign_that_was_killed_goes_on_and_repeats_nothing(
    tmp_path: Path, sent: signal.Signals
) -> None:
    file = written(tmp_path, SIMULATED)
    arguments = ("campaign", file, "--jobs", "2", "--store", tmp_path / "runs")
    process = started(*arguments)
    message = after_runs(3, process, tmp_path, lambda: process.send_signal(sent))
    if sent is signal.SIGKILL:
        assert process.returncode == -signal.SIGKILL
    else:
        assert process.returncode in {1, 3}, message
        assert "was interrupted" in message
        assert result(tmp_path)["ending"] == "interrupted"
    done = hearsay(*arguments, "--resume")
    assert done.returncode == 1, done
    assert " runs made before the interruption" in done.stdout
    check_complete(tmp_path)


@pytest.mark.full
def test_the_same_command_begins_afresh_since_the_system_may_have_changed(tmp_path: Path) -> None:
    file = written(tmp_path, SIMULATED)
    arguments = ("campaign", file, "--jobs", "2", "--store", tmp_path / "runs")
    process = started(*arguments)
    after_runs(3, process, tmp_path, process.kill)
    assert "before the interruption" not in hearsay(*arguments).stdout
    assert len(list((tmp_path / "runs" / "campaigns" / "small").iterdir())) == 2


@pytest.mark.full
def test_campaigns_at_the_same_time_do_not_disturb_each_other(tmp_path: Path) -> None:
    file = written(tmp_path, 'keep = "all"\n' + SIMULATED.replace("0..2", "0"))
    arguments = ("campaign", file, "--jobs", "1", "--store", tmp_path / "runs")
    with started(*arguments) as one, started(*arguments) as other:
        message = [process.communicate()[0] for process in (one, other)]
    assert one.returncode == other.returncode in {0, 1}, message
    folders = list((tmp_path / "runs" / "campaigns" / "small").iterdir())
    assert len(folders) == 2
    kept: set[str] = set()
    for folder in folders:
        summary = json.loads((folder / "summary.json").read_text())
        assert summary["ending"] == "complete"
        assert summary["counts"]["valid"] + summary["counts"]["invalid"] == 2
        own = {
            run.name
            for run in search_runs(tmp_path / "runs", RunFilter(campaign=f"small/{folder.name}"))
        }
        assert len(own) >= 2
        assert not own & kept
        kept |= own


@pytest.mark.full
@pytest.mark.live
def test_live_and_simulated_runs_end_in_one_summary(tmp_path: Path) -> None:
    file = written(tmp_path, BOTH)
    done = hearsay("campaign", file, "--jobs", "2", "--store", tmp_path / "runs")
    assert done.returncode == 1, done
    (page,) = (tmp_path / "runs" / "campaigns" / "small").glob("*/summary.html")
    assert str(page) in done.stdout
    assert "raft: terms never go back" in page.read_text()
    summary = result(tmp_path)
    assert summary["counts"] == {
        "valid": 3,
        "invalid": 2,
        "inconclusive": 0,
        "environment": 0,
        "known": 0,
        "no-effect": 0,
        "inconclusive (tolerated)": 0,
    }
    groups = summary["groups"]
    assert isinstance(groups, list)
    assert groups[0]["story"]
    assert (tmp_path / "runs" / groups[0]["shrunk_run"] / "report.html").is_file()
    test = tmp_path / "runs" / groups[0]["test"]
    assert f'"{test.stem}.json"' in test.read_text()
    assert test.with_suffix(".json").is_file()
    suite = ET.parse(page.with_name("junit.xml")).getroot()[0]  # noqa: S314  Trusted XML.
    assert (suite.attrib["tests"], suite.attrib["failures"]) == ("4", "1")
    kept = search_runs(tmp_path / "runs")
    assert len(kept) == 6, "all five, and one that was shrunk"
    (live,) = (run for run in kept if not run.simulated)
    assert live.verdict == "valid"
    assert live.campaign.startswith("small/")


def test_a_wrong_file_or_option_exits_2_and_leaves_nothing(tmp_path: Path) -> None:
    file = written(tmp_path, SIMULATED.replace('"kill"', '"plague"'))
    for arguments, problem in (
        ((file,), f"{file}:8: matrix[1].faults: "),
        ((tmp_path / "none.toml",), "none.toml: No such file"),
        ((ROOT / "campaigns" / "smoke.toml", "--jobs", "-1"), "--jobs"),
        ((ROOT / "campaigns" / "smoke.toml", "--budget", "0"), "--budget"),
        ((ROOT / "campaigns" / "smoke.toml", "--faults", "plague"), "hearsay: --faults: "),
        ((ROOT / "campaigns" / "smoke.toml", "--system", "etcd"), "hearsay: --system: simulated"),
        ((ROOT / "campaigns" / "smoke.toml", "--known", "none.toml"), "none.toml: No such file"),
        (("a.py", "--system", "b.py"), "but the argument names a.py"),
        ((ROOT / "campaigns" / "smoke.toml", "--dask", "--scheduler", "tcp://x"), "one of them"),
    ):
        done = hearsay_here("campaign", *arguments, "--store", tmp_path / "runs")
        assert done.returncode == 2, done
        assert problem in done.stderr
        assert len(done.stderr.splitlines()) == 1, done.stderr
    assert not (tmp_path / "runs").exists()


def test_ci_learns_why_a_campaign_could_not_run(tmp_path: Path) -> None:
    file = written(tmp_path, 'known = "known.toml"\n' + SIMULATED)
    (tmp_path / "known.toml").write_text('[[known]]\nsignature = "a: b"\nreason = " "\n')
    step, cases = tmp_path / "step.md", tmp_path / "new" / "junit.xml"
    step.write_text("earlier\n")
    outputs = ("--markdown", step, "--junit", cases, "--store", tmp_path / "runs")
    done = hearsay_here("campaign", file, *outputs)
    assert done.returncode == 2, done
    assert step.read_text().startswith("earlier\n## ")
    for message in (done.stderr, step.read_text(), cases.read_text()):
        assert "known.toml:3: known[1].reason: is empty" in message
    assert not (tmp_path / "runs").exists()


@pytest.mark.parametrize("system", ["store.py", "store.py:other", "etcd"])
def test_the_argument_may_name_a_system(system: str) -> None:
    chosen = CampaignOptions(typed={"system": None}, jobs=0, resume=False, file=Path(system))
    assert (chosen.with_argument_resolved().file, chosen.with_argument_resolved().raw_options) == (
        None,
        {"system": system},
    )


@pytest.mark.full
def test_options_add_to_a_file_and_a_failure_is_reported_once(tmp_path: Path) -> None:
    text = '[budget]\ngroups = 0\n[[matrix]]\nworld = "simulated"\nseeds = {fresh = 2}\n'
    arguments = (
        *("campaign", written(tmp_path, text), "--store", tmp_path / "runs", "--seed", "2"),
        *("--workload", "register", "--faults", "partition", "--time", "10"),
    )
    failed = hearsay(*arguments, "--bug", "stale-read")
    assert failed.returncode == 1, failed
    signature = "audits: a strong read is confirmed"
    _, notice, _, planted, headline, *_ = failed.stdout.splitlines()
    assert notice.startswith("A run failed. See: hearsay check ")
    assert planted.startswith("Planted bug: Hearsay put the bug stale-read ")
    assert headline.startswith("Invalid: Stale read ")
    for fact in (
        "Invalid: Stale read ",
        "report.html",
        "The rule",
        "Diagnosis",
        "repeat  ",
        "debug  ",
    ):
        assert failed.stdout.count(fact) == 1, fact
    assert "…" not in failed.stdout

    known = tmp_path / "known.toml"
    signatures = (signature, "linearizable: nonlinearizable: stale-read")
    entry = '[[known]]\nsignature = "{}"\nreason = "x"\nfaults = ["partition"]\n'
    known.write_text("".join(map(entry.format, signatures)))
    excused = hearsay(*arguments, "--bug", "stale-read", "--known", known)
    assert excused.returncode == 0, excused
    assert f'seen in 2 runs: x ({signature} if faults = ["partition"])' in excused.stdout

    valid = hearsay(*arguments, "--keep", "-v")
    assert [run.verdict for run in search_runs(tmp_path / "runs")].count("valid") == 2
    for tested in ("2 valid", "partition:", "linearizable (2 runs)", "log matching"):
        assert tested in valid.stdout
    assert "vacuity" not in valid.stdout
