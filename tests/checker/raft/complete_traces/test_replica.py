"""What the complete trace of one node shows about its own log."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from hearsay.checker.verdicts.verdict import Invalid
from tests.checker.raft.reports import describe_logs
from tests.checker.raft.scripts import (
    Script,
    cluster,
    explanations,
    found,
    healthy,
    kinds,
    new_leader,
    replicate,
    run_check,
)


def test_an_entry_must_be_truncated_before_another_takes_its_place() -> None:
    n0, n1, n2 = healthy()
    n0.append(1, commands="put")
    n0.truncate(5)  # This drops nothing.
    assert explanations(n0, n1, n2) == []
    n0.log = n0.log[:3]
    n0.append(1)
    assert explanations(n0, n1, n2) == [
        "n0 overwrote its entry 4 of term 1 while it was leader of term 1",
        "n0 appended entry 4 of term 1 although its log had 4 entries",
    ]
    assert describe_logs(found(run_check(n0, n1, n2), "leader append-only").logs) == (
        "n0, before: [2/1 3/1 4/1 put] and n0, after: [2/1 3/1] differ at 4"
    )


@pytest.mark.parametrize(
    ("step", "kind"),
    [
        (lambda node: node.append(1), "log without gaps"),
        (Script.persist, "durable before acknowledged"),
        (lambda node: node.boot_with(1, "n0", node.log), "recovery"),
    ],
)
def test_once_a_log_is_unknown_no_later_step_is_judged_by_it(
    step: Callable[[Script], None], kind: str
) -> None:
    n0, n1, n2 = healthy()
    n0.log += ((1, 9),)  # No event appends this entry.
    step(n0)
    n0.change("n0", "n1")
    n0.change("n0")
    n0.persist()
    n0.report_position()
    n0.commit_to(5)
    while n0.applied < 5:
        n0.apply()
    n0.answer(5)
    n0.take_snapshot()
    n0.read(0)
    n0.install(n1.log[:1])
    n0.truncate(1)
    n0.boot()
    n0.vote_for("n0")
    n0.alter(last_index=9, last_term=1)

    verdict = run_check(n0, n1, n2)
    assert isinstance(verdict, Invalid)
    (anomaly,) = verdict.anomalies
    assert anomaly.kind == kind
    assert "this is the first" not in anomaly.details[-1]


def test_a_node_must_not_vote_for_a_shorter_log() -> None:
    n0, n1, n2 = healthy()
    n1.adopt(2)
    n1.vote_for("n2")
    n1.alter(last_index=3, last_term=1)
    assert explanations(n0, n1, n2) == []
    n1.alter(last_index=0, last_term=0)
    anomaly = found(run_check(n0, n1, n2), "election restriction")
    assert anomaly.explanation == (
        "n1 voted in term 2 for n2, whose log ended with entry 0 of term 0, although its own log"
        " ended with entry 3 of term 1"
    )
    assert "appended entry 3" in anomaly.details[0]


@pytest.mark.parametrize("field", ["last_index", "last_term"])
def test_a_vote_is_not_judged_by_half_of_the_candidates_position(field: str) -> None:
    n0, n1, n2 = healthy()
    n1.adopt(2)
    n1.vote_for("n2")
    n1.alter(**{field: 0})
    assert explanations(n0, n1, n2) == []


@pytest.mark.parametrize(("applied", "lacks"), [(0, [1]), (2, [3]), (3, []), (4, [])])
def test_a_leader_reads_only_after_it_has_applied_the_entries_of_earlier_terms(
    applied: int, lacks: list[int]
) -> None:
    n0, n1, n2 = healthy()
    new_leader(n1, n2, 2)
    n1.read(applied)
    assert explanations(n0, n1, n2) == [
        f"n1, leader of term 2, answered a read before it had applied entry {index} of term 1,"
        " which an earlier leader may have acknowledged"
        for index in lacks
    ]


def test_a_leader_answers_only_for_an_entry_of_its_log_that_it_has_applied() -> None:
    n0, n1, n2 = healthy()
    n0.append(1)
    replicate(n0, n1)
    n0.commit_to(4, leads=True)
    n0.answer(4)
    assert explanations(n0, n1, n2) == [
        "n0 acknowledged entry 4 of term 1 to client c1, but had applied its log only up to index 3"
    ]
    n0.alter(index=3, term=0)
    assert explanations(n0, n1, n2) == [
        "n0 acknowledged entry 3 of term 0 to client c1, although its log lacks that entry (its"
        " commit point was index 4)"
    ]


@pytest.mark.parametrize("index", [1, 3])
def test_an_applied_entry_of_another_term_is_shown_with_the_one_in_the_log(index: int) -> None:
    n0, n1, n2 = healthy()
    n2.apply(index)
    n2.alter(term=2)
    anomaly = found(run_check(n0, n1, n2), "applied is a prefix of committed")
    assert f"appended entry {index} " in anomaly.details[0]


@pytest.mark.parametrize("kept", [0, 1, 2])
def test_after_a_restart_that_lost_entries_the_rest_of_the_log_is_still_followed(kept: int) -> None:
    n0, n1, n2 = healthy()
    n1.boot_with(1, "n0", n1.log[:kept])
    n1.commit_to(kept + 1)
    n1.alter(term=1)
    verdict = run_check(n0, n1, n2)
    assert "commit point within the log" in kinds(verdict)
    anomaly = found(verdict, "recovery")
    assert anomaly.explanation.endswith("although it had reported entry 3 of term 1 as durable")
    assert anomaly.details[0].endswith("(line 9 of its trace)"), "its last write"
    assert anomaly.logs is not None
    assert anomaly.logs.differs_at == kept + 1


def test_a_bad_restart_shows_no_logs_if_it_kept_all_that_the_node_had_in_memory() -> None:
    n0, n1, n2 = healthy()
    n0.append(1)
    n0.append(1)
    replicate(n0, n1)
    n1.truncate(4)
    n1.boot_with(1, "n0", n0.log[:4])  # The node wrote logs that end at 3 and at 5, but not at 4.
    assert found(run_check(n0, n1, n2), "recovery").logs is None


def test_what_a_restart_finds_on_the_disk_counts_for_a_commit() -> None:
    n0, n1, n2 = healthy()
    n0.append(1)
    n0.persist()
    n1.copy(n0)
    n1.boot_with(1, "n0", n1.log)
    n0.commit_to(4, leads=True)
    assert explanations(n0, n1, n2) == []


def test_the_commit_point_of_a_restart_is_checked_like_any_other() -> None:
    n0, n1, n2 = cluster()
    new_leader(n0, n1, 1)
    n0.commit_to(0)
    n0.persist()
    n0.boot(commit=1)
    assert explanations(n0, n1, n2) == [
        "n0 believed that entry 1 of term 1 was committed, but no leader ever committed it",
        "n0 restarted with commit point 1, beyond 0, the furthest it had reached",
    ]


@pytest.mark.parametrize(
    ("last_term", "last_index", "is_durable"), [(0, 0, True), (1, 1, True), (2, 3, False)]
)
def test_a_node_may_report_any_position_that_was_once_on_its_disk(
    last_term: int, last_index: int, *, is_durable: bool
) -> None:
    n0, n1, n2 = healthy()
    n1.report_position_of(1, last_term, last_index)
    assert (explanations(n0, n1, n2) == []) == is_durable


def test_a_position_counts_only_if_it_was_on_the_disk_in_the_term_of_its_report() -> None:
    n0, n1, n2 = healthy()
    n1.report_position_of(2, 1, 3)
    anomaly = found(run_check(n0, n1, n2), "durable before acknowledged")
    assert anomaly.explanation == "n1 announced term 2 to others while only term 1 was durable"
    assert anomaly.details[-1].startswith("found 2 times")


@pytest.mark.parametrize("term", [1, 2])
def test_a_node_that_does_not_lead_must_not_commit_as_leader(term: int) -> None:
    n0, n1, n2 = healthy()
    n0.become("follower")
    n0.commit_to(3)
    n0.alter(leader_term=term)
    assert explanations(n0, n1, n2) == [
        f"n0 committed entry 3 of term 1 as leader of term {term}, but it was not that term's"
        " leader"
    ]
