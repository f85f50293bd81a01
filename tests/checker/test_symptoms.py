"""Several missed writes suggest a loss, unless one of them is seen again."""

from __future__ import annotations

import pytest

from hearsay.checker.models.catalogue import MODELS
from hearsay.checker.symptoms import MissedWrites
from tests.checker.scenes import calls

MISS = "write y 1 @1, read y -> nil @2"
"""One miss on another key, so that a second one suggests a loss."""


@pytest.mark.parametrize(
    ("text", "are_stale"),
    [
        ("write x 1 @3, read x -> nil @4", False),
        ("write x 1 @3, read x -> nil @4, read x -> 1 @5", True),
        ("write x 1 @3, read x -> 1 @4, read x -> nil @5", False),  # It was seen only before.
        ("write x 1 @3, write x 2 @4, write x 1: failed @5, read x -> 1 @6", False),
        # Only the second write that is missed comes back.
        ("write x 1 @3, read x -> nil @4, write x 2 @5, read x -> nil @6, read x -> 2 @7", True),
    ],
)
def test_reads_of_a_register_were_stale_if_a_missed_write_is_seen_again(
    text: str, *, are_stale: bool
) -> None:
    history = calls(f"{MISS}, {text}")
    misses = MissedWrites(history, history.by_key().items(), MODELS["cas-register"](None))
    assert misses.are_stale_reads() == are_stale


def test_elements_of_unknown_outcome_can_be_lost_once_they_were_read() -> None:
    history = calls(
        "add s 1: unknown @1, add s 2: unknown @2, read s -> [1, 2] @3, read s -> [] @4"
    )
    misses = MissedWrites(history, history.by_key().items(), MODELS["set"](None))
    assert not misses.are_stale_reads()
