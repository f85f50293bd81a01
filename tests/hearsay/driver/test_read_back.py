"""What was written shortly before a fault is read before it is overwritten."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

import pytest

from hearsay.base.units import MS, Nanos
from hearsay.base.user_errors import UserCodeFailed
from hearsay.driver.driver import Driver
from hearsay.driver.faults.fault_queue import FaultTime
from hearsay.driver.read_back import RECENT_WRITES, WAIT_MAX_NS, ReadBack
from hearsay.driver.run_state import Phase
from hearsay.histories.calls.call import (
    Append,
    Call,
    Dequeue,
    Failed,
    Indeterminate,
    Ok,
    Read,
    Txn,
    Write,
)
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import Calls, Invoke, Repeat, once
from tests.hearsay.driver.fake_store import SERVES, Reply, Request
from tests.hearsay.driver.short_run import calls_in, short_run
from tests.hearsay.virtual_run import Run, answer, final_reads, some_options

P0, P1 = ProcessId(0), ProcessId(1)
NOW, UNKNOWN = Nanos(0), Indeterminate("no answer")


@dataclass(frozen=True)
class ListAll(Call):
    read_only = True


@dataclass(frozen=True)
class Reset(Call):
    read_only = False


def after_writes(
    *keys: str, final: Sequence[Call] = (), has_own_checkers: bool = False
) -> ReadBack:
    """Return the state after a read, and an acknowledged write of each of ``keys``."""
    read_back = ReadBack(lambda: final, has_own_checkers=has_own_checkers)
    read_back.record_call(0, Read("any"), Ok(None))
    for op, key in enumerate(keys, start=1):
        read_back.record_call(op, Write(key, op), Ok())
    return read_back


def reads_after_undo(read_back: ReadBack) -> list[Call]:
    """Undo a fault of a system with one node, and return all that is read back there."""
    read_back.record_undo(node_count=1)
    reads = []
    while invoked := list(read_back.take_reads({0: P0})):
        reads.append(invoked[0].call)
        read_back.record_read(P0, Ok(None))
    return reads


def test_a_fault_spares_the_keys_of_the_last_writes_and_of_one_that_was_on_its_way() -> None:
    read_back = after_writes("a", "b", "c")
    read_back.record_injection(next_op=10)
    assert list(read_back.protected_keys) == ["c", "b"]

    read_back.record_call(9, Write("on its way", 1), Ok())
    read_back.record_call(8, Write("older", 1), Ok())
    read_back.record_call(10, Write("later", 1), Ok())
    assert list(read_back.protected_keys) == ["on its way", "c", "b"]


def test_a_write_that_failed_is_not_the_newest() -> None:
    read_back = after_writes("a")
    read_back.record_call(5, Write("refused", 1), Failed("no"))
    read_back.record_injection(next_op=10)
    assert read_back.protected_keys == ("a",)


def test_the_latest_acknowledged_writes_and_the_first_interrupted_ones_are_read() -> None:
    read_back = after_writes(*(f"ok{number}" for number in range(RECENT_WRITES + 1)))
    for number in range(RECENT_WRITES + 1):
        read_back.record_call(100 + number, Write(f"unknown{number}", 1), UNKNOWN)
    keys = {read.key for read in reads_after_undo(read_back)}
    assert len(keys) == 2 * RECENT_WRITES
    assert "ok0" not in keys
    assert {"ok1", "unknown0"} <= keys


def test_only_a_kind_of_read_that_the_system_has_answered_is_made() -> None:
    read_back = ReadBack(tuple, has_own_checkers=False)
    read_back.record_call(0, Read("a"), Failed("not supported"))
    read_back.record_call(1, Write("a", 1), Ok())
    read_back.record_call(2, Write("a", 2), Ok())
    assert reads_after_undo(read_back) == []


def test_an_unknown_transaction_is_read_as_a_whole() -> None:
    read_back = after_writes()
    read_back.record_call(1, Txn("", (Read("a"),)), Ok(None))
    read_back.record_call(2, Txn("", (Write("a", 1), Write("b", 1))), UNKNOWN)
    read_back.record_call(3, Txn("", (Write("c", 1),)), UNKNOWN)
    read_back.record_call(4, Txn("group", (Write("d", 1), Write("e", 1))), UNKNOWN)
    assert read_back.joint_reads() == [Txn("", (Read("a"), Read("b")))]


def test_the_final_calls_that_only_read_a_changed_key_are_used() -> None:
    final: list[Call] = [Read("a"), Read("untouched"), Dequeue("a"), ListAll()]
    assert reads_after_undo(after_writes("a", final=final)) == [Read("a"), ListAll()]
    assert reads_after_undo(after_writes(final=final)) == []


def test_a_users_checker_sees_no_final_call_early_unless_the_workload_makes_such_calls() -> None:
    read_back = after_writes("a", final=[ListAll()], has_own_checkers=True)
    assert reads_after_undo(read_back) == [Read("a")]

    read_back.record_call(9, ListAll(), Ok(()))
    assert reads_after_undo(read_back) == [ListAll()]


def test_a_group_of_keys_goes_by_its_own_name() -> None:
    whole = Txn("g", (Read("g.0"), Read("g.1")))
    read_back = after_writes(final=[whole])
    read_back.record_call(1, Txn("g", (Write("g.0", 1),)), Ok())
    read_back.record_injection(next_op=2)
    assert read_back.protected_keys == ("g",)
    assert reads_after_undo(read_back) == [whole]


def test_a_transaction_without_a_group_goes_by_the_keys_of_its_steps() -> None:
    read_a, read_b = Txn("", (Read("a"),)), Txn("", (Read("b"),))
    read_back = after_writes(final=[read_a, read_b])
    read_back.record_call(1, Txn("", (Write("a", 1),)), Ok())
    assert reads_after_undo(read_back) == [read_a]


def test_a_workload_is_not_asked_for_its_final_calls_before_it_has_changed_anything() -> None:
    read_back = ReadBack(lambda: pytest.fail("it was asked"), has_own_checkers=False)
    assert reads_after_undo(read_back) == []


def test_the_other_nodes_are_still_read_after_one_has_answered() -> None:
    read_back = after_writes("a")
    read_back.record_undo(node_count=2)
    list(read_back.take_reads({0: P0}))
    read_back.record_read(P0, Ok(1))
    assert read_back.has_work


def test_each_node_gets_one_read_at_a_time_and_none_after_it_has_failed_one() -> None:
    read_back = after_writes("a", "b")
    read_back.record_undo(node_count=3)
    free = {0: P0, 1: P1}
    assert list(read_back.take_reads(free)) == [Invoke(P0, Read("b")), Invoke(P1, Read("b"))]

    read_back.record_read(P0, Failed("not the leader"))
    read_back.record_read(P1, Ok(2))
    assert list(read_back.take_reads(free)) == [Invoke(P1, Read("a"))]


@pytest.mark.parametrize(
    ("call", "waits"),
    [
        (Write("a", 9), True),
        (Txn("", (Write("a", 9),)), True),
        (Reset(), True),
        (Write("other", 9), False),
        (Read("a"), False),
        (Append("a", 9), False),
    ],
)
def test_only_a_call_that_could_hide_a_loss_waits(call: Call, *, waits: bool) -> None:
    read_back = after_writes("a")
    read_back.record_injection(next_op=10)
    assert (read_back.hold_back(call, {0: P0}, NOW) is not None) == waits


def test_a_call_waits_until_its_key_is_read_but_not_for_long() -> None:
    read_back = after_writes("a", "b")
    read_back.record_injection(next_op=10)
    assert read_back.hold_back(Write("a", 9), {0: P0}, NOW) == WAIT_MAX_NS
    assert list(read_back.take_reads({0: P0})) == [Invoke(P0, Read("a"))]
    assert read_back.hold_back(Write("a", 9), {}, Nanos(WAIT_MAX_NS)) is None

    # The next call waits for the same read, and does not make it a second time.
    assert read_back.hold_back(Write("a", 10), {0: P1}, Nanos(WAIT_MAX_NS)) is not None
    read_back.record_read(P0, Ok(1))
    assert list(read_back.take_reads({0: P1})) == []
    assert read_back.hold_back(Write("a", 10), {0: P0}, Nanos(WAIT_MAX_NS)) is None
    assert read_back.hold_back(Write("a", 11), {0: P0}, Nanos(WAIT_MAX_NS)) is None
    assert read_back.hold_back(Write("b", 10), {0: P0}, Nanos(WAIT_MAX_NS)) is not None


# --- in a run ------------------------------------------------------------------------

FAULT = FaultTime(Nanos(300 * MS), Nanos(300 * MS))
UNDONE_AT = 600 * MS


def run_with_fault(calls: Sequence[Call], read_back: ReadBack | None, reply: Reply = SERVES) -> Run:
    """Prepare a run whose reads get ``reply`` from the fault until the end of the main phase."""

    def behave(request: Request) -> Reply:
        is_hit = request.call.read_only and FAULT.at < request.now < 1000 * MS
        return reply if is_hit else SERVES

    return short_run(
        behave,
        generator=Calls(calls),
        final_generator=lambda _: once(Read("final")),
        faults=[FAULT],
        read_back=read_back,
    )


def stock() -> ReadBack:
    return ReadBack(tuple, has_own_checkers=False)


def test_a_write_waits_for_a_read_as_soon_as_a_fault_begins_or_begins_to_end() -> None:
    run = run_with_fault([Read("k"), *(Write("k", value) for value in range(100))], stock())
    run.confirm_after = 150 * MS
    calls = calls_in(run.run(), Phase.MAIN)
    for since in (FAULT.at + run.confirm_after, UNDONE_AT):
        assert next(call.call for call in calls if call.time >= since) == Read("k")


@pytest.mark.parametrize(("read_back", "reads"), [(stock, 3), (lambda: None, 0)])
def test_every_node_is_read_after_a_fault_unless_the_run_is_a_script(
    read_back: Callable[[], ReadBack | None], reads: int
) -> None:
    calls: list[Call] = [Read("x"), Write("k", 1), *[Read("x")] * 100]
    run = run_with_fault(calls, read_back()).run()
    assert [call.call for call in calls_in(run, Phase.MAIN)].count(Read("k")) == reads


def test_reads_that_are_left_over_from_the_main_phase_do_not_mix_with_the_final_reads() -> None:
    writes = [Write(f"k{number}", 1) for number in range(5)]
    calls: list[Call] = [Read("x"), *writes, *[Read("x")] * 100]
    run = run_with_fault(calls, stock(), Reply(190 * MS)).run()
    assert [call.call for call in calls_in(run, Phase.FINAL)] == [Read("final")]


def test_an_error_in_a_users_final_calls_ends_the_run() -> None:
    error = UserCodeFailed("final_calls raised KeyError")

    def final_calls() -> list[Call]:
        raise error

    read_back = ReadBack(final_calls, has_own_checkers=False)
    run = run_with_fault([Write("k", value) for value in range(100)], read_back).run()
    assert run.driver.user_error is error
    assert run.finished().abort_reason == str(error)
    assert run.invoked[-1].time <= FAULT.at + MS


def test_a_final_call_that_changes_a_key_does_not_wait_for_a_read_back() -> None:
    read_back = after_writes("k")
    final = once(Dequeue("k"))
    run = short_run(generator=Calls(()), final_generator=lambda _: final, read_back=read_back)
    run.at(MS, lambda: read_back.record_injection(next_op=10))
    assert {call.call for call in run.run().invoked} == {Dequeue("k")}


def test_no_call_is_made_after_the_final_calls_have_raised() -> None:
    undo_at = 400 * MS

    def final_calls() -> list[Call]:
        if run.now >= undo_at:
            raise UserCodeFailed("final_calls raised")
        return []

    # The calls take 100 ms, so all clients are free just when the fault is undone.
    faults = [FaultTime(Nanos(100 * MS), Nanos(300 * MS))]
    read_back = ReadBack(final_calls, has_own_checkers=False)
    driver = Driver(some_options(), Repeat(once(Write("k", 1))), final_reads, faults, read_back)
    run = Run(driver, lambda _, call, __: [(100 * MS, answer(call))])

    assert max(event.time for event in run.run().invoked) < undo_at
