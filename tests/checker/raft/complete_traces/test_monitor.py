"""How a node starts, stops and changes its role, and when its trace counts as complete."""

from __future__ import annotations

import pytest

from hearsay.checker.raft.complete_traces.monitor import RaftMonitor
from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.violations import Violations
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid
from tests.checker.raft.scripts import (
    Script,
    cluster,
    explanations,
    found,
    healthy,
    new_leader,
    run_check,
    settle,
)


def lacks_trace_of(node: str) -> Inconclusive:
    return Inconclusive(
        Cause.INCOMPLETE_EVIDENCE,
        f"no complete trace of {node}: the trace is missing, or begins after the node's first"
        " start",
    )


@pytest.mark.parametrize(
    "past",
    [
        {"term": 1},
        {"vote": "n0"},
        {"recovering": True},
        {"recovering": True, "term": 1},
        {"last_index": 1},
    ],
    ids=str,
)
def test_a_first_start_with_a_past_is_incomplete_evidence(past: dict[str, object]) -> None:
    n0, n1, n2 = cluster()
    n2.alter(**past)
    n0.lead(2, n1)
    assert run_check(n0, n1, n2) == lacks_trace_of("n2")


def test_a_trace_that_begins_with_a_snapshot_is_incomplete_evidence() -> None:
    n0, n1, _ = healthy()
    n2 = Script("n2")
    n2.install(((1, 5),))
    assert run_check(n0, n1, n2) == lacks_trace_of("n2")


def test_the_missing_trace_may_be_that_of_the_leader_or_of_a_new_member() -> None:
    n0, n1, n2 = healthy()
    assert run_check(n1, n2) == lacks_trace_of("n0")
    n0.change("n0", "n1", "n2", "n3")
    assert run_check(n0, n1, n2) == lacks_trace_of("n3")


def test_no_events_are_nothing_to_check() -> None:
    assert run_check() == Inconclusive(Cause.NOTHING_TO_CHECK, "the traces have no events")


@pytest.mark.parametrize("size", [1, 2])
def test_the_invariants_between_nodes_need_two(size: int) -> None:
    leader, *others = cluster(size)
    leader.lead(1, *others)
    leader.append(1)
    settle(leader, *others)
    verdict = run_check(leader, *others)
    assert isinstance(verdict, Valid)
    assert verdict.scope is not None
    assert ("election safety" in verdict.scope.checked) == (size == 2)


def test_one_commit_before_an_election_exercises_leader_completeness() -> None:
    n0, n1, n2 = cluster()
    for term in (1, 2):
        new_leader(n0, n1, term)
        settle(n0, n1)
    verdict = run_check(n0, n1, n2)
    assert isinstance(verdict, Valid)
    assert verdict.scope is not None
    assert "leader completeness" in verdict.scope.checked


def test_an_election_among_empty_logs_exercises_no_rule_about_their_entries() -> None:
    n0, n1, n2 = cluster()
    n1.adopt(1)
    n1.vote_for("n0")
    n1.alter(last_index=0, last_term=0)
    n0.lead(1)  # The vote was never sent, so the verdict is invalid and has a scope.
    verdict = run_check(n0, n1, n2)
    assert isinstance(verdict, Invalid)
    assert verdict.scope is not None
    assert "election restriction" not in verdict.scope.checked
    assert "leader completeness" not in verdict.scope.checked


def test_a_monitor_shares_the_ledger_that_it_is_given() -> None:
    ledger = Ledger(Violations(), {})
    monitor = RaftMonitor(ledger)
    for event in healthy()[0].events:
        monitor.feed("n0", event)
    assert ledger.leaders[1].node == "n0"


def test_a_step_after_a_stop_is_a_violation_and_is_checked_as_that_of_a_follower() -> None:
    n0, n1, n2 = healthy()
    n0.stop()
    n0.truncate(3)
    assert explanations(n0, n1, n2) == [
        "n0 truncated its entry 3 of term 1, which it knew to be committed",
        "n0 went on after it had stopped, without a restart",
    ]


def test_all_steps_after_one_stop_count_as_one_violation() -> None:
    n0, n1, n2 = healthy()
    n1.stop()
    n1.persist()
    n1.report_position()
    assert "this is the first" not in found(run_check(n0, n1, n2), "recovery").details[-1]


def test_a_restart_ends_a_candidacy() -> None:
    n0, n1, n2 = cluster()
    n0.lead(1, n1)
    n0.events.pop()
    n0.boot()
    n0.become("leader")
    assert explanations(n0, n1, n2) == ["n0 became leader of term 1 without being a candidate"]


@pytest.mark.parametrize("step", ["become", "vote_for"])
def test_a_role_or_a_vote_in_an_old_term_goes_back_to_that_term(step: str) -> None:
    n0, n1, n2 = healthy()
    n2.term = 0
    getattr(n2, step)("follower")
    assert explanations(n0, n1, n2) == ["n2 went back to term 0 after term 1"]


@pytest.mark.parametrize("data", [{}, {"term": 0}, {"last_index": 0}], ids=str)
def test_a_node_with_any_data_must_not_claim_to_have_lost_its_disk(data: dict[str, int]) -> None:
    n0, n1, n2 = healthy()
    n2.boot()
    n2.alter(recovering=True, **data)
    assert found(run_check(n0, n1, n2), "recovery").explanation == (
        "n2 restarted as if it had lost its disk, although it still had data"
    )


def test_a_node_that_has_lost_its_disk_may_restart_before_it_has_caught_up() -> None:
    n0, n1, n2 = healthy()
    n2.wiped()
    n2.adopt(1)
    n2.persist()
    n2.boot()
    n2.alter(recovering=True)
    assert explanations(n0, n1, n2) == []


def test_a_lost_disk_does_not_free_a_leader_of_its_vote_for_itself() -> None:
    n0, n1, n2 = healthy()
    n0.wiped()
    n0.grant(1, "n1")
    assert explanations(n0, n1, n2) == ["n0 voted for both n0 and n1 in term 1"]


@pytest.mark.parametrize(
    ("step", "fields", "problem"),
    [
        ("boot", {"term": 2}, "restarted in term 2, beyond the last term 1 it had entered"),
        (
            "boot",
            {"vote": "n1"},
            "restarted in term 1 with a vote for n1, but it had voted for nobody",
        ),
        ("persist", {"vote": "n1"}, "persisted a vote for n1 in term 1, but had not voted in it"),
    ],
)
def test_a_disk_must_not_invent_a_term_or_a_vote(
    step: str, fields: dict[str, object], problem: str
) -> None:
    n0, n1, n2 = healthy()
    getattr(n2, step)()
    n2.alter(**fields)
    assert explanations(n0, n1, n2) == [f"n2 {problem}"]


def test_a_write_must_not_delete_a_vote() -> None:
    n0, n1, n2 = healthy()
    n1.vote = None
    n1.persist()
    assert explanations(n0, n1, n2) == ["n1 deleted its vote for n0 in term 1 from its disk"]
