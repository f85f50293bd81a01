"""A healed node that serves other keys must not refuse one for good, unless keys are sharded."""

from __future__ import annotations

import random
from collections.abc import Callable
from itertools import product

import pytest

from hearsay.base.units import SECOND
from hearsay.histories.calls.call import Dequeue
from hearsay.histories.final_reads import steps_of
from hearsay.histories.op import FOREVER
from tests.hearsay.driver.fake_store import (
    FAULT_AT,
    HANGS,
    HEALED_AT,
    RECOVERY_MAX,
    REFUSES,
    SERVES,
    FakeStore,
    Reply,
    Request,
)
from tests.tiers import covering_sample

SOME_KEYS = "liveness: never recovers: some keys"
CALLS: dict[str, Callable[[Request], bool]] = {
    "reads": lambda request: request.call.read_only or type(request.call) is Dequeue,
    "writes": lambda request: not request.call.read_only,
}


def refusing_a_key(
    workload: str,
    calls: str,
    *,
    since: int = FAULT_AT,
    until: int = FOREVER,
    reply: Reply = REFUSES,
) -> FakeStore:
    """Return a store whose n1 fails ``calls`` on the key that was written last before ``since``."""
    keys = ["k0"]

    def behave(request: Request) -> Reply:
        used = [step.key for step in steps_of(request.call)]
        if request.now < since:
            keys[:] = keys if request.call.read_only else used[:1]
            return SERVES
        is_hit = request.node == 1 and keys[0] in used and CALLS[calls](request)
        return reply if is_hit and request.now < until else SERVES

    return FakeStore(behave, workload)


@pytest.mark.parametrize(
    ("workload", "calls"),
    covering_sample(product(["register", "set", "counter", "queue", "kafka"], CALLS), quick=True),
)
def test_a_node_that_refuses_one_key_for_good_has_not_recovered(workload: str, calls: str) -> None:
    assert refusing_a_key(workload, calls).result() == SOME_KEYS


def test_a_node_may_also_hang_on_one_key() -> None:
    assert refusing_a_key("register", "reads", reply=HANGS).result() == SOME_KEYS


@pytest.mark.parametrize("calls", CALLS)
def test_a_key_may_come_back_late_at_a_node(calls: str) -> None:
    until = HEALED_AT + RECOVERY_MAX - SECOND
    assert refusing_a_key("register", calls, until=until).result() == "valid"


def test_a_key_that_one_node_has_always_refused_proves_nothing() -> None:
    assert refusing_a_key("register", "reads", since=0).result() == "not serving"


def sharded(copies: int, *, loses_copy: bool = False) -> FakeStore:
    """Return a store that has each key at ``copies`` nodes, and at others after the fault."""

    def behave(request: Request) -> Reply:
        number, is_late = int(request.call.key[1:]), request.now > FAULT_AT
        count = copies - 1 if loses_copy and is_late and number == 1 else copies
        return SERVES if (request.node + number + is_late) % 3 < count else REFUSES

    return FakeStore(behave, "set", options={"rate_hz": 100})


@pytest.mark.parametrize("copies", [1, 2])
def test_shards_may_move(copies: int) -> None:
    assert sharded(copies).result() == "valid"


def test_a_shard_must_keep_its_number_of_nodes() -> None:
    assert sharded(2, loses_copy=True).result() == SOME_KEYS


@pytest.mark.parametrize(("failing_share", "result"), [(0, "valid"), (0.6, "not serving")])
def test_only_the_keys_of_a_shard_show_whether_it_fails_more_often(
    failing_share: float, result: str
) -> None:
    """n2 has most of the keys that are in use before the fault, and none of the later ones."""
    rng = random.Random(1)
    owners: dict[str, int] = {}

    def behave(request: Request) -> Reply:
        is_late = request.now > FAULT_AT
        number = len(owners)
        is_at_n2 = not is_late and number >= 2
        owner = owners.setdefault(request.call.key, 2 if is_at_n2 else number % 2)
        is_unlucky = is_late and owner == 2 and rng.random() < failing_share
        return SERVES if request.node == owner and not is_unlucky else REFUSES

    assert FakeStore(behave, "register", seed=3, options={"rate_hz": 300}).result() == result
