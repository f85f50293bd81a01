"""Traces show which node first broke the protocol, and when, even if the harm shows elsewhere."""

from __future__ import annotations

import pytest

from hearsay.built_in_cluster.diagnosis import blame, stalls
from hearsay.built_in_cluster.diagnosis.traces import ClusterTraces
from hearsay.checker.verdicts.diagnosis import NO_DIAGNOSIS
from hearsay.histories.cluster.trace import (
    Appended,
    Applied,
    Booted,
    Committed,
    MembershipChanged,
    NodeEvent,
    PullFailed,
    RoleChanged,
    SnapshotInstalled,
    SnapshotTaken,
    SourceChosen,
    Voted,
    VoteSent,
)
from tests.diagnoses import text_of

ALL = ("n0", "n1", "n2")


def booted(at: int = 0, last: tuple[int, int] = (0, 0), members: tuple[str, ...] = ALL) -> Booted:
    return Booted(at, 1, 0, None, last[1], last[0], 0, 0, members)


def log(*terms: int) -> list[NodeEvent]:
    """Return the events of a node that appends entries of these terms, entry i at time i."""
    return [booted(), *(Appended(i, i, term, 0) for i, term in enumerate(terms, start=1))]


def pulling(*terms: int, then: tuple[NodeEvent, ...] = ()) -> ClusterTraces:
    """Return the traces of a leader n0, whose entries have the terms 1, 2, 2, and a follower n1.

    The entries of n1 have the terms ``terms``. Its trace ends with its choice of n0 as sync source,
    followed by the events in ``then``.
    """
    leader = [*log(1, 2, 2), RoleChanged(4, "leader", 2), Applied(5, 2, 2, 0, 0)]
    return ClusterTraces({"n0": leader, "n1": [*log(*terms), SourceChosen(6, "n0"), *then]})


@pytest.mark.parametrize(
    ("sender", "blamed", "rule"),
    [
        ("n0", ("n0",), blame.RULE_REPORT_MISMATCH),
        ("gossip", (), blame.RULE_GOSSIPED_COMMIT),
        ("", (), blame.RULE_FOLLOWER_COMMIT),
    ],
)
def test_a_wrong_commit_is_the_fault_of_the_source_only_if_it_reported_so(
    sender: str, blamed: tuple[str, ...], rule: str
) -> None:
    found = blame.diagnose_commit(pulling(1, 1, then=(Committed(9, 2, 1, None, sender),)), "n1", 9)
    assert (found.nodes, found.rule) == (blamed, rule)


def test_a_follower_that_commits_more_than_its_source_is_to_blame_itself() -> None:
    run = pulling(1, then=(Appended(8, 2, 2, 0), Committed(9, 2, 2, None, "n0")))
    found = blame.diagnose_commit(run, "n1", 9)
    assert text_of(found) == "n1 had pulled that entry from n0, whose commit point was only 0"
    assert not found.nodes


def test_a_source_that_had_committed_the_entry_is_not_said_to_lag() -> None:
    source = [*log(1, 2), Committed(5, 2, 2, 2)]
    follower = [
        *log(1),
        SourceChosen(6, "n0"),
        Appended(8, 2, 2, 0),
        Committed(9, 2, 2, None, "n0"),
    ]
    found = blame.diagnose_commit(ClusterTraces({"n0": source, "n1": follower}), "n1", 9)
    assert (text_of(found), found.rule) == ("", blame.RULE_FOLLOWER_COMMIT)


def test_a_source_that_continues_another_log_is_blamed() -> None:
    sent = (Appended(9, 3, 2, 0),)
    assert blame.diagnose_entry(pulling(1, 1, then=sent), "n1", 9).nodes == ("n0",)
    assert blame.diagnose_entry(pulling(1, 2, then=sent), "n1", 9) is NO_DIAGNOSIS


@pytest.mark.parametrize(
    ("then", "blamed"),
    [
        ([Appended(4, 1, 1, 0), booted(7, (1, 1), ALL[:2])], ((), None)),
        ([Appended(4, 1, 1, 0), booted(7, (1, 1))], (("n1",), 7)),
        ([SnapshotInstalled(7, 1, 1, 0, 0)], (("n1",), 7)),
        ([SnapshotInstalled(7, 1, 1, 0, 0), MembershipChanged(7, 1, ALL[:2])], ((), None)),
        ([SnapshotInstalled(7, 1, 1, 0, 0), MembershipChanged(7, 1, ALL[1:])], (("n0",), 2)),
    ],
    ids=["right restart", "wrong restart", "kept", "right snapshot", "wrong snapshot"],
)
def test_wrong_voters_are_traced_to_a_restart_or_a_snapshot(
    then: list[NodeEvent], blamed: tuple[tuple[str, ...], int | None]
) -> None:
    leader = [*log(1), MembershipChanged(1, 1, ALL[:2]), SnapshotTaken(2, 1, 1, 0, 0)]
    run = ClusterTraces({"n0": leader, "n1": [booted(), SourceChosen(3, "n0"), *then]})
    assert blame.diagnose_voters(run, ("n1",), 7)[1:3] == blamed


