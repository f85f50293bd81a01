"""Take every polled status at its word, however briefly a node showed it.

A contradiction between two statuses proves a violation only if both are atomic.  Otherwise it may
come from fields that were read at different times; ``polled_statuses`` says what those prove.

Each function takes the ``polls`` of one node.  ``losses`` has the times during which that node may
have lost its data, and with them its term.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import groupby, pairwise
from typing import Final, NamedTuple

from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.polls.streaks import PollWitness, has_committed_state, has_fault_between
from hearsay.checker.raft.violations import Invariant, Violations
from hearsay.histories.cluster.poll import LEADER, StatusPoll

_ROLES_IN_TERM: Final = (LEADER, "follower", "secondary")
"""A node in any other role may show a term that is only on trial (pre-vote)."""


def record_all_statuses(
    polls: Sequence[StatusPoll], losses: Sequence[range], ledger: Ledger
) -> None:
    """Enter all ``polls`` in ``ledger``, atomic or not. A contradiction is then only a warning."""
    _record_facts(polls, ledger)
    _check_commits(polls, losses, ledger.violations)
    _check_terms(polls, losses, ledger.violations, (*_ROLES_IN_TERM, None))


def record_atomic_statuses(
    polls: Sequence[StatusPoll], losses: Sequence[range], ledger: Ledger
) -> None:
    """Enter the atomic ones of ``polls`` in ``ledger``. A contradiction is then a violation."""
    polls = [poll for poll in polls if poll.status.atomic]
    _record_facts(polls, ledger)
    _check_commits(polls, losses, ledger.violations)
    for _, incarnation in groupby(polls, lambda poll: poll.incarnation):
        _check_terms(incarnation, losses, ledger.violations, _ROLES_IN_TERM)

    # Across restarts, we compare only the terms that a node led. A kill may take a term that was
    # not stored yet, and a node that replays its log shows old terms. But a leader has stored its
    # term, and has finished its replay.
    leading = (poll for poll in polls if poll.status.role == LEADER)
    _check_terms(leading, losses, ledger.violations, (LEADER,))


def _record_facts(polls: Sequence[StatusPoll], ledger: Ledger) -> None:
    # Each fact is entered once, because a repeated answer is no new evidence.
    led: set[int] = set()
    states: set[tuple[int, int, int | str]] = set()
    for poll in polls:
        term, index, digest = poll.status.term, poll.status.applied_index, poll.status.digest
        if poll.status.role == LEADER and term is not None and term not in led:
            led.add(term)
            ledger.record_leader(term, _witness(poll, f"led term {term}"))
        if index and has_committed_state(poll.status):
            assert isinstance(digest, int | str), "a stored digest is a number or a text"
            if (state := (poll.incarnation, index, digest)) not in states:
                states.add(state)
                witness = _witness(poll, f"digest {digest} at applied index {index}")
                ledger.record_state(index, digest, witness)


def _check_commits(
    polls: Sequence[StatusPoll], losses: Sequence[range], violations: Violations
) -> None:
    """Report if a node's commit index goes back."""
    with_commit_index = (poll for poll in polls if poll.status.commit_index is not None)
    for before, after in pairwise(with_commit_index):
        old, new = before.status.commit_index or 0, after.status.commit_index or 0
        # A node gives up its commit index when it restarts, or starts over with an empty log.
        if (
            before.incarnation == after.incarnation
            and 0 < new < old
            and not has_fault_between(before, after, losses)
        ):
            violations.report(
                Invariant.COMMIT_POINTS,
                f"{after.node} moved its commit index back from {old} to {new}",
                _witness(before, f"had commit index {old}"),
                _witness(after, f"had commit index {new}"),
            )


class _ShownTerm(NamedTuple):
    term: int
    poll: StatusPoll


def _check_terms(
    polls: Iterable[StatusPoll],
    losses: Sequence[range],
    violations: Violations,
    roles: Sequence[str | None],
) -> None:
    """Report if a node shows a lower term than it last showed in one of ``roles``."""
    floor: _ShownTerm | None = None
    for poll in polls:
        if (term := poll.status.term) is None:
            continue
        if floor and term != floor.term and not has_fault_between(floor.poll, poll, losses):
            violations.checked.add(Invariant.TERMS)
            old, before = floor
            if term < old:
                restart = "" if before.incarnation == poll.incarnation else " after a restart"
                violations.report(
                    Invariant.TERMS,
                    f"{poll.node} went back from term {old} to term {term}{restart}",
                    _witness(before, f"was in term {old}"),
                    _witness(poll, f"was in term {term}"),
                )
        if poll.status.role in roles:
            floor = _ShownTerm(term, poll)


def _witness(poll: StatusPoll, description: str) -> PollWitness:
    return PollWitness(poll.node, poll.answered, description)
