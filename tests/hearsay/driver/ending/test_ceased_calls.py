"""The end of a run demands no kind of call that it does not make."""

from __future__ import annotations

import random
from collections.abc import Iterator
from itertools import count

import pytest

from hearsay.base.units import MS, SECOND
from hearsay.driver.ending.need import FAILURES_KEPT
from hearsay.driver.ending.recovery import OTHER_CALLS_MAX
from hearsay.driver.run_state import Phase
from hearsay.histories.calls.call import Call, CompareAndSet, Ok, Read, Txn, Write
from hearsay.histories.calls.op_classes import kind_of
from hearsay.histories.journal.pairing import pair_events
from hearsay.workloads.base import Workload
from hearsay.workloads.catalogue import WORKLOADS
from tests.hearsay.driver.ending.test_needs import OK, READ, REFUSED, SWAP, WRITE, Story
from tests.hearsay.driver.fake_store import (
    FAULT_AT,
    HEALED_AT,
    RECOVERY_MAX,
    REFUSES,
    SERVES,
    Behaviour,
    FakeStore,
    Reply,
    Request,
)
from tests.hearsay.driver.short_run import calls_in

GROUP_READ = Txn("", (Read("k"), Read("other")))


def refusing(since: int, until: int) -> Behaviour:
    return lambda request: REFUSES if since <= request.now < until else SERVES


def failing_kinds(store: FakeStore) -> list[str]:
    history = pair_events(store.journal())
    return [kind_of(op.call) for op in history.ops if type(op.outcome) is not Ok]


def test_single_reads_of_the_read_back_are_not_demanded_of_a_workload_that_reads_groups() -> None:
    single_reads = count()

    def behave(request: Request) -> Reply:
        # The first of these reads is served, so the system is known to support them.
        is_single_read = kind_of(request.call) == "read"
        if is_single_read and request.now < HEALED_AT and next(single_reads) > 0:
            return REFUSES
        return SERVES

    store = FakeStore(behave, "long-fork", options={"rate_hz": 100})
    assert store.result() == "valid"
    assert failing_kinds(store).count("read") >= FAILURES_KEPT
    assert len(calls_in(store.run, Phase.RECOVERING)) <= 2 * OTHER_CALLS_MAX


@pytest.mark.deep
@pytest.mark.parametrize("until", [HEALED_AT, HEALED_AT + RECOVERY_MAX - SECOND])
@pytest.mark.parametrize("workload", WORKLOADS)
def test_no_stock_workload_is_blamed_for_calls_that_have_ceased(workload: str, until: int) -> None:
    """Each kind of call is served once, and then refused until the system has recovered."""
    served_kinds: set[str] = set()

    def behave(request: Request) -> Reply:
        kind = kind_of(request.call)
        if FAULT_AT <= request.now < until and kind in served_kinds:
            return REFUSES
        served_kinds.add(kind)
        return SERVES

    assert FakeStore(behave, workload, options={"rate_hz": 100}).result() == "valid"


@pytest.mark.deep
@pytest.mark.parametrize("workload", WORKLOADS)
def test_every_stock_workload_catches_a_system_that_stays_down(workload: str) -> None:
    store = FakeStore(refusing(FAULT_AT, until=1000 * SECOND), workload)
    assert store.result().startswith("liveness: never recovers")


class ClaimsThenWrites(Workload):
    """Swaps until well into the fault, and then writes."""

    model = "cas-register"

    def calls(self, rng: random.Random) -> Iterator[Call]:
        del rng
        yield from (CompareAndSet(f"k{number}", None, 1) for number in range(110))
        yield from (Write("k", number) for number in count())


@pytest.mark.deep
def test_a_kind_that_the_workload_gave_up_during_a_fault_is_not_demanded() -> None:
    store = FakeStore(refusing(FAULT_AT, until=HEALED_AT - 100 * MS), ClaimsThenWrites())
    assert store.result() == "valid"
    assert failing_kinds(store).count("cas") >= FAILURES_KEPT


def story_of_failures(call: Call, *, is_from_workload: bool = True) -> Story:
    """Return a story in which ``call`` was served once, and then failed until healing."""
    story = Story()
    story.calls(call, OK if call.read_only else Ok(1), at=(0,), is_from_workload=is_from_workload)
    story.tracker.record_fault()
    story.calls(call, REFUSED, times=FAILURES_KEPT, is_from_workload=is_from_workload)
    story.heal()
    return story


@pytest.mark.parametrize("is_from_workload", [False, True])
def test_the_workload_goes_on_only_for_its_own_kinds(*, is_from_workload: bool) -> None:
    story = story_of_failures(READ, is_from_workload=is_from_workload)
    assert story.awaits_calls() == is_from_workload


@pytest.mark.parametrize(("served", "is_shown"), [(WRITE, True), (GROUP_READ, False)])
def test_only_a_kind_of_the_same_class_stands_in_for_one_that_has_ceased(
    served: Call, *, is_shown: bool
) -> None:
    story = story_of_failures(SWAP)
    story.calls(served, OK)
    assert (story.unproven_failure() is None) == is_shown


@pytest.mark.parametrize("is_from_workload", [False, True])
def test_a_kind_that_fails_after_healing_is_demanded_if_the_workload_still_makes_it(
    *, is_from_workload: bool
) -> None:
    story = story_of_failures(READ)
    story.calls(READ, REFUSED, is_from_workload=is_from_workload)
    story.calls(GROUP_READ, OK)
    assert (story.unproven_failure() is not None) == is_from_workload


def test_a_final_read_that_fails_beyond_the_deadline_is_a_violation() -> None:
    story = story_of_failures(READ, is_from_workload=False)
    story.calls(GROUP_READ, OK)
    story.pass_deadline()
    story.calls(READ, REFUSED, is_from_workload=False)
    assert story.failure().kind == "read"
