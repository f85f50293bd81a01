"""The track record's file, its pages and our workflow agree, and its runner is strict."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path

import pytest

from tests.databases import record, run, servers
from tests.databases.measure import origin_now
from tests.databases.page import PAGE, pages_of
from tests.databases.record import Searches, Server, Tries, tries_needed
from tests.databases.servers import Unavailable
from tests.databases.trial import Result, Trial, first_shown
from tests.golden_files import GoldenFiles
from tests.tidy.source_tree import ROOT

RECORD = record.read()
GOOD = Result(is_expected=True, is_miss=False, seconds=1, output="")
MISS = Result(is_expected=False, is_miss=True, seconds=0, output="")
ERROR = Result(is_expected=False, is_miss=False, seconds=0, output="")


@pytest.mark.parametrize("page", pages_of(RECORD), ids=lambda page: page.name)
def test_the_page_is_current(golden: GoldenFiles, page: Path) -> None:
    golden.check(page, pages_of(RECORD)[page])


@pytest.mark.deep
def test_each_command_of_the_track_record_runs_one_finding_and_its_control() -> None:
    names = re.findall(r"\| `nox -s databases -- (\S+)`", PAGE.read_text(encoding="utf-8"))
    assert sorted(names) == sorted(finding.name for finding in RECORD.finding)
    for finding in RECORD.finding:
        trials = [(trial.arguments, trial.found) for trial in run.trials([finding.name])]
        assert trials == [(finding.command, finding.found), (finding.control, "")]


def test_what_each_finding_names_exists() -> None:
    names = {finding.name for finding in RECORD.finding}
    assert {*RECORD.measured.tries, *RECORD.measured.searches} <= names
    for finding in RECORD.finding:
        assert (finding.control_server or finding.server) in RECORD.servers
        assert (PAGE.parent / "databases" / "histories" / finding.history).exists()
        assert not re.search(finding.found, ""), "it would match every verdict"


def test_the_track_record_has_no_command_that_would_test_any_version() -> None:
    findings = PAGE.read_text(encoding="utf-8").partition("## How soon")[0]
    assert re.findall(r"\| [^|]*`hearsay .*\|$", findings, re.MULTILINE) == []


@pytest.mark.parametrize(
    ("name", "described", "is_same"),
    [
        ("hashicorp/raft 1.5.0", "1.5.0-1", True),
        ("hashicorp/raft 1.5.0", "1.1.2-1", False),
        ("hashicorp/raft 1.5.0", "unknown", False),
        ("etcd 3.4.2", "etcd Version: 3.4.23", False),
        ("PostgreSQL 15", "postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)", True),
        ("PostgreSQL 15", "postgres (PostgreSQL) 17.15", False),
        ("MariaDB 10.11 with Galera 4", "/opt/db2/mariadbd  Ver 10.11.19-MariaDB", True),
    ],
)
def test_a_version_is_compared_as_far_as_the_record_names_it(
    name: str, described: str, *, is_same: bool
) -> None:
    assert Server(name=name).has_version(described) is is_same


@pytest.mark.deep
def test_a_trial_refuses_a_server_of_another_version(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    server = tmp_path / "etcd"
    server.touch(0o755)
    monkeypatch.setattr(servers, "environment_for", lambda _: {"PATH": str(tmp_path)})

    server.write_text("#!/bin/sh\necho etcd Version: 3.4.23")
    servers.require_version("etcd", "etcd")

    server.write_text("#!/bin/sh\necho etcd Version: 3.5.16")
    assert not run.passes(Trial("--system etcd", server="etcd"))
    assert "this needs etcd 3.4.23" in capsys.readouterr().out


def test_the_workflow_of_slow_tests_runs_every_system() -> None:
    workflow = (ROOT / ".github" / "workflows" / "slow-tests.yml").read_text(encoding="utf-8")
    listed = re.findall(r"\w+", workflow.partition("systems:")[2].partition("steps:")[0])
    assert {trial.system for trial in run.trials([])} <= set(listed)


def test_results_replace_their_own_line_and_nothing_else(tmp_path: Path) -> None:
    shutil.copy(record.FILE, file := tmp_path / "record.toml")
    origin = origin_now()
    search = Searches(seeds=(1, 2), budget_s=60, seconds=(9,), origin=origin)
    tries = Tries(runs=2, seconds=(7,), valid=2, origin=origin)
    record.write("new", Tries(runs=1, seconds=(), valid=0, origin=origin), file)
    record.write('a "name"', search, file)
    record.write("new", tries, file)
    measured = record.read(file).measured
    assert measured.tries == {**RECORD.measured.tries, "new": tries}
    assert measured.searches['a "name"'] == search
    assert set(record.FILE.read_text().splitlines()) < set(file.read_text().splitlines())


@pytest.mark.parametrize(("found", "runs", "needed"), [(3, 3, 5), (2, 3, 11), (30, 30, 2)])
def test_a_lower_or_less_certain_rate_gets_more_tries(found: int, runs: int, needed: int) -> None:
    assert tries_needed(runs=runs, misses=runs - found) == needed


def test_a_finding_that_never_showed_gets_a_limited_number_of_tries() -> None:
    assert tries_needed(runs=3, misses=3) == record.TRIES_MAX


@pytest.mark.parametrize(
    ("results", "passes"),
    [([MISS, GOOD], True), ([MISS, MISS, GOOD], False), ([ERROR, GOOD], False), ([], False)],
)
def test_only_a_miss_gets_another_try(
    monkeypatch: pytest.MonkeyPatch, results: list[Result], *, passes: bool
) -> None:
    def attempt(_: Trial) -> Result:
        if not results:
            raise Unavailable("no such package")
        return results.pop(0)

    monkeypatch.setattr(run, "attempt", attempt)
    assert run.passes(Trial("--system etcd", "lost", tries=2)) is passes


@pytest.mark.parametrize(
    ("faults", "schedule", "second"),
    [
        (["pause"], None, 0),
        (["pause", "kill"], None, None),
        ([], None, None),
        (["pause"], "s", None),
    ],
)
def test_a_run_with_other_faults_may_show_another_bug(
    tmp_path: Path, faults: list[str], schedule: str | None, second: int | None
) -> None:
    (directory := tmp_path / "set" / "run").mkdir(parents=True)
    (directory / "verdict.json").write_text('{"verdict": "invalid", "checkers": []}')
    options = {"faults": faults, "schedule": schedule}
    (directory / "run.json").write_text(json.dumps({"options": options}))
    assert first_shown("invalid", tmp_path, under=("partition", "pause")) == second


def test_only_a_matching_violation_counts(tmp_path: Path) -> None:
    anomalies = [{"kind": "stale", "at": 2e9}, {"kind": "lost", "at": 5e9}]
    for verdict, checker in (("invalid", {"anomalies": anomalies}), ("valid", {"note": "torn"})):
        (directory := tmp_path / "set" / verdict).mkdir(parents=True)
        text = json.dumps({"verdict": verdict, "checkers": [checker]})
        (directory / "verdict.json").write_text(text)
    assert [first_shown(found, tmp_path) for found in ("lost", "lost|stale", "torn")] == [
        5,
        2,
        None,
    ]
