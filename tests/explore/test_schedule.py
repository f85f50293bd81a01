"""Tests that replay failing schedules from ``tests.explore``: each must show its bug again.

The search rebuilds its nodes for every step, but a replay keeps them running. So these tests show
that the failures are not caused by the rebuilding.
"""

from __future__ import annotations

import pytest

from hearsay.base.errors import BadInput
from tests.explore.schedule import Stage, format_schedule, parse_schedule

FOUND = {
    "counts-any-term": (3, "timeout n0 n1 3; timeout n1 n2 6; timeout n0 n2 8; call n1 n2 5 -2"),
    "adoption-is-a-vote": (
        3,
        "timeout n0 n1 6; timeout n1 n2 3; call n2 n0 5; vote n1 n0 2",
    ),
    "answers-without-term": (
        3,
        "timeout n0 n1 6; call n0 n1 5; timeout n1 n2 6; write n1 0; call n1 n2 9; read n0 n1 2",
    ),
    "field-merge": (3, "timeout n0 n1 6; write n0 0; timeout n1 n2 6; call n0 n1 7; write n1 0"),
    "unconfirmed-read": (
        3,
        "timeout n0 n1 6; timeout n2 n0 7 -3; timeout n2 n1 6; write n2 0; call n1 n2 9;"
        " read n0 n1 0",
    ),
    "source-guard": (
        5,
        "timeout n0 n1 n2 12; timeout n3 n0 n1 13 -5; write n0 0; timeout n1 n2 n4 12;"
        " call n2 n3 4; call n0 n2 3 -2",
    ),
}
"""Maps bugs that random runs hardly ever find to (cluster size, a shortest failing schedule)."""


@pytest.mark.parametrize("bug", FOUND)
def test_a_schedule_shows_its_bug_and_blames_no_correct_nodes(bug: str) -> None:
    nodes, text = FOUND[bug]
    wrong, right = Stage(nodes, bug), Stage(nodes, None)
    for step in parse_schedule(text, nodes):
        wrong.play(step)
        right.play(step)
    assert wrong.check()
    assert right.check() == ()


def test_a_schedule_is_read_as_it_was_written() -> None:
    for nodes, text in FOUND.values():
        assert format_schedule(parse_schedule(text, nodes)) == text


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("", "'' is not a step"),
        ("call n0 n1", "'call n0 n1' is not a step like 'call n0 n2 5 -2'"),
        ("shout n0 n1 2", "start with one of timeout, vote, call, write, read"),
        ("call n0 n3 2", "should name only nodes n0 to n2, each at most once"),
        ("call n0 n0 2", "should name only nodes n0 to n2, each at most once"),
    ],
)
def test_a_malformed_step_is_reported(text: str, problem: str) -> None:
    with pytest.raises(BadInput) as raised:
        parse_schedule(text, 3)
    assert problem in str(raised.value)
