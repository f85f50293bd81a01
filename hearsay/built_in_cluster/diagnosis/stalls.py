"""Diagnose a cluster that made no progress: say what its nodes did, and since when.

In this cluster a follower (the *puller*) asks for entries with *pulls*.  The node that it asks is
its *sync source*, which is the leader or another follower.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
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
    candidates = _candidates(run, run.traces.keys() - skewed, since_ns, until_ns)
    if not candidates:
        message = (
            f"no node started an election from {format_seconds(since_ns)}"
            f" to {format_seconds(until_ns)}"
        )
        return NO_DIAGNOSIS if skewed else Diagnosis(message, at=since_ns, rule=RULE_CAMPAIGN)

    began = min(candidates.values())
    message = f"{format_nodes(candidates)} tried to get elected from {format_seconds(began)} on"
    boots = (boot for node in candidates for boot in run.events(node, Booted, 0, until_ns))
    voters = max((len(boot.members) for boot in boots), default=0)
    if votes := _votes(run, candidates, since_ns, until_ns):
        # The last election may still have been running, so it counts only if it is the only one.
        elections = sorted(votes)[:-1] or list(votes)
        term, best = max(elections, key=lambda election: len(votes[election]))
        tally = f"{len(votes[term, best])} of {voters} votes"
        has_majority = 2 * len(votes[term, best]) > voters
        last_term, _ = max(votes)
        if has_majority and term < last_term:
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
    wiped = {node for node in nodes if _last_boot_was_recovering(run, node, until_ns)}
    if idle := tuple(node for node in nodes if node not in candidates and node not in wiped):
        return Diagnosis(f"only {message}", idle, since_ns, RULE_CAMPAIGN)
    return Diagnosis(f"only {message}", at=began)


def _candidates(
    run: ClusterTraces, nodes: Iterable[str], since_ns: int, until_ns: int
) -> dict[str, int]:
    """Map each node that was a (pre-)candidate in [since, until] to when it first became one."""
    candidates: dict[str, int] = {}
    for node in nodes:
        roles = run.timeline.roles[node]
        # Begin with the role that the node already had at ``since_ns``.
        first = max(sum(role.at <= since_ns for role in roles) - 1, 0)
        for role in roles[first:]:
            if role.at <= until_ns and "candidate" in role.value:
                candidates.setdefault(node, role.at)
    return candidates


def _last_boot_was_recovering(run: ClusterTraces, node: str, until_ns: int) -> bool:
    boots = run.events(node, Booted, 0, until_ns)
    return bool(boots) and boots[-1].recovering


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
            # A vote in any other election goes into a set that is thrown away.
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
            return _diagnose_lagging_node(run, node, healed_ns, until_ns)
    return _describe_catching_up(run, followers, leader, until_ns) if followers else NO_DIAGNOSIS


def _diagnose_lagging_node(
    run: ClusterTraces, node: str, healed_ns: int, until_ns: int
) -> Diagnosis:
    last_ns = last_change_ns(run.timeline.logs[node], until_ns)
    idle = Diagnosis(f"{node} has received no entry since {format_seconds(last_ns)}")
    if is_recent(last_ns, healed_ns, until_ns):
        return idle

    causes = (
        _diagnose_failed_pulls(run, node, max(last_ns, healed_ns), until_ns),
        diagnose_source_cycle(run, node, healed_ns, until_ns),
        _diagnose_stuck_pull(run, node, healed_ns, until_ns),
    )
    return next((found for found in causes if found.description), idle)


def _describe_catching_up(
    run: ClusterTraces, followers: Collection[str], leader: str, until_ns: int
) -> Diagnosis:
    """Say since when ``leader`` has led, and since when its ``followers`` have had its log."""
    *_, leadership = (
        led for led in run.timeline.leaderships if led.node == leader and led.since_ns <= until_ns
    )
    caught_up_ns = max(
        leadership.since_ns,
        *(last_change_ns(run.timeline.logs[node], until_ns) for node in followers),
    )
    # The first boot is the start of the run, and no restart.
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

    if refusals := [pull for pull in failed if pull.answered]:
        source, at_ns = refusals[0].source, refusals[0].at
        count = sum(pull.source == source for pull in refusals)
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

    sources = tuple(sorted({pull.source for pull in failed}))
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
    # Find the times at which the source's log was newer than the one that ``node`` has at the end.
    # The timeline has (index, term), but logs compare by term first.
    source_log = run.timeline.logs.get(source, ())
    ahead = [point.at for point in source_log if point.value[::-1] > (term, index)]
    if not ahead:
        return NO_DIAGNOSIS

    chosen_ns = last_change_ns(run.timeline.sources[node], until_ns)
    appended_ns = last_change_ns(run.timeline.logs[node], until_ns)
    since_ns = max(ahead[0], chosen_ns, appended_ns)
    roles = {run.role(node, max(since_ns, healed_ns)), run.role(node, until_ns)}
    if roles != {"follower"} or is_recent(since_ns, healed_ns, until_ns):
        return NO_DIAGNOSIS
    if run.events(node, PullFailed, since_ns, until_ns):
        return NO_DIAGNOSIS
    # The node may be receiving a snapshot: traces do not show a transfer in progress.
    if any(taken.index > index for taken in run.events(source, SnapshotTaken, 0, until_ns)):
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
    if source != node or any(run.role(member, at_ns) != "follower" for member in path):
        return NO_DIAGNOSIS

    closed_ns, last = max(
        (last_change_ns(run.timeline.sources[member], at_ns), member) for member in path
    )
    # The node that closed the cycle did no wrong if its source was ahead of it. The cycle may not
    # even be real, since a trace does not say when a node stops pulling.
    own = run.last_entry(last, closed_ns)
    of_source = run.last_entry(run.source(last, at_ns), closed_ns)
    if of_source[::-1] > own[::-1]:  # These are (index, term), but logs compare by term first.
        return NO_DIAGNOSIS
    if 4 * (at_ns - closed_ns) < at_ns - since_ns:
        return NO_DIAGNOSIS
    if any(
        run.events(member, kind, closed_ns + 1, at_ns)
        for member in path
        for kind in (Booted, PullFailed)
    ):
        return NO_DIAGNOSIS
    message = (
        f"{format_nodes(path)} had been each other's sync sources since {format_seconds(closed_ns)}"
    )
    return Diagnosis(message, tuple(sorted(path)), closed_ns, RULE_NO_SOURCE_CYCLE)
