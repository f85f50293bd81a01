"""The log determines the members, and rules restrict how they may change.

Membership changes under faults are tested in
``tests/hearsay/built_in_cluster/simulated/test_campaigns.py``.
"""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.log.membership import (
    MembershipHistory,
    non_members,
    quorum_loss_reason,
    with_learner,
    with_promoted,
    without_member,
)
from hearsay.system_under_test.gossip_raft.core.messages import Status
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import (
    Entry,
    LogIndex,
    Membership,
    Position,
    Put,
    SetMembership,
    Term,
)
from tests.system_under_test.gossip_raft.records import at, record

A, B, C, D = (NodeId(name) for name in "abcd")
THREE = Membership((A, B, C))
RULES = Rules()


def entry(index: int, membership: Membership | None = None) -> Entry:
    command = Put("x", index) if membership is None else SetMembership(membership)
    return Entry(Term(1), LogIndex(index), None, (command,))


def test_a_server_joins_as_a_learner_is_promoted_and_leaves() -> None:
    learning = with_learner(THREE, D, "there")
    assert learning == Membership((A, B, C), (D,), ((D, "there"),))
    promoted = with_promoted(learning, D)
    assert promoted == Membership((A, B, C, D), (), ((D, "there"),))
    assert without_member(promoted, D) == without_member(learning, D) == THREE
    assert without_member(THREE, A) == Membership((B, C))


@given(st.lists(st.booleans(), max_size=12), st.data())
def test_truncation_gives_what_the_shorter_log_says(
    changes: list[bool], data: st.DataObject
) -> None:
    entries = [
        entry(index, Membership((NodeId(f"n{index}"),)) if change else None)
        for index, change in enumerate(changes, 1)
    ]
    keep = data.draw(st.integers(0, len(entries)))
    cut, short = MembershipHistory(THREE, entries), MembershipHistory(THREE, entries[:keep])
    changed = cut.truncate(LogIndex(keep))
    assert (cut.current, cut.current_index) == (short.current, short.current_index)
    assert changed == any(changes[keep:])


@pytest.mark.parametrize(
    ("voters", "learners", "healthy", "stays_member", "is_safe"),
    [
        pytest.param("b", "a", "ab", True, False, id="wiping the learner of one voter"),
        pytest.param("b", "a", "ab", False, True, id="removing it"),
        pytest.param("bc", "a", "abc", True, True, id="wiping the learner of two"),
        pytest.param("abc", "d", "abc", True, False, id="wiping a voter beside a wiped learner"),
        pytest.param("abc", "d", "abcd", True, True, id="beside a sound one"),
        pytest.param("ab", "c", "ab", False, False, id="removing a voter beside a wiped learner"),
        pytest.param("ab", "c", "abc", True, False, id="a sound learner may stay a learner"),
    ],
)
def test_a_loss_must_be_safe_whichever_learners_are_promoted(
    voters: str, learners: str, healthy: str, *, stays_member: bool, is_safe: bool
) -> None:
    membership = Membership(tuple(map(NodeId, voters)), tuple(map(NodeId, learners)))
    reason = quorum_loss_reason(A, [membership], [*map(NodeId, healthy)], stays_member=stays_member)
    assert (reason is None) == is_safe


# --- the rules, one by one ---------------------------------------------------------


def test_only_voters_count_and_campaign() -> None:
    membership = Membership((A, B), (C,))
    for rule in (RULES.counts_toward_quorum, RULES.may_campaign):
        assert [rule(node, membership) for node in (A, B, C, D)] == [True, True, False, False]


def test_a_change_waits_for_the_one_before_and_for_an_entry_of_the_leaders_term() -> None:
    assert RULES.is_change_committed(LogIndex(3), LogIndex(3))
    assert not RULES.is_change_committed(LogIndex(3), LogIndex(2))
    assert RULES.may_change_membership(Position(Term(2), LogIndex(5)), Term(2))
    assert not RULES.may_change_membership(Position(Term(1), LogIndex(5)), Term(2))


def test_a_learner_must_get_a_round_of_entries_within_an_election_time_out() -> None:
    assert RULES.has_caught_up(Nanos(10), Nanos(10))
    assert not RULES.has_caught_up(Nanos(11), Nanos(10))


def test_a_non_members_term_is_accepted_only_without_a_live_leader_and_with_a_longer_log() -> None:
    longer, own = Position(Term(1), LogIndex(6)), Position(Term(1), LogIndex(5))
    for seen, message, recent, accepted in (
        (1, own, True, True),  # The stranger's term is not new.
        (2, longer, True, False),
        (2, longer, False, True),
        (2, own, False, False),
        (2, Position(Term(0), LogIndex(9)), False, False),
        (2, Position(Term(2), LogIndex(1)), False, True),
    ):
        accepted_by_rule = RULES.accepts_non_member(
            Term(seen), Term(1), message, own, has_live_leader=recent
        )
        assert accepted_by_rule is accepted, (seen, message, recent)


def test_leadership_goes_only_to_a_log_as_long_as_the_leaders() -> None:
    last = Position(Term(2), LogIndex(5))
    assert RULES.may_transfer_to(record(A, last, term=2), last, Term(2))
    assert not RULES.may_transfer_to(record(A, last, term=1), last, Term(2))
    assert not RULES.may_transfer_to(record(A, at(2, 4), term=2), last, Term(2))
    assert not RULES.may_transfer_to(None, last, Term(2))
    assert not RULES.may_transfer_to(
        structs.replace(record(A, last, term=2), recovering=True), last, Term(2)
    )


def status(role: str, term: int, membership: Membership, *, committed: bool = True) -> Status:
    last = Position(Term(term), LogIndex(7))
    commit = last if committed else Position(Term(1), LogIndex(6))
    return Status(
        role=role,
        term=Term(term),
        leader=None,
        last=last,
        commit=commit,
        applied=commit.index,
        source=None,
        records=(),
        membership=membership,
    )


def test_non_member_is_open_until_a_leader_has_committed_all_it_has() -> None:
    nodes, fewer = (A, B, C), without_member(THREE, C)
    knows, removed = status("follower", 2, THREE), status("follower", 2, fewer)
    assert non_members(nodes, []) is None
    assert non_members(nodes, [knows, status("leader", 2, THREE, committed=False)]) == ()
    assert non_members(nodes, [knows, removed]) is None
    assert non_members(nodes, [removed, status("leader", 2, THREE)]) == ()
    assert non_members(nodes, [knows, status("leader", 2, fewer)]) == (C,)
    assert non_members(nodes, [removed, status("leader", 2, THREE, committed=False)]) is None
    # A leader of an older term may have been deposed already.
    assert non_members(nodes, [status("follower", 3, fewer), status("leader", 2, THREE)]) is None
    assert non_members(nodes, [knows, status("leader", 2, with_learner(fewer, C, "x"))]) == ()
