"""Distil polled statuses into facts: the terms that nodes led, and their states."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import combinations, takewhile

from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.polls.streaks import (
    HOLD_NS,
    LONG_HOLD_NS,
    POLLS_MIN,
    SHORT_HOLD_NS,
    STALL_MAX_NS,
    Incarnation,
    PollWitness,
    Streak,
    has_committed_state,
    is_hit_between,
    progress_index,
)
from hearsay.checker.raft.violations import Invariant, Violations
from hearsay.histories.cluster.poll import LEADER, Status


@dataclass(frozen=True, slots=True)
class LeaderClaim:
    """A ``streak`` in which a node said that it led ``term``; it led that term or a later one.

    Attributes:
        is_certain: True if it was that very term.
        next_term: The term that the node showed next in the same incarnation, if any.
        after_ns: When the node was last seen to be something else, or else when ``streak`` began.
    """

    term: int
    streak: Streak
    is_certain: bool
    next_term: int | None
    after_ns: int


def leader_claims(incarnation: Incarnation) -> Iterator[LeaderClaim]:
    """Yield the claims of one incarnation, without those that a lagging role explains.

    A deposed leader may show the new term before it shows its new role.  And a new leader may show
    an old term: etcd, for one, reports the term of the entry that it applied last.
    """
    streaks = list(incarnation.streaks(lambda status: (status.term, status.role)))
    leads = [False, *(each.status.role == LEADER for each in streaks), False]
    # Terms only rise, so a node that rests in a term has not led a later one.
    settled_terms = [
        each.status.term
        for each in incarnation.streaks(lambda status: status.term)
        if each.is_settled
    ]
    for k, streak in enumerate(streaks):
        led_before, leads_now, leads_next = leads[k : k + 3]
        term = streak.status.term
        if term is None or not leads_now or not streak.held_for(HOLD_NS):
            continue
        before = streaks[k - 1].polls[-1] if k else streak.polls[0]
        # Without indexes a node cannot show that it works, so only time tells against a stall.
        is_long = progress_index(streak.status) is None and streak.held_for(LONG_HOLD_NS)
        outlasts_stall = is_long and incarnation.without_faults_ns(streak) >= STALL_MAX_NS
        if led_before and not (streak.is_settled or outlasts_stall):
            continue
        if _may_have_led(before.status, term) and not (streak.is_certain() or is_long):
            continue
        later = (each.status.term for each in streaks[k:] if each.status.term != term)
        is_certain = (
            outlasts_stall or term in settled_terms or (streak.is_certain() and not leads_next)
        )
        yield LeaderClaim(term, streak, is_certain, next(later, None), before.requested)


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
    reporting = {
        poll.node
        for incarnation in incarnations
        for poll in incarnation.statuses
        if poll.status.term is not None and poll.status.role is not None
    }
    if all_claims and len(reporting) > 1:
        ledger.violations.checked.add(Invariant.ELECTION_SAFETY)
    leaders: dict[int, str] = {}
    for term in sorted({claim.term for claim in all_claims}, reverse=True):
        rivals = sorted((each for each in all_claims if each.term == term), key=_claim_start_ns)
        certain = [each for each in rivals if each.is_certain or _has_no_other_term(each, leaders)]
        if not certain:
            continue
        leaders[term] = certain[0].streak.polls[0].node
        # A node cannot have led a later term before this one had its leader.
        earlier = (
            each for each in rivals if _claim_start_ns(each) + HOLD_NS <= certain[0].after_ns
        )
        for claim in (*earlier, *certain):
            ledger.record_leader(term, claim.streak.witness(f"led term {term}"))


def _claim_start_ns(claim: LeaderClaim) -> int:
    return claim.streak.polls[0].requested


def _has_no_other_term(claim: LeaderClaim, leaders: dict[int, str]) -> bool:
    """Return whether other nodes led all the later terms that ``claim`` might stand for."""
    node = claim.streak.polls[0].node
    last = claim.next_term or 0
    terms = range(claim.term + 1, last + 1)
    return bool(terms) and all(leaders.get(term, node) != node for term in terms)


def record_states(incarnations: Sequence[Incarnation], ledger: Ledger) -> None:
    """Enter in ``ledger`` the states of nodes that still differ at the end of the run."""
    states = [shown for incarnation in incarnations if (shown := _states_by_index(incarnation))]
    healed_ns = max((incarnation.healed_ns for incarnation in incarnations), default=0)
    for one, other in combinations(states, 2):
        last = max(one.keys() & other.keys(), default=None)
        if last is not None and one[last][-1].status.digest == other[last][-1].status.digest:
            ledger.violations.checked.add(Invariant.DETERMINISM)
        if (index := _lasting_difference(one, other, healed_ns)) is not None:
            for streak in (one[index][-1], other[index][-1]):
                digest = streak.status.digest
                assert isinstance(digest, int | str), "a stored digest is a number or a text"
                witness = streak.witness(f"digest {digest} at applied index {index}")
                ledger.record_state(index, digest, witness)


def _states_by_index(incarnation: Incarnation) -> dict[int, list[Streak]]:
    """Return the streaks with a digest, by their applied index.

    A state also rests while entries that change nothing raise its index.
    """
    states: dict[int, list[Streak]] = {}
    last = deque(incarnation.streaks(lambda status: status.digest), maxlen=1)
    for streak in incarnation.streaks(lambda status: (status.applied_index, status.digest)):
        if (index := streak.status.applied_index) and has_committed_state(streak.status):
            is_settled = streak.is_settled or _is_well_inside(
                streak, last[0], incarnation.healed_ns
            )
            states.setdefault(index, []).append(replace(streak, is_settled=is_settled))
    return states


def _is_well_inside(streak: Streak, whole: Streak, healed_ns: int) -> bool:
    """Return whether ``whole`` went on for long before and after ``streak``, without a fault."""
    return (
        streak.polls[0].requested >= healed_ns
        and whole.observed_ns[0] + LONG_HOLD_NS <= streak.observed_ns[0]
        and streak.observed_ns[0] + LONG_HOLD_NS <= whole.observed_ns[-1]
    )


def _lasting_difference(
    one: dict[int, list[Streak]], other: dict[int, list[Streak]], healed_ns: int
) -> int | None:
    """Return an index at which two nodes differ, if neither a lag nor a stall explains that.

    They either rest in different states, or work through several indexes until the end and never
    agree.  In that case the indexes must be consecutive, and each digest seen at only one of them.
    Otherwise a digest may just be older or newer than the index that was reported with it.
    """
    indexes: dict[object, set[int]] = {}
    for index, streaks in (*one.items(), *other.items()):
        for streak in streaks:
            indexes.setdefault(streak.status.digest, set()).add(index)

    def differ(index: int) -> bool:
        digests = {streak.status.digest for streak in one[index]}
        return digests.isdisjoint(streak.status.digest for streak in other[index])

    def is_steady(streak: Streak) -> bool:
        is_unique = len(indexes[streak.status.digest]) == 1
        return (
            is_unique and streak.held_for(SHORT_HOLD_NS) and streak.polls[0].requested >= healed_ns
        )

    common = sorted(one.keys() & other.keys(), reverse=True)
    for index in common:
        this, that = one[index][-1], other[index][-1]
        if this.is_settled and that.is_settled:
            return None if this.status.digest == that.status.digest else index
    diverged = [i for i in takewhile(differ, common) if all(map(is_steady, (*one[i], *other[i])))]
    if len(diverged) >= POLLS_MIN and diverged[0] - diverged[-1] < len(diverged):
        last, first = (one[index][0].polls[0].requested for index in (diverged[0], diverged[-1]))
        return diverged[-1] if last - first >= LONG_HOLD_NS else None
    return None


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
    floor: _TermFloor | None = None
    for incarnation in incarnations:
        all_claims = list(leader_claims(incarnation))
        led = {claim.term: claim.streak for claim in all_claims}
        certain = {claim.term: claim.streak for claim in all_claims if claim.is_certain}
        for streak in incarnation.streaks(lambda status: status.term):
            if (term := streak.status.term) is None:
                continue
            if floor and is_hit_between(floor.streak.polls[0], streak.polls[-1], data_loss_times):
                floor = None
            if floor is None or term >= floor.term:
                if floor is not None:
                    violations.checked.add(Invariant.TERMS)
                if term in led or _has_committed(streak):
                    floor = _TermFloor(term, term in led, led.get(term, streak))
            elif regression := _regression_witness(incarnation, certain, streak, floor):
                verb = "led" if floor.was_leader else "committed entries in"
                violations.report(
                    Invariant.TERMS,
                    f"{regression.node} went back to term {term} after it had {verb} term"
                    f" {floor.term}",
                    floor.streak.witness(f"{verb} term {floor.term}"),
                    regression,
                    blamed=regression,
                )


def _regression_witness(
    incarnation: Incarnation, led: dict[int, Streak], lower: Streak, floor: _TermFloor
) -> PollWitness | None:
    """Return the proof that a node was really in the term of ``lower``, or ``None``.

    A node that reads its disk shows term 0 or old terms, too.  But it does not lead them, it does
    not stay in them once it has caught up, and it does not go on to win its old term a second time.
    ``led`` has the terms that it certainly led in this incarnation.
    """
    term, floor_streak = lower.status.term, floor.streak
    if term in led and lower.polls[0].requested <= led[term].polls[0].requested:
        return led[term].witness(f"led term {term}")
    reelection = led.get(floor.term) if floor.was_leader else None
    if (
        reelection is not None
        and reelection.polls[0].incarnation != floor_streak.polls[0].incarnation
        and lower.status.role in ("follower", "candidate")
        and lower.held_for(SHORT_HOLD_NS)
    ):
        return lower.witness(f"was in term {term}, and then won term {floor.term} once more")
    has_caught_up = partial(_has_caught_up, term, floor_streak.status)
    for streak in incarnation.streaks(has_caught_up):
        first = streak.polls[0]
        if has_caught_up(first.status) and first in lower.polls and streak.is_certain():
            return streak.witness(f"stayed in term {term}")
    return None


def _has_caught_up(term: int | None, before: Status, status: Status) -> bool:
    now, then = progress_index(status), progress_index(before)
    return status.term == term and (bool(term) if now is None or then is None else now >= then)


def _has_committed(streak: Streak) -> bool:
    return streak.status.commit_index is not None and streak.progressed_for(HOLD_NS)
