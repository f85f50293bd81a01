"""Distil polled statuses into facts: the terms that nodes led, and their states."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import combinations, takewhile

from hearsay.checker.raft.findings import Invariant, Violations
from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.streaks import (
    BRIEFLY_NS,
    HOLD_NS,
    LONG_NS,
    POLLS_MIN,
    STALL_MAX_NS,
    PolledLife,
    Seen,
    Streak,
    progress,
)
from hearsay.histories.cluster.poll import LEADER, Status


@dataclass(frozen=True, slots=True)
class Claim:
    """A ``streak`` in which a node said that it led ``term``; it led that term or a later one.

    Attributes:
        is_certain: True if it was that very term.
        next_term: The term that the node showed next in the same life, if any.
        after: When the node was last seen to be something else, or else when ``streak`` began.
    """

    term: int
    streak: Streak
    is_certain: bool
    next_term: int | None
    after: int


def claims(life: PolledLife) -> Iterator[Claim]:
    """Yield the claims of one life, without those that a lagging role explains.

    A deposed leader may show the new term before it shows its new role.  And a new leader may show
    an old term: etcd, for one, reports the term of the entry that it applied last.
    """
    streaks = list(life.streaks(lambda status: (status.term, status.role)))
    leads = [False, *(each.status.role == LEADER for each in streaks), False]
    # Terms only rise, so a node that rests in a term has not led a later one.
    at_rest = [each.status.term for each in life.streaks(lambda status: status.term) if each.rests]
    for k, streak in enumerate(streaks):
        led_before, leads_now, leads_next = leads[k : k + 3]
        term = streak.status.term
        if term is None or not leads_now or not streak.held(HOLD_NS):
            continue
        before = streaks[k - 1].polls[-1] if k else streak.polls[0]
        # Without indexes a node cannot show that it works, so only time tells against a stall.
        is_long = progress(streak.status) is None and streak.held(LONG_NS)
        outlasts_stall = is_long and life.without_faults_ns(streak) >= STALL_MAX_NS
        if led_before and not (streak.rests or outlasts_stall):
            continue
        if _may_have_led(before.status, term) and not (streak.is_certain() or is_long):
            continue
        later = (each.status.term for each in streaks[k:] if each.status.term != term)
        is_certain = outlasts_stall or term in at_rest or (streak.is_certain() and not leads_next)
        yield Claim(term, streak, is_certain, next(later, None), before.asked)


def _may_have_led(before: Status, term: int) -> bool:
    """Return whether a node can have led a term before ``term`` since it showed ``before``."""
    is_running = "candidate" in (before.role or "")
    return before.term is not None and before.term + (not is_running) < term


def record_leaders(lives: Sequence[PolledLife], ledger: Ledger) -> None:
    """Enter in ``ledger`` who led which terms, as far as no lagging term explains their claims."""
    made = [claim for life in lives for claim in claims(life)]
    if made and _rules_out_rivals(lives):
        ledger.findings.checked.add(Invariant.ELECTION_SAFETY)
    leaders: dict[int, str] = {}
    for term in sorted({claim.term for claim in made}, reverse=True):
        rivals = sorted((each for each in made if each.term == term), key=_since)
        certain = [each for each in rivals if each.is_certain or _has_no_other_term(each, leaders)]
        if not certain:
            continue
        leaders[term] = certain[0].streak.polls[0].node
        # A node cannot have led a later term before this one had its leader.
        earlier = (each for each in rivals if _since(each) + HOLD_NS <= certain[0].after)
        for claim in (*earlier, *certain):
            ledger.record_leader(term, claim.streak.seen(f"led term {term}"))


def _rules_out_rivals(lives: Sequence[PolledLife]) -> bool:
    """Return whether several nodes told roles and terms, and no two claimed one term for long.

    A stall may explain such claims, so they prove no violation; but neither the opposite.
    """
    nodes: set[str] = set()
    leaders: dict[int, str] = {}
    for life in lives:
        for streak in life.streaks(lambda status: (status.term, status.role)):
            node, term, role = streak.polls[0].node, streak.status.term, streak.status.role
            if term is None or role is None:
                continue
            nodes.add(node)
            if role == LEADER and streak.held(HOLD_NS) and leaders.setdefault(term, node) != node:
                return False
    return len(nodes) > 1


def _since(claim: Claim) -> int:
    return claim.streak.polls[0].asked


def _has_no_other_term(claim: Claim, leaders: dict[int, str]) -> bool:
    """Return whether other nodes led all the later terms that ``claim`` might stand for."""
    node = claim.streak.polls[0].node
    last = claim.next_term or 0
    terms = range(claim.term + 1, last + 1)
    return bool(terms) and all(leaders.get(term, node) != node for term in terms)


def record_states(last_lives: Sequence[PolledLife], ledger: Ledger) -> None:
    """Enter in ``ledger`` the states of nodes that still differ at the end of the run."""
    states = [shown for life in last_lives if (shown := _states(life))]
    healed = max((life.healed for life in last_lives), default=0)
    for one, other in combinations(states, 2):
        last = max(one.keys() & other.keys(), default=None)
        if last is not None and one[last][-1].status.digest == other[last][-1].status.digest:
            ledger.findings.checked.add(Invariant.DETERMINISM)
        if (index := _lasting_difference(one, other, healed)) is not None:
            for streak in (one[index][-1], other[index][-1]):
                digest = streak.status.digest
                assert isinstance(digest, int | str), "a stored digest is a number or a text"
                seen = streak.seen(f"digest {digest} at applied index {index}")
                ledger.record_state(index, digest, seen)


def _states(life: PolledLife) -> dict[int, list[Streak]]:
    """Return the streaks with a digest, by their applied index.

    An oplog applies entries before they are committed, and may take them back, so a state beyond
    the commit index does not count.  Nor does one at index 0, where a node may load a snapshot.
    A state also rests while entries that change nothing raise its index.
    """
    states: dict[int, list[Streak]] = {}
    last = deque(life.streaks(lambda status: status.digest), maxlen=1)
    for streak in life.streaks(lambda status: (status.applied_index, status.digest)):
        index, commit_index = streak.status.applied_index, streak.status.commit_index
        if (
            index
            and streak.status.digest is not None
            and (commit_index is None or index <= commit_index)
        ):
            rests = streak.rests or _is_amid(streak, last[0], life.healed)
            states.setdefault(index, []).append(replace(streak, rests=rests))
    return states


def _is_amid(streak: Streak, whole: Streak, healed: int) -> bool:
    """Return whether ``whole`` went on for long before and after ``streak``, without a fault."""
    return (
        streak.polls[0].asked >= healed
        and whole.watched_ns[0] + LONG_NS <= streak.watched_ns[0]
        and streak.watched_ns[0] + LONG_NS <= whole.watched_ns[-1]
    )


def _lasting_difference(
    one: dict[int, list[Streak]], other: dict[int, list[Streak]], healed: int
) -> int | None:
    """Return an index at which two nodes differ, if neither a lag nor a stall explains that.

    They either rest in different states, or work through several indexes until the end and never
    agree.  In that case every index must be seen, and each digest at one of them only: else it may
    lag, or be ahead.
    """
    places: dict[object, set[int]] = {}
    for index, streaks in (*one.items(), *other.items()):
        for streak in streaks:
            places.setdefault(streak.status.digest, set()).add(index)

    def differ(index: int) -> bool:
        digests = {streak.status.digest for streak in one[index]}
        return digests.isdisjoint(streak.status.digest for streak in other[index])

    def is_steady(streak: Streak) -> bool:
        is_unique = len(places[streak.status.digest]) == 1
        return is_unique and streak.held(BRIEFLY_NS) and streak.polls[0].asked >= healed

    common = sorted(one.keys() & other.keys(), reverse=True)
    for index in common:
        this, that = one[index][-1], other[index][-1]
        if this.rests and that.rests:
            return None if this.status.digest == that.status.digest else index
    apart = [i for i in takewhile(differ, common) if all(map(is_steady, (*one[i], *other[i])))]
    if len(apart) >= POLLS_MIN and apart[0] - apart[-1] < len(apart):
        last, first = (one[index][0].polls[0].asked for index in (apart[0], apart[-1]))
        return apart[-1] if last - first >= LONG_NS else None
    return None


@dataclass(frozen=True, slots=True)
class _Promise:
    """A ``term`` that a node must never fall behind, because it ``led`` or committed in it."""

    term: int
    led: bool
    streak: Streak


def check_terms(lives: Sequence[PolledLife], forgot: Sequence[int], findings: Violations) -> None:
    """Report if a node went back behind a term in which it had led or committed.

    Any other term may have been in its memory only, or on trial (pre-vote).  ``forgot`` has the
    times at which its disk may have lost data, which releases it from its promises.
    """
    promise: _Promise | None = None
    for life in lives:
        made = list(claims(life))
        led = {claim.term: claim.streak for claim in made}
        certain = {claim.term: claim.streak for claim in made if claim.is_certain}
        for streak in life.streaks(lambda status: status.term):
            if (term := streak.status.term) is None:
                continue
            if promise is not None:
                since, until = promise.streak.polls[0].asked, streak.polls[-1].answered
                if any(since <= time <= until for time in forgot):
                    promise = None
            if promise is None or term >= promise.term:
                if promise is not None:
                    findings.checked.add(Invariant.TERMS)
                if term in led or _commits(streak):
                    promise = _Promise(term, term in led, led.get(term, streak))
            elif relapse := _relapse(life, certain, streak, promise):
                did = "led" if promise.led else "committed entries in"
                findings.report(
                    Invariant.TERMS,
                    f"{relapse.node} went back to term {term} after it had {did} term"
                    f" {promise.term}",
                    promise.streak.seen(f"{did} term {promise.term}"),
                    relapse,
                    blamed=relapse,
                )


def _relapse(
    life: PolledLife, led: dict[int, Streak], lower: Streak, promise: _Promise
) -> Seen | None:
    """Return the proof that a node was really in the term of ``lower``, or ``None``.

    A node that reads its disk shows term 0 or old terms, too.  But it does not lead them, it does
    not stay in them once it has caught up, and it does not go on to win its old term a second time.
    ``led`` has the terms that it certainly led in this life.
    """
    term, promised = lower.status.term, promise.streak
    if term in led and lower.polls[0].asked <= led[term].polls[0].asked:
        return led[term].seen(f"led term {term}")
    again = led.get(promise.term) if promise.led else None
    if (
        again is not None
        and again.polls[0].life != promised.polls[0].life
        and lower.status.role in ("follower", "candidate")
        and lower.held(BRIEFLY_NS)
    ):
        return lower.seen(f"was in term {term}, and then won term {promise.term} once more")
    has_caught_up = partial(_has_caught_up, term, promised.status)
    for streak in life.streaks(has_caught_up):
        first = streak.polls[0]
        if has_caught_up(first.status) and first in lower.polls and streak.is_certain():
            return streak.seen(f"stayed in term {term}")
    return None


def _has_caught_up(term: int | None, before: Status, status: Status) -> bool:
    now, then = progress(status), progress(before)
    return status.term == term and (bool(term) if now is None or then is None else now >= then)


def _commits(streak: Streak) -> bool:
    return streak.status.commit_index is not None and streak.worked(HOLD_NS)
