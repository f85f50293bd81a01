"""One bug has one general signature in all workloads, and other bugs do not have it."""

from __future__ import annotations

import pytest

from hearsay.campaign.general_signatures import LOST_WRITE, STALE_READ, general_signatures
from hearsay.histories.pairing import pair_events
from tests.tiers import full_after
from tests.workloads.flawed_stores import FLAWS


def general(flaw: str, workload: str, seed: int = 1) -> set[str]:
    fake = FLAWS[flaw](workload, seed=seed).fake
    return set(general_signatures(fake.verdicts(), pair_events(fake.journal())).values())


@pytest.mark.deep
@pytest.mark.parametrize(
    "workload",
    full_after(2, ["register", "append", "set-full", "mini", "counter", "queue", "kafka"]),
)
def test_a_loss_is_a_lost_write_in_any_workload(workload: str) -> None:
    assert general("last second", workload) == {LOST_WRITE}


@pytest.mark.soak
@pytest.mark.parametrize("seed", range(2, 22))
@pytest.mark.parametrize("workload", ["append", "wr", "mini"])
def test_a_loss_covers_the_anomalies_that_it_causes_by_chance(workload: str, seed: int) -> None:
    assert general("last second", workload, seed) == {LOST_WRITE}


@pytest.mark.deep
@pytest.mark.parametrize(
    ("flaw", "workload"),
    full_after(
        1,
        [
            ("garbage", "register"),
            ("twice", "counter"),
            ("twice", "append"),
            ("refused", "set-full"),
        ],
    ),
)
def test_another_kind_of_bug_keeps_its_signature(flaw: str, workload: str) -> None:
    assert general(flaw, workload) - {LOST_WRITE, STALE_READ}


@pytest.mark.full
@pytest.mark.parametrize("workload", ["register", "counter"])
def test_a_stale_replica_is_no_loss(workload: str) -> None:
    assert general("stale replica", workload) == {STALE_READ}
