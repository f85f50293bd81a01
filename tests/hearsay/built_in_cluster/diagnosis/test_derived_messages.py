"""Tests of how a report infers the messages between nodes from their traces."""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.analysis.diagnosis import messages
from hearsay.analysis.diagnosis.messages import CLIENTS, Arrow, nearest_messages
from hearsay.built_in_cluster.adapter.client_log import Attempt
from hearsay.built_in_cluster.diagnosis.messages import infer_arrows, infer_messages
from hearsay.histories.calls.call import Indeterminate, Ok, Write
from hearsay.histories.cluster.trace import (
    Answered,
    Appended,
    Committed,
    NodeEvent,
    RoleChanged,
    SourceChosen,
    VoteSent,
)
from hearsay.histories.history import History
from tests.ops import op_of


def history(*, answered: bool = True) -> History:
    return History.of(
        [op_of(0, 3, Write("x", 1), Ok() if answered else Indeterminate("timed out"), (100, 190))]
    )


def traces() -> dict[str, Sequence[NodeEvent]]:
    """Return traces in which n0 is elected with n1's vote and appends an entry that n1 pulls."""
    return {
        "n0": [
            RoleChanged(at=10, role="candidate", term=1),
            VoteSent(at=11, term=1, candidate="n0"),
            RoleChanged(at=30, role="leader", term=1),
            Appended(at=110, index=1, term=1, digest=7),
            Committed(at=150, index=1, term=1, leader_term=1),
            Answered(at=160, index=1, term=1, client="p3", sequence=1),
        ],
        "n1": [
            VoteSent(at=20, term=1, candidate="n0"),
            SourceChosen(at=40, source="n0"),
            Appended(at=130, index=1, term=1, digest=7),
            Committed(at=170, index=1, term=1, leader_term=None),
        ],
    }


def arrows_of(kind: str, arrows: Sequence[Arrow]) -> list[tuple[str, str, int, int | None]]:
    return [(a.source, a.target, a.departed, a.arrived) for a in arrows if a.kind == kind]


def test_votes_entries_commit_points_and_answers_are_reported() -> None:
    arrows = list(infer_arrows(traces(), history(), {("p3", 1): 0}, {}))
    assert arrows_of("vote", arrows) == [("n0", "n1", 10, 20), ("n1", "n0", 20, 30)]
    assert arrows_of("entries", arrows) == [("n0", "n1", 110, 130)]
    assert arrows_of("commit", arrows) == [("n0", "n1", 150, 170)]
    assert arrows_of("client", arrows) == [(CLIENTS, "n0", 100, 110), ("n0", CLIENTS, 160, 190)]


def test_an_answer_that_the_client_never_got_does_not_arrive() -> None:
    arrows = list(infer_arrows(traces(), history(answered=False), {("p3", 1): 0}, {}))
    assert arrows_of("client", arrows)[1] == ("n0", CLIENTS, 160, None)


def test_client_log_is_shown_with_what_the_node_recorded() -> None:
    attempts = {
        0: [
            Attempt(client="p3", node="n1", departed=100, returned=104, answer="does not lead"),
            Attempt(client="p3", node="n0", departed=105, returned=190, answer="answered"),
            Attempt(client="p3", node="n2", departed=191, answer="cannot be reached"),
        ]
    }
    arrows = list(infer_arrows(traces(), history(), {("p3", 1): 0}, attempts))
    assert arrows_of("client", arrows) == [
        (CLIENTS, "n1", 100, 102),
        ("n1", CLIENTS, 102, 104),
        (CLIENTS, "n0", 105, 110),
        ("n0", CLIENTS, 160, 190),
        (CLIENTS, "n2", 191, None),
    ]


def test_a_vote_for_who_never_led_is_not_known_to_have_arrived() -> None:
    events = traces()
    lost = {"n0": events["n0"][:2], "n1": events["n1"][:1]}
    assert arrows_of("vote", list(infer_arrows(lost, history(), {}, {}))) == [
        ("n0", "n1", 10, 20),
        ("n1", "n0", 20, None),
    ]


def test_without_a_source_nobody_is_claimed_to_have_sent_an_entry() -> None:
    events = traces()
    events["n1"] = [event for event in events["n1"] if not isinstance(event, SourceChosen)]
    assert arrows_of("entries", list(infer_arrows(events, history(), {}, {}))) == []


def test_an_old_entry_left_its_source_when_that_was_asked() -> None:
    late: dict[str, Sequence[NodeEvent]] = {
        "n0": [Appended(at=5, index=1, term=1, digest=0)],
        "n1": [SourceChosen(at=50, source="n0"), Appended(at=60, index=1, term=1, digest=0)],
    }
    assert arrows_of("entries", list(infer_arrows(late, history(), {}, {}))) == [
        ("n0", "n1", 50, 60)
    ]


def test_entries_of_one_instant_are_one_arrow() -> None:
    batch: dict[str, Sequence[NodeEvent]] = {
        "n0": [Appended(at=5, index=index, term=1, digest=0) for index in (1, 2, 3)],
        "n1": [
            SourceChosen(at=1, source="n0"),
            *(Appended(at=9, index=index, term=1, digest=0) for index in (1, 2)),
            Appended(at=12, index=3, term=1, digest=0),
        ],
    }
    arrows = infer_arrows(batch, history(), {}, {})
    assert [(arrow.arrived, arrow.text) for arrow in arrows] == [
        (9, "entries 1 to 2 of term 1"),
        (12, "entry 3 of term 1"),
    ]


def test_of_too_many_arrows_those_near_a_moment_are_kept() -> None:
    many = [
        Arrow(departed=at, arrived=at, source="n0", target="n1", kind="vote", text="")
        for at in range(2 * messages.ARROWS_MAX)
    ]
    kept = nearest_messages(many, [messages.ARROWS_MAX], "All.")
    assert len(kept.arrows) == messages.ARROWS_MAX
    assert abs(kept.arrows[0].departed - messages.ARROWS_MAX // 2) <= 1
    assert (
        kept.remark == "All. Shows 12,000 of 24,000 messages: those sent nearest to a violation "
        "(or to a fault, if there is no violation)."
    )


def test_no_traces_no_messages() -> None:
    assert infer_messages({}, history(), {}, {}, [5]) == messages.NO_MESSAGES
