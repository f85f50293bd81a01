"""A log with an entry twice, out of order or left out breaks log matching."""

from __future__ import annotations

import pytest

from hearsay.checker.raft.polls.polls import SuspectedViolations
from hearsay.checker.raft.violations import Invariant
from hearsay.histories.cluster.event import Note
from hearsay.histories.cluster.poll import DisorderedLogPoll, LogEntry
from hearsay.report.log_diff import log_diff_lines
from tests.checker.raft.polls.test_polls import Polls
from tests.checker.raft.reports import describe

WHOLE = "1/1 2/1 3/1 4/1 5/1"


def disordered(*indexes: int) -> Polls:
    polls = Polls().show("n0", log=WHOLE)
    entries = tuple(LogEntry(index, 1, f"{index}/1") for index in indexes)
    now = polls.now
    polls.polls.append(
        DisorderedLogPoll(
            node="n1", incarnation=1, requested=now, answered=now, entries=entries, problem="that"
        )
    )
    return polls


@pytest.mark.parametrize(
    ("indexes", "differs_at", "shown"), [((1, 2, 2, 4), 3, 2), ((2, 1, 3), 1, 2), ((1, 4, 3), 2, 4)]
)
def test_a_disordered_log_is_shown_beside_a_good_one(
    indexes: tuple[int, ...], differs_at: int, shown: int
) -> None:
    anomaly = disordered(*indexes).broken()[Invariant.LOG_MATCHING]
    assert anomaly.nodes == ("n1",)
    assert anomaly.logs is not None
    assert anomaly.logs.differs_at == differs_at
    (marked,) = (line for line in log_diff_lines(anomaly.logs) if "first difference" in line)
    assert f"entry {shown}:" in marked


def test_a_disordered_log_is_compared_with_the_log_that_has_most_of_its_entries() -> None:
    polls = disordered(2, 3, 3).show("n2", log="1/1 2/1")
    assert list(describe(polls.verdict())) == [
        "n1 had that in its log",
        "    blames n1; n0 at 0.100 s: had the entries 2 3 in a row"
        " | n1 at 0.800 s: had the entries 2 3 3 in a row",
        "    n0: [2/1 3/1 4/1 5/1] and n1: [2/1 3/1 4/1] differ at 4",
    ]


def test_a_disordered_log_is_reported_even_if_no_other_has_its_entries() -> None:
    assert list(describe(disordered(8, 8).verdict())) == [
        "n1 had that in its log",
        "    blames n1; n1 at 0.800 s: had the entries 8 8 in a row",
    ]


def test_the_first_gap_that_nothing_explains_is_reported() -> None:
    polls = Polls().show("n0", log="1/1 5/1 6/1 7/1 8/1 9/1 10/1", times=2)
    polls.show("n1", log="1/1 5/1 6/1 9/1", times=1).show("n1", log="1/1 5/1 6/1", times=1)
    polls.show("n2", log="1/1 3/1 5/1 6/1 8/1 9/1", times=2)
    assert list(describe(polls.verdict()))[:2] == [
        "n0 and n2 both had an entry 8, but n2 lacked entry 7 before it",
        "    blames n2; n0 at 0.200 s: had the entries 6 7 8 in a row"
        " | n2 at 0.600 s: had the entries 6 8 in a row",
    ]


def test_the_nodes_are_not_blamed_once_the_method_is() -> None:
    polls = disordered(2, 1)
    polls.events.append(Note(time=polls.now, text="the end"))
    assert polls.broken()
    polls.events.append(Note(time=polls.now, text="log() is wrong", topic="user-error"))
    assert not polls.broken()


@pytest.mark.parametrize(
    ("leader", "follower", "is_broken"),
    [
        pytest.param([WHOLE] * 2, ["1/1 2/1 4/1"] * 2, True, id="it stays until the end"),
        pytest.param([WHOLE] * 3, ["1/1 4/1", "1/1 4/1 5/1", "5/1"], True, id="the log grows"),
        pytest.param([WHOLE, WHOLE, "5/1"], ["1/1 4/1"] * 3, True, id="a later compaction"),
        pytest.param([WHOLE, "4/1 5/1"], ["1/1 4/1"] * 2, False, id="a snapshot"),
        pytest.param([WHOLE] * 3, ["1/1 4/1", "1/1 4/1", "1/1"], False, id="a stalled batch"),
        pytest.param([WHOLE] * 4, ["1/1 4/1", "1/1", *["1/1 4/1"] * 2], True, id="it comes back"),
        pytest.param([WHOLE] * 3, [WHOLE, *["1/1 4/1 5/1"] * 2], True, id="it once had them"),
        pytest.param([WHOLE] * 3, [WHOLE, "1/1 4/1 5/1", "4/1 5/1"], False, id="torn compaction"),
        pytest.param([WHOLE] * 3, [WHOLE, *["4/1 5/1"] * 2], False, id="a compacted prefix"),
        pytest.param([WHOLE] * 3, ["1/1 4/1", "1/1 2/1 3/1", "1/1 2/1 3/1"], False, id="filled"),
        pytest.param(["1/1 2/1 3/1"] * 2, ["1/1 4/1"] * 2, False, id="no other log has its end"),
        pytest.param([WHOLE] * 2, ["1/1 2/1 5/2"] * 2, False, id="its end is of another term"),
        pytest.param(["", WHOLE, WHOLE], ["1/1 4/1"] * 3, True, id="an empty log is not compacted"),
        pytest.param(["1/1 4/1"] * 2, ["1/1 4/1"] * 2, False, id="indexes that leap"),
        pytest.param(
            ["1/1 2/1 3/1", "1/1 2/1 3/1 4/2", "1/1 4/2"],
            ["1/1 4/2"] * 3,
            False,
            id="the other log was read during its rollback",
        ),
        pytest.param(
            ["1/1 2/2 3/2"] * 3,
            ["1/1 2/1", *["1/1 3/2"] * 2],
            True,
            id="it once had that index on a dead branch",
        ),
    ],
)
def test_a_gap_is_a_violation_unless_something_explains_it(
    leader: list[str], follower: list[str], is_broken: bool
) -> None:
    polls = Polls()
    for leader_log, follower_log in zip(leader, follower, strict=True):
        polls.show("n0", log=leader_log, times=1).show("n1", log=follower_log, times=1)
    assert (Invariant.LOG_MATCHING in polls.broken()) == is_broken


def test_a_single_node_is_compared_with_its_own_earlier_log() -> None:
    polls = Polls().show("n0", log=WHOLE, times=2)
    assert not polls.broken()
    anomaly = polls.show("n0", log="1/1 2/1 4/1 5/1", times=2).broken()[Invariant.LOG_MATCHING]
    assert "n0 had entry 3 before its entry 4" in anomaly.explanation


def test_a_gap_in_the_last_poll_calls_for_one_more() -> None:
    suspected, doubts = SuspectedViolations(), []
    for indexes in ((1, 2, 3), (1, 3), (1, 3)):
        suspected.record_log("n0", [LogEntry(index, 1, "") for index in indexes])
        doubts.append(suspected.exist())
    assert doubts == [False, True, False]


def test_the_warning_about_digests_says_how_to_make_them_a_proof() -> None:
    polls = Polls().apply("n0", "ab", times=1).apply("n1", "xb", times=1)
    (warning,) = polls.warnings()
    assert "atomic=True" in warning
    assert Invariant.DETERMINISM in polls.atomic().broken()
