"""Diagnose a cluster that made no progress: say what its nodes did, and since when."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from hearsay.analysis.diagnosis.diagnosis import NO_DIAGNOSIS, Diagnosis
from hearsay.built_in_cluster.diagnosis.traces import ClusterTraces, format_nodes, last_change_ns
from hearsay.histories.cluster.trace import Booted, PullFailed, SnapshotTaken, Voted, VoteSent
from hearsay.histories.op import FOREVER
from hearsay.histories.text.formatting import format_count, format_seconds, format_times

# Rules of the protocol.  A diagnosis quotes the one that was broken (``Diagnosis.rule``).
RULE_CAMPAIGN: Final = (
    "a node that hears of no leader for an election time-out must start an election"
)
RULE_MAJORITY_WINS: Final = (
    "a candidate with a majority of the votes must win the pre-vote or election"
)
RULE_SEND_ENTRIES: Final = (
    "a sync source that has the puller's last entry must send the entries that follow"
)
RULE_ROLL_BACK: Final = (
    "a follower must drop conflicting entries if its source's log ends in a later term"
)
RULE_ANSWER_PULL: Final = (
    "a source's answer to a pull must reach the puller, unless a fault prevents it"
)
RULE_PULL_TIMEOUT: Final = (
    "a follower must give up a pull that is not answered in time, and ask again"
)
RULE_NO_SOURCE_CYCLE: Final = "a node must not pull from a node that pulls from it"


def is_recent(at_ns: int, since_ns: int, until_ns: int) -> bool:
    """Return whether ``at_ns`` lies in the second half of [since, until].

    If an event is that recent, the nodes may not have had the time to react to it.
    """
    return 2 * at_ns > since_ns + until_ns


def diagnose_no_leader(
    run: ClusterTraces,
    nodes: tuple[str, ...],
    since_ns: int,
    until_ns: int,
    skewed: Collection[str],
) -> Diagnosis:
    """Describe the elections during the leaderless interval [since, until], and why they failed.

    ``nodes`` are those that the anomaly blames for the lack of a leader; ``skewed`` are those with
    a wrong clock.
    """
    candidates = {}
    for node in run.traces.keys() - skewed:
        roles = run.timeline.roles[node]
        first = max(sum(point.at <= since_ns for point in roles) - 1, 0)
        if times := [p.at for p in roles[first:] if p.at <= until_ns and "candidate" in p.value]:
            candidates[node] = times[0]
    if not candidates:
        message = (
            f"no node started an election from {format_seconds(since_ns)}"
            f" to {format_seconds(until_ns)}"
        )
        return NO_DIAGNOSIS if skewed else Diagnosis(message, at=since_ns, rule=RULE_CAMPAIGN)
    began = min(candidates.values())
    message = f"{format_nodes(candidates)} tried to get elected from {format_seconds(began)} on"
    voters = max(
        (len(e.members) for n in candidates for e in run.events(n, Booted, 0, until_ns)), default=0
    )
    if votes := _votes(run, candidates, since_ns, until_ns):
        # The last election may still have been running.
        term, best = max(sorted(votes)[:-1] or votes, key=lambda each: len(votes[each]))
        tally = f"{len(votes[term, best])} of {voters} votes"
        if 2 * len(votes[term, best]) > voters and term < max(votes)[0]:
            message += f". {best} received {tally} in term {term}, but did not become leader"
            return Diagnosis(message, (best,), began, RULE_MAJORITY_WINS)
        terms = format_count(len({term for term, _ in votes}), "term")
        message += f", in {terms}, but no candidate got more than {tally}"
        return Diagnosis(message, tuple(sorted(candidates)), began)
    message += ", but never got beyond asking for pre-votes"
    if 2 * len(candidates) > voters:
        return Diagnosis(
            f"{message}, although they are a majority",
            tuple(sorted(candidates)),
            began,
            RULE_MAJORITY_WINS,
        )
    # A node that has lost its disk must not start an election.
    wiped = {
        n for n in nodes for boot in run.events(n, Booted, 0, until_ns)[-1:] if boot.recovering
    }
    if idle := tuple(node for node in nodes if node not in candidates and node not in wiped):
        return Diagnosis(f"only {message}", idle, since_ns, RULE_CAMPAIGN)
    return Diagnosis(f"only {message}", at=began)


def _votes(
    run: ClusterTraces, candidates: Collection[str], since_ns: int, until_ns: int
) -> dict[tuple[int, str], set[str]]:
    """Map (term, candidate) to the nodes that voted for it, for elections in [since, until]."""
    votes = {
        (vote.term, node): {node}
        for node in candidates
        for vote in run.events(node, Voted, since_ns, until_ns)
        if vote.candidate == node
    }
    for node in run.traces:
        for sent_vote in run.events(node, VoteSent, 0, FOREVER):
            votes.get((sent_vote.term, sent_vote.candidate), set()).add(node)
    return votes


def diagnose_lag(
    run: ClusterTraces, nodes: tuple[str, ...], leader: str, healed_ns: int, until_ns: int
) -> Diagnosis:
    """Explain why one of ``nodes`` did not catch up with the log of ``leader``.

    Explain only the first node that lags. If none lags, say when the last one caught up.
    ``healed_ns`` and ``until_ns`` are the start and end of a period without faults.
    """
    followers = [node for node in nodes if node != leader and run.timeline.logs.get(node)]
    for node in followers:
        if run.last_entry(node, until_ns) != run.last_entry(leader, until_ns):
            last = last_change_ns(run.timeline.logs[node], until_ns)
            causes = (
                _diagnose_failed_pulls(run, node, max(last, healed_ns), until_ns),
                diagnose_source_cycle(run, node, healed_ns, until_ns),
                _diagnose_stuck_pull(run, node, healed_ns, until_ns),
            )
            idle = Diagnosis(f"{node} has received no entry since {format_seconds(last)}")
            if is_recent(last, healed_ns, until_ns):
                return idle
            return next((found for found in causes if found.description), idle)
    if not followers:
        return NO_DIAGNOSIS
    *_, leadership = (
        one for one in run.timeline.leaderships if one.node == leader and one.since_ns <= until_ns
    )
    caught_up_ns = max(
        leadership.since_ns,
        *(last_change_ns(run.timeline.logs[node], until_ns) for node in followers),
    )
    boots = run.events(leader, Booted, 0, leadership.since_ns)[1:]
    restart = f" restarted at {format_seconds(boots[-1].at)} and" if boots else ""
    return Diagnosis(
        f"{leader}{restart} has been the leader of term {leadership.term} since"
        f" {format_seconds(leadership.since_ns)}, and"
        f" {format_nodes(followers)} had its whole log from {format_seconds(caught_up_ns)} on",
        at=caught_up_ns,
    )


def _diagnose_failed_pulls(
    run: ClusterTraces, node: str, since_ns: int, until_ns: int
) -> Diagnosis:
    """Explain why the log of ``node`` stopped growing, if its pulls kept failing."""
    index, term = run.last_entry(node, until_ns)
    entry = f"entry {index} of term {term}"
    failed = run.events(node, PullFailed, since_ns, until_ns)
    if len(failed) < 2:  # A single failed pull may date from before the source got the entries.
        return NO_DIAGNOSIS
    if refusals := [each for each in failed if each.answered]:
        source, at_ns = refusals[0].source, refusals[0].at
        count = sum(each.source == source for each in refusals)
        prefix = (
            f"from {format_seconds(at_ns)} on,"
            f" {source} replied {format_times(count)} to {node} that their logs differ"
        )
        if count > 1 and run.log(source, at_ns).get(index) == term:
            message = f"{prefix}, although {source} has {node}'s last entry, {entry}"
            return Diagnosis(message, (source,), at_ns, RULE_SEND_ENTRIES)
        if count > 1 and (newer := run.last_entry(source, at_ns)[1]) > term:
            message = (
                f"{prefix}. The log of {source} ends in the later term {newer},"
                f" but {node} never"
                f" dropped its own conflicting {entry}"
            )
            return Diagnosis(message, (node,), at_ns, RULE_ROLL_BACK)
        return NO_DIAGNOSIS
    sources = tuple(sorted({each.source for each in failed}))
    lag = max(run.last_entry(source, failed[0].at)[0] for source in sources) - index
    backlog = f". It was {format_count(lag, 'entry')} behind" if lag > 0 else ""
    return Diagnosis(
        f"from {format_seconds(failed[0].at)} on,"
        f" {node} gave up {len(failed)} pulls because no answer"
        f" came from {format_nodes(sources)}, with no fault active{backlog}",
        sources,
        failed[0].at,
        RULE_ANSWER_PULL,
    )


def _diagnose_stuck_pull(run: ClusterTraces, node: str, healed_ns: int, until_ns: int) -> Diagnosis:
    """Return a diagnosis if ``node`` kept waiting on a source that was ahead but sent nothing."""
    source = run.source(node, until_ns)
    index, term = run.last_entry(node, until_ns)
    # The timeline has (index, term), but logs compare by term first.
    ahead = [p.at for p in run.timeline.logs.get(source, ()) if p.value[::-1] > (term, index)]
    if not ahead:
        return NO_DIAGNOSIS
    chosen_ns = last_change_ns(run.timeline.sources[node], until_ns)
    appended_ns = last_change_ns(run.timeline.logs[node], until_ns)
    since_ns = max(ahead[0], chosen_ns, appended_ns)
    was_follower = {run.role(node, at_ns) for at_ns in (max(since_ns, healed_ns), until_ns)} == {
        "follower"
    }
    if not was_follower or is_recent(since_ns, healed_ns, until_ns):
        return NO_DIAGNOSIS
    # The node may be receiving a snapshot: traces do not show a transfer in progress.
    snapshots = run.events(source, SnapshotTaken, 0, until_ns)
    if run.events(node, PullFailed, since_ns, until_ns) or any(s.index > index for s in snapshots):
        return NO_DIAGNOSIS
    return Diagnosis(
        f"{node} has received no entry from {source} since {format_seconds(since_ns)},"
        f" although {source} has"
        f" newer ones. {node} kept waiting instead of pulling again",
        (node,),
        since_ns,
        RULE_PULL_TIMEOUT,
    )


def diagnose_source_cycle(run: ClusterTraces, node: str, since_ns: int, at_ns: int) -> Diagnosis:
    """Return a diagnosis if ``node`` is in a cycle of followers that pull from each other.

    The cycle must have lasted for the last quarter of [since, at]. Correct nodes may form one
    briefly, when their gossip about each other is stale.
    """
    path = [node]
    while (source := run.source(path[-1], at_ns)) and source not in path:
        path.append(source)
    if source != node or any(run.role(each, at_ns) != "follower" for each in path):
        return NO_DIAGNOSIS
    closed_ns, last = max(
        (last_change_ns(run.timeline.sources[each], at_ns), each) for each in path
    )
    # The node that closed the cycle did no wrong if its source was ahead of it. The cycle may not
    # even be real, since a trace does not say when a node stops pulling.
    own, source_last = (
        run.last_entry(each, closed_ns)[::-1] for each in (last, run.source(last, at_ns))
    )
    if source_last > own or 4 * (at_ns - closed_ns) < at_ns - since_ns:
        return NO_DIAGNOSIS
    if any(
        run.events(each, kind, closed_ns + 1, at_ns)
        for each in path
        for kind in (Booted, PullFailed)
    ):
        return NO_DIAGNOSIS
    message = (
        f"{format_nodes(path)} had been each other's sync sources since {format_seconds(closed_ns)}"
    )
    return Diagnosis(message, tuple(sorted(path)), closed_ns, RULE_NO_SOURCE_CYCLE)
