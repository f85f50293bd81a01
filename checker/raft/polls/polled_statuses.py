"""Derive facts from statuses that are not atomic: who led which term, and what state nodes had.

Suppose that n0 reports "leader, term 1", and later n1 does, too. That looks like two leaders in one
term, but n1 may have won term 2, and show its new role before its new term. So a streak of such
answers is only a *claim*. It becomes a fact once neither a lagging field nor a stalled node can
explain it.

A *streak* is a series of polls of one node with the same answer. It is *settled* if it lasts until
the end of the run, for some seconds after the last fault. It is *certain* if it is settled, or if
the node's indexes kept rising for that long, so that it cannot have been stalled. ``streaks.py``
has the details. The facts go into a ``Ledger``, which reports those that contradict each other.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain, combinations, takewhile
from typing import Final, TypeAlias

from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.polls.streaks import (
    HOLD_NS,
    LONG_HOLD_NS,
    SHORT_HOLD_NS,
    STALL_MAX_NS,
    Incarnation,
    PollWitness,
    Streak,
    has_committed_state,
    has_fault_between,
    progress_index,
)
from hearsay.checker.raft.violations import Invariant, Violations
from hearsay.histories.cluster.poll import LEADER, Status

_DIVERGED_INDEXES_MIN: Final = 3
"""Two nodes that keep applying entries must differ at this many indexes in a row; a guess."""

_States: TypeAlias = dict[int, list[Streak]]
"""For each applied index of one node, the streaks in which it showed a digest at that index."""


@dataclass(frozen=True, slots=True)
class LeaderClaim:
    """A ``streak`` in which a node said that it led ``term``; it led that term or a later one.

    Attributes:
        is_term_exact: True if it certainly led that very term.
        next_term: The term that the node showed next in the same incarnation, if any.
        elected_after_ns: When the node was last seen to be something else, or else when ``streak``
            began.
    """

    term: int
    streak: Streak
    is_term_exact: bool
    next_term: int | None
    elected_after_ns: int


def leader_claims(incarnation: Incarnation) -> Iterator[LeaderClaim]:
    """Yield the claims of one incarnation, without those that a lagging role explains.

    A deposed leader may show the new term before it shows its new role.  And a new leader may show
    an old term: etcd, for one, reports the term of the entry that it applied last.
    """
    streaks = list(incarnation.streaks(lambda status: (status.term, status.role)))
    term_streaks = incarnation.streaks(lambda status: status.term)
    settled_terms = [streak.status.term for streak in term_streaks if streak.is_settled]

    for k, streak in enumerate(streaks):
        term = streak.status.term
        if term is None or not _leads(streak) or not streak.held_for(HOLD_NS):
            continue
        previous = streaks[k - 1] if k > 0 else None
        following = streaks[k + 1] if k + 1 < len(streaks) else None
        if _role_may_lag(incarnation, streak, term, previous):
            continue

        # The role is real, but the term may lag: "leader, term 1" may turn into "leader, term 2".
        # Terms only rise, so a node that ends the run in a term has not led a later one.
        is_term_exact = (
            _outlasts_any_stall(incarnation, streak)
            or term in settled_terms
            or (streak.is_certain() and not _leads(following))
        )
        later_terms = (later.status.term for later in streaks[k:] if later.status.term != term)
        yield LeaderClaim(
            term,
            streak,
            is_term_exact=is_term_exact,
            next_term=next(later_terms, None),
            elected_after_ns=previous.polls[-1].requested if previous else streak.began_ns,
        )


def _leads(streak: Streak | None) -> bool:
    return streak is not None and streak.status.role == LEADER


def _role_may_lag(
    incarnation: Incarnation, streak: Streak, term: int, previous: Streak | None
) -> bool:
    """Return whether "leader, ``term``" may come from a deposed leader of an earlier term."""
    if previous is None:
        return False

    # It showed "leader, term 1", and now "leader, term 2".
    if _leads(previous) and not (streak.is_settled or _outlasts_any_stall(incarnation, streak)):
        return True

    # It showed "candidate, term 2", and now "leader, term 3": it may have won term 2 in between.
    outlasts_lag = streak.is_certain() or _is_long_without_indexes(streak)
    return _may_have_led(previous.status, term) and not outlasts_lag


def _is_long_without_indexes(streak: Streak) -> bool:
    """Return whether ``streak`` is long, and its node has no indexes to show progress with."""
    return progress_index(streak.status) is None and streak.held_for(LONG_HOLD_NS)


def _outlasts_any_stall(incarnation: Incarnation, streak: Streak) -> bool:
    """Return whether time alone rules out a stall, as it must for a node without indexes."""
    return (
        _is_long_without_indexes(streak) and incarnation.without_faults_ns(streak) >= STALL_MAX_NS
    )


def _may_have_led(before: Status, term: int) -> bool:
    """Return whether a node can have led a term before ``term`` since it showed ``before``."""
    if before.term is None:
        return False
    # Only a candidate can still win its current term.
    is_candidate = "candidate" in (before.role or "")
    earliest_term = before.term if is_candidate else before.term + 1
    return earliest_term < term


def record_leaders(incarnations: Sequence[Incarnation], ledger: Ledger) -> None:
    """Enter in ``ledger`` who led which terms, as far as no lagging term explains their claims."""
    all_claims = [claim for incarnation in incarnations for claim in leader_claims(incarnation)]
    if all_claims and len(_nodes_with_term_and_role(incarnations)) > 1:
        ledger.violations.checked.add(Invariant.ELECTION_SAFETY)

    # Begin with the highest term, because the leaders of later terms can make a claim certain.
    leaders: dict[int, str] = {}
    for term in sorted({claim.term for claim in all_claims}, reverse=True):
        rivals = sorted((claim for claim in all_claims if claim.term == term), key=_claim_start_ns)
        certain = [
            rival for rival in rivals if rival.is_term_exact or _has_no_other_term(rival, leaders)
        ]
        if not certain:
            continue
        leaders[term] = certain[0].streak.polls[0].node

        # An uncertain claim counts, too, if it began well before the first certain leader was
        # elected. Its node cannot have led a later term before this term had its leader.
        earlier = (
            rival
            for rival in rivals
            if _claim_start_ns(rival) + HOLD_NS <= certain[0].elected_after_ns
        )
        for claim in (*earlier, *certain):
            ledger.record_leader(term, claim.streak.witness(f"led term {term}"))


def _nodes_with_term_and_role(incarnations: Sequence[Incarnation]) -> set[str]:
    polls = chain.from_iterable(incarnation.statuses for incarnation in incarnations)
    return {
        poll.node for poll in polls if poll.status.term is not None and poll.status.role is not None
    }


def _claim_start_ns(claim: LeaderClaim) -> int:
    return claim.streak.began_ns


def _has_no_other_term(claim: LeaderClaim, leaders: dict[int, str]) -> bool:
    """Return whether other nodes led all the later terms that ``claim`` might stand for.

    Suppose that n1 shows "leader, term 1" and next "follower, term 2". It led term 1 or term 2. If
    ``leaders`` says that n2 led term 2, then n1 led term 1.
    """
    if claim.next_term is None or claim.next_term <= claim.term:
        return False
    node = claim.streak.polls[0].node
    later_terms = range(claim.term + 1, claim.next_term + 1)
    return all(term in leaders and leaders[term] != node for term in later_terms)


def record_states(incarnations: Sequence[Incarnation], ledger: Ledger) -> None:
    """Enter in ``ledger`` the states of nodes that still differ at the end of the run."""
    states = [_states_by_index(incarnation) for incarnation in incarnations]
    healed_ns = max((incarnation.healed_ns for incarnation in incarnations), default=0)
    for one, other in combinations(states, 2):
        last = max(one.keys() & other.keys(), default=None)
        if last is not None and one[last][-1].status.digest == other[last][-1].status.digest:
            ledger.violations.checked.add(Invariant.DETERMINISM)

        index = _lasting_difference(one, other, healed_ns)
        if index is not None:
            for streak in (one[index][-1], other[index][-1]):
                digest = streak.status.digest
                assert isinstance(digest, int | str), "a stored digest is a number or a text"
                witness = streak.witness(f"digest {digest} at applied index {index}")
                ledger.record_state(index, digest, witness)


def _states_by_index(incarnation: Incarnation) -> _States:
    """Return the streaks with a digest, by their applied index.

    Entries that change nothing may keep raising the index, so that no streak lasts. A streak
    therefore also counts as settled if it lies well inside the time of the node's last digest.
    """
    states: _States = {}
    digest_streaks = list(incarnation.streaks(lambda status: status.digest))
    for streak in incarnation.streaks(lambda status: (status.applied_index, status.digest)):
        index = streak.status.applied_index
        if index and has_committed_state(streak.status):
            is_settled = streak.is_settled or _is_well_inside(
                streak, digest_streaks[-1], incarnation.healed_ns
            )
            states.setdefault(index, []).append(replace(streak, is_settled=is_settled))
    return states


def _is_well_inside(streak: Streak, outer: Streak, healed_ns: int) -> bool:
    """Return whether ``outer`` went on for long before and after ``streak``, without a fault."""
    return (
        streak.began_ns >= healed_ns
        and outer.observed_ns[0] + LONG_HOLD_NS <= streak.observed_ns[0]
        and streak.observed_ns[0] + LONG_HOLD_NS <= outer.observed_ns[-1]
    )


def _lasting_difference(one: _States, other: _States, healed_ns: int) -> int | None:
    """Return an index at which two nodes differ, if neither a lag nor a stall explains that."""
    common = sorted(one.keys() & other.keys(), reverse=True)
    for index in common:
        this, that = one[index][-1], other[index][-1]
        if this.is_settled and that.is_settled:
            return None if this.status.digest == that.status.digest else index
    return _start_of_divergence(one, other, common, healed_ns)


def _start_of_divergence(
    one: _States, other: _States, common: Sequence[int], healed_ns: int
) -> int | None:
    """Return the index from which two nodes that keep applying entries never agree again.

    ``common`` has the indexes that both nodes showed, the highest first. A digest may be older or
    newer than the index that was reported with it, so only the first of these cases is a proof::

        index   1 2 3 4 5      index   1 2 3 4 5      index   2 4 6 8
        n0      a b c d e      n0      b c d e f      n0      a c e g
        n1      a b X Y Z      n1      a b c d e      n1      b d f h

    In the second case, n1's digest only lags; so each digest must be seen at just one index. In the
    third, it may lag by less than a batch; so the indexes must be consecutive.
    """
    indexes_by_digest: dict[object, set[int]] = {}
    for index, streaks in (*one.items(), *other.items()):
        for streak in streaks:
            indexes_by_digest.setdefault(streak.status.digest, set()).add(index)

    def differ(index: int) -> bool:
        digests = {streak.status.digest for streak in one[index]}
        return digests.isdisjoint(streak.status.digest for streak in other[index])

    def is_steady(index: int) -> bool:
        return all(
            len(indexes_by_digest[streak.status.digest]) == 1
            and streak.held_for(SHORT_HOLD_NS)
            and streak.began_ns >= healed_ns
            for streak in (*one[index], *other[index])
        )

    diverged = [index for index in takewhile(differ, common) if is_steady(index)]
    if len(diverged) < _DIVERGED_INDEXES_MIN:
        return None

    highest, lowest = diverged[0], diverged[-1]
    are_consecutive = highest - lowest + 1 == len(diverged)
    lasted_ns = one[highest][0].began_ns - one[lowest][0].began_ns
    return lowest if are_consecutive and lasted_ns >= LONG_HOLD_NS else None


@dataclass(frozen=True, slots=True)
class _TermFloor:
    """A ``term`` that a node must never fall behind, because it led or committed in it."""

    term: int
    was_leader: bool
    streak: Streak


def check_terms(
    incarnations: Sequence[Incarnation], data_loss_times: Sequence[range], violations: Violations
) -> None:
    """Report if a node went back behind a term in which it had led or committed.

    Any other term may have been in its memory only, or on trial (pre-vote).  ``data_loss_times``
    has the times at which its disk may have lost data, after which it may forget its terms.
    """
    # The node must never again be in a lower term than that of ``floor``, not even after a restart.
    floor: _TermFloor | None = None
    for incarnation in incarnations:
        all_claims = list(leader_claims(incarnation))
        claimed = {claim.term: claim.streak for claim in all_claims}
        certainly_led = {claim.term: claim.streak for claim in all_claims if claim.is_term_exact}

        for streak in incarnation.streaks(lambda status: status.term):
            term = streak.status.term
            if term is None:
                continue
            if floor and has_fault_between(
                floor.streak.polls[0], streak.polls[-1], data_loss_times
            ):
                floor = None

            if floor and term < floor.term:
                witness = _regression_witness(incarnation, certainly_led, streak, floor)
                if witness:
                    _report_regression(term, floor, witness, violations)
                continue

            if floor:
                violations.checked.add(Invariant.TERMS)
            if term in claimed:
                floor = _TermFloor(term, was_leader=True, streak=claimed[term])
            elif _has_committed(streak):
                floor = _TermFloor(term, was_leader=False, streak=streak)


def _regression_witness(
    incarnation: Incarnation, certainly_led: dict[int, Streak], lower: Streak, floor: _TermFloor
) -> PollWitness | None:
    """Return the proof that a node was really in the term of ``lower``, or ``None``.

    A correct node shows term 0 or old terms, too, while it reads its disk. So we look for three
    things that such a node never does. ``certainly_led`` has the streak of each term that the
    node certainly led in this incarnation.
    """
    term = lower.status.term

    # 1. It leads the old term.
    if term in certainly_led and lower.began_ns <= certainly_led[term].began_ns:
        return certainly_led[term].witness(f"led term {term}")

    # 2. It led term 5, takes part in term 4 after a restart, and then wins term 5 a second time.
    reelection = certainly_led.get(floor.term) if floor.was_leader else None
    if (
        reelection is not None
        and reelection.polls[0].incarnation != floor.streak.polls[0].incarnation
        and lower.status.role in ("follower", "candidate")
        and lower.held_for(SHORT_HOLD_NS)
    ):
        return lower.witness(f"was in term {term}, and then won term {floor.term} once more")

    # 3. It stays in the old term, although it has replayed its log.
    for streak in _caught_up_streaks(incarnation, term, floor.streak.status):
        if streak.polls[0] in lower.polls and streak.is_certain():
            return streak.witness(f"stayed in term {term}")
    return None


def _caught_up_streaks(
    incarnation: Incarnation, term: int | None, before: Status
) -> Iterator[Streak]:
    """Yield each streak of polls for which ``_has_caught_up`` holds."""
    for streak in incarnation.streaks(partial(_has_caught_up, term, before)):
        if _has_caught_up(term, before, streak.status):
            yield streak


def _has_caught_up(term: int | None, before: Status, status: Status) -> bool:
    """Return whether ``status`` is in ``term``, and has got as far in the log as ``before``."""
    if status.term != term:
        return False
    index_now, index_before = progress_index(status), progress_index(before)
    if index_now is None or index_before is None:
        return bool(term)  # Without indexes, only term 0 shows that a node is still recovering.
    return index_now >= index_before


def _report_regression(
    term: int, floor: _TermFloor, witness: PollWitness, violations: Violations
) -> None:
    verb = "led" if floor.was_leader else "committed entries in"
    violations.report(
        Invariant.TERMS,
        f"{witness.node} went back to term {term} after it had {verb} term {floor.term}",
        floor.streak.witness(f"{verb} term {floor.term}"),
        witness,
        blamed=witness,
    )


def _has_committed(streak: Streak) -> bool:
    return streak.status.commit_index is not None and streak.progressed_for(HOLD_NS)
