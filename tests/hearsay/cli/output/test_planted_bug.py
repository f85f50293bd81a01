"""Every surface says first that a run has a planted bug, and shows its first wrong step."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Final

import pytest

import hearsay as api
from tests.commands import hearsay, hearsay_here

PLANTED: Final = "Planted bug: Hearsay put the bug unchecked-pull into"

pytestmark = pytest.mark.deep


def test_a_campaign_and_its_run_name_the_planted_bug_before_the_verdict(tmp_path: Path) -> None:
    options = ("--bug", "unchecked-pull", "--faults", "partition", "--seeds", "2")
    campaign = hearsay("simulate", *options, "--store", tmp_path)
    surfaces = {
        "simulate": campaign.stdout,
        "check": hearsay_here("check", "latest-failed", "--store", tmp_path).stdout,
        "log": hearsay_here("log", "latest-failed", "--store", tmp_path).stdout,
        "Python": str(api.check("latest-failed", store=tmp_path)),
    }
    for name in ("report.html", "summary.html", "summary.md", "junit.xml"):
        text = next(tmp_path.rglob(name)).read_text()
        surfaces[name] = text.rpartition("<main>")[2].rpartition('message="')[2]

    for name, text in surfaces.items():
        assert "Log matching" in text, name
        assert PLANTED in text.rpartition("Log matching is violated")[0], name


def test_a_run_without_a_planted_bug_mentions_none(tmp_path: Path) -> None:
    run = api.run(
        simulated=True,
        reads="local",
        workload="register",
        faults="partition",
        nodes=3,
        seed=1,
        store=tmp_path,
    )
    assert str(run).startswith("Invalid: ")


def test_the_picture_beside_the_diagnosis_shows_the_first_wrong_step(tmp_path: Path) -> None:
    run = api.run(simulated=True, bug="unchecked-pull", faults="partition", seed=2, store=tmp_path)
    assert run.report is not None
    found = re.search(r'type="application/json"[^>]*>(.*?)</script>', run.report.read_text())
    assert found is not None

    payload = json.loads(found[1])
    pictured = payload["anomalies"][payload["cause"]]
    assert pictured != payload["anomalies"][0]
    assert f"the first wrong step: at {pictured['at'] / 1e9:.3f} s, n0 sent" in str(run)
