"""The calls that test recovery are gentle, and take what still fails to every node."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable, Iterator
from itertools import count, pairwise, product

import pytest

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.driver.ending.recovery_calls import RECONNECT_FAILURES
from hearsay.driver.run_state import RETRY_INTERVAL, Phase
from hearsay.histories.calls.call import Call, Read, Write
from hearsay.histories.cluster.event import NotRecovered
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import Calls, Limit, Repeat, once
from hearsay.workloads.generators.combinators import Delay, Reserve
from tests.hearsay.driver.fake_store import (
    FAULT_AT,
    HANGS,
    REFUSES,
    SERVES,
    FakeStore,
    Reply,
    Request,
    Route,
)
from tests.hearsay.driver.short_run import (
    MAIN_ENDS,
    RECOVERY_MAX,
    TIMEOUT,
    calls_in,
    duration_of,
    events_of,
    short_run,
    writes_and_reads,
)
from tests.tiers import covering_sample, full_after

LEADER = 2
HALFWAY, DEADLINE = MAIN_ENDS + RECOVERY_MAX // 2, MAIN_ENDS + RECOVERY_MAX


def leader_of(request: Request) -> int:
    return 1 if request.now < FAULT_AT else LEADER


def roaming() -> Route:
    calls = Counter[ProcessId]()

    def route(request: Request) -> int:
        calls[request.process] += 1
        return (request.node + calls[request.process] - 1) % 3

    return route


def choosing_at_random() -> Route:
    rng = random.Random(1)
    return lambda _: rng.randrange(3)


CLIENTS: dict[str, Callable[[], Route | None]] = {
    "pinned": lambda: None,
    "roaming": roaming,
    "following the leader": lambda: leader_of,
    "smart, choosing at random": choosing_at_random,
    "only at two routers": lambda: lambda request: 1 + request.node % 2,
}
LOSSES: dict[str, tuple[Callable[[Call], bool], str]] = {
    "a key": (lambda call: call.key == "k1", "some keys"),
    "the writes of a key": (lambda call: call.key == "k1" and not call.read_only, "some keys"),
    "a shard": (lambda call: int(call.key[1:]) % 3 == 1, "some keys"),
    "a kind of call": (lambda call: isinstance(call, Write), "writes"),
}


def led_store(
    clients: str, concurrency: int, *, keys: int, seed: int = 1, loss: str = ""
) -> FakeStore:
    """Return a store whose followers refuse all calls.  Its leader suffers the ``loss``."""

    def behave(request: Request) -> Reply:
        if loss and request.now > FAULT_AT and LOSSES[loss][0](request.call):
            return REFUSES
        return SERVES if request.node == leader_of(request) else REFUSES

    options = {"workload_options": {"keys-active": keys}}
    route = CLIENTS[clients]()
    return FakeStore(behave, seed=seed, concurrency=concurrency, options=options, route=route)


@pytest.mark.deep
@pytest.mark.parametrize(("clients", "concurrency"), full_after(3, product(CLIENTS, [2, 3, 10])))
def test_followers_may_refuse_every_call_for_one_of_many_keys(
    clients: str, concurrency: int
) -> None:
    # Hearsay cannot choose the node of a smart client, so it needs more tries for each key.
    keys = 10 if clients.startswith("smart") else 30
    stores = (led_store(clients, concurrency, keys=keys, seed=seed) for seed in range(4))
    assert {store.result() for store in stores} == {"valid"}


@pytest.mark.deep
@pytest.mark.parametrize(
    ("clients", "loss", "concurrency"),
    covering_sample(product(CLIENTS, LOSSES, [2, 3, 10]), quick=True),
)
def test_what_the_leader_has_lost_too_is_a_violation(
    clients: str, loss: str, concurrency: int
) -> None:
    store = led_store(clients, concurrency, keys=5, loss=loss)
    assert store.result() == f"liveness: never recovers: {LOSSES[loss][1]}"


def with_rare_key(period: int) -> Iterator[Call]:
    """Yield writes and reads of "k".  Every ``period``-th call is a write of "rare" instead."""
    for number, call in enumerate(writes_and_reads()):
        yield call if number % period else Write("rare", number)


@pytest.mark.parametrize("concurrency", [1, 3])
@pytest.mark.parametrize("clients", ["pinned", "roaming"])
def test_a_key_is_tried_once_at_every_node_before_it_is_called_lost(
    clients: str, concurrency: int
) -> None:
    asked: list[int] = []

    def behave(request: Request) -> Reply:
        node = request.node if route is None else route(request)
        run.driver.record_route(request.process, node)
        if request.now < MAIN_ENDS or request.call.key != "rare":
            return Reply(10 * MS)
        if request.now > DEADLINE + 2 * MS:
            asked.append(node)
        return REFUSES

    route = CLIENTS[clients]()
    run = short_run(
        behave,
        generator=Calls(with_rare_key(period=9)),
        final_generator=lambda _: once(Read("k")),
        concurrency=concurrency,
    )
    (failure,) = events_of(run.run(), NotRecovered)
    assert (failure.key, failure.timeout_ns) == ("rare", RECOVERY_MAX)
    assert sorted(asked) == [0, 1, 2]


def test_a_worker_that_alone_writes_is_moved_to_the_node_that_has_not_been_asked() -> None:
    def behave(request: Request) -> Reply:
        leader = 0 if request.now < MAIN_ENDS else LEADER
        return Reply(20 * MS) if request.call.read_only or request.node == leader else REFUSES

    writes = Calls(Write("k", value) for value in count())
    run = short_run(behave, generator=Reserve(((1, writes),), Repeat(once(Read("k"))))).run()
    assert events_of(run, NotRecovered) == []


def test_a_worker_that_has_no_call_is_not_waited_for() -> None:
    def behave(request: Request) -> Reply:
        leader = 0 if request.now < MAIN_ENDS else LEADER
        return SERVES if request.call.read_only or request.node == leader else REFUSES

    writes = Calls(Write("k", value) for value in count())
    run = short_run(behave, generator=Reserve(((1, writes),), Calls(()))).run()
    assert events_of(run, NotRecovered) == []


def test_a_node_is_asked_through_the_connection_that_it_has() -> None:
    def behave(request: Request) -> Reply:
        is_hit = request.now > MAIN_ENDS and request.call.key == "rare"
        return REFUSES if is_hit else Reply(10 * MS)

    calls = Calls(with_rare_key(period=31))
    run = short_run(behave, generator=calls, final_generator=lambda _: once(Read("k"))).run()
    assert len({call.process for call in calls_in(run, Phase.RECOVERING)}) == 3


def test_calls_slow_down_after_a_while_and_speed_up_after_the_deadline() -> None:
    def behave(request: Request) -> Reply:
        is_hit = request.now > MAIN_ENDS and request.call.key == "rare"
        return REFUSES if is_hit else SERVES

    calls = Calls(with_rare_key(period=21))
    run = short_run(behave, generator=calls, final_generator=lambda _: once(Read("k"))).run()
    times = [call.time for call in calls_in(run, Phase.RECOVERING)]
    assert len([time for time in times if DEADLINE - SECOND < time < DEADLINE]) < 40
    assert times[-1] < DEADLINE + 3 * RETRY_INTERVAL


def test_a_node_that_never_answers_holds_up_no_other_node() -> None:
    def behave(request: Request) -> Reply:
        if request.node == 0:
            return HANGS
        return REFUSES if request.now > MAIN_ENDS and not request.call.read_only else SERVES

    run = short_run(behave).run()
    late = [call.time for call in calls_in(run, Phase.RECOVERING) if call.time > HALFWAY + SECOND]
    assert max(after - before for before, after in pairwise(late)) < TIMEOUT


def test_a_call_that_is_late_holds_up_no_other_node() -> None:
    def behave(request: Request) -> Reply:
        if request.now < MAIN_ENDS or request.call.read_only:
            return Reply(20 * MS)
        return Reply(900 * MS) if request.node == 0 and request.now > HALFWAY else REFUSES

    run = short_run(behave).run()
    late = [call.time for call in calls_in(run, Phase.RECOVERING) if call.time > HALFWAY]
    assert max(after - before for before, after in pairwise(late)) <= TIMEOUT + RETRY_INTERVAL


def test_a_workload_that_runs_out_of_calls_ends_the_test_at_once() -> None:
    run = short_run(generator=Limit(5, Calls(writes_and_reads()))).run()
    assert duration_of(run, Phase.RECOVERING) < MS


def test_a_workload_may_pause_between_its_calls() -> None:
    slow = Delay(Nanos(50 * MS), Calls(writes_and_reads()))
    run = short_run(generator=slow).run()
    assert len(calls_in(run, Phase.RECOVERING)) >= 20


def test_a_lone_worker_soon_finds_the_new_leader() -> None:
    def behave(request: Request) -> Reply:
        leader = 0 if request.now < MAIN_ENDS else LEADER
        return SERVES if request.node == leader else REFUSES

    assert short_run(behave, concurrency=1).run().now < MAIN_ENDS + SECOND


def test_the_nodes_take_turns_only_in_the_second_half_of_the_time() -> None:
    first, second, third, *_ = calls_in(short_run().run(), Phase.RECOVERING)
    assert first.time == second.time == third.time


def test_a_node_that_refuses_is_asked_at_intervals_and_once_gets_a_new_client() -> None:
    def behave(request: Request) -> Reply:
        is_hit = request.node == 0 and run.driver.phase is Phase.RECOVERING
        return REFUSES if is_hit and request.now < HALFWAY else Reply(100 * MS)

    run = short_run(behave)
    calls = [call for call in calls_in(run.run(), Phase.RECOVERING) if call.process % 3 == 0]
    refused = [call for call in calls if call.time < HALFWAY]
    pauses = {after.time - before.time for before, after in pairwise(refused)}
    assert pauses == {MS + RETRY_INTERVAL}
    by_process = Counter(call.process for call in refused)
    assert list(by_process.values()) == [RECONNECT_FAILURES, len(refused) - RECONNECT_FAILURES]
