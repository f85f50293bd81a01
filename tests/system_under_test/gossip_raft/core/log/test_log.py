"""The log in memory behaves like a plain list."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hearsay.system_under_test.gossip_raft.core.config import OPERATIONS_MAX
from hearsay.system_under_test.gossip_raft.core.log.log import Log, common_point
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    Entry,
    Get,
    InvariantViolation,
    LogIndex,
    Position,
    Raw,
    Term,
    Txn,
)

terms = st.lists(st.integers(1, 5), max_size=12).map(sorted)


def entries(of: list[int]) -> tuple[Entry, ...]:
    return tuple(Entry(Term(t), LogIndex(i), None, ()) for i, t in enumerate(of, 1))


def positions(of: list[int]) -> list[Position]:
    return [ORIGIN, *(Position(Term(t), LogIndex(i)) for i, t in enumerate(of, 1))]


@given(terms, st.integers(0, 12), terms)
def test_the_log_behaves_like_a_list(first: list[int], keep: int, more: list[int]) -> None:
    log = Log(entries(first))
    plain = list(first)
    keep = min(keep, len(plain))
    log.truncate(LogIndex(keep))
    del plain[keep:]
    for term in more:
        if not plain or term >= plain[-1]:
            plain.append(term)
            log.append(Entry(Term(term), LogIndex(len(plain)), None, ()))
    expected = positions(plain)
    assert len(log) == len(plain)
    assert log.last == expected[-1]
    assert [log.position_at(i) for i in range(len(plain) + 1)] == expected
    assert log.entries_after(1, 3) == entries(plain)[1:4]
    assert log.term_ends == tuple(
        max(p for p in expected if p.term == term) for term in sorted(set(plain))
    )
    for term in range(6):
        for index in range(15):
            position = Position(Term(term), LogIndex(index))
            assert log.matches(position) == (position in expected)


@given(terms, st.integers(0, 12), st.integers(0, 12), terms)
def test_a_compacted_log_behaves_like_the_whole_one_from_its_base_on(
    first: list[int], base: int, keep: int, more: list[int]
) -> None:
    whole, log = Log(entries(first)), Log(entries(first))
    base = min(base, len(first))
    log.compact(whole.position_at(base))
    keep = max(base, min(keep, len(first)))
    for variant in (whole, log):
        variant.truncate(LogIndex(keep))
        for term in more:
            if term >= variant.last.term:
                variant.append(Entry(Term(term), LogIndex(len(variant) + 1), None, ()))
    assert (len(log), log.last) == (len(whole), whole.last)
    assert log.term_ends == tuple(run for run in whole.term_ends if run.index >= max(base, 1))
    for index in range(len(whole) + 2):
        for term in range(6):
            position = Position(Term(term), LogIndex(index))
            assert log.matches(position) == (index >= base and whole.matches(position))
    for index in range(base, len(whole) + 1):
        assert log.position_at(index) == whole.position_at(index)
        assert log.entries_after(index, 3) == whole.entries_after(index, 3)
        assert log.batch_after(index, 5, 100) == whole.batch_after(index, 5, 100)
        assert log.bytes_between(base, index) == whole.bytes_between(base, index)
    if base:
        with pytest.raises(InvariantViolation, match="already compacted"):
            log.truncate(LogIndex(base - 1))


def test_a_log_may_begin_afresh_behind_a_snapshot() -> None:
    log = Log(entries([1, 1, 2]))
    base = Position(Term(3), LogIndex(9))
    log.reset(base)
    assert (log.last, log.term_ends, len(log)) == (base, (base,), 9)
    log.append(Entry(Term(3), LogIndex(10), None, ()))
    assert log.term_ends == (Position(Term(3), LogIndex(10)),)
    assert log.matches(base)
    with pytest.raises(InvariantViolation, match="cannot follow"):
        log.append(Entry(Term(2), LogIndex(11), None, ()))


def test_a_batch_holds_no_more_operations_than_a_node_does_in_one_go() -> None:
    half = (Txn((Get("x"),) * (OPERATIONS_MAX // 2)),)
    log = Log(tuple(Entry(Term(1), LogIndex(i), None, half) for i in range(1, 6)))
    assert [entry.index for entry in log.batch_after(0, 10, 2**60)] == [1, 2]
    assert log.operations_after(3) == OPERATIONS_MAX
    log.append(Entry(Term(1), LogIndex(6), None, half * 3))
    assert [entry.index for entry in log.batch_after(5, 10, 2**60)] == [6]
    assert log.batch_after(6, 10, 2**60) == log.batch_after(9, 10, 2**60) == ()


def test_a_batch_is_limited_in_entries_and_bytes_but_never_empty() -> None:
    raw = tuple(
        Entry(Term(1), LogIndex(i), None, (Raw("x" * length),))
        for i, length in enumerate([10, 10, 5000, 10], 1)
    )
    log = Log(raw)
    assert log.batch_after(0, 10, 1000) == raw[:2]
    assert log.batch_after(0, 1, 1000) == raw[:1]
    assert log.batch_after(2, 10, 1000) == raw[2:3]
    assert log.batch_after(3, 10, 1000) == raw[3:]
    assert log.batch_after(4, 10, 1000) == ()
    assert log.batch_after(0, 10, 10_000) == raw


@given(st.data())
def test_the_common_point_is_the_last_entry_both_hold(data: st.DataObject) -> None:
    # The logs obey log matching: each leader takes a prefix of an earlier leader's log and appends
    # entries of its own term. Each of the two logs is a prefix of some leader's log.
    leaders: dict[int, list[int]] = {0: []}
    for term in range(1, data.draw(st.integers(1, 5)) + 1):
        base = leaders[data.draw(st.sampled_from(sorted(leaders)))]
        held = base[: data.draw(st.integers(0, len(base)))]
        leaders[term] = held + [term] * data.draw(st.integers(1, 3))
    one, other = (
        Log(entries(full[: data.draw(st.integers(0, len(full)))]))
        for full in (leaders[data.draw(st.sampled_from(sorted(leaders)))] for _ in range(2))
    )
    both = [
        one.position_at(i)
        for i in range(min(len(one), len(other)) + 1)
        if one.position_at(i) == other.position_at(i)
    ]
    assert common_point(one.term_ends, other.term_ends) == both[-1]
