"""A general signature covers its bug in all workloads, and covers no other bug."""

from __future__ import annotations

from itertools import product

import pytest

from hearsay.base.units import SECOND
from hearsay.campaign.failures.known_failures import LOST_WRITE, STALE_READ
from hearsay.campaign.failures.weaker_guarantees import SecondCheck
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid, Valid, Verdict, combine
from hearsay.histories.calls.call import Outcome
from hearsay.histories.calls.keys import keys_of
from hearsay.histories.journal.pairing import pair_events
from hearsay.workloads.catalogue import all_checkers
from tests.hearsay.driver.fake_store import HEALED_AT, Request
from tests.hearsay.driver.objects import Data, execute
from tests.tiers import full_after
from tests.workloads.flawed_stores import (
    CRASH_AT,
    FLAWS,
    Lags,
    LosesLastSecond,
    StaleReplica,
    Store,
)


class DropsLate(Store):
    """Long after its crash, it acknowledges changes that it then forgets."""

    def serve(self, request: Request) -> Outcome | None:
        is_dropped = HEALED_AT - SECOND // 2 < request.now < HEALED_AT
        return execute(dict(self.data), request.call) if is_dropped else super().serve(request)


class SometimesStale(Store):
    """Three reads in ten show their keys as they were before the latest change."""

    def serve(self, request: Request) -> Outcome | None:
        if not (request.call.read_only and self._rng.random() < 0.3):
            return super().serve(request)
        older = {key: entry.before.get(key) for entry in self.log for key in keys_of(entry.call)}
        return execute(older, request.call)


class StaleAndDrops(SometimesStale, DropsLate):
    """It has both flaws."""


class StaleAndLoses(StaleReplica, LosesLastSecond):
    """Only the replica that stays at the state of the crash shows what the others have lost."""

    def data_at(self, time: int) -> Data:
        return super().data_at(time) if time < CRASH_AT else dict(self.at_crash)

    def recovered_data(self) -> Data:
        self.at_crash = self.data
        return super().recovered_data()


_FLAWS = FLAWS | {
    "lag": Lags,
    "drops": DropsLate,
    "stale": SometimesStale,
    "stale and drops": StaleAndDrops,
    "stale and loses": StaleAndLoses,
}


def remainder(flaw: str, workload: str, known: str, seed: int = 1) -> Verdict:
    fake = _FLAWS[flaw](workload, seed=seed).fake
    verdicts = fake.verdicts()
    assert isinstance(combine(verdicts.values()), Invalid)
    budget = Budget(on_violation=lambda: lambda: True, is_thorough=True)
    second_check = SecondCheck(all_checkers(fake._workload), pair_events(fake.journal()), 3, budget)
    return combine(second_check.remainders(verdicts, [known]).values())


LOSING = ["register", "append", "set-full", "mini", "counter", "queue", "kafka", "bank", "log"]


@pytest.mark.deep
@pytest.mark.parametrize(
    ("workload", "flaw"), full_after(2, list(product(LOSING, ["last second", "everything"])))
)
def test_a_known_loss_covers_a_loss_in_any_workload(workload: str, flaw: str) -> None:
    assert isinstance(remainder(flaw, workload, LOST_WRITE), Valid)


@pytest.mark.soak
@pytest.mark.parametrize("seed", range(2, 22))
@pytest.mark.parametrize("workload", ["append", "wr", "mini"])
def test_a_loss_covers_the_anomalies_that_it_causes_by_chance(workload: str, seed: int) -> None:
    assert isinstance(remainder("last second", workload, LOST_WRITE, seed), Valid)


@pytest.mark.deep
@pytest.mark.parametrize("flaw", ["lag", "stale replica"])
@pytest.mark.parametrize("workload", full_after(1, ["register", "counter", "set-full", "wr"]))
def test_known_stale_reads_cover_a_replica_and_a_known_loss_does_not(
    workload: str, flaw: str
) -> None:
    assert isinstance(remainder(flaw, workload, STALE_READ), Valid)
    assert isinstance(remainder(flaw, workload, LOST_WRITE), Invalid)


@pytest.mark.deep
def test_a_change_that_some_final_read_shows_is_not_lost() -> None:
    assert isinstance(remainder("stale", "monotonic", STALE_READ), Valid)


@pytest.mark.deep
@pytest.mark.parametrize(
    ("flaw", "workload", "known"),
    full_after(
        2,
        [
            ("garbage", "register", LOST_WRITE),
            ("last second", "set-full", STALE_READ),
            ("last second", "register", STALE_READ),
            ("garbage", "append", STALE_READ),
            *(("drops", name, STALE_READ) for name in ("bank", "monotonic", "kafka", "counter")),
            ("stale and drops", "monotonic", STALE_READ),
            ("stale and loses", "set-full", STALE_READ),
            ("twice", "counter", LOST_WRITE),
            ("twice", "append", LOST_WRITE),
            ("refused", "set-full", LOST_WRITE),
        ],
    ),
)
def test_another_kind_of_bug_remains(flaw: str, workload: str, known: str) -> None:
    assert isinstance(remainder(flaw, workload, known), Invalid)
