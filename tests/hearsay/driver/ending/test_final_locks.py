"""At the end of a run, each lock that should be free can be taken, and no other is demanded."""

from __future__ import annotations

from collections.abc import Callable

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
