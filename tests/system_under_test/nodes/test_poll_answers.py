"""Answers of ``status`` and ``log`` are taken as users spell them, or refused with a reason."""

from __future__ import annotations

from enum import Enum
from typing import Any

import msgspec
import pytest

from hearsay import LogEntry, Status
from hearsay.system_under_test.nodes.poll_answers import InvalidPollAnswer, parse_log, parse_status

State = Enum("State", "FOLLOWER LEADER")
ANY: Any = Status


@pytest.mark.parametrize(
    "role", ["Leader", "PRIMARY", "master", "leading\n", "StateLeader", "Role.LEADER", State.LEADER]
)
def test_leader_has_many_spellings(role: object) -> None:
    assert parse_status(ANY(role=role)).role == "leader"


@pytest.mark.parametrize("role", ["Follower", "candidate", "not_leader", "pre-leader", "standby"])
def test_other_roles_do_not_lead(role: str) -> None:
    assert parse_status(Status(role=role)).role == role.lower()


def test_digests_are_stored_short_and_stay_distinct() -> None:
    digests: list[Any] = [0, -1, 2**64 - 1, 2**200, b"\xff", "\ud800", "x" * 999, "x" * 998 + "y"]
    log = parse_log([(index, 1, digest) for index, digest in enumerate(digests)])
    assert msgspec.json.decode(msgspec.json.encode(log), type=list[LogEntry]) == log
    assert len({entry.digest for entry in log}) == len(digests)
    assert max(len(str(entry.digest)) for entry in log) == 40


@pytest.mark.parametrize(
    ("answer", "problem"),
    [
        ({"term": 1}, "not a hearsay.Status"),
        (Status(term=-1), "the term -1, which is negative"),
        (ANY(commit_index="3"), "the commit_index '3', not an int"),
        (Status(applied_index=True), "the applied_index True, not an int"),
        (ANY(role=2), "the role 2, not a word"),
        (ANY(digest={}), "the digest {}, not an int"),
    ],
)
def test_wrong_status_is_refused(answer: object, problem: str) -> None:
    with pytest.raises(InvalidPollAnswer, match=problem):
        parse_status(answer)


@pytest.mark.parametrize(
    ("answer", "problem"),
    [
        ("log", "not a list of entries"),
        ([(1, 1)], r"the entry \(1, 1\)"),
        ([(1, -2, 0)], "the term -2"),
    ],
)
def test_wrong_log_is_refused(answer: object, problem: str) -> None:
    with pytest.raises(InvalidPollAnswer, match=problem):
        parse_log(answer)


def test_log_may_begin_anywhere_and_zxids_may_leap() -> None:
    log = [LogEntry(2**32 + 7, 1, "a"), LogEntry(2**33 + 1, 2, "b")]
    assert parse_log([log[0], [2**33 + 1, 2, "b"]]) == log


@pytest.mark.parametrize("atomic", [False, True])
def test_a_stored_status_says_whether_it_is_atomic(*, atomic: bool) -> None:
    stored = msgspec.json.encode(parse_status(Status(atomic=atomic)))
    assert msgspec.json.decode(stored, type=Status).atomic == atomic
