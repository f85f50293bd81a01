"""A campaign is not green unless it has tested each version, and each fault that it was given."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.base.exit_codes import ExitCode
from hearsay.campaign.summary.summary import read_summary
from tests.commands import hearsay
from tests.hearsay.campaign.test_liveness_bugs import CAMPAIGN
from tests.nemesis.faults.test_upgrade import COMPATIBLE, store
from tests.skips import require_supervisor

pytestmark = [pytest.mark.live, pytest.mark.deep]

ONE_UPGRADE = "--faults upgrade --time 4"
PAUSE_AND_POWER = "--faults pause,power --fault-time 300ms --time 10"


@pytest.mark.parametrize(
    ("options", "more", "missed"),
    [
        (ONE_UPGRADE, "", []),
        (ONE_UPGRADE, 'versions += ("3",)', ["no run tested version 3"]),
        (PAUSE_AND_POWER, 'files = hearsay.Files(durable=("x",))', ["no run tested power faults"]),
    ],
)
def test_a_goal_that_no_run_meets_makes_a_campaign_inconclusive(
    tmp_path: Path, options: str, more: str, missed: list[str]
) -> None:
    require_supervisor()
    text = CAMPAIGN.format(system=store(tmp_path, COMPATIBLE, more=more), task_seconds=600)
    (tmp_path / "campaign.toml").write_text(text)
    done = hearsay("campaign", "campaign.toml", *options.split(), cwd=tmp_path)
    summary = read_summary(max(tmp_path.glob("runs/campaigns/campaign/*")))
    assert [reason.headline for reason in summary.inconclusive_reasons] == missed, done.stdout
    assert done.returncode == (ExitCode.INCONCLUSIVE if missed else ExitCode.VALID)
