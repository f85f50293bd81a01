from __future__ import annotations

from hearsay.system_under_test.nodes.user_code.broken_client import (
    FIRST_CALLS,
    BrokenClientDetector,
)


def test_a_client_is_wrong_if_all_its_first_calls_end_by_a_mistake() -> None:
    first = BrokenClientDetector()
    for number in range(FIRST_CALLS):
        assert first.problem() is None
        first.record_end("read", f"TypeError {number}")
    assert first.problem() == (
        f"TypeError 0; the client crashed in each of its first {FIRST_CALLS} calls"
    )


def test_one_other_end_is_enough_to_acquit_it_for_good() -> None:
    first = BrokenClientDetector()
    first.record_end("read", "TypeError")
    first.record_end("read", None)
    for _ in range(2 * FIRST_CALLS):
        first.record_end("read", "TypeError")
    assert first.problem(at_least=1) is None


def test_one_function_can_be_broken_while_others_work() -> None:
    first = BrokenClientDetector()
    first.record_end("write", None)
    for _ in range(FIRST_CALLS):
        assert first.problem(at_least=1) is None
        first.record_end("read", "TypeError")
    assert "calls of 'read'" in str(first.problem())


def test_in_a_short_run_fewer_calls_must_do() -> None:
    first = BrokenClientDetector()
    assert first.problem(at_least=1) is None
    first.record_end("read", "TypeError")
    assert first.problem(at_least=1) is not None


def test_a_client_that_knows_none_of_the_calls_needs_another_workload() -> None:
    first = BrokenClientDetector()
    for _ in range(FIRST_CALLS):
        first.record_end("read", "NotImplementedError: Dequeue(key='x')")
    problem = first.problem()
    assert problem is not None
    assert problem.startswith("the client cannot make the calls of this workload")
