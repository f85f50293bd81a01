"""The rules of ``RecoveryTracker``, each shown with a few calls on three nodes."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

import pytest

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.driver.ending.failure_rates import Attempt, FailureRates
from hearsay.driver.ending.need import FAILURES_KEPT, NEW_KEY_FAILURES_MIN, UNCHANGED_MAX
from hearsay.driver.ending.recovery import (
    CALLS_MIN,
    DIVERSIONS_MAX,
    OTHER_CALLS_MAX,
    SERVING_DIVERSIONS_MAX,
    RecoveryTracker,
)
from hearsay.driver.in_flight import CallInFlight
from hearsay.histories.calls.call import (
    ABORT_KEY,
    Call,
    Code,
    CompareAndSet,
    Dequeue,
    Failed,
    Indeterminate,
    Ok,
    Outcome,
    Read,
    Txn,
    Write,
)
from hearsay.histories.cluster.event import NotRecovered
from tests.hearsay.virtual_run import some_options

READ, WRITE, SWAP = Read("k"), Write("k", 1), CompareAndSet("k", 1, 2)
OTHER_READ, OTHER_WRITE = Read("other"), Write("other", 1)
OK, SWAPPED, NOT_SWAPPED = Ok(), Ok(1), Ok(7)
REFUSED, TIMED_OUT = Failed("no"), Indeterminate("no answer", code=Code.TIMED_OUT)
ALL = (0, 1, 2)


class Story:
    """Calls for a tracker.  Operation number i begins at i milliseconds."""

    def __init__(self, **options: Any) -> None:
        self.tracker = RecoveryTracker(replace(some_options(), **options))
        self.next_op = self.healed_op = 0
        self.deadline = Nanos(1000 * SECOND)

    @property
    def now(self) -> Nanos:
        return Nanos(self.next_op * MS)

    def calls(
        self,
        call: Call,
        outcome: Outcome,
        *,
        at: tuple[int, ...] = ALL,
        times: int = 1,
        contact: int | None = None,
        is_injecting: bool = False,
        is_from_workload: bool = True,
    ) -> None:
        for node in at * times:
            due = Nanos(self.now + SECOND)
            own = node if contact is None else contact
            in_flight = CallInFlight(self.next_op, call, own, due=due, deadline=due)
            self.tracker.record_call(
                in_flight,
                outcome,
                self.now,
                node=node,
                is_injecting=is_injecting,
                is_from_workload=is_from_workload,
            )
            self.next_op += 1

    def heal(self, *, after_fault: bool = True) -> None:
        if after_fault:
            self.tracker.record_fault()
        self.healed_op = self.next_op
        self.tracker.record_healing(self.next_op, protected_keys=())

    def pass_deadline(self) -> None:
        self.deadline = self.now

    def fail_beyond_deadline(self, call: Call, *, at: tuple[int, ...] = ALL) -> None:
        self.calls(call, REFUSED, at=at, times=3)
        self.pass_deadline()
        self.calls(call, REFUSED, at=at)

    def lose(self, node: str) -> None:
        self.tracker.record_death(node, self.next_op)
        self.tracker.record_absent([node], lacks_quorum=False)

    def violation(self) -> NotRecovered | None:
        return self.tracker.violation(self.now, self.deadline)

    def failure(self) -> NotRecovered:
        failure = self.violation()
        assert failure is not None
        return failure

    def unproven_failure(self) -> NotRecovered | None:
        return self.tracker.unproven_failure(self.now, self.deadline)

    def awaits_calls(self, *, only_failing: bool = True, only_kinds: bool = False) -> bool:
        return self.tracker.awaits_calls(
            first_op=self.healed_op,
            next_op=self.next_op,
            only_failing=only_failing,
            only_kinds=only_kinds,
        )


def healed_with_leader(**options: Any) -> Story:
    """Return a story in which only n0 has served writes of "k", and now serves another key."""
    story = Story(**options)
    story.calls(WRITE, OK, at=(0,), times=2)
    story.heal()
    story.calls(OTHER_WRITE, OK, at=(0,))
    return story


# --- who has been asked --------------------------------------------------------------


def test_refusals_of_followers_prove_nothing_until_the_leader_has_been_asked() -> None:
    story = healed_with_leader()
    story.fail_beyond_deadline(WRITE, at=(1, 2))
    assert story.violation() is None
    assert story.tracker.unasked_nodes(WRITE, story.deadline) == [0]
    assert story.unproven_failure() is not None

    story.calls(WRITE, REFUSED, at=(0,))
    assert story.failure().key == "k"


def test_a_node_that_was_asked_only_before_the_deadline_is_asked_again() -> None:
    story = healed_with_leader()
    story.calls(WRITE, REFUSED, at=(0,))
    story.fail_beyond_deadline(WRITE, at=(1, 2))
    assert story.violation() is None


def test_a_kind_of_call_is_tried_at_every_node_too() -> None:
    story = Story()
    story.calls(WRITE, OK, at=(0,), times=2)
    story.heal()
    story.fail_beyond_deadline(WRITE, at=(0, 1))
    assert story.violation() is None


def test_a_node_that_was_removed_need_not_be_asked() -> None:
    story = healed_with_leader()
    story.tracker.record_absent(["n2"], lacks_quorum=False)
    story.fail_beyond_deadline(WRITE, at=(0, 1))
    assert story.failure().key == "k"


def test_a_node_cannot_be_asked_if_its_clients_take_the_calls_to_the_leader() -> None:
    story = healed_with_leader()
    story.calls(WRITE, REFUSED, at=(0,), contact=2, times=DIVERSIONS_MAX)
    story.pass_deadline()
    story.calls(WRITE, REFUSED, at=(0,))
    story.calls(WRITE, REFUSED, at=(0,), contact=1, times=DIVERSIONS_MAX)
    story.calls(WRITE, REFUSED, at=(0,), contact=2, times=DIVERSIONS_MAX - 1)
    assert story.violation() is None

    story.calls(WRITE, REFUSED, at=(0,), contact=2)
    assert story.failure().key == "k"


def test_a_smart_client_gets_many_tries_to_reach_a_node_that_serves_other_keys() -> None:
    story = healed_with_leader()
    story.fail_beyond_deadline(WRITE, at=(1, 2))
    story.calls(WRITE, REFUSED, at=(1,), contact=0, times=SERVING_DIVERSIONS_MAX - 1)
    assert story.violation() is None

    story.calls(WRITE, REFUSED, at=(1,), contact=0)
    assert story.failure().key == "k"


def test_answers_that_change_nothing_do_not_count_as_asking_a_node() -> None:
    story = healed_with_leader()
    story.fail_beyond_deadline(WRITE, at=(1, 2))
    story.calls(SWAP, NOT_SWAPPED, at=(0,), times=SERVING_DIVERSIONS_MAX)
    story.calls(SWAP, NOT_SWAPPED, at=(1,), contact=0, times=SERVING_DIVERSIONS_MAX)
    assert story.violation() is None


def test_the_clients_of_every_node_must_try_since_some_may_reach_another_router() -> None:
    story = healed_with_leader()
    story.pass_deadline()
    story.calls(WRITE, REFUSED, at=(1,), contact=0, times=SERVING_DIVERSIONS_MAX)
    story.calls(WRITE, REFUSED, at=(1,), contact=2, times=DIVERSIONS_MAX)
    assert story.tracker.unasked_nodes(WRITE, story.deadline) == [1]


def test_a_node_that_serves_other_calls_is_asked_first() -> None:
    story = healed_with_leader()
    story.calls(OTHER_READ, OK, at=(2,))
    story.calls(WRITE, REFUSED, at=(1,))
    assert story.tracker.unasked_nodes(WRITE, story.now) == [0, 2, 1]


def test_a_broken_router_is_found_although_the_nodes_behind_it_get_no_calls() -> None:
    story = Story()
    story.calls(WRITE, OK, at=(0, 1), times=2)
    story.heal()
    story.calls(WRITE, OK, at=(0,))
    story.fail_beyond_deadline(WRITE, at=(1,))
    story.calls(WRITE, OK, at=(0,), contact=2, times=DIVERSIONS_MAX)
    assert story.failure().serving == 1


def test_a_router_that_no_client_reaches_is_not_accused_without_a_failure() -> None:
    story = Story()
    story.calls(WRITE, OK, times=2)
    story.heal()
    story.calls(WRITE, REFUSED, at=(1,), times=3)
    story.pass_deadline()
    story.calls(WRITE, OK, at=(0, 2), contact=1, times=DIVERSIONS_MAX)
    assert story.violation() is None


def test_only_calls_for_what_is_failing_are_taken_to_other_nodes() -> None:
    story = healed_with_leader()
    assert story.tracker.unasked_nodes(WRITE, story.now) == []

    story.calls(OTHER_WRITE, REFUSED, at=(1,))
    assert story.tracker.unasked_nodes(OTHER_WRITE, story.now) == []


def test_a_transaction_goes_where_one_of_its_failing_keys_has_not_been_tried() -> None:
    story = Story()
    story.calls(WRITE, OK, at=(0,))
    story.calls(OTHER_WRITE, OK, at=(0,))
    story.heal()
    story.pass_deadline()
    story.calls(WRITE, REFUSED)
    story.calls(OTHER_WRITE, REFUSED, at=(0, 1))
    assert story.tracker.unasked_nodes(Txn("", (WRITE, OTHER_WRITE)), story.deadline) == [2]


@dataclass(frozen=True)
class Lookup(Call):
    key: str
    read_only = True


@pytest.mark.parametrize(("call", "outcome"), [(Lookup("k"), OK), (Dequeue("k"), Ok())])
def test_a_users_read_and_an_empty_dequeue_are_reads_of_their_key(
    call: Call, outcome: Outcome
) -> None:
    story = Story()
    story.calls(call, outcome, at=(0,))
    story.heal()
    story.calls(type(call)("other"), Ok(1), at=(0,))  # type: ignore[call-arg]
    story.calls(call, REFUSED, at=(1,))
    assert story.tracker.unasked_nodes(call, story.deadline) == [0, 1, 2]

    story.calls(call, outcome, at=(0,))
    assert story.tracker.unasked_nodes(call, story.deadline) == []


# --- what counts as service ----------------------------------------------------------


def test_a_transaction_that_is_meant_to_abort_is_not_a_failure() -> None:
    story = Story()
    story.heal()
    story.fail_beyond_deadline(Txn("", (Write(ABORT_KEY, 1),)))
    assert story.violation() is None


def test_answers_that_change_nothing_are_service_only_if_there_are_many_in_a_row() -> None:
    story = healed_with_leader()
    story.calls(SWAP, NOT_SWAPPED, at=(0,), times=UNCHANGED_MAX - 1)
    story.fail_beyond_deadline(SWAP)
    story.calls(SWAP, NOT_SWAPPED, at=(0,), times=UNCHANGED_MAX - 1)
    assert story.failure().key == "k"

    story.calls(SWAP, NOT_SWAPPED, at=(0,))
    assert story.violation() is None


def test_an_answer_that_changes_nothing_does_not_show_that_a_node_accepts_writes() -> None:
    story = Story()
    story.calls(SWAP, REFUSED)
    story.calls(SWAP, NOT_SWAPPED)
    assert story.tracker.lacks_service == {"writes": True}


def test_a_call_that_ends_late_does_not_undo_a_later_success() -> None:
    story = healed_with_leader()
    story.calls(WRITE, OK, at=(0,))
    old = CallInFlight(0, WRITE, 0, due=Nanos(SECOND), deadline=Nanos(SECOND))
    story.tracker.record_call(old, OK, story.now, node=0, is_injecting=False, is_from_workload=True)
    story.fail_beyond_deadline(WRITE)
    assert story.violation() is None


def test_a_key_that_was_written_long_ago_must_be_read_but_need_not_be_changed() -> None:
    story = Story()
    story.calls(WRITE, OK, at=(0,))
    story.calls(OTHER_WRITE, OK, times=OTHER_CALLS_MAX)
    story.heal()
    story.calls(OTHER_READ, OK)
    story.calls(OTHER_WRITE, OK, times=CALLS_MIN)
    assert not story.awaits_calls(only_failing=False)

    story.fail_beyond_deadline(READ)
    assert (story.failure().service, story.failure().key) == ("reads", "k")


def test_a_key_that_is_new_since_the_fault_must_be_changed_unless_a_node_is_dead() -> None:
    story = healed_with_leader()
    story.calls(WRITE, OK, at=(0,))
    story.fail_beyond_deadline(Write("new", 1))
    assert story.failure().key == "new"

    story.lose("n2")
    assert story.violation() is None


def test_a_new_key_that_the_workload_tries_only_a_few_times_is_not_failing() -> None:
    story = healed_with_leader()
    story.calls(Write("new", 1), REFUSED, at=(1,), times=NEW_KEY_FAILURES_MIN - 1)
    assert not story.awaits_calls()

    story.calls(Write("new", 1), REFUSED, at=(1,))
    assert story.awaits_calls()


def test_refusals_of_a_key_before_its_last_success_are_forgotten() -> None:
    story = Story()
    story.calls(WRITE, REFUSED, at=(1, 2))
    story.calls(WRITE, OK, at=(0,))
    story.heal()
    story.calls(OTHER_WRITE, OK, at=(0,))
    assert not story.awaits_calls()


def test_a_transaction_is_meant_to_abort_if_any_of_its_steps_is() -> None:
    story = healed_with_leader()
    story.fail_beyond_deadline(Txn("", (WRITE, Write(ABORT_KEY, 1))))
    assert story.violation() is None


def test_a_key_need_not_be_readable_if_no_write_of_it_succeeded_before_healing() -> None:
    story = Story()
    story.calls(WRITE, REFUSED, at=(0,))
    story.heal()
    story.calls(WRITE, OK, at=(0,))
    story.calls(OTHER_READ, OK, at=(0,))
    story.calls(Read("never written"), REFUSED, times=NEW_KEY_FAILURES_MIN)
    story.fail_beyond_deadline(READ)
    assert story.unproven_failure() is None


def test_a_write_after_healing_does_not_show_that_its_key_can_be_read() -> None:
    story = healed_with_leader()
    story.calls(WRITE, OK, at=(0,))
    story.calls(OTHER_READ, OK, at=(0,))
    story.fail_beyond_deadline(READ)
    assert (story.failure().service, story.failure().key) == ("reads", "k")


@pytest.mark.parametrize("after_fault", [False, True])
def test_a_key_that_never_worked_must_be_writable_only_if_it_is_new_since_a_fault(
    *, after_fault: bool
) -> None:
    story = Story()
    story.heal(after_fault=after_fault)
    story.calls(OTHER_WRITE, OK, at=(0,))
    story.fail_beyond_deadline(WRITE)
    assert story.failure().is_violation if after_fault else story.violation() is None


@pytest.mark.parametrize(
    ("other_calls", "protected_keys", "is_in_use"),
    [(OTHER_CALLS_MAX - 1, [], True), (OTHER_CALLS_MAX, [], False), (OTHER_CALLS_MAX, ["k"], True)],
)
def test_a_key_must_be_writable_if_it_was_used_lately_or_is_protected(
    *, other_calls: int, protected_keys: list[str], is_in_use: bool
) -> None:
    story = Story()
    story.calls(WRITE, OK, at=(0,))
    story.calls(OTHER_WRITE, OK, at=(0,), times=other_calls)
    story.tracker.record_healing(story.next_op, protected_keys)
    story.calls(OTHER_WRITE, OK, at=(0,))
    story.fail_beyond_deadline(WRITE)
    assert (story.violation() is not None) == is_in_use


@pytest.mark.parametrize(("died_later", "is_required"), [([], True), (["n1"], False)])
def test_a_key_must_outlive_dead_nodes_only_if_it_was_served_after_the_last_death(
    *, died_later: list[str], is_required: bool
) -> None:
    story = Story()
    story.calls(WRITE, OK, at=(2,))
    story.lose("n2")
    story.calls(WRITE, OK, at=(0,))
    for node in died_later:
        story.lose(node)
    story.tracker.record_absent(["n2", *died_later], lacks_quorum=False)
    story.heal()
    story.calls(OTHER_WRITE, OK, at=(0,))
    story.fail_beyond_deadline(WRITE)
    assert (story.violation() is not None) == is_required


def test_a_key_that_is_read_after_a_death_must_be_written_too() -> None:
    story = Story()
    story.calls(WRITE, OK, at=(2,))
    story.lose("n2")
    story.heal()
    story.calls(READ, Ok(1), at=(0,))
    story.calls(OTHER_WRITE, OK, at=(0,))
    story.fail_beyond_deadline(WRITE)
    assert story.violation() is not None


def test_a_key_that_was_served_between_two_deaths_may_have_died_with_the_node() -> None:
    story = Story()
    story.lose("n2")
    story.calls(WRITE, OK, at=(2,))
    story.lose("n2")
    story.heal()
    story.calls(OTHER_WRITE, OK, at=(0,))
    story.fail_beyond_deadline(WRITE)
    assert story.violation() is None


def test_a_node_diverts_calls_if_its_clients_take_them_to_another() -> None:
    story = Story()
    story.calls(WRITE, OK)
    story.calls(WRITE, OK, at=(0,), contact=2)
    assert story.tracker.diverting_nodes == {2}


# --- how many nodes must serve -------------------------------------------------------


def required_after(story: Story) -> int:
    """Heal, let every node refuse writes, and return how many should have served them."""
    story.heal()
    story.fail_beyond_deadline(WRITE)
    return story.failure().required


def test_nodes_that_failed_at_first_count_once_they_serve_together() -> None:
    story = Story()
    story.calls(WRITE, REFUSED)
    story.calls(WRITE, OK, times=2)
    assert required_after(story) == 3


def test_leaders_that_took_turns_before_the_first_fault_count_as_one() -> None:
    story = Story()
    for leader, follower in ((0, 1), (1, 0), (0, 1)):
        story.calls(WRITE, REFUSED, at=(follower,))
        story.calls(WRITE, OK, at=(leader,), times=2)
    assert required_after(story) == 1


def test_successes_while_the_first_fault_is_injected_are_part_of_the_baseline() -> None:
    story = Story()
    story.calls(WRITE, OK, is_injecting=True)
    assert required_after(story) == 3


def test_an_old_leader_that_answers_a_swap_without_effect_does_not_count() -> None:
    story = Story()
    story.calls(SWAP, REFUSED, at=(0,))
    story.calls(SWAP, SWAPPED, at=(1, 0))
    story.calls(SWAP, NOT_SWAPPED, at=(1,))
    story.heal()
    story.fail_beyond_deadline(SWAP)
    assert story.failure().required == 1


@pytest.mark.parametrize(
    ("at_first", "rounds", "required"),
    [((0, 1), CALLS_MIN, 3), ((0, 1), 2, 2), ((0,), CALLS_MIN, 1)],
)
def test_a_node_that_joins_several_others_counts_after_a_while(
    at_first: tuple[int, ...], rounds: int, required: int
) -> None:
    story = Story()
    story.calls(WRITE, OK, at=at_first, times=2)
    story.tracker.record_fault()
    story.calls(WRITE, OK, times=rounds)
    assert required_after(story) == required


@pytest.mark.parametrize(("outcome", "is_violation"), [(REFUSED, False), (TIMED_OUT, True)])
def test_a_node_that_another_has_replaced_may_refuse_calls_but_not_ignore_them(
    outcome: Outcome, *, is_violation: bool
) -> None:
    story = Story()
    story.calls(WRITE, OK, at=(0, 1), times=2)
    story.heal()
    story.calls(WRITE, OK, at=(0, 2))
    story.pass_deadline()
    story.calls(WRITE, outcome, at=(1,), times=3)
    assert (story.violation() is not None) == is_violation


@pytest.mark.parametrize(
    ("automatic_failover", "is_dead", "is_required"),
    [(True, True, True), (False, True, False), (False, False, True)],
)
def test_the_only_serving_node_must_be_replaced_unless_it_died_and_there_is_no_failover(
    *, automatic_failover: bool, is_dead: bool, is_required: bool
) -> None:
    story = Story(automatic_failover=automatic_failover)
    story.calls(WRITE, OK, at=(0,))
    story.tracker.record_absent(["n0"], lacks_quorum=False)
    if is_dead:
        story.lose("n0")
    assert story.tracker.expects("write") == is_required


@pytest.mark.parametrize("after_fault", [False, True])
def test_writes_that_never_worked_are_expected_only_after_a_fault(*, after_fault: bool) -> None:
    story = Story()
    story.calls(WRITE, REFUSED)
    story.heal(after_fault=after_fault)
    assert story.tracker.expects("write") == after_fault


@pytest.mark.parametrize(
    ("serving_nodes_min", "absent", "required"),
    [(0, [], 3), (2, [], 2), (0, ["n2"], 2), (2, ["n2"], 1), (1, ["n2"], 1)],
)
def test_fewer_nodes_must_serve_if_the_system_says_so_or_if_some_are_absent(
    serving_nodes_min: int, absent: list[str], required: int
) -> None:
    story = Story(serving_nodes_min=serving_nodes_min)
    story.calls(WRITE, OK)
    story.tracker.record_absent(absent, lacks_quorum=False)
    assert required_after(story) == required


def test_nothing_must_be_served_without_a_quorum() -> None:
    story = healed_with_leader()
    story.tracker.record_absent(["n1", "n2"], lacks_quorum=True)
    assert not story.tracker.expects("write")


def test_a_kind_that_never_worked_is_not_expected_if_another_of_its_class_did() -> None:
    story = healed_with_leader()
    story.calls(SWAP, REFUSED)
    story.calls(READ, REFUSED)
    assert (story.tracker.expects("cas"), story.tracker.expects("read")) == (False, True)


def test_a_failure_while_the_first_fault_is_injected_ends_the_baseline() -> None:
    story = Story()
    story.calls(WRITE, OK)
    story.calls(WRITE, REFUSED, is_injecting=True)
    assert required_after(story) == 3


def test_a_node_that_joins_others_does_not_count_while_calls_keep_failing() -> None:
    story = Story()
    story.calls(WRITE, OK, at=(0, 1), times=2)
    story.tracker.record_fault()
    for _ in range(CALLS_MIN):
        story.calls(WRITE, OK)
        story.calls(READ, REFUSED, at=(0,))
    assert required_after(story) == 2


def test_an_old_leader_may_ignore_calls_if_only_one_node_serves_at_a_time() -> None:
    story = Story()
    story.calls(WRITE, OK, at=(0,), times=2)
    story.heal()
    story.calls(WRITE, OK, at=(1,))
    story.pass_deadline()
    story.calls(WRITE, TIMED_OUT, at=(0, 2), times=3)
    assert story.violation() is None


def test_a_replaced_node_that_has_timed_out_is_forgiven_once_it_refuses_calls() -> None:
    story = Story()
    story.calls(WRITE, OK, at=(0, 1), times=2)
    story.heal()
    story.calls(WRITE, OK, at=(0, 2))
    story.calls(WRITE, TIMED_OUT, at=(1,))
    story.fail_beyond_deadline(WRITE, at=(1,))
    assert story.violation() is None


# --- which calls are awaited ---------------------------------------------------------


def test_only_reads_that_failed_lately_are_lacking() -> None:
    story = Story()
    story.calls(READ, OK)
    story.calls(WRITE, OK)
    story.heal()
    story.calls(READ, REFUSED)
    since = story.now
    story.calls(WRITE, REFUSED)
    assert not story.tracker.have_reads_failed(since)

    story.calls(READ, REFUSED)
    assert story.tracker.have_reads_failed(since, "read")
    assert not story.tracker.have_reads_failed(since, "scan")


def test_a_node_that_has_served_since_healing_may_fail_a_call_again() -> None:
    story = Story()
    story.calls(WRITE, OK)
    story.heal()
    story.calls(WRITE, OK, at=(0,))
    story.calls(WRITE, REFUSED, at=(0,))
    assert not story.awaits_calls()


def test_the_reads_of_a_key_are_awaited_only_if_they_fail_in_the_workload() -> None:
    story = Story()
    story.calls(READ, OK, at=(0,))
    story.calls(READ, REFUSED, at=(0,))
    story.heal()
    story.calls(OTHER_READ, OK, at=(0,))
    assert not story.awaits_calls()

    story.calls(READ, REFUSED, at=(0,))
    assert story.awaits_calls()


def test_a_key_that_keeps_failing_is_awaited_for_longer() -> None:
    story = healed_with_leader()
    story.calls(WRITE, REFUSED, at=(0,))
    story.calls(OTHER_WRITE, OK, at=(0,), times=2 * OTHER_CALLS_MAX)
    assert story.awaits_calls()

    story.calls(OTHER_WRITE, OK, at=(0,), times=OTHER_CALLS_MAX)
    assert not story.awaits_calls()


def test_a_few_calls_are_made_in_any_case_but_not_for_a_node_that_lags() -> None:
    story = Story()
    story.heal()
    assert story.awaits_calls(only_failing=False)
    assert not story.awaits_calls(only_failing=False, only_kinds=True)


@pytest.mark.parametrize(("calls", "is_awaited"), [(CALLS_MIN - 1, True), (CALLS_MIN, False)])
def test_a_healthy_system_gets_just_the_few_calls(*, calls: int, is_awaited: bool) -> None:
    story = Story()
    story.calls(WRITE, OK, at=(0,))
    story.heal()
    story.calls(WRITE, OK, at=(0,), times=calls)
    assert story.awaits_calls(only_failing=False) == is_awaited


def test_a_key_that_has_not_failed_is_awaited_for_a_number_of_calls_after_healing() -> None:
    story = healed_with_leader()
    story.calls(OTHER_WRITE, OK, at=(0,), times=OTHER_CALLS_MAX - 2)
    assert story.awaits_calls(only_failing=False)
    assert not story.awaits_calls(only_failing=True)

    story.calls(OTHER_WRITE, OK, at=(0,))
    assert not story.awaits_calls(only_failing=False)


def test_a_node_that_lags_gets_calls_for_a_failing_kind_but_not_for_a_failing_key() -> None:
    story = healed_with_leader()
    story.calls(WRITE, REFUSED)
    assert not story.awaits_calls(only_kinds=True)

    story.calls(READ, REFUSED)
    assert story.awaits_calls(only_kinds=True)


def unreliable(*, failures_before: int, failures_after: int) -> Story:
    """Return a story in which n0 fails so many of every four writes, before and after a fault."""
    story = Story()
    for failures in (failures_before, failures_after):
        story.calls(OTHER_WRITE, OK, at=(0,))
        for _ in range(15):
            story.calls(OTHER_WRITE, REFUSED, at=(0,), times=failures)
            story.calls(OTHER_WRITE, OK, at=(0,), times=4 - failures)
        if not story.healed_op:
            story.calls(WRITE, OK, at=(0,))
            story.heal()
    return story


def test_a_rate_is_awaited_until_calls_after_the_deadline_show_that_it_has_risen() -> None:
    story = unreliable(failures_before=0, failures_after=2)
    assert story.tracker.awaits_rates(story.deadline)

    story.deadline = Nanos(0)
    assert not story.tracker.awaits_rates(story.deadline)
    rise = story.unproven_failure()
    assert rise is not None
    assert (rise.kind, rise.out_of) == ("write", 60)


def test_the_rate_of_a_kind_that_the_workload_no_longer_makes_is_not_awaited() -> None:
    story = unreliable(failures_before=0, failures_after=2)
    story.calls(READ, OK, at=(0,), times=OTHER_CALLS_MAX)
    assert not story.tracker.awaits_rates(story.deadline)


def test_the_rate_of_a_kind_is_awaited_even_if_its_node_fails_no_more_than_before() -> None:
    story = Story()
    for failing, other in ((READ, WRITE), (WRITE, READ)):
        for _ in range(15):
            story.calls(failing, REFUSED, at=(0,))
            story.calls(failing, OK, at=(0,))
            story.calls(other, OK, at=(0,), times=2)
        if not story.healed_op:
            story.heal()
    assert story.tracker.awaits_rates(story.deadline)


def test_a_rate_is_not_awaited_while_no_call_has_failed() -> None:
    story = unreliable(failures_before=0, failures_after=0)
    story.calls(READ, OK)
    assert not story.tracker.awaits_rates(story.deadline)


# --- the result ----------------------------------------------------------------------


@pytest.mark.parametrize(
    ("usual_failures", "failures", "is_reported"), [(1, 1, False), (1, 3, True), (0, 1, True)]
)
def test_a_last_failure_leaves_the_recovery_unproven_unless_such_failures_are_usual(
    usual_failures: int, failures: int, *, is_reported: bool
) -> None:
    story = unreliable(failures_before=usual_failures, failures_after=usual_failures)
    story.pass_deadline()
    story.calls(WRITE, REFUSED, at=(0,), times=failures)
    assert (story.unproven_failure() is not None) == is_reported


def test_a_key_is_lost_if_it_fails_very_often_at_a_leader_that_fails_many_calls() -> None:
    story = unreliable(failures_before=0, failures_after=2)
    story.fail_beyond_deadline(WRITE)
    assert story.violation() is None

    story.calls(WRITE, REFUSED, at=(0,), times=3 * FAILURES_KEPT)
    assert story.failure().key == "k"


def test_failures_under_a_fault_do_not_show_that_a_key_is_lost() -> None:
    story = Story()
    story.calls(WRITE, OK, at=(0,))
    story.tracker.record_fault()
    story.calls(WRITE, REFUSED, times=3 * FAILURES_KEPT)
    story.heal()
    for outcome in (OK, REFUSED) * 15:
        story.calls(OTHER_WRITE, outcome, at=(0,))
    story.fail_beyond_deadline(WRITE)
    assert story.violation() is None


def test_each_call_counts_once_toward_the_usual_failures() -> None:
    rates = FailureRates()
    for op, has_failed in enumerate([False, True, False]):
        rates.record("write", 0, Attempt(op, Nanos(0), has_failed), is_before=False)
    assert rates.is_chance(failures=200)  # Three calls say little; six would rule this out.


def test_refusals_of_followers_before_the_last_success_are_not_a_series_of_failures() -> None:
    story = Story()
    story.calls(WRITE, REFUSED, at=(1, 2), times=FAILURES_KEPT)
    story.calls(WRITE, OK, at=(0,))
    story.heal()
    assert story.unproven_failure() is None


def test_an_answer_that_is_late_is_a_failure_even_if_it_has_changed_nothing() -> None:
    story = Story()
    story.calls(SWAP, SWAPPED, at=(0,))
    story.heal()
    late = CallInFlight(story.next_op, SWAP, 0, due=story.now, deadline=Nanos(SECOND))
    story.tracker.record_call(
        late, NOT_SWAPPED, story.now, node=0, is_injecting=False, is_from_workload=True
    )
    assert story.awaits_calls()


def test_a_key_that_was_retired_while_it_failed_is_not_reported() -> None:
    story = healed_with_leader()
    story.calls(WRITE, REFUSED, times=FAILURES_KEPT)
    story.calls(OTHER_WRITE, OK, at=(0,))
    assert story.unproven_failure() is None


def test_a_violation_shows_the_failures_since_healing_and_dates_the_first_regression() -> None:
    story = Story()
    story.calls(WRITE, REFUSED, at=(2,))  # n2 is a standby.
    story.calls(WRITE, OK, at=(0, 1))
    broke_at = story.now
    story.tracker.record_fault()
    story.calls(WRITE, REFUSED, times=FAILURES_KEPT)
    story.heal()
    story.fail_beyond_deadline(WRITE)
    assert story.failure().since == broke_at
    assert story.failure().ops == tuple(range(story.healed_op, story.next_op))


def test_a_violation_that_is_named_for_another_need_still_shows_its_proof() -> None:
    story = Story()
    story.calls(READ, OK)
    story.calls(WRITE, OK)
    story.heal()
    story.calls(READ, REFUSED)
    reads = tuple(range(story.healed_op, story.next_op))
    story.fail_beyond_deadline(WRITE)
    assert story.failure().service == "reads"
    assert story.failure().ops == (*reads, *range(story.next_op - 3, story.next_op))


@pytest.mark.parametrize("failures", [FAILURES_KEPT - 1, FAILURES_KEPT])
def test_a_kind_that_ran_out_after_a_long_series_of_failures_leaves_the_recovery_unproven(
    failures: int,
) -> None:
    story = Story()
    story.calls(WRITE, OK, at=(0,))
    story.tracker.record_fault()
    story.calls(WRITE, REFUSED, at=(0,), times=failures)
    story.heal()
    ops = tuple(range(1, 1 + failures))
    series = NotRecovered(time=story.now, service="writes", kind="write", since=Nanos(MS), ops=ops)
    assert story.unproven_failure() == (series if failures == FAILURES_KEPT else None)


@pytest.mark.parametrize(
    ("read_before", "read_after", "kind"),
    [
        pytest.param(ALL, (), "read", id="reads before writes"),
        pytest.param(ALL, (0,), "write", id="what no node serves"),
        pytest.param((), (), "write", id="what once worked"),
    ],
)
def test_a_failure_is_named_for_its_broadest_need(
    read_before: tuple[int, ...], read_after: tuple[int, ...], kind: str
) -> None:
    story = Story()
    story.calls(WRITE, OK)
    story.calls(READ, OK, at=read_before)
    story.heal()
    story.calls(READ, OK, at=read_after)
    story.calls(READ, REFUSED, times=3)
    story.fail_beyond_deadline(WRITE)
    story.calls(READ, REFUSED)
    assert story.failure().kind == kind
    unproven = story.unproven_failure()
    assert unproven is not None
    assert (unproven.kind, unproven.timeout_ns) == (kind, 0)
