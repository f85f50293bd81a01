"""A run that has a violation waits only for what may show a further one."""

from __future__ import annotations

import random
from collections.abc import Callable
from itertools import count, product

import pytest

from hearsay.base.units import MS, SECOND
from hearsay.checker.verdicts.signature import signatures
from hearsay.driver.effects import Effect
from hearsay.driver.run_state import Phase
from hearsay.histories.calls.call import Code, Indeterminate
from hearsay.histories.cluster.event import (
    AssertionFailed,
    InterferenceKind,
    LogAlarm,
    NotRecovered,
)
from hearsay.histories.final_reads import steps_of
from hearsay.histories.op import FOREVER
from hearsay.workloads.catalogue import WORKLOADS
from tests.hearsay.driver.ending.test_recovery import NEVER, broken, failing_by_chance
from tests.hearsay.driver.fake_store import (
    FAULT_AT,
    HANGS,
    HEALED_AT,
    RECOVERY_MAX,
    REFUSES,
    SERVES,
    Behaviour,
    FakeStore,
    Reply,
    Request,
)
from tests.hearsay.driver.short_run import duration_of, events_of
from tests.hearsay.virtual_run import Run
from tests.interferences import interference
from tests.tiers import covering_sample, deep_after

GARBLES = Reply(MS, Indeterminate("the answer lacks a field", code=Code.MALFORMED))
MALFORMED = "answers: malformed-answer"
LATE = HEALED_AT + RECOVERY_MAX - 2 * SECOND
"""A system that serves from this time on has recovered, but only a run that waits sees that."""

GARBLERS: dict[str, Behaviour] = {
    "all calls": lambda _: GARBLES,
    "writes": lambda request: SERVES if request.call.read_only else GARBLES,
    "one node": lambda request: GARBLES if request.node == 1 else SERVES,
    "the leader": lambda request: GARBLES if request.node == 0 else REFUSES,
}


def has_waited(store: FakeStore) -> bool:
    store.journal()
    return store.run.now >= LATE


def assert_only_malformed(store: FakeStore) -> None:
    assert not has_waited(store)
    assert not events_of(store.run, NotRecovered)
    assert signatures(store.verdicts("answers")) == (MALFORMED,)
    assert store.result("liveness") == "valid"


@pytest.mark.parametrize(
    ("workload", "garbler", "has_fault"),
    [
        ("wr", "all calls", False),
        ("register", "the leader", True),
        *covering_sample(product(WORKLOADS, GARBLERS, [False, True])),
    ],
)
def test_no_workload_waits_for_answers_that_were_always_malformed(
    workload: str, garbler: str, *, has_fault: bool
) -> None:
    assert_only_malformed(FakeStore(GARBLERS[garbler], workload, has_fault=has_fault))


@pytest.mark.parametrize("workload", ["register", "set", "queue", "bank", "lock"])
def test_answers_that_become_malformed_without_a_fault_are_not_awaited(workload: str) -> None:
    def behave(request: Request) -> Reply:
        return GARBLES if request.now > SECOND else SERVES

    assert_only_malformed(FakeStore(behave, workload, has_fault=False))


def test_reads_that_were_always_malformed_are_not_awaited_after_a_fault() -> None:
    store = FakeStore(lambda request: GARBLES if request.call.read_only else SERVES)
    assert_only_malformed(store)
    assert store.result(None) == MALFORMED


def test_final_reads_of_which_some_are_malformed_end_soon() -> None:
    def behave(request: Request) -> Reply:
        return GARBLES if len(steps_of(request.call)) > 1 else SERVES

    store = FakeStore(behave, "wr", has_fault=False)
    assert_only_malformed(store)
    assert duration_of(store.run, Phase.FINAL) < 2 * SECOND


def test_writes_that_are_malformed_since_a_fault_are_not_awaited() -> None:
    def behave(request: Request) -> Reply:
        return GARBLES if request.now > FAULT_AT and not request.call.read_only else SERVES

    assert_only_malformed(FakeStore(behave))


