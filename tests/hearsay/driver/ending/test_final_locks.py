"""At the end of a run, each lock that should be free can be taken, and no other is demanded."""

from __future__ import annotations

import random
from collections.abc import Callable
from zlib import crc32

import pytest

from hearsay.base.units import MS, SECOND
from hearsay.histories.calls.call import Acquire, Ok, Release
from hearsay.histories.op import FOREVER
from tests.hearsay.driver.fake_store import (
    FAULT_AT,
    HANGS,
    HANGS_UP,
    HEALED_AT,
    RECOVERY_MAX,
    REFUSES,
    SERVES,
    FakeStore,
    Reply,
    Request,
    Route,
)

STUCK = "liveness: never recovers: a lock"
IN_TIME = HEALED_AT + RECOVERY_MAX - SECOND


def ignoring_a_release(
    answer: Reply, *, others: Callable[[Request], Reply] = lambda _: SERVES, concurrency: int = 3
) -> FakeStore:
    """Return a store that never frees k3, and gives ``answer`` to the first release of it."""
    answers = [answer]

    def behave(request: Request) -> Reply:
        reply = others(request)
        if reply is SERVES and request.call.key == "k3" and type(request.call) is Release:
            return answers.pop() if answers else REFUSES
        return reply

    return FakeStore(behave, "lock", concurrency=concurrency)


@pytest.mark.parametrize("concurrency", [1, 5])
def test_a_lock_that_stays_held_after_its_release_is_a_violation(concurrency: int) -> None:
    assert ignoring_a_release(Reply(MS, Ok()), concurrency=concurrency).result() == STUCK


@pytest.mark.parametrize("answer", [REFUSES, HANGS_UP])
def test_a_lock_whose_release_was_lost_may_stay_held(answer: Reply) -> None:
    store = ignoring_a_release(answer)
    assert store.result() == "valid"
    assert store.run.now < HEALED_AT + SECOND


@pytest.mark.parametrize(("standby", "result"), [(REFUSES, STUCK), (HANGS, "not serving")])
def test_a_standby_neither_hides_a_lock_that_stays_held_nor_is_blamed(
    standby: Reply, result: str
) -> None:
    def behave(request: Request) -> Reply:
        return standby if request.node == 2 else SERVES

    assert ignoring_a_release(Reply(MS, Ok()), others=behave).result() == result
    assert FakeStore(behave, "lock").result() == "valid"


@pytest.mark.parametrize(
    ("is_declared", "frees_at", "can_release", "result"),
    [
        pytest.param(True, FOREVER, False, STUCK, id="an orphan"),
        pytest.param(True, IN_TIME, False, "valid", id="a lease"),
        pytest.param(True, FOREVER, True, "valid", id="its holder can release it"),
        pytest.param(False, FOREVER, False, "valid", id="it must survive its holder"),
    ],
)
def test_a_lock_that_ends_with_its_holder_must_become_free(
    *, is_declared: bool, frees_at: int, can_release: bool, result: str
) -> None:
    """The locks that n0 holds as it is killed stay held, and their first release is refused."""
    taken_at: dict[str, int] = {}
    refused: set[str] = set()

    def behave(request: Request) -> Reply:
        key = request.call.key
        if type(request.call) is Acquire and store.data.get(key) is None:
            taken_at[key] = request.now if request.node == 0 else FOREVER
        is_orphan = taken_at.get(key, FOREVER) < FAULT_AT < request.now
        if is_orphan and request.now > frees_at:
            store.data[key] = None
        elif is_orphan and type(request.call) is Release:
            is_served = can_release and key in refused
            refused.add(key)
            return SERVES if is_served else REFUSES
        return SERVES

    options = {"locks_end_with_holder": is_declared, "workload_options": {"hold-ms": 300}}
    store = FakeStore(behave, "lock", options=options)
    assert store.result() == result
    assert refused


def refusing_at_n1(*, since: int = FAULT_AT, until: int = FOREVER) -> Callable[[Request], Reply]:
    """Return the behaviour of a store whose n1 does not grant k3."""

    def behave(request: Request) -> Reply:
        is_hit = request.node == 1 and request.call == Acquire("k3", request.process)
        return REFUSES if is_hit and since <= request.now < until else SERVES

    return behave


def busy_store(
    behave: Callable[[Request], Reply], *, concurrency: int = 3, route: Route | None = None
) -> FakeStore:
    """Return a store with enough calls before the fault to show where each lock is granted."""
    return FakeStore(behave, "lock", concurrency=concurrency, route=route, options={"rate_hz": 100})


@pytest.mark.parametrize("concurrency", [3, 5])
def test_a_node_that_refuses_one_lock_for_good_has_not_recovered(concurrency: int) -> None:
    assert busy_store(refusing_at_n1(), concurrency=concurrency).result() == STUCK


def test_a_lock_may_come_back_late_at_a_node() -> None:
    assert busy_store(refusing_at_n1(until=IN_TIME)).result() == "valid"


def test_a_lock_that_one_node_has_always_refused_proves_nothing() -> None:
    assert busy_store(refusing_at_n1(since=0)).result() == "not serving"


@pytest.mark.parametrize("answer", [REFUSES, HANGS_UP, HANGS])
def test_a_lock_whose_last_release_did_not_succeed_proves_nothing_more(answer: Reply) -> None:
    def behave(request: Request) -> Reply:
        is_hit = type(request.call) is Release and request.call.key == "k3"
        return answer if is_hit and request.now > HEALED_AT else SERVES

    assert busy_store(behave).result() == "valid"


@pytest.mark.parametrize(
    ("copies", "copies_later", "result"), [(1, 1, "valid"), (2, 2, "valid"), (2, 1, STUCK)]
)
def test_a_sharded_lock_may_move_but_must_keep_its_number_of_nodes(
    copies: int, copies_later: int, result: str
) -> None:
    def behave(request: Request) -> Reply:
        number, is_late = int(request.call.key[1:]), request.now > FAULT_AT
        count = copies_later if is_late and number < 10 else copies
        is_owner = (request.node + crc32(request.call.key.encode()) + is_late) % 3 < count
        return SERVES if is_owner or type(request.call) is Release else REFUSES

    assert busy_store(behave).result() == result


ROUTES: dict[str, Route | None] = {
    "pinned": None,
    "following the leader": lambda request: 1 if request.now < FAULT_AT else 2,
    "smart": lambda request: int(request.call.key[1:]) % 3,
    "only at two routers": lambda request: 1 + request.node % 2,
}


@pytest.mark.parametrize("clients", ROUTES)
def test_a_correct_store_ends_soon_wherever_its_clients_take_their_calls(clients: str) -> None:
    store = busy_store(lambda _: SERVES, route=ROUTES[clients])
    assert store.result(only=None) == "valid"
    assert store.run.now < HEALED_AT + SECOND


def test_a_node_may_refuse_a_lock_by_chance_when_the_time_is_up() -> None:
    rng = random.Random(1)

    def behave(request: Request) -> Reply:
        if FAULT_AT < request.now < IN_TIME:
            return REFUSES
        return REFUSES if type(request.call) is Acquire and rng.random() < 0.3 else SERVES

    assert busy_store(behave).result() == "valid"
