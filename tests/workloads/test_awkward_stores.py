"""No correct store is invalid, however awkward: the twin of the table in ``test_flaws.py``."""

from __future__ import annotations

from itertools import product
from typing import Any, Final

import pytest

from hearsay.base.units import MS, Nanos
from hearsay.checker.verdicts.verdict import Invalid, Verdict, combine
from hearsay.driver.ending.reading_progress import ReadingProgress
from hearsay.histories.calls.call import Acquire, Add, Enqueue, Ok, Outcome, Read
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import FOREVER
from hearsay.workloads.catalogue import WORKLOADS
from tests.hearsay.driver.fake_store import HEALED_AT, Reply, Request
from tests.hearsay.driver.objects import Data
from tests.tiers import covering_sample
from tests.workloads.awkward_stores import (
    AWKWARD,
    Backlog,
    LocksEndWithHolder,
    LongBacklog,
    QueuePerNode,
    Shards,
    ShortPolls,
)
from tests.workloads.flawed_stores import Store
from tests.workloads.test_flaws import MAY_LAG

_ALL: Final[list[tuple[str, dict[str, Any]]]] = [(workload, {}) for workload in WORKLOADS]
_QUEUES: Final[list[tuple[str, dict[str, Any]]]] = [("total-queue", {})]
_POLLED: Final = [*_QUEUES, ("kafka", {}), ("watch", {"workload_options": {"events-max": 1}})]
FITS: Final = {
    **dict.fromkeys(("backlog", "long backlog"), MAY_LAG + _QUEUES),
    **dict.fromkeys(("shards", "queue per node"), _QUEUES),
    **dict.fromkeys(("short polls", "mostly empty polls"), _POLLED),
    **dict.fromkeys(("shed load", "slow starts", "tiers"), _ALL),
    "locks that end": [("lock", {}), ("lock", {"workload_options": {"hold-ms": 300}})],
}
"""The workloads, with their options, whose guarantees each store keeps."""

CELLS: Final = [
    (store, workload, options, client)
    for store, fitting in FITS.items()
    for (workload, options), client in product(fitting, ("plain", "smart"))
    if (store, client) != ("locks that end", "smart")  # Such clients must stay at their node.
]


def verdict_of(
    store: str, workload: str, options: dict[str, Any], client: str, seed: int
) -> Verdict:
    made = AWKWARD[store](workload, seed, is_smart=client == "smart", **options)
    return combine(made.fake.verdicts().values())


@pytest.mark.parametrize(("store", "workload", "options", "client"), covering_sample(CELLS))
def test_a_correct_store_is_never_invalid(
    store: str, workload: str, options: dict[str, Any], client: str
) -> None:
    for seed in range(3):
        assert not isinstance(verdict_of(store, workload, options, client, seed), Invalid), seed


def losing(store: type[Store]) -> type[Store]:
    """Return a store that is as awkward, but drops some elements that it has acknowledged."""

    class Losing(store):  # type: ignore[valid-type, misc]
        def serve(self, request: Request) -> Outcome | None:
            is_dropped = isinstance(request.call, Add | Enqueue) and self._rng.random() < 0.1
            return Ok() if is_dropped else super().serve(request)

    return Losing


_EVENTUAL: Final = {"workload_options": {"consistency": "eventual"}}


@pytest.mark.deep
@pytest.mark.parametrize(
    ("store", "workload", "options", "result"),
    [
        (Backlog, "set-full", _EVENTUAL, "valid"),
        (Backlog, "total-queue", {}, "valid"),
        (Shards, "total-queue", {}, "valid"),
        (ShortPolls, "total-queue", {}, "valid"),
        (LongBacklog, "set-full", _EVENTUAL, "backlog"),
        (LongBacklog, "total-queue", {}, "backlog"),
        (losing(Backlog), "set-full", _EVENTUAL, "set-full: lost-element"),
        (losing(QueuePerNode), "total-queue", {}, "total-queue: lost-element"),
        (losing(ShortPolls), "total-queue", {}, "incomplete evidence"),
    ],
)
def test_a_loss_is_declared_only_once_reading_has_come_to_rest(
    store: type[Store], workload: str, options: dict[str, Any], result: str
) -> None:
    assert store(workload, 1, **options).fake.result(None) == result


@pytest.mark.deep
@pytest.mark.parametrize(("delay_ms", "result"), [(250, "valid"), (900, "backlog")])
def test_slow_final_polls_go_on_while_they_deliver_and_prove_nothing_if_cut_short(
    delay_ms: int, result: str
) -> None:
    class PollsSlowly(ShortPolls):
        empty_share = 0

        def _reply(self, request: Request) -> Reply:
            reply = super()._reply(request)
            return Reply(delay_ms * MS, reply.outcome) if request.now > HEALED_AT else reply

    options = {"reads-percent": 1, "keys-active": 1, "ops-per-key": 1000}
    assert PollsSlowly("kafka", 1, workload_options=options).fake.result(None) == result


def test_jobs_that_run_again_are_progress() -> None:
    answers = ReadingProgress(advanced_at=Nanos(0), deadline=FOREVER)
    for now, jobs in enumerate([(1, 2), (1, 2, 1), (2, 1, 1)]):
        answers.record("n0", Read("k"), Ok(jobs), range(now, now + 1), Nanos(now))
    assert answers.advanced_at == 1


@pytest.mark.deep
def test_a_duplicate_counts_although_reading_has_not_come_to_rest() -> None:
    class Redelivers(LongBacklog):
        def recovered_data(self) -> Data:
            return {"k0": (self.log[0].call.element, *self.data["k0"])}  # type: ignore[attr-defined]

    assert Redelivers("total-queue", 1).fake.result(None) == "total-queue: duplicated-element"


_HOLDS: Final = {"workload_options": {"hold-ms": 300, "keys-active": 3}}


def test_locks_that_end_must_be_declared_and_the_violation_says_so() -> None:
    store = LocksEndWithHolder("lock", 1, locks_end_with_holder=False, **_HOLDS)
    verdict = combine(store.fake.verdicts().values())
    assert isinstance(verdict, Invalid)
    assert "locks_end_with_holder" in verdict.anomalies[0].hint


def test_a_kill_does_not_end_the_locks_of_other_nodes() -> None:
    class EndsAll(LocksEndWithHolder):
        def end_locks(self) -> None:
            self.data.clear()

    store = EndsAll("lock", 1, **_HOLDS)
    verdict = combine(store.fake.verdicts().values())
    assert isinstance(verdict, Invalid)
    history = pair_events(store.fake.journal())
    ops = map(history.op, verdict.anomalies[0].evidence)
    first, second = (op for op in ops if isinstance(op.outcome, Ok))
    assert (type(first.call), type(second.call)) == (Acquire, Acquire)
    assert first.call.key == second.call.key
    assert first.node != "n0"
