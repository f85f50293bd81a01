"""Whole campaigns find every store that stalls after one way of losing its leader, and no other.

``tests/hearsay/driver/faults/test_ways_of_loss.py`` has the same tables in virtual time.
"""

from __future__ import annotations

from itertools import product
from pathlib import Path

import pytest

from tests.commands import hearsay
from tests.tiers import covering_sample

pytestmark = pytest.mark.live

SYSTEM = Path(__file__).with_name("failover_system.py")
CLASSES = ("Named", "NamedSmart", "Anonymous", "AnonymousSmart")
WAYS = ("kill", "pause", "isolation", "one-way-cut", "transfer")
AWKWARD = [*product(CLASSES, ("lease", "back-off", "manual", "shards")), ("Broker", "broker")]
CAMPAIGN = """
budget = {{ groups = 0, reruns = 0 }}

[[matrix]]
world = "live"
system = "{system}"
set = {{ manner = "{manner}" }}
randomize = true
seeds = "1"
"""


def campaign(folder: Path, system: str, manner: str, *options: str) -> tuple[int, str]:
    text = CAMPAIGN.format(system=f"{SYSTEM}:{system}", manner=manner)
    (folder / "campaign.toml").write_text(text)
    done = hearsay("campaign", "campaign.toml", "--jobs", "1", *options, cwd=folder)
    return done.returncode, done.stdout


@pytest.mark.parametrize(("system", "way"), covering_sample(list(product(CLASSES, WAYS))))
def test_a_store_that_stalls_after_one_way_of_losing_its_leader_never_passes(
    tmp_path: Path, system: str, way: str
) -> None:
    code, output = campaign(tmp_path, system, f"stalls-after-{way}")
    if code == 3 and system == "AnonymousSmart":
        # Its clients keep calling the lost leader, and nobody knows whether another took over.
        assert "too few of the calls" in output
    else:
        assert code == 1, output


@pytest.mark.parametrize(("system", "manner"), covering_sample(AWKWARD))
def test_a_store_that_fails_over_slowly_or_declares_that_it_does_not_passes(
    tmp_path: Path, system: str, manner: str
) -> None:
    code, output = campaign(tmp_path, system, manner)
    assert code == 0, output
    assert "The longest stall was" in output


@pytest.mark.full
def test_a_campaign_whose_time_ends_before_the_last_way_is_inconclusive(tmp_path: Path) -> None:
    code, output = campaign(tmp_path, "Named", "lease", "--budget", "1s")
    assert code == 3, output
    assert "no run tested every way of losing the leader" in output
    assert "the run was cut short" in output


@pytest.mark.full
def test_a_run_that_is_failing_when_the_time_is_up_goes_on_to_its_proof(tmp_path: Path) -> None:
    # The first fault is the transfer, and the limit for stalls lies beyond the cutoff.
    code, output = campaign(tmp_path, "Named", "stalls-after-transfer", "--budget", "1s")
    assert code == 1, output
    assert "The time is up" in output
