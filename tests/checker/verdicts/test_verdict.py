"""Tests of making and combining verdicts; a check that observed nothing is never valid."""

from __future__ import annotations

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
)

READS = Observations(used=3, what="reads", left_out=(("reads of nil", 2),))
NOTHING = Observations(used=0, what="reads", left_out=(("reads of nil", 2),))
LOST = Anomaly(kind="lost", source="here", evidence=(1,), explanation="it is gone")


def test_a_valid_verdict_cannot_rest_on_nothing() -> None:
    with pytest.raises(AssertionError):
        Valid(NOTHING)


def test_observations_decide_between_valid_and_unknown() -> None:
    assert conclude((), READS, "1 key") == Valid(READS, "3 reads; 1 key; left out: 2 reads of nil")
    assert conclude((), NOTHING, "1 key") == Inconclusive(
        Cause.NOTHING_TO_CHECK,
        "there were no reads (left out: 2 reads of nil; 1 key)",
    )


def test_anomaly_is_invalid_even_where_nothing_was_observed() -> None:
    assert conclude([LOST], NOTHING) == Invalid((LOST,), "left out: 2 reads of nil")


def test_many_anomalies_of_a_kind_are_counted() -> None:
    verdict = conclude([LOST] * (SHOWN_MAX + 5), Observations(used=1, what="reads"))
    assert verdict == Invalid((LOST,) * SHOWN_MAX, f"{SHOWN_MAX + 5} lost", more=5)
    both = Invalid((LOST,) * (2 * SHOWN_MAX), f"{SHOWN_MAX + 5} lost; {SHOWN_MAX + 5} lost", 10)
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
    assert [each.kind for each in whole.anomalies] == [
        "early",
        "cause",
        "effect",
        "disagreement",
        "read",
        "untimed",
    ]
