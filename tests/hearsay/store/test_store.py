from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path

import pytest

from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.stored_data.formats import RUN
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Verdict, combine
from hearsay.options.options import RunOptions
from hearsay.store.full_disk import FREE_BYTES_MIN
from hearsay.store.record import RunRecord
from hearsay.store.store import RunDirectory, RunStore
from hearsay.store.verdict_file import read_verdicts, write_verdicts
from tests.checker.verdicts.verdicts import valid
from tests.hearsay.store.test_full_disk import disk_with

INVALID = Invalid(
    (Anomaly(kind="k", source="s", evidence=(1, 2), explanation="e", details=("d",)),)
)
UNKNOWN = Inconclusive(Cause.TIME_LIMIT, "60 s")


def record(seed: int = 7) -> RunRecord:
    options = RunOptions(seed=seed)
    return RunRecord(
        options=options,
        command=options.command(),
        arguments=("run",),
        started="2026-01-02T03:04:05Z",
        versions={"hearsay": "0.1.0"},
        commit=None,
        clock_origin_ns=0,
    )


def test_a_new_run_is_found_by_path_name_and_link(tmp_path: Path) -> None:
    store = RunStore(tmp_path / "runs")
    run = store.create(record())
    for name in (str(run.path), "latest", f"register/{run.path.name}", run.path.name):
        assert store.find(name) == run
    assert run.read_record() == record()


def test_a_new_store_hides_itself_from_git_but_not_a_folder_of_the_user(tmp_path: Path) -> None:
    for root in (tmp_path, tmp_path / "new" / "runs"):
        RunStore(root).create(record())
    assert (tmp_path / "new" / "runs" / ".gitignore").read_text() == "*\n"
    assert not (tmp_path / ".gitignore").exists()


def test_two_runs_of_one_second_and_seed_do_not_share_a_directory(tmp_path: Path) -> None:
    store = RunStore(tmp_path)
    first, second = store.create(record()), store.create(record())
    assert first.path != second.path
    assert store.find("latest") == second
    assert list(store.runs()) == [first, second]


def test_latest_failed_points_at_what_did_not_pass(tmp_path: Path) -> None:
    store = RunStore(tmp_path)
    good, bad = store.create(record(1)), store.create(record(2))
    store.record_verdict(good, valid())
    with pytest.raises(BadInput, match="no such run"):
        store.find("latest-failed")
    store.record_verdict(bad, UNKNOWN)
    assert store.find("latest-failed") == bad


def test_an_unwritable_store_is_the_environments_fault(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(EnvironmentFailure, match=r"cannot write runs below .*file"):
        RunStore(tmp_path / "file").create(record())


def test_a_full_disk_is_noticed_before_the_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "statvfs", lambda _: disk_with(FREE_BYTES_MIN - 1))
    with pytest.raises(EnvironmentFailure, match=r"no space left .* 'hearsay runs --prune'"):
        RunStore(tmp_path).create(record())
    monkeypatch.setattr(os, "statvfs", lambda _: disk_with(FREE_BYTES_MIN))
    RunStore(tmp_path).create(record())


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("", "truncated"),
        ("{", "truncated"),
        (RUN.encode({}).decode(), "missing required field"),
        ('{"schema_version": 2}', "lacks the form of schema_version 2"),
        ('{"schema_version": 1}', "no release of Hearsay has written schema_version 1"),
        ('{"schema_version": 99, "options": 1}', "newer version of Hearsay wrote"),
        ("[]", "lacks the form"),
    ],
)
def test_a_broken_run_file_is_bad_input(tmp_path: Path, text: str, problem: str) -> None:
    (tmp_path / "run.json").write_text(text)
    with pytest.raises(BadInput, match=f"run.json.*{problem}"):
        RunDirectory(tmp_path).read_record()


@pytest.mark.parametrize("verdict", [valid("12 keys"), INVALID, replace(INVALID, more=5), UNKNOWN])
def test_verdicts_survive_the_file(tmp_path: Path, verdict: Verdict) -> None:
    path = tmp_path / "verdict.json"
    write_verdicts(path, {"a": verdict, "b": valid()})
    assert read_verdicts(path) == {"a": verdict, "b": valid()}
    assert combine(read_verdicts(path).values()) == combine([verdict, valid()])


def test_a_valid_verdict_without_observations_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "verdict.json"
    path.write_text(
        '{"schema_version": 1, "verdict": "valid", "sentence": "", '
        '"checkers": [{"checker": "a", "verdict": "valid", "note": "12 keys"}]}'
    )
    with pytest.raises(BadInput, match="malformed verdict 'valid'"):
        read_verdicts(path)


def test_an_invalid_verdict_without_evidence_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "verdict.json"
    path.write_text(
        '{"schema_version": 1, "verdict": "invalid", "sentence": "",'
        ' "checkers": [{"checker": "a", "verdict": "invalid"}]}'
    )
    with pytest.raises(BadInput, match="malformed verdict 'invalid'"):
        read_verdicts(path)


def test_the_printed_command_names_every_choice_that_is_no_default() -> None:
    options = RunOptions(seed=9, faults=("kill",), bug="stale-read", time_s=12.5)
    assert options.command() == "hearsay run --faults kill --time 12.5 --bug stale-read --seed 9"


def test_a_run_that_failed_elsewhere_is_adopted_with_all_its_files(tmp_path: Path) -> None:
    store = RunStore(tmp_path / "runs")
    there = RunStore(tmp_path / "scratch").create(record())
    there.journal.write_text("a line\n")
    own = store.create(record())
    adopted = store.adopt(there)
    assert adopted.path != own.path
    assert adopted.read_record() == record()
    assert adopted.journal.read_text() == "a line\n"
    assert not there.path.exists()
    assert store.find("latest") == store.find("latest-failed") == adopted


def test_links_lead_to_the_newest_run_that_is_left(tmp_path: Path) -> None:
    store = RunStore(tmp_path)
    runs = [store.create(record(seed)) for seed in range(1, 5)]
    verdicts: tuple[Verdict, ...] = (INVALID, UNKNOWN, valid(), INVALID)
    for run, verdict in zip(runs, verdicts, strict=True):
        write_verdicts(run.verdict, {"a": verdict})
        store.record_verdict(run, verdict)
    store.delete(runs[3])
    assert store.find("latest") == runs[2]
    assert store.find("latest-failed") == runs[1]
    for run in runs[:3]:
        store.delete(run)
    assert list(tmp_path.glob("latest*")) == []
