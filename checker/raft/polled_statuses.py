"""Distil the polled statuses of one node into facts: the terms that it led, and its states."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from hearsay.checker.raft.findings import Invariant, Violations
from hearsay.checker.raft.watch import BRIEFLY_NS, HOLD_NS, LONG_NS, Seen, Stretch, Watch
from hearsay.histories.cluster.poll import LEADER, Status


def leaderships(watch: Watch) -> dict[int, Stretch]:
    """Return the terms that a node certainly led in this life, each with the polls that show it.

    Role and term may lag behind each other.  etcd, for one, reports the term of the entry that it
    applied last: a new leader shows the old term until it commits something, or steps down.  So a
    claim must hold for long if the node made it for another term right before or after, or if it
    was a follower in that term and has made no progress since.
    """
    stretches = list(watch.stretches(lambda status: (status.term, status.role)))
    led: dict[int, Stretch] = {}
    followed = set()
    for k, stretch in enumerate(stretches):
        term, role = stretch.status.term, stretch.status.role
        if term is None or role is None:
            continue
        if role == LEADER:
            around = stretches[max(k - 1, 0) : k + 2]
            is_doubtful = sum(each.status.role == LEADER for each in around) > 1 or (
                term in followed and _stands_still(stretch)
            )
            if stretch.held(LONG_NS if is_doubtful else HOLD_NS):
                led.setdefault(term, stretch)
        elif "candidate" not in role:
            followed.add(term)
    return led


def states(watch: Watch, *, is_last: bool) -> Iterator[tuple[int, int | str, Seen]]:
    """Yield applied indexes, each with the digest that a node's state certainly had there.

    A node that showed two states at one index was applying an entry, and neither counts.  But at
    the end of its last life it is at rest.  An oplog applies entries before they are committed, and
    may take them back, so a state beyond the commit index does not count either.  Nor does one at
    index 0, where a node may be loading its snapshot.
    """
    stretches = list(watch.stretches(lambda status: (status.applied_index, status.digest)))
    held = Counter(each.status.applied_index for each in stretches if each.held(BRIEFLY_NS))
    for stretch in stretches:
        status = stretch.status
        index, digest, commit_index = status.applied_index, status.digest, status.commit_index
        if not index or digest is None or (commit_index is not None and commit_index < index):
            continue
        if (held[index] == 1 and stretch.held(BRIEFLY_NS)) or (
            is_last and stretch is stretches[-1] and stretch.held(0)
        ):
            assert not isinstance(digest, bytes), "a stored digest is a number or a text"
            yield index, digest, stretch.seen(f"digest {digest} at applied index {index}")


@dataclass(frozen=True, slots=True)
class _Promise:
    """A ``term`` that a node must never fall behind, because it ``led`` or committed in it."""

    term: int
    led: bool
    stretch: Stretch


def check_terms(lives: Sequence[Watch], forgot: Sequence[int], findings: Violations) -> None:
    """Report if a node went back behind a term in which it had led or committed.

    Any other term may have been in its memory only, or on trial (pre-vote).  ``forgot`` has the
    times at which its disk may have lost data, which releases it from its promises.
    """
    promise: _Promise | None = None
    for watch in lives:
        led = leaderships(watch)
        for stretch in watch.stretches(lambda status: status.term):
            if (term := stretch.status.term) is None:
                continue
            if promise is not None:
                since, until = promise.stretch.polls[0].asked, stretch.polls[-1].answered
                if any(since <= time <= until for time in forgot):
                    promise = None
            if promise is None or term >= promise.term:
                if term in led or _commits(stretch):
                    findings.checked.add(Invariant.TERMS)
                    promise = _Promise(term, term in led, led.get(term, stretch))
            elif relapse := _relapse(watch, led, stretch, promise):
                did = "led" if promise.led else "committed entries in"
                findings.report(
                    Invariant.TERMS,
                    f"{relapse.node} went back to term {term} after it had {did} term"
                    f" {promise.term}",
                    promise.stretch.seen(f"{did} term {promise.term}"),
                    relapse,
                    blamed=relapse,
                )


def _relapse(
    watch: Watch, led: dict[int, Stretch], lower: Stretch, promise: _Promise
) -> Seen | None:
    """Return the proof that a node was really in the term of ``lower``, or ``None``.

    A node that reads its disk shows term 0 or old terms, too.  But it does not lead them, it does
    not stay in them once it has caught up, and it does not go on to win its old term a second time.
    """
    term, promised = lower.status.term, promise.stretch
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
    for stretch in watch.stretches(has_caught_up):
        first = stretch.polls[0]
        if has_caught_up(first.status) and first in lower.polls and stretch.held(LONG_NS):
            return stretch.seen(f"stayed in term {term}")
    return None


def _has_caught_up(term: int | None, before: Status, status: Status) -> bool:
    now, then = _progress(status), _progress(before)
    return status.term == term and (bool(term) if now is None or then is None else now >= then)


def _commits(stretch: Stretch) -> bool:
    """Return whether the commit index rose between two polls that the term surely encloses."""
    inner = [poll.status.commit_index for poll in stretch.polls[1:-1]]
    known = [index for index in inner if index is not None]
    return stretch.held(HOLD_NS) and bool(known) and known[0] < known[-1]


def _stands_still(stretch: Stretch) -> bool:
    """Return whether the node reports its progress, and made none in the later polls."""
    half_way = _progress(stretch.polls[len(stretch.polls) // 2].status)
    return half_way is not None and half_way == _progress(stretch.status)


def _progress(status: Status) -> int | None:
    """Return the index up to which the node has committed and applied, as far as it tells."""
    indexes = (status.commit_index, status.applied_index)
    return min((index for index in indexes if index is not None), default=None)