def test_a_share_of_malformed_answers_is_no_rising_failure_rate() -> None:
    rng = random.Random(1)

    def behave(request: Request) -> Reply:
        return GARBLES if request.now > FAULT_AT and rng.random() < 0.5 else SERVES

    store = FakeStore(behave)
    assert_only_malformed(store)
    assert store.result(None) == MALFORMED


@pytest.mark.parametrize("workload", deep_after(1, ["set", "insert", "broadcast"]))
@pytest.mark.parametrize("meanwhile", [GARBLES, REFUSES], ids=["garbles", "refuses"])
@pytest.mark.parametrize("is_lost", [False, True])
def test_final_reads_are_awaited_if_they_may_show_a_loss(
    workload: str, meanwhile: Reply, *, is_lost: bool
) -> None:
    calls = count()

    def behave(request: Request) -> Reply:
        if next(calls) == 0:
            return GARBLES
        return meanwhile if HEALED_AT <= request.now < LATE else SERVES

    store = FakeStore(behave, workload, options={"rate_hz": 200})
    if is_lost:
        store.run.at(HEALED_AT, store.data.clear)
    found = set(signatures(store.verdicts()))
    assert MALFORMED in found
    assert (len(found) > 1) == is_lost
    assert store.result("liveness") == "valid"


def test_malformed_answers_of_one_node_do_not_hide_that_another_hangs() -> None:
    def behave(request: Request) -> Reply:
        if request.now < FAULT_AT or request.node == 0:
            return SERVES
        return HANGS if request.node == 2 else GARBLES

    assert FakeStore(behave).result() == NEVER + "some nodes"


def test_a_node_that_hangs_after_its_malformed_answers_has_not_recovered() -> None:
    def behave(request: Request) -> Reply:
        if request.now < FAULT_AT or request.call.read_only:
            return SERVES
        return GARBLES if request.now < HEALED_AT else HANGS

    assert FakeStore(behave).result() == NEVER + "writes"


Trouble = Callable[[Run], tuple[Effect, ...]]
TROUBLES: dict[str, Trouble] = {
    "unexpected death": lambda run: run.driver.record_node_death("n1", "crashed", (), run.now),
    "log alarm": lambda run: run.driver.record_trouble(
        LogAlarm(time=run.now, node="n1", line="panic", pattern="panic")
    ),
    "failed assertion": lambda run: run.driver.record_trouble(
        AssertionFailed(time=run.now, node="n1", kind="always", message="the log has no gap")
    ),
}


def with_trouble(store: FakeStore, trouble: Trouble) -> FakeStore:
    store.run.at(FAULT_AT + SECOND, lambda: trouble(store.run))
    return store


@pytest.mark.parametrize("kind", TROUBLES)
def test_after_a_failure_of_a_node_nobody_waits_for_writes_that_never_worked(kind: str) -> None:
    store = with_trouble(FakeStore(broken("writes", "refuses", since=0)), TROUBLES[kind])
    assert not has_waited(store)
    assert not events_of(store.run, NotRecovered)
    assert store.result().startswith(f"liveness: {kind}")


def test_an_interference_is_no_violation() -> None:
    def interfere(run: Run) -> tuple[Effect, ...]:
        return run.driver.record_trouble(interference(InterferenceKind.OVERLOAD, run.now, run.now))

    store = with_trouble(FakeStore(broken("writes", "refuses", since=0)), interfere)
    assert store.result() == "not serving"


@pytest.mark.deep
def test_after_a_failure_of_a_node_nobody_waits_for_a_failure_rate() -> None:
    def store() -> FakeStore:
        return failing_by_chance("all nodes", "refuses", (0, 0.3), seed=1)

    assert has_waited(store())
    assert not has_waited(with_trouble(store(), TROUBLES["log alarm"]))


@pytest.mark.parametrize(("until", "is_outage"), [(LATE, False), (FOREVER, True)])
def test_after_a_failure_of_a_node_an_outage_is_still_found(until: int, *, is_outage: bool) -> None:
    store = with_trouble(FakeStore(broken("writes", "refuses", until=until)), TROUBLES["log alarm"])
    alarm = "liveness: log alarm: panic"
    assert store.result() == (f"{NEVER}writes, {alarm}" if is_outage else alarm)
