"""Diagnose a cluster that made no progress: say what its nodes did, and since when."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from hearsay.histories.cluster.trace import Booted, PullFailed, SnapshotTaken, Voted, VoteTold
from hearsay.histories.op import FOREVER
from hearsay.histories.quantities import format_count, how_often, seconds
from hearsay.judging.diagnosis import NOTHING, Diagnosis
from hearsay.lab.diagnosis.traced import Traced, last_change, names

# Rules of the protocol.  A diagnosis quotes the one that was broken (``Diagnosis.rule``).
STAND: Final = "a node that hears of no leader for an election time-out must stand for election"
MAJORITY: Final = "a candidate with a majority of the votes must win the pre-vote or election"
MATCH: Final = "a sync source that has the puller's last entry must send the entries that follow"
ROLL_BACK: Final = (
    "a follower must drop conflicting entries if its source's log ends in a later term"
)
ANSWER: Final = "a source's answer to a pull must reach the puller, unless a fault prevents it"
GIVE_UP: Final = "a follower must give up a pull that is not answered in time, and ask again"
NO_CIRCLE: Final = "a node must not pull from a node that pulls from it"


def is_recent(at: int, since: int, until: int) -> bool:
    """Return whether ``at`` lies in the second half of [since, until].

    If an event is that recent, the nodes may not have had the time to react to it.
    """
    return 2 * at > since + until


def leaderless(
    run: Traced, nodes: tuple[str, ...], since: int, until: int, shifted: Collection[str]
) -> Diagnosis:
    """Describe the elections during the leaderless interval [since, until], and why they failed.

    ``nodes`` are those that the anomaly blames for the lack of a leader; ``shifted`` are those with
    a wrong clock.
    """
    stood = {}
    for node in run.traces.keys() - shifted:
        roles = run.life.roles[node]
        first = max(sum(point.at <= since for point in roles) - 1, 0)
        if asked := [p.at for p in roles[first:] if p.at <= until and "candidate" in p.value]:
            stood[node] = asked[0]
    if not stood:
        said = f"nobody stood for election from {seconds(since)} to {seconds(until)}"
        return NOTHING if shifted else Diagnosis(said, at=since, rule=STAND)
    began = min(stood.values())
    said = f"{names(stood)} stood for election from {seconds(began)} on"
    voters = max(
        (len(e.members) for n in stood for e in run.events(n, Booted, 0, until)), default=0
    )
    if votes := _votes(run, stood, since, until):
        # The last election may still have been running.
        term, best = max(sorted(votes)[:-1] or votes, key=lambda each: len(votes[each]))
        most = f"{len(votes[term, best])} of {voters} votes"
        if 2 * len(votes[term, best]) > voters and term < max(votes)[0]:
            said += f"; {best} was given {most} in term {term}, but did not take office"
            return Diagnosis(said, (best,), began, MAJORITY)
        terms = format_count(len({term for term, _ in votes}), "term")
        said += f", in {terms}; no candidate got more than {most}"
        return Diagnosis(said, tuple(sorted(stood)), began)
    said += ", but never got beyond asking for pre-votes"
    if 2 * len(stood) > voters:
        return Diagnosis(
            f"{said}, although they are a majority", tuple(sorted(stood)), began, MAJORITY
        )
    # A node that has lost its disk must not stand for election.
    wiped = {n for n in nodes for boot in run.events(n, Booted, 0, until)[-1:] if boot.recovering}
    if idle := tuple(node for node in nodes if node not in stood and node not in wiped):
        return Diagnosis(f"only {said}", idle, since, STAND)
    return Diagnosis(f"only {said}", at=began)


def _votes(
    run: Traced, candidates: Collection[str], since: int, until: int
) -> dict[tuple[int, str], set[str]]:
    """Map (term, candidate) to the nodes that voted for it, for elections in [since, until]."""
    votes = {
        (vote.term, node): {node}
        for node in candidates
        for vote in run.events(node, Voted, since, until)
        if vote.candidate == node
    }
    for node in run.traces:
        for sent_vote in run.events(node, VoteTold, 0, FOREVER):
            votes.get((sent_vote.term, sent_vote.candidate), set()).add(node)
    return votes


def left_behind(
    run: Traced, nodes: tuple[str, ...], leader: str, healed: int, until: int
) -> Diagnosis:
    """Explain why one of ``nodes`` did not catch up with the log of ``leader``.

    Explain only the first node that lags. If none lags, say when the last one caught up.
    ``healed`` and ``until`` are the start and end of a period without faults.
    """
    followers = [node for node in nodes if node != leader and run.life.logs.get(node)]
    for node in followers:
        if run.last_entry(node, until) != run.last_entry(leader, until):
            last = last_change(run.life.logs[node], until)
            causes = (
                _failed_pulls(run, node, max(last, healed), until),
                circle(run, node, healed, until),
                _endless_pull(run, node, healed, until),
            )
            idle = Diagnosis(f"{node} has received no entry since {seconds(last)}")
            if is_recent(last, healed, until):
                return idle
            return next((found for found in causes if found.said), idle)
    if not followers:
        return NOTHING
    *_, led = (one for one in run.life.leaderships if one.node == leader and one.from_at <= until)
    copied = max(led.from_at, *(last_change(run.life.logs[node], until) for node in followers))
    boots = run.events(leader, Booted, 0, led.from_at)[1:]
    restart = f" restarted at {seconds(boots[-1].at)} and" if boots else ""
    return Diagnosis(
        f"{leader}{restart} has led term {led.term} since {seconds(led.from_at)};"
        f" {names(followers)} had its whole log from {seconds(copied)} on",
        at=copied,
    )


def _failed_pulls(run: Traced, node: str, since: int, until: int) -> Diagnosis:
    """Explain why the log of ``node`` stopped growing, if its pulls kept failing."""
    index, term = run.last_entry(node, until)
    entry = f"entry {index} of term {term}"
    failed = run.events(node, PullFailed, since, until)
    if len(failed) < 2:  # A single failed pull may date from before the source got the entries.
        return NOTHING
    if refusals := [each for each in failed if each.answered]:
        source, at = refusals[0].source, refusals[0].at
        count = sum(each.source == source for each in refusals)
        descriptions = (
            f"from {seconds(at)} on, {source} told {node} {how_often(count)} that their logs differ"
        )
        if count > 1 and run.log(source, at).get(index) == term:
            said = f"{descriptions}, although {source} has {node}'s last entry, {entry}"
            return Diagnosis(said, (source,), at, MATCH)
        if count > 1 and (newer := run.last_entry(source, at)[1]) > term:
            said = (
                f"{descriptions}; the log of {source} ends in the later term {newer},"
                f" but {node} never"
                f" dropped its own conflicting {entry}"
            )
            return Diagnosis(said, (node,), at, ROLL_BACK)
        return NOTHING
    sources = tuple(sorted({each.source for each in failed}))
    lacks = max(run.last_entry(source, failed[0].at)[0] for source in sources) - index
    backlog = f"; it was {format_count(lacks, 'entry')} behind" if lacks > 0 else ""
    return Diagnosis(
        f"from {seconds(failed[0].at)} on, {node} gave up {len(failed)} pulls because no answer"
        f" came from {names(sources)}, with no fault active{backlog}",
        sources,
        failed[0].at,
        ANSWER,
    )


def _endless_pull(run: Traced, node: str, healed: int, until: int) -> Diagnosis:
    """Return a diagnosis if ``node`` kept waiting on a source that was ahead but sent nothing."""
    source = run.source(node, until)
    (index, term) = run.last_entry(node, until)
    ahead = [p.at for p in run.life.logs.get(source, ()) if p.value[::-1] > (term, index)]
    if not ahead:
        return NOTHING
    chosen = last_change(run.life.sources[node], until)
    grown = last_change(run.life.logs[node], until)
    since = max(ahead[0], chosen, grown)
    was_follower = {run.role(node, at) for at in (max(since, healed), until)} == {"follower"}
    if not was_follower or is_recent(since, healed, until):
        return NOTHING
    # The node may be receiving a snapshot: traces do not show a transfer in progress.
    snapshots = run.events(source, SnapshotTaken, 0, until)
    if run.events(node, PullFailed, since, until) or any(s.index > index for s in snapshots):
        return NOTHING
    return Diagnosis(
        f"{node} has received no entry from {source} since {seconds(since)}, although {source} has"
        f" newer ones; {node} kept waiting instead of pulling again",
        (node,),
        since,
        GIVE_UP,
    )


def circle(run: Traced, node: str, since: int, at: int) -> Diagnosis:
    """Return a diagnosis if ``node`` is in a cycle of followers that pull from each other.

    The cycle must have lasted for the last quarter of [since, at]. Correct nodes may form one
    briefly, when their gossip about each other is stale.
    """
    path = [node]
    while (source := run.source(path[-1], at)) and source not in path:
        path.append(source)
    if source != node or any(run.role(each, at) != "follower" for each in path):
        return NOTHING
    closed, last = max((last_change(run.life.sources[each], at), each) for each in path)
    # The node that closed the cycle did no wrong if its source was ahead of it. The cycle may not
    # even be real, since a trace does not say when a node stops pulling.
    own, source_last = (run.last_entry(each, closed)[::-1] for each in (last, run.source(last, at)))
    if source_last > own or 4 * (at - closed) < at - since:
        return NOTHING
    if any(
        run.events(each, kind, closed + 1, at) for each in path for kind in (Booted, PullFailed)
    ):
        return NOTHING
    said = f"{names(path)} had been each other's sync sources since {seconds(closed)}"
    return Diagnosis(said, tuple(sorted(path)), closed, NO_CIRCLE)