def test_a_snapshot_is_wrong_only_if_several_others_agree() -> None:
    taken = {node: [SnapshotTaken(5, 1, 1, 0, int(node == "n1"))] for node in ALL}
    assert blame.diagnose_snapshot(ClusterTraces(taken), "n0", 5).nodes == ("n1",)
    del taken["n2"]
    assert blame.diagnose_snapshot(ClusterTraces(taken), "n0", 5) is NO_DIAGNOSIS


@pytest.mark.parametrize(
    ("terms", "answers", "blamed"),
    [
        ((1,), (True, True), (("n0",), 10, stalls.RULE_SEND_ENTRIES)),
        ((1, 1), (True, True), (("n1",), 10, stalls.RULE_ROLL_BACK)),
        ((1,), (False, False), (("n0",), 10, stalls.RULE_ANSWER_PULL)),
        ((1,), (), (("n1",), 6, stalls.RULE_PULL_TIMEOUT)),
        ((1,), (True,), ((), None, "")),
        ((1, 2, 2), (), ((), 4, "")),
    ],
    ids=["refused", "no rollback", "unanswered", "waits", "refused once", "has everything"],
)
def test_failed_pulls_show_who_keeps_a_node_behind(
    terms: tuple[int, ...], answers: tuple[bool, ...], blamed: tuple[object, ...]
) -> None:
    failed = tuple(PullFailed(10 + n, "n0", answered) for n, answered in enumerate(answers))
    assert stalls.diagnose_lag(pulling(*terms, then=failed), ALL[:2], "n0", 0, 99)[1:4] == blamed


def test_a_node_that_is_still_catching_up_is_not_blamed() -> None:
    run = pulling(1, then=(Appended(90, 2, 2, 0),))
    assert not stalls.diagnose_lag(run, ("n1",), "n0", 0, 99).rule


def test_only_a_circle_of_sources_that_lasts_is_blamed() -> None:
    run = ClusterTraces(
        {"n0": [*log(1), SourceChosen(5, "n1")], "n1": [*log(1), SourceChosen(8, "n0")]}
    )
    assert stalls.diagnose_source_cycle(run, "n0", 0, 99)[1:4] == (
        ("n0", "n1"),
        8,
        stalls.RULE_NO_SOURCE_CYCLE,
    )
    assert stalls.diagnose_source_cycle(run, "n0", 0, 9) is NO_DIAGNOSIS


REQUESTS = RoleChanged(5, "pre_candidate", 0)
STANDS = [RoleChanged(5, "candidate", 1), Voted(5, 1, "n0"), Voted(50, 2, "n0")]


@pytest.mark.parametrize(
    ("n0", "n1", "message", "blamed"),
    [
        ([], [], "no node started an election", ((), 0, stalls.RULE_CAMPAIGN)),
        ([REQUESTS], [], "only n0 tried", (("n1", "n2"), 0, stalls.RULE_CAMPAIGN)),
        (
            [REQUESTS],
            [REQUESTS],
            "they are a majority",
            (("n0", "n1"), 5, stalls.RULE_MAJORITY_WINS),
        ),
        (STANDS, [], "in 2 terms, but no candidate got more than 1 of 3 votes", (("n0",), 5, "")),
        (
            STANDS,
            [VoteSent(6, 1, "n0")],
            "2 of 3 votes in term 1",
            (("n0",), 5, stalls.RULE_MAJORITY_WINS),
        ),
    ],
    ids=["nobody", "one asks", "most ask", "too few votes", "enough votes"],
)
def test_elections_without_a_winner_are_described(
    n0: list[NodeEvent], n1: list[NodeEvent], message: str, blamed: tuple[object, ...]
) -> None:
    run = ClusterTraces({"n0": [booted(), *n0], "n1": [booted(), *n1], "n2": [booted()]})
    found = stalls.diagnose_no_leader(run, ALL, 0, 99, ())
    assert message in text_of(found)
    assert found[1:4] == blamed
