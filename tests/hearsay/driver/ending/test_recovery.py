"""A healed system must serve what it served before.

The tests cross what breaks with how it breaks, and with all that Hearsay may have done to it.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from itertools import count, islice, product
from typing import Any

import pytest

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, combine
from hearsay.driver.effects import AwaitCatchUp, Effect
from hearsay.histories.calls.call import (
    Acquire,
    Append,
    Call,
    Code,
    CompareAndSet,
    Dequeue,
    Failed,
    Indeterminate,
    Ok,
    Read,
    Transfer,
    Write,
)
from hearsay.histories.cluster.event import Completed, Interference, InterferenceKind, NotRecovered
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import FOREVER, ProcessId
from hearsay.system_under_test.interface.program_workload import Programs
from hearsay.workloads.base import Workload
from tests.hearsay.driver.fake_store import (
    FAULT_AT,
    HANGS,
    HANGS_UP,
    HEALED_AT,
    RECOVERY_MAX,
    REFUSES,
    SERVES,
    Behaviour,
    FakeStore,
    Reply,
    Request,
)
from tests.interferences import interference
from tests.tiers import covering_sample, full_after

NEVER = "liveness: never recovers: "
Hits = Callable[[Request], bool]


def is_write(request: Request) -> bool:
    return not all(isinstance(step, Read) for step in steps_of(request.call))


def has_odd_key(request: Request) -> bool:
    return any(int(step.key[1:]) % 2 for step in steps_of(request.call))


def swaps(request: Request) -> bool:
    return isinstance(request.call, CompareAndSet)


WHAT: dict[str, tuple[Hits, str]] = {
    "all nodes": (lambda _: True, "reads"),
    "one node": (lambda request: request.node == 1, "some nodes"),
    "two nodes": (lambda request: request.node > 0, "some nodes"),
    "reads": (lambda request: not is_write(request), "reads"),
    "writes": (is_write, "writes"),
    "one kind": (swaps, "writes"),
    "one kind at one node": (lambda request: swaps(request) and request.node == 2, "some nodes"),
    "some keys": (has_odd_key, "some keys"),
    "writes of some keys": (
        lambda request: is_write(request) and has_odd_key(request),
        "some keys",
    ),
    "writes of one key": (
        lambda request: is_write(request) and request.call.key == "k3",
        "some keys",
    ),
}
HOW = {"hangs": HANGS, "refuses": REFUSES, "hangs up": HANGS_UP}
every_breakage = pytest.mark.parametrize(
    ("what", "how"), covering_sample(product(WHAT, HOW), quick=True)
)


def broken(what: str, how: str, since: int = FAULT_AT, until: int = FOREVER) -> Behaviour:
    return lambda request: (
        HOW[how] if since <= request.now < until and WHAT[what][0](request) else SERVES
    )


@every_breakage
def test_what_stays_broken_is_a_violation_unless_hearsay_disturbed_its_calls(
    what: str, how: str
) -> None:
    store = FakeStore(broken(what, how))
    assert store.result() == (violation := NEVER + WHAT[what][1])
    for kind in set(InterferenceKind) - {InterferenceKind.CLIENT, InterferenceKind.FULL_DISK}:
        assert store.result(more=[interference(kind, FAULT_AT, FOREVER)]) == "possible side effect"
        assert store.result(more=[interference(kind, 0, HEALED_AT)]) == violation
    failed = [
        event
        for event in store.journal()
        if type(event) is Completed and type(event.outcome) is not Ok
    ]
    assert store.result(more=[crash_of(event) for event in failed]) == "possible side effect"
    assert (
        store.result(more=[crash_of(event) for event in failed if event.time < HEALED_AT])
        == violation
    )


def crash_of(call: Completed) -> Interference:
    time, kind = call.time, InterferenceKind.CLIENT
    return Interference(time=time, kind=kind, since=time, until=time, description="", op=call.op)


@every_breakage
def test_what_recovers_just_in_time_is_valid(what: str, how: str) -> None:
    until = HEALED_AT + RECOVERY_MAX - SECOND
    assert FakeStore(broken(what, how, until=until)).result() == "valid"


@pytest.mark.full
@every_breakage
def test_the_verdict_depends_neither_on_the_seed_nor_on_when_it_breaks(what: str, how: str) -> None:
    for seed, (since, has_fault) in enumerate([(HEALED_AT, True), (FAULT_AT, False)], start=2):
        store = FakeStore(broken(what, how, since), seed=seed, has_fault=has_fault, concurrency=7)
        assert store.result() == NEVER + WHAT[what][1]


@pytest.mark.parametrize(
    ("workload", "how"),
    covering_sample(product(["append", "wr", "mini", "cas-register"], HOW), quick=True),
)
def test_keys_stay_in_use_until_they_are_changed_again(workload: str, how: str) -> None:
    store = FakeStore(broken("writes of some keys", how), workload)
    # Calls that hang are few, and most transactions on several keys have an odd one.
    assert store.result() in (NEVER + "some keys", NEVER + "writes" if how == "hangs" else "")


@pytest.mark.parametrize("is_for_ever", [False, True])
def test_an_unreliable_system_is_blamed_only_for_a_long_series_of_failures(
    *, is_for_ever: bool
) -> None:
    others, late_swaps = count(), count()

    def behave(request: Request) -> Reply:
        if request.now < HEALED_AT:
            return SERVES
        if not (swaps(request) and request.node == 2):
            return SERVES if next(others) % 7 else REFUSES
        is_late = request.now > HEALED_AT + RECOVERY_MAX
        return SERVES if is_late and not is_for_ever and next(late_swaps) > 1 else HANGS

    assert FakeStore(behave).result() == (NEVER + "some nodes" if is_for_ever else "valid")


def test_nodes_count_even_if_some_of_their_calls_failed_before_the_fault() -> None:
    def behave(request: Request) -> Reply:
        is_hit = request.now < SECOND // 2 or (request.node == 1 and request.now > FAULT_AT)
        return REFUSES if is_hit else SERVES

    assert FakeStore(behave).result() == NEVER + "some nodes"


@pytest.mark.parametrize(
    ("at_first", "later", "breaks_at", "late"),
    [
        (REFUSES, HANGS, FAULT_AT, (2,)),
        (HANGS, HANGS, FAULT_AT, (2,)),
        (HANGS, HANGS, FAULT_AT, (0, 2)),
        (REFUSES, REFUSES, HEALED_AT, (2,)),
        (HANGS, HANGS, HEALED_AT, (2,)),
    ],
)
def test_a_node_that_was_slow_to_start_does_not_stand_in_for_a_broken_one(
    at_first: Reply, later: Reply, breaks_at: int, late: tuple[int, ...]
) -> None:
    def starts_late(request: Request) -> Reply:
        return at_first if request.node in late and request.now < FAULT_AT + 100 * MS else SERVES

    store = FakeStore(
        lambda request: (
            later if request.node == 1 and request.now > breaks_at else starts_late(request)
        )
    )
    assert store.result() == NEVER + "some nodes"
    assert FakeStore(starts_late).result() == "valid"


def test_a_standby_that_ignores_calls_may_change_if_the_system_says_how_many_nodes_serve() -> None:
    def behave(request: Request) -> Reply:
        return HANGS if request.node == (request.now > FAULT_AT) else SERVES

    assert FakeStore(behave, driver_options={"serving_nodes_min": 2}).result() == "valid"


def failing_by_chance(
    what: str, how: str, shares: tuple[float, float], seed: int, until: int = FOREVER
) -> FakeStore:
    """Return a store that fails one share of some calls before the fault, and another after it."""
    rng, fails = random.Random(seed), broken(what, how, 0, until)
    return FakeStore(
        lambda request: fails(request) if rng.random() < shares[request.now > FAULT_AT] else SERVES,
        seed=seed,
        concurrency=10,
        options={"rate_hz": 150},
    )


@pytest.mark.deep
@pytest.mark.parametrize("how", full_after(1, ["refuses", "hangs up", "hangs"]))
@pytest.mark.parametrize(
    ("what", "shares", "until", "is_valid"),
    [
        ("all nodes", (0, 0.5), FOREVER, False),
        ("all nodes", (0.05, 0.5), FOREVER, False),
        ("one node", (0.05, 0.5), FOREVER, False),
        ("one kind", (0.05, 0.6), FOREVER, False),
        ("writes", (0.2, 0.8), FOREVER, False),
        ("all nodes", (0.5, 0.5), FOREVER, True),
        ("one node", (0.5, 0.5), FOREVER, True),
        ("all nodes", (0.5, 0.1), FOREVER, True),
        ("all nodes", (0, 0.5), HEALED_AT + RECOVERY_MAX - SECOND, True),
        ("all nodes", (0, 0.01), FOREVER, True),
    ],
)
def test_a_healed_system_must_not_fail_more_calls_than_before(
    *, what: str, how: str, shares: tuple[float, float], until: int, is_valid: bool
) -> None:
    stores = [failing_by_chance(what, how, shares, seed, until) for seed in range(3)]
    results = [store.result() for store in stores]
    if is_valid and how == "hangs":
        # Time-outs leave room for so few calls that all writes of one key may fail by chance.
        # Nobody knows then whether that key has recovered, but no rate has risen.
        for number, store in enumerate(stores):
            failures = [event for event in store.journal() if type(event) is NotRecovered]
            if (
                results[number] == "not serving"
                and failures
                and all(event.key for event in failures)
            ):
                results[number] = "valid"
    # A lucky start can end the test early, in one to two runs of ten.
    assert results.count("valid") in ((3,) if is_valid else (0, 1))


@pytest.mark.full
@pytest.mark.parametrize("share", [0.02, 0.1, 0.3, 0.5])
def test_chance_does_not_make_a_constant_rate_seem_to_rise(share: float) -> None:
    stores = (
        failing_by_chance("all nodes", "refuses", (share, share), seed) for seed in range(100)
    )
    assert {store.result() for store in stores} == {"valid"}


def test_calls_that_an_unconfirmed_fault_breaks_are_not_taken_for_its_usual_failures() -> None:
    rng = random.Random(1)
    store = FakeStore(
        lambda request: REFUSES if request.now > FAULT_AT and rng.random() < 0.5 else SERVES
    )
    store.run.confirm_after = 300 * MS
    assert store.result() == "not serving"


def test_a_workload_without_reads_does_not_wait_for_their_rate() -> None:
    rng = random.Random(1)
    store = FakeStore(
        lambda request: SERVES if is_write(request) or rng.random() < 0.8 else REFUSES, "insert"
    )
    assert store.result() == "valid"
    assert store.run.now < HEALED_AT + RECOVERY_MAX


@pytest.mark.parametrize("workload", full_after(1, ["phantom", "register", "append", "long-fork"]))
def test_load_that_a_system_sheds_is_no_hang(workload: str) -> None:
    busy_until = 0

    def serves_one_small_call_at_a_time(request: Request) -> Reply:
        nonlocal busy_until
        if request.now < busy_until or (is_write(request) and len(steps_of(request.call)) > 2):
            return REFUSES
        busy_until = request.now + 30 * MS
        return Reply(30 * MS)

    for seed in range(3):
        busy_until = 0
        store = FakeStore(serves_one_small_call_at_a_time, workload, seed, concurrency=10)
        assert store.result() == "valid"


@pytest.mark.parametrize("seed", range(3))
def test_each_test_program_is_a_kind_of_call(seed: int) -> None:
    def behave(request: Request) -> Reply:
        is_hit = request.now > FAULT_AT and request.node == 1 and request.call.key == "writer"
        return HANGS_UP if is_hit else SERVES

    programs = Programs({"writer": ["w"], "reader": ["r"]})
    # At this rate, each node gets only about three calls before the fault.
    assert (
        FakeStore(behave, programs, seed, options={"rate_hz": 5}).result() == NEVER + "some nodes"
    )
    assert FakeStore(lambda _: SERVES, programs).result() == "valid"


def test_trouble_at_one_node_does_not_explain_trouble_at_another() -> None:
    store = FakeStore(broken("two nodes", "refuses"))
    one, other = (
        interference(InterferenceKind.SIDE_EFFECT, 0, FOREVER, node) for node in ("n1", "n2")
    )
    assert store.result(more=[one]) == NEVER + "some nodes"
    assert store.result(more=[one, other]) == "possible side effect"


def test_the_violation_names_the_nodes_the_time_the_fault_and_the_settings() -> None:
    verdict = FakeStore(broken("two nodes", "hangs", since=FAULT_AT + MS)).verdicts("liveness")[
        "liveness"
    ]
    assert isinstance(verdict, Invalid)
    anomaly = verdict.anomalies[0]
    text = " ".join((anomaly.headline, anomaly.explanation, *anomaly.details))
    for part in (
        "n1 and n2 served no 'read' calls in the 12 s",
        "began to fail at 2.0",
        "kill of n0 at 2.001 s",
        "3 nodes must",
        "only 1 did",
        "--timeout",
    ):
        assert part in text


# --- correct systems that are odd ----------------------------------------------------


def led_by(
    leader: Callable[[Nanos], int], others: Reply, *, serve_reads: bool = False
) -> Behaviour:
    return lambda request: (
        SERVES
        if request.node == leader(request.now) or (serve_reads and not is_write(request))
        else others
    )


def with_cold_connections() -> Behaviour:
    calls = Counter[int]()

    def behave(request: Request) -> Reply:
        calls[request.process] += 1
        return (
            Reply(2 * SECOND) if request.now > FAULT_AT and calls[request.process] == 1 else SERVES
        )

    return behave


def with_dead_sockets(until: int) -> Behaviour:
    """Refuse the calls of every client that has made one between the fault and ``until``."""
    dead = set[int]()

    def behave(request: Request) -> Reply:
        if FAULT_AT <= request.now < until:
            dead.add(request.process)
        return REFUSES if request.process in dead else SERVES

    return behave


def reading_only_after_a_change() -> Behaviour:
    changed = list[Request]()

    def behave(request: Request) -> Reply:
        if request.now >= HEALED_AT and is_write(request):
            changed.append(request)
        return SERVES if changed or request.now < FAULT_AT else REFUSES

    return behave


ODD: dict[str, Callable[[], Behaviour]] = {
    "a standby that ignores calls": lambda: lambda request: HANGS if request.node == 2 else SERVES,
    "a leader among nodes that hang": lambda: led_by(lambda now: now > FAULT_AT, HANGS),
    "a leader that moves": lambda: led_by(lambda now: 2 * (now > FAULT_AT), REFUSES),
    "a leader that keeps moving": lambda: led_by(lambda now: now // (SECOND // 2) % 3, REFUSES),
    "replicas for reads": lambda: led_by(lambda now: now > FAULT_AT, REFUSES, serve_reads=True),
    "slow calls": lambda: lambda _: Reply(400 * MS),
    "cold connections": with_cold_connections,
    "dead sockets": lambda: with_dead_sockets(HEALED_AT),
    "sockets that die while it warms up": lambda: with_dead_sockets(HEALED_AT + 3 * SECOND),
    "reads only after a change": reading_only_after_a_change,
    "no compare-and-set": lambda: lambda request: REFUSES if swaps(request) else SERVES,
    "a key that never existed": lambda: (
        lambda request: REFUSES if request.call.key == "k1" else SERVES
    ),
}


@pytest.mark.parametrize(
    ("oddity", "concurrency"), covering_sample(product(ODD, [1, 2, 5]), quick=True)
)
def test_a_correct_system_may_be_odd(oddity: str, concurrency: int) -> None:
    assert FakeStore(ODD[oddity](), seed=concurrency, concurrency=concurrency).result() == "valid"


@pytest.mark.full
@pytest.mark.parametrize("oddity", ODD)
def test_no_seed_makes_a_false_alarm_of_an_odd_system(oddity: str) -> None:
    for seed in range(40):
        store = FakeStore(ODD[oddity](), seed=seed, concurrency=1 + seed % 7)
        assert store.result() == "valid", seed


def test_a_system_that_stays_slower_than_the_time_out_has_not_recovered() -> None:
    slow = FakeStore(lambda request: Reply(SECOND) if request.now > FAULT_AT else SERVES)
    assert slow.result().startswith(NEVER)


@pytest.mark.parametrize(("declared", "result"), [(2, "valid"), (0, NEVER + "some nodes")])
def test_after_a_manual_failover_fewer_nodes_serve_if_the_system_says_so(
    declared: int, result: str
) -> None:
    store = FakeStore(broken("one node", "refuses"), driver_options={"serving_nodes_min": declared})
    assert store.result() == result


@pytest.mark.parametrize(
    ("what", "absent", "result"),
    [
        ("one node", ["n1"], "valid"),
        ("two nodes", ["n1"], NEVER + "some nodes"),
        ("all nodes", ["n1"], NEVER + "reads"),
        ("all nodes", ["n1", "n2"], "valid"),
    ],
)
def test_nodes_that_are_gone_need_not_serve_but_the_others_must(
    what: str, absent: list[str], result: str
) -> None:
    store = FakeStore(broken(what, "hangs"))
    store.run.driver.record_absent(absent, lacks_quorum=len(absent) > 1)
    assert store.result() == result


@pytest.mark.parametrize(("died_at", "is_required"), [(SECOND, True), (FAULT_AT + MS, False)])
def test_a_key_may_be_gone_with_a_dead_node_unless_it_was_served_since(
    died_at: int, *, is_required: bool
) -> None:
    store = FakeStore(broken("some keys", "refuses"))
    driver = store.run.driver

    def die() -> tuple[Effect, ...]:
        driver.record_absent(["n1"], lacks_quorum=False)
        return driver.record_node_death("n1", "exit code 1", (), store.run.now)

    store.run.at(died_at, die)
    assert ("some keys" in store.result()) == is_required


# --- the calls that test recovery ----------------------------------------------------


@pytest.mark.parametrize("workload", ["register", "append", "cas-register"])
def test_a_healthy_run_takes_little_longer_and_all_its_calls_are_checked(workload: str) -> None:
    store = FakeStore(lambda _: Reply(20 * MS), workload, concurrency=6)
    assert store.result(None) == "valid"
    history = pair_events(store.journal())
    assert store.run.times(AwaitCatchUp)[-1] - history.last_reads_until < 2 * SECOND
    early = {op.process for op in history if op.invoked < HEALED_AT}
    late = [op for op in history if op.invoked > history.last_reads_until]
    assert {op.node for op in late} == {"n0", "n1", "n2"}
    assert early.isdisjoint(op.process for op in late)


def test_the_final_reads_do_not_wait_for_followers_that_refuse() -> None:
    history = pair_events(FakeStore(led_by(lambda _: 0, REFUSES), concurrency=10).journal())
    assert history.last_reads_until - history.last_reads_from < 100 * MS


def catching_up_after(writes_needed: int, behaviour: Behaviour) -> FakeStore:
    """Return a store with many keys, whose nodes agree only after some writes since healing."""

    def counting(request: Request) -> Reply:
        if request.now > HEALED_AT and is_write(request):
            made.append(request)
        return behaviour(request)

    made: list[Request] = []
    store = FakeStore(counting, options={"workload_options": {"keys-active": "30"}})
    store.run.is_settled = lambda: len(made) >= writes_needed
    return store


@pytest.mark.parametrize(("writes_needed", "is_valid"), [(0, True), (3, True), (30, False)])
def test_a_node_may_need_a_few_writes_to_catch_up_but_not_many(
    writes_needed: int, *, is_valid: bool
) -> None:
    result = catching_up_after(writes_needed, lambda _: SERVES).result(None)
    assert result == ("valid" if is_valid else "liveness: never settles")


def test_the_keys_are_tested_once_a_few_writes_have_let_the_nodes_catch_up() -> None:
    store = catching_up_after(3, broken("writes of some keys", "refuses"))
    assert store.result() == NEVER + "some keys"


def test_a_wrong_answer_after_the_final_reads_counts_whatever_hearsay_did() -> None:
    def behave(request: Request) -> Reply:
        is_wrong = request.now > HEALED_AT and swaps(request)
        return Reply(MS, Ok(-1)) if is_wrong else SERVES

    kinds = set(InterferenceKind) - {InterferenceKind.PAUSE, InterferenceKind.FULL_DISK}
    excuses = [interference(kind, 0, FOREVER) for kind in kinds]
    assert FakeStore(behave).result("linearizable", excuses).startswith("linearizable: ")


@pytest.mark.parametrize(
    ("workload", "model"), [("mini", "serializable"), ("wr", "read-committed")]
)
def test_no_change_hides_a_loss_from_the_final_reads(workload: str, model: str) -> None:
    store = FakeStore(lambda _: SERVES, workload, options={"consistency_model": model})
    store.run.at(HEALED_AT, store.data.clear)
    verdict = combine(store.verdicts().values())
    assert isinstance(verdict, Invalid)
    assert "acknowledged writes lost" in verdict.loss


class Counted(Workload):
    """Its checker compares the last read with what it has ``sent``, or else with the history."""

    sent = 0

    def __init__(self, calls_max: int | None = None, *, has_notes: bool = False) -> None:
        self._calls_max = calls_max
        self._checkers = [self.has_all_sent if has_notes else has_all_appended]

    def calls(self, rng: random.Random) -> Iterator[Call]:
        del rng
        for self.sent in islice(count(1), self._calls_max):  # noqa: B020  It notes each number.
            yield Append("k", self.sent)

    def final_calls(self) -> list[Call]:
        return [Read("k")]

    @property
    def checkers(self) -> Sequence[Callable[[History], Iterator[Anomaly]]]:
        return self._checkers

    def has_all_sent(self, history: History) -> Iterator[Anomaly]:
        return last_read_has(self.sent, history)


def has_all_appended(history: History) -> Iterator[Anomaly]:
    return last_read_has(sum(isinstance(op.call, Append) for op in history), history)


def last_read_has(count: int, history: History) -> Iterator[Anomaly]:
    if history.ops[-1].outcome != Ok(tuple(range(1, count + 1))):
        yield Anomaly("lost", "the last call is no read of all numbers")


@pytest.mark.parametrize("has_notes", [False, True])
def test_a_users_checker_sees_the_final_calls_last(*, has_notes: bool) -> None:
    store = FakeStore(lambda _: SERVES, Counted(has_notes=has_notes))
    assert store.result(None) == "valid"
    history = pair_events(store.journal())
    assert history.through_final_reads() == history
    assert any(isinstance(op.call, Append) for op in history if op.invoked > HEALED_AT)
    store = FakeStore(lambda _: SERVES, Counted(has_notes=has_notes))
    store.run.at(HEALED_AT, store.data.clear)
    assert store.result(None).endswith("lost")


@pytest.mark.parametrize(
    ("workload", "options", "hits", "symptom"),
    [
        ("queue", {}, lambda call: isinstance(call, Dequeue) and call.key == "k1", "some keys"),
        (
            "bank",
            {},
            lambda call: isinstance(call, Transfer) and "a7" in (call.source, call.target),
            "some keys",
        ),
        ("bank", {}, lambda call: isinstance(call, Transfer) and call.amount > 0, "writes"),
        ("append", {}, lambda call: len({step.key for step in call.micro}) > 1, "reads"),
        (
            "register",
            {"deletes-percent": 50},
            lambda call: call == Write(call.key, None),
            "writes",
        ),
        ("lock", {}, lambda call: isinstance(call, Acquire), "writes"),
    ],
)
def test_each_workload_has_its_own_kinds_and_keys(
    workload: str, options: dict[str, int], hits: Callable[[Any], bool], symptom: str
) -> None:
    def behave(request: Request) -> Reply:
        return (
            Reply(50 * MS, Failed("no"))
            if request.now > FAULT_AT and hits(request.call)
            else SERVES
        )

    assert (
        FakeStore(behave, workload, options={"workload_options": options}).result()
        == NEVER + symptom
    )
    assert (
        FakeStore(lambda _: SERVES, workload, options={"workload_options": options}).result()
        == "valid"
    )


@pytest.mark.deep
@pytest.mark.parametrize(
    ("until", "result"), [(FOREVER, NEVER + "some nodes"), (25 * SECOND, "valid")]
)
def test_after_a_pause_of_hearsay_the_calls_go_on_until_none_is_disturbed(
    until: int, result: str
) -> None:
    def result_of(seed: int) -> str:
        store = FakeStore(broken("one node", "refuses", until=until), seed=seed)
        run = store.run
        run.at(HEALED_AT + RECOVERY_MAX - MS, lambda: run.driver.record_pause(MS, run.now))
        return store.result()

    assert set(map(result_of, range(4))) == {result}


def test_what_never_worked_or_cannot_be_tried_is_inconclusive() -> None:
    assert FakeStore(broken("writes", "refuses", since=0)).result() == "not serving"
    assert FakeStore(broken("writes", "refuses"), Counted(calls_max=120)).result() == "not serving"
    assert FakeStore(lambda _: SERVES, Counted(calls_max=120)).result() == "valid"


def test_a_rare_kind_of_call_that_failed_under_the_fault_is_waited_for() -> None:
    class RarelySwaps(Workload):
        model = "cas-register"

        def calls(self, rng: random.Random) -> Iterator[Call]:
            del rng
            for number in count():
                yield (
                    Write("k", number)
                    if 120 < number < 330
                    else CompareAndSet(f"k{number}", None, 1)
                )

    store = FakeStore(broken("one kind", "refuses", until=HEALED_AT), RarelySwaps())
    assert store.result() == "valid"


def test_a_swap_that_can_never_succeed_again_is_not_demanded() -> None:
    class Claims(Workload):
        model = "cas-register"

        def calls(self, rng: random.Random) -> Iterator[Call]:
            del rng
            return (CompareAndSet("k", None, number) for number in count())

    assert FakeStore(led_by(lambda _: 0, REFUSES), Claims()).result() == "valid"


def test_a_campaigns_burst_disturbs_the_final_reads_but_hides_no_hang() -> None:
    burst = {"overload": True}
    for what, result in (("all nodes", NEVER + "reads"), ("writes", NEVER + "writes")):
        assert FakeStore(broken(what, "hangs"), concurrency=12, options=burst).result() == result

    def accepts_two_clients(request: Request) -> Reply:
        connected.intersection_update(store.run.open)
        if sum(store.run.open[process] == request.node for process in connected) < 2:
            connected.add(request.process)
        return SERVES if request.process in connected else HANGS

    connected = set[ProcessId]()
    store = FakeStore(accepts_two_clients, concurrency=12, options=burst)
    assert store.result() == "valid"


@pytest.mark.parametrize(
    ("since", "until", "result"),
    [(0, SECOND, "error in your code"), (FAULT_AT, HEALED_AT, "valid")],
)
def test_a_client_must_not_keep_crashing_without_a_fault(
    since: int, until: int, result: str
) -> None:
    crash = Reply(MS, Indeterminate("KeyError: 'value'", code=Code.CLIENT_CRASHED))
    store = FakeStore(
        lambda request: crash if since <= request.now < until and request.node == 0 else SERVES
    )
    assert store.result(None) == result
