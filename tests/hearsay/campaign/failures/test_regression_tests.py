"""Which run of a failure becomes a test, and what that test is told about it."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from hearsay.campaign.failures import regression_tests
from hearsay.campaign.failures.groups import group_findings
from hearsay.campaign.records import CampaignDirectory, Record
from hearsay.shrinking.search import TrialCounts
from hearsay.store.store import RunDirectory
from tests.hearsay.campaign.findings import again, failing, findings, shrunk

STEM = "test_two_leaders_night_1_0"


def written_files(store: Path, *records: Record) -> dict[str, str]:
    """Return the files that are written for a failure of run 0, by their names."""
    (path := store / "Night-1").mkdir()
    with CampaignDirectory(path) as directory:
        groups = group_findings(findings(failing(0), *records))
        tests = regression_tests.write_tests(directory, store, groups, repository=".")
    files = {file.name: file.read_text() for file in path.glob("tests/*")}
    assert tests == ({0: f"Night-1/tests/{STEM}.py"} if files else {})
    return files


def test_a_shrunk_simulated_run_gets_its_steps_beside_its_test(tmp_path: Path) -> None:
    (run := tmp_path / shrunk(0).run).mkdir(parents=True)
    (run / "shrunk.json").write_text("[]")
    (run / "test_shrunk.py").write_text('replay("shrunk.json")')
    assert written_files(tmp_path, shrunk(0)) == {
        f"{STEM}.json": "[]",
        f"{STEM}.py": f'replay("{STEM}.json")',
    }
    assert (tmp_path / "Night-1/conftest.py").read_text() == 'collect_ignore = ["tests"]\n'


def test_a_run_that_was_pruned_gets_no_test(tmp_path: Path) -> None:
    assert written_files(tmp_path) == {}


def test_a_simulated_run_that_was_not_shrunk_gets_no_test(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(RunDirectory, "read_record", lambda _: SimpleNamespace(is_simulated=True))
    assert written_files(tmp_path) == {}


@pytest.mark.parametrize(
    ("records", "expected"),
    [
        ([again(0, 1), again(0, 2, found="")], "run 0, 2 of 3, minimal: False"),
        ([shrunk(0, problem="no time")], "run 0, 1 of 1, minimal: False"),
        ([replace(shrunk(0), failures=3, trials=5)], "run 0-shrunk, 3 of 5, minimal: True"),
        ([replace(shrunk(0), is_unfinished=True)], "run 0-shrunk, 1 of 1, minimal: False"),
    ],
)
def test_a_live_test_repeats_the_smallest_run_and_knows_how_often_that_failed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, records: list[Record], expected: str
) -> None:
    def describe(run: RunDirectory, _: str, counts: TrialCounts, __: Path, is_minimal: bool) -> str:
        return (
            f"run {run.path.name}, {counts.failures} of {counts.completed}, minimal: {is_minimal}"
        )

    monkeypatch.setattr(RunDirectory, "read_record", lambda _: SimpleNamespace(is_simulated=False))
    monkeypatch.setattr(regression_tests, "portable_test", describe)
    assert written_files(tmp_path, *records) == {f"{STEM}.py": expected}
