"""Distil the polled statuses of one node into facts: the terms that it led, and its states."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from hearsay.checker.raft.findings import Invariant, Violations
from hearsay.checker.raft.polled_life import BRIEFLY_NS, HOLD_NS, LONG_NS, PolledLife, Seen, Streak
from hearsay.histories.cluster.poll import LEADER, Status


def leaderships(life: PolledLife) -> dict[int, Streak]:
    """Return the terms that a node certainly led in this life, each with the polls that show it.

    Role and term may lag behind each other.  etcd, for one, reports the term of the entry that it
    applied last: a new leader shows the old term until it commits something, or steps down.  So a
    claim must hold for long if the node made it for another term right before or after, or if it
    was a follower in that term and has made no progress since.
    """
    streaks = list(life.streaks(lambda status: (status.term, status.role)))
    led: dict[int, Streak] = {}
    followed = set()
    for k, streak in enumerate(streaks):
        term, role = streak.status.term, streak.status.role
        if term is None or role is None:
            continue
        if role == LEADER:
            around = streaks[max(k - 1, 0) : k + 2]
            is_doubtful = sum(each.status.role == LEADER for each in around) > 1 or (
                term in followed and _stands_still(streak)
            )
            if streak.held(LONG_NS if is_doubtful else HOLD_NS):
                led.setdefault(term, streak)
        elif "candidate" not in role:
            followed.add(term)
    return led


def states(life: PolledLife, *, is_last: bool) -> Iterator[tuple[int, int | str, Seen]]:
    """Yield applied indexes, each with the digest that a node's state certainly had there.

    A node that showed two states at one index was applying an entry, and neither counts.  But at
    the end of its last life it is at rest.  An oplog applies entries before they are committed, and
    may take them back, so a state beyond the commit index does not count either.  Nor does one at
    index 0, where a node may be loading its snapshot.
    """
    streaks = list(life.streaks(lambda status: (status.applied_index, status.digest)))
    held = Counter(each.status.applied_index for each in streaks if each.held(BRIEFLY_NS))
    for streak in streaks:
        status = streak.status
        index, digest, commit_index = status.applied_index, status.digest, status.commit_index
        if not index or digest is None or (commit_index is not None and commit_index < index):
            continue
        if (held[index] == 1 and streak.held(BRIEFLY_NS)) or (
            is_last and streak is streaks[-1] and streak.held(0)
        ):
            assert not isinstance(digest, bytes), "a stored digest is a number or a text"
            yield index, digest, streak.seen(f"digest {digest} at applied index {index}")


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
        led = leaderships(life)
        for streak in life.streaks(lambda status: status.term):
            if (term := streak.status.term) is None:
                continue
            if promise is not None:
                since, until = promise.streak.polls[0].asked, streak.polls[-1].answered
                if any(since <= time <= until for time in forgot):
                    promise = None
            if promise is None or term >= promise.term:
                if term in led or _commits(streak):
                    findings.checked.add(Invariant.TERMS)
                    promise = _Promise(term, term in led, led.get(term, streak))
            elif relapse := _relapse(life, led, streak, promise):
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
        if has_caught_up(first.status) and first in lower.polls and streak.held(LONG_NS):
            return streak.seen(f"stayed in term {term}")
    return None


def _has_caught_up(term: int | None, before: Status, status: Status) -> bool:
    now, then = _progress(status), _progress(before)
    return status.term == term and (bool(term) if now is None or then is None else now >= then)


def _commits(streak: Streak) -> bool:
    """Return whether the commit index rose between two polls that the term surely encloses."""
    inner = [poll.status.commit_index for poll in streak.polls[1:-1]]
    known = [index for index in inner if index is not None]
    return streak.held(HOLD_NS) and bool(known) and known[0] < known[-1]


def _stands_still(streak: Streak) -> bool:
    """Return whether the node reports its progress, and made none in the later polls."""
    half_way = _progress(streak.polls[len(streak.polls) // 2].status)
    return half_way is not None and half_way == _progress(streak.status)


def _progress(status: Status) -> int | None:
    """Return the index up to which the node has committed and applied, as far as it tells."""
    indexes = (status.commit_index, status.applied_index)
    return min((index for index in indexes if index is not None), default=None)
