"""Tests of which node is blamed for a violation, and which violation is reported first."""

from __future__ import annotations

from hearsay.checker.verdicts.failure import failure_of
from hearsay.checker.verdicts.verdict import Invalid, Valid, combine
from tests.checker.raft.scripts import cluster, found, healthy, replicate, run_check, settle


def test_a_leader_without_a_majority_is_the_cause_of_what_it_lacks() -> None:
    n0, n1, n2 = healthy()
    n0.append(1)
    replicate(n0, n1)
    n0.commit_to(4, leads=True)
    n2.lead(3)
    verdict = combine([run_check(n0, n1, n2)])
    assert isinstance(verdict, Invalid)
    headline, step = (anomaly.kind for anomaly in failure_of(verdict).leading)
    assert (headline, step) == ("leader completeness", "elected by a majority")


def test_only_who_commits_too_early_is_blamed_and_not_who_wrote_the_entry() -> None:
    n0, n1, n2 = cluster()
    n0.lead(1, n1)
    n0.append(1)
    replicate(n0, n1)
    n1.lead(2, n2)
    replicate(n1, n2)
    n1.commit_to(1, leads=True)
    assert found(run_check(n0, n1, n2), "commit rule").nodes == ("n1",)


def test_a_node_that_believes_in_its_own_branch_is_blamed_before_the_leader_of_the_other() -> None:
    n0, n1, n2 = healthy()
    n0.append(1)
    n0.append(1)
    n2.grant(2, "n1")
    n1.lead(2)
    n1.append(2)
    settle(n1, n2)
    n0.at = n1.at
    n0.commit_to(4)
    n0.commit_to(5)
    verdict = combine([run_check(n0, n1, n2)])
    assert isinstance(verdict, Invalid)
    first = verdict.anomalies[0]
    assert (first.kind, first.nodes) == ("commit rule", ("n0",))
    assert first.at == n0.events[-2].at


def test_a_node_that_commits_in_the_place_of_the_leader_is_reported_with_the_leader() -> None:
    n0, n1, n2 = healthy()
    n1.lead(2, n2)
    n0.at = n1.at
    n0.adopt(2)
    n0.commit_to(3, leads=True)
    assert "as leader of term 2, but n1 had been elected" in (
        found(run_check(n0, n1, n2), "commit rule").explanation
    )


def test_a_deposed_leader_that_acknowledges_the_entry_of_another_is_found() -> None:
    n0, n1, n2 = healthy()
    n1.lead(2, n2)
    n1.append(2)
    settle(n1, n0, n2)
    n1.answer(4)
    assert isinstance(run_check(n0, n1, n2), Valid)
    n0.answer(4, client="c2")
    anomaly = found(run_check(n0, n1, n2), "acknowledged entries are kept")
    assert anomaly.explanation == (
        "n0 acknowledged a write of client c2 as entry 4 of term 2, a term that it never led"
    )
    assert anomaly.nodes == ("n0",)


def test_a_leader_is_not_blamed_for_lacking_what_another_commits_without_a_majority() -> None:
    n0, n1, n2 = healthy()
    n0.append(1)
    n0.append(1)
    n0.persist()
    n1.lead(2, n2)
    n0.at = n1.at
    n0.commit_to(4, leads=True)
    n0.commit_to(5, leads=True)
    verdict = combine([run_check(n0, n1, n2)])
    assert isinstance(verdict, Invalid)
    blamed = [(anomaly.kind, anomaly.nodes, anomaly.at) for anomaly in verdict.anomalies]
    first = n0.events[-2].at
    assert blamed == [("leader completeness", ("n0",), first), ("commit rule", ("n0",), first)]
    assert "committed entry 4 when only 1 of 3" in failure_of(verdict).summary_of_cause
