"""Records that were stored before the built-in cluster had a name stay readable."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from hearsay.campaign.records import CampaignDirectory, CampaignRecord
from hearsay.campaign.spec import check_task, tasks_of
from hearsay.checker.base import Budget
from hearsay.errors import BadInput
from hearsay.files import read_json
from hearsay.lab.simulated.run import read_plan, simulate
from hearsay.runs.store import RunDirectory
from hearsay.runs.verdict_file import anomalies
from hearsay.system_table import BUILT_IN

EARLIER = Path(__file__).with_name("earlier_records")


@pytest.fixture
def copied(tmp_path: Path) -> Path:
    return shutil.copytree(EARLIER, tmp_path / "earlier")


def test_run_without_a_system_is_one_of_the_built_in_cluster() -> None:
    run = RunDirectory(EARLIER)
    assert '"system": null' in run.record.read_text()
    record = run.read_record()
    assert (record.options.system, record.is_simulated) == (BUILT_IN, True)
    assert "--system" not in record.options.command()
    assert "linearizable: nonlinearizable" in anomalies(simulate(read_plan(run)).verdicts(Budget()))


def test_broken_world_is_bad_input(copied: Path) -> None:
    run = RunDirectory(copied)
    run.record.write_text(run.record.read_text().replace('"rare": ', '"rare": "x", "was": '))
    with pytest.raises(BadInput, match=r"run\.json: world: .*rare"):
        read_plan(run)


def test_campaign_keeps_its_tasks_and_results(copied: Path) -> None:
    with CampaignDirectory(copied) as campaign:
        record = read_json(campaign.record, CampaignRecord)
        findings = campaign.read_findings()
    (task,) = tasks_of(record.spec, record.first_fresh)
    check_task(task)
    assert findings.ran[task.number].verdict == "invalid"
    assert findings.shrunk[task.number].story
