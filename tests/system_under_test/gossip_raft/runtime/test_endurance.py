from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.checker.verdicts.verdict import Valid
from tests.system_under_test.gossip_raft.runtime.endurance import endure

pytestmark = [pytest.mark.live, pytest.mark.deep]


async def test_a_cluster_that_is_killed_damaged_and_wiped_loses_nothing(tmp_path: Path) -> None:
    endured = await endure(tmp_path, seconds=6, seed=1)
    assert endured.missing == ()
    assert endured.disagreement is None
    assert isinstance(endured.verdict, Valid), endured.verdict
    assert endured.acknowledged > 50
    assert endured.kills >= 3
    assert endured.deaths == ()
