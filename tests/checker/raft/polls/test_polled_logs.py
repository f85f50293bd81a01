"""Which part of a polled log is stable, and which of its gaps are holes."""

from __future__ import annotations

import pytest

from hearsay.checker.raft.polls.polled_logs import holes_in
from hearsay.checker.raft.polls.streaks import incarnations_of
from hearsay.checker.raft.violations import Invariant
from hearsay.histories.cluster.poll import LogPoll
from tests.checker.raft.polls.test_polls import LONG, Polls, committed, led, working

THREE = "1/1 2/1 3/1"


@pytest.mark.parametrize(
    ("logs", "is_hole"),
    [
        pytest.param(["1/1 5/1", "1/1 5/1", "3/1"], False, id="most nodes have the gap"),
        pytest.param(["1/1 5/1", "1/1"], True, id="only half of them"),
        pytest.param(["1/1 5/1", "1/1 5/1", "4/1"], True, id="one has the entry before its end"),
    ],
)
def test_a_gap_is_a_hole_unless_the_indexes_leap_by_nature(
    logs: list[str], *, is_hole: bool
) -> None:
    polls = Polls()
    for node, log in enumerate(logs):
        polls.show(f"n{node}", log=log.split()[0], times=1).show(f"n{node}", log=log, times=1)
    by_node = incarnations_of((poll for poll in polls.polls if isinstance(poll, LogPoll)), [])
    assert holes_in(by_node) == ({(1, 5)} if is_hole else set())


@pytest.mark.parametrize("log", ["2/0 4/1 5/1", "1/1 3/0 5/1"])
def test_stale_entries_before_the_last_hole_contradict_nothing(log: str) -> None:
    polls = committed(f"{THREE} 4/1 5/1").restart("n1").show("n1", log="4/1", times=1).rest("n0")
    polls.show("n1", log=log, commit=5).rest("n1")
    assert Invariant.COMMITTED_AGREE not in polls.broken()
    assert not [warning for warning in polls.warnings() if "one committed log" in warning]


def test_the_entries_before_a_hole_count_again_once_it_is_filled() -> None:
    polls = Polls().show("n0", log="1/1 2/2 3/3").show("n1", log="1/1 3/3", times=1)
    polls.show("n1", log="1/1 2/1 3/3").rest("n0", "n1")
    assert polls.broken().keys() == {Invariant.LOG_MATCHING}


@pytest.mark.parametrize(("added", "is_stable"), [(3, False), (4, True)])
def test_a_log_is_stable_once_it_has_grown_for_four_tenths_of_a_second(
    added: int, *, is_stable: bool
) -> None:
    polls = Polls().show("n0", log=THREE, commit=3)  # The time without growth does not count.
    for count in range(1, added + 1):
        entries = " ".join(f"{index}/1" for index in range(1, 4 + count))
        polls.show("n0", log=entries, commit=3, times=1)
    polls.show("n0", log="1/1 2/1", commit=3, times=LONG)
    assert (Invariant.COMMITTED_KEPT in polls.broken()) == is_stable


@pytest.mark.parametrize("index", [3, 4, 5])
def test_each_entry_of_a_growing_log_is_compared_with_other_logs(index: int) -> None:
    polls = Polls()
    for end in range(1, 12):
        log = " ".join(f"{index}/1" for index in range(1, end + 1))
        polls.show("n0", log=log, commit=end, times=1)
    polls.show("n1", log=f"{index - 1}/0 {index}/1", commit=index, times=LONG)
    assert polls.broken().keys() == {Invariant.LOG_MATCHING, Invariant.COMMITTED_AGREE}


def test_a_node_must_keep_the_longest_log_that_it_has_committed() -> None:
    polls = Polls().grow("n0", 1, 1, "1/1", "2/1", "3/1")
    polls.grow("n0", 1, 3, THREE, "4/1", "5/1", "6/1").show("n0", log="1/1 2/1", commit=3)
    assert polls.rest("n0").broken().keys() == {Invariant.COMMITTED_KEPT}


def test_a_commit_index_says_nothing_about_a_log_that_was_read_before_it() -> None:
    polls = Polls().show("n0", log="1/1 2/1", commit=1, times=1)
    assert polls.show("n0", log="1/1 2/2", commit=2, times=1).warnings() == []


def test_logs_whose_indexes_leap_differ_at_an_entry_that_only_one_of_them_has() -> None:
    short, long = "10/1 30/3", "10/1 20/2 30/3"
    # n1 shows both logs, so that most nodes have each of the gaps.
    polls = Polls().show("n1", log=long, times=1).show("n1", log=short, times=1)
    polls.show("n0", log=short, times=LONG).show("n2", log=long, times=LONG)
    logs = polls.broken()[Invariant.LOG_MATCHING].logs
    assert logs is not None
    assert logs.differs_at == 20


def test_a_shorter_log_without_a_commit_index_may_have_started_over() -> None:
    assert not working().show("n0", log="1/1 2/1", times=LONG).broken()


def test_a_log_at_rest_shows_its_commits_although_it_ends_in_an_older_term() -> None:
    polls = committed("1/1 2/2").show("n1", "follower", 3, log="1/1 2/1", commit=2, times=LONG)
    assert Invariant.COMMITTED_AGREE in polls.broken()


@pytest.mark.parametrize(("newest", "is_broken"), [("4/1", True), ("4/3", False)])
def test_a_commit_may_be_of_the_newest_term_in_the_log_even_if_the_status_lags(
    newest: str, *, is_broken: bool
) -> None:
    polls = Polls().grow("n0", 1, 2, "1/1 2/1", "3/1", newest).show("n1", log="1/1 2/2")
    assert (Invariant.LEADER_COMPLETENESS in polls.broken()) == is_broken


@pytest.mark.parametrize(
    ("log", "next_term", "is_suspect"),
    [("2/1", 2, True), ("3/1", 2, True), ("4/2", 2, False), ("2/1", 3, False)],
)
def test_a_leader_may_compact_its_last_entry_but_not_drop_it_within_its_term(
    log: str, next_term: int, *, is_suspect: bool
) -> None:
    polls = led(2, "2/1 3/2").show("n0", "leader", 2, log=log, times=1)
    warnings = polls.show("n0", "leader", next_term, times=1).warnings()
    assert any("leader append-only" in warning for warning in warnings) == is_suspect
