"""A node records the results of an entry, so that a report can show two that differ."""

from __future__ import annotations

import pytest

from hearsay.system_under_test.gossip_raft.core.describe import (
    TRACED_CHARACTERS_MAX,
    traced_results,
)
from hearsay.system_under_test.gossip_raft.core.types import APPLIED, Executed, Refused, Result


@pytest.mark.parametrize(
    ("results", "text"),
    [
        ((), "nothing"),
        ((APPLIED, Refused("no list")), "ok + refused (no list)"),
        ((Executed((None, (1, 2))),), "nil | [1 2]"),
    ],
)
def test_short_results_are_recorded_whole(results: tuple[Result, ...], text: str) -> None:
    assert traced_results(results) == text


def test_a_long_result_keeps_both_ends() -> None:
    text = traced_results((Executed((tuple(range(1000)),)),))
    assert (text[:7], text[-9:]) == ("[0 1 2 ", " 998 999]")
    assert len(text) == TRACED_CHARACTERS_MAX + len("...")
