"""A write and a read that missed it replace a long proof, but only if they prove something."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.base.units import SECOND, Nanos
from hearsay.checker.losses.lost_writes import with_losses
from hearsay.checker.losses.missed_writes import accesses_of, lost_addition, with_short_proof
from hearsay.checker.verdicts.anomaly_times import with_anomaly_times
from hearsay.checker.verdicts.proofs import Operations
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.histories.calls.call import Value
from hearsay.histories.history import History
from hearsay.histories.initial_state import with_initial_state
from tests.checker.scenes import calls

UNCLEAR = Anomaly("unclear", "it names no operations")
STALE = calls("add s 1 @1, read s -> [] @2, read s -> [1] @3, read s -> [1] @4")


def proof_of(history: History) -> tuple[int, ...]:
    """Return the operations that replace an unclear proof, if final reads begin at 10 s."""
    run = replace(history, last_reads_from=Nanos(10 * SECOND))
    verdict = with_losses(Invalid((UNCLEAR,)), run, forbids_stale_reads=True)
    assert isinstance(verdict, Invalid)
    return verdict.anomalies[0].evidence


@pytest.mark.parametrize(
    ("text", "proof"),
    [
        ("write x 1 @1, read x -> 9 @2, read x -> nil @3", (0, 2)),
        ("write x 1 @1, write x 2 @2, write x 1: failed @3, read x -> 1 @4", (0, 1, 3)),
        ("write x 1 @1, cas x 1 -> 2: swapped @2, read x -> 1 @3", (0, 1, 2)),
        ("write x 1 @1, write x 2 @2, cas x 5 -> 6: saw 1 @3", (0, 1, 2)),
        ("add s 1 @1, add t 1 @2, read t -> [] @3, read s -> [] @4", (1, 2)),
    ],
)
def test_the_first_answer_that_missed_a_write_is_the_proof(
    text: str, proof: tuple[int, ...]
) -> None:
    assert proof_of(calls(text)) == proof


@pytest.mark.parametrize(
    "text",
    [
        "write x 1 @1, write x nil @2, read x -> nil @3",
        "txn { read x; write x 1 } -> 1 @1, read x -> 1 @2",
        "add s 1 @1, remove s 1 -> true @2, read s -> [] @3",
        "append x 1 @1, write x nil @2, read x -> nil @3",
        "add s 1 @1, add s nil @2",
        'append x "a" @1, append x "b" @2, read x -> "ab" @3',
        "increment c 1 @1, increment c 1 @2, read c -> 1 @10",  # Either of them may be lost.
    ],
)
def test_no_write_is_named_unless_it_was_certainly_missed(text: str) -> None:
    assert proof_of(calls(text)) == ()


@pytest.mark.parametrize("answer", ["7", "nil"])
def test_both_nil_and_the_initial_value_are_older_than_any_write(answer: str) -> None:
    history = calls(f"write x 1 @1, read x -> {answer} @2")
    assert proof_of(with_initial_state(history, {"x": 7}, {"read", "write"})) == (0, 1)


@pytest.mark.parametrize(
    ("text", "proof"),
    [
        ("add s 1 @1, read s -> [1] @2, read s -> [] @3, read s -> [] @10", (0, 2)),
        ("add s 1 @1, read s -> [] @2, add s 2 @3, read s -> [2] @10", (0, 1)),
        ("add s 1 @1, add s 2 @2, read s -> [2] @3, read s -> [1] @4, read s -> [1] @10", (1, 3)),
        # In the others, only the final read shows that the miss lasts.
        ("write x 1 @1, read x -> nil @2, read x -> 1 @3, read x -> nil @10", (0, 3)),
        ("write x 1 @1, write x 2 @2, read x -> 1 @3, read x -> nil @10", (0, 3)),
        ("add s 1 @1, remove t 1 -> false @2, read s -> [] @10", (0, 2)),
    ],
)
def test_a_loss_is_proved_by_the_first_read_from_which_on_it_lasts(
    text: str, proof: tuple[int, ...]
) -> None:
    assert proof_of(calls(text)) == proof


@pytest.mark.parametrize(
    ("headline", "is_replaced"),
    [
        (Anomaly("nonlinearizable", "", symptom="stale-read", evidence=(0, 1, 2, 3)), True),
        (Anomaly("nonlinearizable", "", evidence=(0, 1, 2)), False),
        (Anomaly("nonlinearizable", "", proof=Operations((1,), given="other answers")), True),
        (Anomaly("other", "", proof=Operations((1,), given="other answers")), False),
    ],
)
def test_a_stale_read_replaces_only_a_proof_that_is_long_or_hides_answers(
    headline: Anomaly, *, is_replaced: bool
) -> None:
    verdict = Invalid((headline,))

    first = with_short_proof(verdict, STALE, (), in_real_time=True).anomalies[0]
    assert first.evidence == ((0, 1) if is_replaced else headline.evidence)
    assert (first.kind, first.symptom) == (headline.kind, headline.symptom)

    # A read that is allowed to be stale proves nothing.
    assert with_short_proof(verdict, STALE, (), in_real_time=False) == verdict


def test_a_proof_is_sorted_before_an_earlier_headline_but_shown_at_its_own_time() -> None:
    verdict = Invalid((replace(UNCLEAR, at=SECOND),))
    dated = with_anomaly_times(with_short_proof(verdict, STALE, (), in_real_time=True), STALE)
    assert isinstance(dated, Invalid)
    assert [anomaly.at for anomaly in dated.anomalies] == [STALE.op(1).completed, SECOND]
    assert STALE.op(1).completed > SECOND


@pytest.mark.parametrize(
    ("call", "read", "written"),
    [
        ("cas x 1 -> 2: swapped", [1], [2]),
        ("cas x 1 -> 2: saw 3", [3], []),
        ("cas x 1 -> 2: mismatch", [], []),
        ("cas x 1 -> 2: unknown", [], [2]),
        ("cas x 1 -> 2: failed", [], []),
    ],
)
def test_a_compare_and_set_reads_what_it_reports_and_writes_if_it_may_have_swapped(
    call: str, read: list[Value], written: list[Value]
) -> None:
    accesses = list(accesses_of(calls(f"{call} @1").op(0)))
    assert [access.value for access in accesses if not access.is_write] == read
    assert [access.value for access in accesses if access.is_write] == written


@pytest.mark.parametrize(
    ("later", "is_lost"),
    [("n1: read s -> []", True), ("n0: read s -> []", False), ("n1: add s 2", False)],
)
def test_an_addition_was_lost_between_nodes_only_if_another_node_read_the_set(
    later: str, *, is_lost: bool
) -> None:
    history = calls(f"n0: add s 1 @1, {later} @2")
    lost = lost_addition(history, Anomaly("lost-element", "", evidence=(0, 1)))
    assert (lost is not None) == is_lost
