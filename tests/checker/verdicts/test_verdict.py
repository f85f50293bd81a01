"""Tests of making and combining verdicts; a check that observed nothing is never valid."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import (
    SHOWN_MAX,
    Anomaly,
    Inconclusive,
    Invalid,
    Observations,
    Valid,
    combine,
    conclude,
    is_user_error,
    with_guarantee,
    with_left_out,
    with_loss,
    with_more_evidence,
)
from hearsay.histories.text.notation_parser import parse_history

READS = Observations(used=3, what="reads", left_out=(("reads of nil", 2),))
NOTHING = Observations(used=0, what="reads", left_out=(("reads of nil", 2),))
LOST = Anomaly(kind="lost", source="here", evidence=(1,), explanation="it is gone")


def test_a_valid_verdict_cannot_rest_on_nothing() -> None:
    with pytest.raises(AssertionError):
        Valid(NOTHING)


def test_observations_decide_between_valid_and_unknown() -> None:
    assert conclude((), READS, "1 key") == Valid(
        READS, "3 reads; 1 key; left out: reads of nil (2)"
    )
    assert conclude((), NOTHING, "1 key") == Inconclusive(
        Cause.NOTHING_TO_CHECK,
        "there were no reads (left out: reads of nil (2); 1 key)",
    )


def test_anomaly_is_invalid_even_where_nothing_was_observed() -> None:
    assert conclude([LOST], NOTHING) == Invalid((LOST,), "left out: reads of nil (2)")


def test_many_anomalies_of_a_kind_are_counted() -> None:
    losses = tuple(replace(LOST, explanation=str(number)) for number in range(SHOWN_MAX + 5))
    verdict = conclude(losses, Observations(used=1, what="reads"))
    assert verdict == Invalid(losses[:SHOWN_MAX], f"{SHOWN_MAX + 5} lost", more=5)
    both = Invalid(losses[:SHOWN_MAX] * 2, f"{SHOWN_MAX + 5} lost; {SHOWN_MAX + 5} lost", 10)
    assert combine([verdict, verdict]) == both


def test_combined_verdicts_add_up_their_observations() -> None:
    other = Observations(used=4, what="node events", left_out=(("reads of nil", 1),))
    assert combine([Valid(READS, "a"), Valid(other, "b"), Valid(READS)]) == Valid(
        Observations(used=10, what="reads, node events", left_out=(("reads of nil", 2),)), "a"
    )


def test_combined_anomalies_are_in_the_order_in_which_they_became_visible() -> None:
    def anomaly(
        name: str, at: int | None, *evidence: int, since: int | None = None, nodes: str = ""
    ) -> Anomaly:
        return Anomaly(
            kind=name,
            source="s",
            evidence=evidence,
            explanation="e",
            at=at,
            since=since,
            nodes=tuple(nodes.split()),
        )

    clients = Invalid((anomaly("read", 7, 1), anomaly("untimed", None, 2)))
    nodes = Invalid(
        (
            anomaly("disagreement", 7, since=3, nodes="n0 n1"),
            anomaly("effect", 7, since=5, nodes="n1"),
            anomaly("cause", 7, since=4, nodes="n1"),
        )
    )
    whole = combine([clients, nodes, Invalid((anomaly("early", 3, 0),))])
    assert isinstance(whole, Invalid)
    assert [anomaly.kind for anomaly in whole.anomalies] == [
        "early",
        "cause",
        "effect",
        "disagreement",
        "read",
        "untimed",
    ]


def test_an_anomaly_without_a_beginning_begins_when_it_is_seen() -> None:
    sudden, gradual = replace(LOST, at=7), replace(LOST, at=7, since=6)
    assert combine([Invalid((sudden, gradual))]) == Invalid((gradual, sudden))


def test_a_repeated_anomaly_is_counted_but_shown_once() -> None:
    verdict = conclude([LOST] * 3, READS)
    assert isinstance(verdict, Invalid)
    assert (verdict.anomalies, verdict.more) == ((LOST,), 2)


def test_operations_become_evidence_and_anything_else_is_refused() -> None:
    (op,) = parse_history("0: read x -> 1 [0, 1]").ops
    assert with_more_evidence(LOST, [op]) == replace(LOST, evidence=(0, 1))
    with pytest.raises(TypeError, match="not a list of the history's operations"):
        Anomaly("k", "", ops=[op, 1])  # type: ignore[list-item]


def test_the_anomalies_that_were_complete_first_are_kept() -> None:
    early = [replace(LOST, evidence=(n,)) for n in range(1, SHOWN_MAX + 1)]
    verdict = conclude(
        [replace(LOST, evidence=(0, 99)), *early], Observations(used=1, what="reads")
    )
    assert verdict == Invalid(tuple(early), f"{SHOWN_MAX + 1} lost", more=1)
    assert conclude(early, Observations(used=1, what="reads")) == Invalid(tuple(early))


@pytest.mark.parametrize(
    ("worse", "milder"),
    [
        (Cause.CHECKER_CRASHED, Cause.TIME_LIMIT),
        (Cause.SIDE_EFFECT, Cause.TIME_LIMIT),
        (Cause.TIME_LIMIT, Cause.BACKLOG),
        (Cause.BACKLOG, Cause.NOTHING_TO_CHECK),
        (Cause.NOTHING_TO_CHECK, Cause.NO_EFFECT),
    ],
)
def test_the_worst_reason_to_be_inconclusive_beats_the_others_and_validity(
    worse: Cause, milder: Cause
) -> None:
    assert combine([Valid(READS), Inconclusive(milder), Inconclusive(worse)]) == Inconclusive(worse)


def test_a_run_without_any_verdict_does_not_pass() -> None:
    assert combine([]) == Inconclusive(Cause.NOTHING_TO_CHECK, "no checker ran")


def test_a_combined_violation_keeps_the_first_loss_and_what_was_undecided() -> None:
    late = Inconclusive(Cause.TIME_LIMIT)
    verdict = combine([Invalid((LOST,), loss="1 lost", undecided=late), Invalid((LOST,))])
    assert isinstance(verdict, Invalid)
    assert (verdict.loss, verdict.undecided) == ("1 lost", late)


@pytest.mark.parametrize(
    ("observed", "guarantee", "holds"),
    [
        (
            Observations(used=3, what="reads of x", noun="read"),
            "none is {lost}",
            "none is lost (3 reads checked)",
        ),
        (READS, "none is {lost}", "none is found lost (3 reads checked)"),
        (Observations(used=3, what="data"), "all is well", "all is well (3 data checked)"),
        (READS, "", ""),
    ],
)
def test_a_guarantee_says_how_much_was_checked(
    observed: Observations, guarantee: str, holds: str
) -> None:
    assert with_guarantee(Valid(observed), guarantee) == Valid(observed, holds=holds)
    assert with_guarantee(Invalid((LOST,)), guarantee) == Invalid((LOST,))


def test_only_a_violation_counts_losses() -> None:
    invalid = Invalid((LOST,))
    assert with_loss(invalid, 1, 2, "sales") == replace(
        invalid, loss="1 of 2 acknowledged sales lost"
    )
    assert with_loss(invalid, 0, 2, "sales") == invalid
    assert with_loss(Valid(READS), 1, 2, "sales") == Valid(READS)


def test_every_verdict_tells_what_was_left_out() -> None:
    left_out, note = (("scans", 2),), "a; left out: scans (2)"
    observed = replace(READS, left_out=(*READS.left_out, *left_out))
    assert with_left_out(Valid(READS, "a"), left_out) == Valid(observed, note)
    assert with_left_out(Invalid((LOST,), "a"), left_out) == Invalid((LOST,), note)
    assert with_left_out(Inconclusive("a"), left_out) == Inconclusive(note)
    assert with_left_out(Valid(READS), (("scans", 0),)) == Valid(READS)


def test_only_its_cause_makes_a_verdict_the_users_error() -> None:
    verdicts = (Inconclusive(Cause.USER_ERROR), Inconclusive(Cause.TIME_LIMIT), Invalid((LOST,)))
    assert [is_user_error(verdict) for verdict in verdicts] == [True, False, False]
