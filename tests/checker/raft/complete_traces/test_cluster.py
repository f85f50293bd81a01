"""What the complete traces of several nodes show about commits."""

from __future__ import annotations

import pytest

from tests.checker.raft.reports import describe_logs
from tests.checker.raft.scripts import (
    cluster,
    explanations,
    found,
    healthy,
    kinds,
    new_leader,
    replicate,
    run_check,
    settle,
)


def test_two_leaders_must_not_commit_different_entries() -> None:
    n0, n1, n2 = cluster()
    for term, leader in enumerate((n0, n1), 1):
        new_leader(leader, n2, term)
        leader.commit_to(1, leads=True)
    assert describe_logs(found(run_check(n0, n1, n2), "one committed log").logs) == (
        "n0, committed: [1/1] and n1, committed: [1/2] differ at 1"
    )


def test_an_answer_needs_the_commit_of_some_leader() -> None:
    n0, n1, n2 = healthy()
    n0.append(1)
    n0.commit_to(4)
    n0.apply()
    n0.answer(4)
    assert explanations(n0, n1, n2) == [
        "n0 believed that entry 4 of term 1 was committed, but no leader ever committed it",
        "n0 acknowledged entry 4 of term 1, but no leader ever committed it",
    ]


def test_a_truncation_is_judged_by_the_earliest_commit_of_the_entry() -> None:
    n0, n1, n2 = healthy()
    n0.append(1)
    replicate(n0, n1, n2)
    n0.commit_to(4, leads=True)
    new_leader(n1, n2, 2)
    n2.truncate(4)
    settle(n1, n2)
    assert explanations(n2, n1, n0) == [
        "n2 truncated entry 4 of term 1, which n0 committed as leader of term 1"
    ]


def test_of_two_truncations_the_one_from_a_later_log_is_judged() -> None:
    n0, n1, n2, n3, n4 = cluster(5)
    n0.lead(1, n1, n2)
    n0.append(1)
    replicate(n0, n1)
    n1.truncate(1)
    n0.lead(2, n3, n4)
    n0.append(2)
    replicate(n0, n2, n3)
    n2.truncate(1)
    n0.commit_to(2, leads=True)
    assert explanations(n1, n2, n0, n3, n4) == [
        "n2 truncated entry 1 of term 1, which n0 committed as leader of term 2"
    ]


def test_the_first_commit_without_a_majority_is_reported() -> None:
    n0, n1, n2 = healthy()
    n0.append(1)
    settle(n0, n1)
    for index in (5, 6):
        n0.append(1)
        n0.commit_to(index, leads=True)
    assert explanations(n0, n1, n2) == [
        "n0, the leader of term 1, committed entry 5 when only 0 of 3 nodes had it on disk (none),"
        " but 2 were needed"
    ]


@pytest.mark.parametrize("successor", [0, 1])
def test_a_leader_is_not_blamed_for_the_commits_of_an_earlier_term(successor: int) -> None:
    nodes = healthy()
    new_leader(nodes[successor], nodes[2], 2)
    nodes[successor].commit_to(4, leads=True)
    (explanation,) = explanations(*nodes)
    assert explanation.startswith(f"n{successor}, the leader of term 2, committed entry 4 when")


def test_a_commit_of_an_earlier_term_is_not_counted_again_in_the_next_term() -> None:
    n0, n1, n2 = cluster()
    new_leader(n0, n1, 1)
    settle(n0, n1)
    new_leader(n0, n2, 2)  # In term 2, only n0 has entry 1 on its disk.
    n0.commit_to(2, leads=True)
    (explanation,) = explanations(n0, n1, n2)
    assert explanation.startswith("n0, the leader of term 2, committed entry 2 when")


@pytest.mark.parametrize("term", [0, 2])
def test_a_copy_that_was_stored_in_another_term_is_mentioned(term: int) -> None:
    n0, n1, n2, n3, n4 = cluster(5)
    n0.lead(1, n1, n2)
    n0.append(1)
    replicate(n0, n1)
    if term:
        n3.grant(term, "n4")
    n3.copy(n0)
    n3.persist()
    n0.commit_to(1, leads=True)
    assert explanations(n0, n1, n2, n3, n4) == [
        "n0, the leader of term 1, committed entry 1 when only 2 of 5 nodes had it on disk in term"
        " 1 (n0, n1), but 3 were needed"
    ]


def test_a_follower_with_an_incomplete_trace_counts_only_once() -> None:
    n0, n1, n2, *others = cluster(5)
    n1.alter(recovering=True)
    n2.grant(1, "n0")
    new_leader(n0, n1, 1)
    settle(n0, n1)
    assert "commit rule" in kinds(run_check(n0, n1, n2, *others))


def test_a_leader_with_an_incomplete_trace_counts_only_once() -> None:
    n0, n1, n2 = cluster()
    n0.alter(recovering=True)
    new_leader(n0, n1, 1)
    settle(n0)
    assert kinds(run_check(n0, n1, n2)) == {"commit rule"}
