"""Each level follows its definition, whatever is unknown: an outcome, or the order of writes."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.checker.interface.base import Budget, Deadline
from hearsay.checker.transactions.check import check
from hearsay.checker.transactions.consistency_models import IMPLIES
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.calls.call import Value
from hearsay.histories.history import InitialState
from hearsay.histories.text.notation_parser import parse_history

FUZZY = "write x 1 } / write x 2 } / read x; read x } -> 1 | 2"
UNREAD = "read y; append x 1 } -> nil / read x; append x 2; append y 3 } -> nil"
SKEW = "read x; write y 1 } -> nil / write x 1; read y } -> nil"
OWN_MISSED = "write x 1 } / write x 2; read x } -> 1"
UNKNOWN = "}: unknown (lost)"
CROSSED = (
    f"append x 1; append y 1 {UNKNOWN} / append x 2; append y 2 }} / "
    "read x; read y } -> [1, 2] | [2, 1]"
)


def checked(
    txns: str,
    model: str,
    *,
    is_session: bool = False,
    initial: Value = None,
    budget: Budget | None = None,
) -> Verdict:
    """Check transactions, separated by slashes, that run at once or as one session."""
    lines = []
    for at, txn in enumerate(txns.split(" / ")):
        process, began = (0, 10 * at) if is_session else (at, 0)
        lines.append(f"{process}: txn {{ {txn} [{began}, {'?' if UNKNOWN in txn else began + 9}]")
    history = parse_history("\n".join(lines))
    if initial is not None:
        history = replace(history, initial=InitialState({"x": initial}))
    workload = "append" if "append" in txns else "wr"
    return check(history, workload=workload, models=[model], budget=budget)


@pytest.mark.parametrize(
    ("txns", "broken", "kept"),
    [
        (FUZZY, "repeatable-read", "cursor-stability"),
        (FUZZY, "consistent-view", "monotonic-atomic-view"),
        (UNREAD, "consistent-view", "cursor-stability"),
        (UNREAD, "update-atomic", "prefix"),
        (UNREAD, "parallel-snapshot-isolation", "causal-cerone"),
        (
            "append x 1; append y 1 } / read x; read y } -> [1] | nil",
            "monotonic-view",
            "cursor-stability",
        ),
        (SKEW, "view-serializable", "snapshot-isolation"),
        (OWN_MISSED, "repeatable-read", "consistent-view"),
        (OWN_MISSED, "view-serializable", "read-committed"),
        (OWN_MISSED, "read-your-writes", "monotonic-reads"),
        ("append x 1; read x } -> nil", "read-your-writes", "cursor-stability"),
        ("append x 1; read x } -> [1] / append x 1; read x } -> [1]", "repeatable-read", "PL-1"),
        (
            "write x 1 } / write x 2 } / read x; read x; read x } -> 1 | 2 | 1",
            "monotonic-atomic-view",
            "cursor-stability",
        ),
        (
            "write x 1 } / write x 2 } / read x; read x; write x 3 } -> 1 | 2",
            "cursor-stability",
            "monotonic-atomic-view",
        ),
        (CROSSED, "read-committed", "strong-read-uncommitted"),
    ],
)
def test_a_history_breaks_one_level_and_keeps_another(txns: str, broken: str, kept: str) -> None:
    assert isinstance(checked(txns, broken), Invalid)
    assert isinstance(checked(txns, kept), Valid)


def test_each_order_of_two_unread_appends_is_refuted() -> None:
    verdict = checked(UNREAD, "consistent-view")
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].details[2:4] == (
        "If T1 wrote before T2: T2 missed what T1 wrote to x and T2 came after what T1 wrote to x",
        "If T2 wrote before T1: T1 missed what T2 wrote to y and T1 came after what T2 wrote to x",
    )


def test_an_order_of_writes_that_differs_from_that_of_the_answers_is_found() -> None:
    txns = f"{UNREAD.replace('read y; append x 1 } -> nil', 'append x 1 }')} / "
    txns += "append p 1 } / append q 1 } / read p; read q } -> [1] | nil / "
    txns += "read p; read q } -> nil | [1]"
    assert isinstance(checked(txns, "consistent-view"), Valid)


@pytest.mark.parametrize("seen", ["[1, 3, 2]", "[1, 3]"])
def test_a_cycle_of_writes_counts_if_it_needs_no_unknown_outcome(seen: str) -> None:
    txns = f"append x 1; append y 1 }} / append x 2; append y 2 }} / append x 3 {UNKNOWN} / "
    assert isinstance(checked(f"{txns}read x; read y }} -> {seen} | [2, 1]", "PL-1"), Invalid)


def test_a_fuzzy_read_misses_no_own_write() -> None:
    assert not isinstance(checked(FUZZY, "read-your-writes"), Invalid)


@pytest.mark.parametrize(
    ("txns", "model"),
    [
        ("write x 1 } / read x } -> 0", "read-your-writes"),
        ("write x 1 } / read x } -> 0", "causal"),
        ("write x 1 } / read x } -> 0", "strong-session-snapshot-isolation"),
        ("write x 1 } / read x } -> 1 / read x } -> 0", "monotonic-reads"),
        ("write x 1 } / read x; write x 2 } -> 1 / read x } -> 1", "read-your-writes"),
    ],
)
def test_a_session_never_goes_back_to_an_older_value(txns: str, model: str) -> None:
    assert isinstance(checked(txns, model, is_session=True, initial=0), Invalid)
    assert isinstance(checked(txns, model, initial=0), Valid)


def test_the_initial_value_may_be_written_again() -> None:
    txns = "read x; write x 1 } -> 0 / write x 0 } / read x } -> 0"
    assert isinstance(checked(txns, "strict-serializable", is_session=True, initial=0), Valid)


@pytest.mark.deep
@pytest.mark.parametrize(
    ("txns", "initial"),
    [("write x 1 } / read x } -> nil", 0), ("append x 1 } / read x } -> [1, 7]", (7,))],
)
def test_no_read_comes_before_the_initial_state(txns: str, initial: Value) -> None:
    for model in IMPLIES:
        assert isinstance(checked(txns, model, initial=initial), Invalid), model


@pytest.mark.parametrize("model", ["serializable", "consistent-view"])
def test_the_verdict_stands_if_there_is_no_time_to_shrink_the_evidence(model: str) -> None:
    def no_time() -> Deadline:
        return lambda: True

    txns = "write x 1; write y 1 } / write x 2; write y 2 } / read x; read y } -> 1 | 2"
    txns += " / write z 1 }"
    for budget, shown in ((Budget(), 3), (Budget(on_violation=no_time), 4)):
        verdict = checked(txns, model, budget=budget)
        assert isinstance(verdict, Invalid)
        assert len(verdict.anomalies[0].evidence) == shown
    assert isinstance(checked(txns, model, budget=Budget(deadline=no_time())), Inconclusive)
