"""Failures with the same signature are put into one group."""

from __future__ import annotations

from hearsay.campaign.failures.groups import group_findings, pending_reruns, pending_shrinks
from tests.hearsay.campaign.findings import again, failing, findings, shrunk, task, task_result


def shown(*records: object) -> list[tuple[str, list[int]]]:
    made = group_findings(findings(*records))  # type: ignore[arg-type]
    return [(group.signature, [one.task for one in group.members]) for group in made]


def test_valid_run_is_in_no_group() -> None:
    assert shown(task_result(0), task_result(1)) == []


def test_different_anomalies_are_different_causes() -> None:
    assert shown(failing(0), failing(1, found="linearizable: nonlinearizable")) == [
        ("linearizable: nonlinearizable", [1]),
        ("raft: two leaders", [0]),
    ]


def test_one_signature_is_one_group_whatever_faults_shrinking_kept() -> None:
    found = [failing(0, "kill", "pause"), failing(1, "kill"), failing(2, "disk")]
    for shrinkings in ((), (shrunk(1, problem="no time"),), (shrunk(1, "kill"),)):
        assert shown(*found, *shrinkings) == [("raft: two leaders", [1, 2, 0])]


def test_a_random_run_that_is_inconclusive_is_reported() -> None:
    hung = task_result(0, "inconclusive (tolerated)", cause="nothing to check")
    assert shown(hung, task_result(1, "no-effect")) == [(f"{hung.verdict}: nothing to check", [0])]


def test_proven_failures_come_before_what_is_unknown() -> None:
    inconclusive = task_result(0, "inconclusive", cause="time limit")
    other = task_result(1, "inconclusive", cause="time limit")
    assert shown(inconclusive, other, failing(2)) == [
        ("raft: two leaders", [2]),
        ("inconclusive: time limit", [0, 1]),
    ]


def test_one_of_each_group_is_shrunk() -> None:
    found = [failing(0, "kill"), failing(1, "disk"), failing(2, found="bank: money lost")]
    groups = group_findings(findings(*found, task_result(3, "inconclusive")))
    assert [one.task for one in pending_shrinks(groups, 20)] == [0, 2]
    assert [one.task for one in pending_shrinks(groups, 1)] == [0]
    after = group_findings(findings(*found, shrunk(0, "kill")))
    assert [one.task for one in pending_shrinks(after, 20)] == [2]
    assert pending_shrinks(after, 1) == []
    done = group_findings(findings(*found, shrunk(0), shrunk(2)))
    assert pending_shrinks(done, 20) == []


def test_unshrinkable_run_is_tried_once() -> None:
    groups = group_findings(findings(failing(0, "kill"), shrunk(0, problem="a live run")))
    assert pending_shrinks(groups, 20) == []
    assert groups[0].fault_kinds is None


def test_only_live_failures_are_run_again_and_rated() -> None:
    tasks = {0: task(0), 1: task(1, live=True), 2: task(2, live=True)}
    found = [failing(0, "kill"), failing(1, "kill"), failing(2, "kill")]
    groups = group_findings(findings(*found))
    assert [(one.task, n) for one, n in pending_reruns(groups, tasks, 3)] == [
        (1, 1),
        (1, 2),
        (1, 3),
    ]
    more = group_findings(findings(*found, again(1, 2), again(1, 1, found="")))
    assert [(one.task, n) for one, n in pending_reruns(more, tasks, 3)] == [(1, 3)]
    assert (more[0].rerun_failures, len(more[0].reruns)) == (1, 2)
    assert pending_reruns(group_findings(findings(failing(0))), tasks, 3) == []


def test_a_system_that_never_starts_makes_one_group() -> None:
    message = "n0 ended; see runs/{}/server.log"
    broken = (task_result(n, "environment", cause=message.format(n)) for n in range(3))
    assert [group.signature for group in group_findings(findings(*broken))] == [
        "environment: # ended; see runs/#/server.log"
    ]


def test_a_group_that_needs_no_more_repetitions_holds_up_no_other() -> None:
    tasks = {number: task(number, live=True) for number in range(4)}
    repeated = failing(0), failing(1), again(1, 1)
    others = failing(2, found="bank: money lost"), task_result(3, "inconclusive")
    groups = group_findings(findings(*repeated, *others))
    assert [(run.task, attempt) for run, attempt in pending_reruns(groups, tasks, 1)] == [(2, 1)]
