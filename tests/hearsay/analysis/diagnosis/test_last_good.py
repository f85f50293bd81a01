"""The other answers of a node narrow down the time in which a write went missing."""

from __future__ import annotations

import pytest

from hearsay.analysis.diagnosis.last_good import NeverArrived, Vanished, trace_miss
from hearsay.base.units import SECOND
from tests.checker.scenes import calls


@pytest.mark.parametrize(
    ("text", "missed"),
    [
        ("add s 1 @1, add s 2 @2, read s -> [] @5", 1),
        ("add s 1 @1, add s 2 @2, read s -> [2] @5", 0),
        ("add s 1 @1, add t 2 @2, read s -> [] @5", 0),
        ("add s 1 @1, add s 2: failed @2, read s -> [] @5", 0),
        ("write x 1 @1, cas x 7 -> 2: saw 1 @2, read x -> nil @5", 0),
        ("add s 1 @1, read s -> [1] @5", None),
        ("write x 1 @1, write y 1 @2, txn { read x; read y } -> nil | nil @5", None),
        ("add s 1 @1, read s -> [1] @4.95, read s -> [] @5", None),
    ],
    ids=["latest", "seen", "other key", "failed", "no swap", "none", "two keys", "concurrent"],
)
def test_the_missed_write_is_the_latest_that_may_have_happened_and_the_read_lacks(
    text: str, missed: int | None
) -> None:
    history = calls(text)
    miss = trace_miss(history, history.ops, history.ops[-1])
    assert (miss and miss.write.index) == missed


@pytest.mark.parametrize(
    ("text", "has_vanished"),
    [
        ("write x 1 @1, write x 2 @2, read x -> 2 @3, read x -> nil @5", True),
        (
            "txn { read y; write x 1 } -> nil @1, write x 2 @2, read x -> 2 @3, read x -> nil @5",
            True,
        ),
        ("write x 1 @1, write x 2 @1.05, read x -> 2 @3, read x -> nil @5", False),
        ("write x 1 @1, write y 2 @2, read x -> 2 @3, read x -> nil @5", False),
        ("add s 1 @1, add s 2 @2, read s -> [2] @3, read s -> [] @5", False),
        ("add s 1 @1, read s: failed @2, read s -> [] @5", False),
    ],
    ids=["newer value", "transaction", "concurrent value", "other key", "newer element", "failed"],
)
def test_only_a_value_that_has_replaced_a_write_shows_that_it_had_arrived(
    text: str, *, has_vanished: bool
) -> None:
    history = calls(text)
    miss = trace_miss(history, history.ops[:1], history.ops[-1])
    assert type(miss) is (Vanished if has_vanished else NeverArrived)


def test_a_write_that_never_arrived_lies_between_the_newest_seen_one_and_the_next_read() -> None:
    history = calls(
        "add s 1 @1, add s 2 @2, read s -> [1, 2] @3, add s 3 @4, read t -> [] @5,"
        " read s -> [1, 2] @6, read s -> [1, 2] @7, read s -> [1, 2, 3] @8"
    )
    write, _, first_bad, read, _ = history.ops[3:]
    assert trace_miss(history, [write], read) == NeverArrived(
        write=write,
        last_good_ns=2 * SECOND,
        first_bad=first_bad,
        unseen_tail=(),
        last_arrival_ns=history.ops[-1].completed,
    )


@pytest.mark.parametrize(("third_s", "unseen"), [(4.8, 3), (4.9, 0)])
def test_a_write_is_unseen_only_if_its_key_was_read_after_it(third_s: float, unseen: int) -> None:
    history = calls(f"add s 1 @1, add s 2 @2, add s 3 @{third_s}, read s -> [] @5")
    write, *_, read = history.ops
    assert trace_miss(history, [write], read) == NeverArrived(
        write=write,
        last_good_ns=0,
        first_bad=read,
        unseen_tail=[*history.ops[:unseen]] or (),
        last_arrival_ns=0,
    )


def test_the_offset_of_a_polled_message_is_not_taken_for_a_message() -> None:
    history = calls("txn { send s 1 } -> 0 @1, txn { poll s } -> [1, 9] @5")
    assert isinstance(trace_miss(history, history.ops, history.ops[1]), NeverArrived)
