"""Diagnose a cluster that made no progress: say what its nodes did, and since when.

In this cluster a follower (the *puller*) asks for entries with *pulls*.  The node that it asks is
its *sync source*, which is the leader or another follower.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from hearsay.built_in_cluster.diagnosis.traces import (
    ClusterTraces,
    LogEnd,
    format_nodes,
    last_change_ns,
)
from hearsay.checker.verdicts.diagnosis import NO_DIAGNOSIS, Diagnosis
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


_CYCLE_SHARE_MIN: Final = 0.25
"""A cycle of sync sources is blamed only if it lasted for this share of a stall; a guess."""


class _Election(NamedTuple):
    term: int
    candidate: str


def is_recent(at_ns: int, since_ns: int, until_ns: int) -> bool:
    """Return whether ``at_ns`` lies in the second half of [since, until].

    If an event is that recent, the nodes may not have had the time to react to it (a guess).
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
        if skewed:
            return NO_DIAGNOSIS  # One of them may have started an election.
        message = (
            f"no node started an election from {format_seconds(since_ns)}"
            f" to {format_seconds(until_ns)}"
        )
        return Diagnosis(message, at=since_ns, rule=RULE_CAMPAIGN)

    began_ns = min(candidates.values())
    message = f"{format_nodes(candidates)} tried to get elected from {format_seconds(began_ns)} on"
    boots = (boot for node in candidates for boot in run.events(node, Booted, 0, until_ns))
    voter_count = max((len(boot.members) for boot in boots), default=0)
    if votes := _votes(run, candidates, since_ns, until_ns):
        # The last election may still have been running, so it counts only if it is the only one.
        *earlier, last = sorted(votes)
        best = max(earlier or [last], key=lambda election: len(votes[election]))
        tally = f"{len(votes[best])} of {voter_count} votes"
        has_majority = 2 * len(votes[best]) > voter_count
        is_over = best.term < last.term
        if has_majority and is_over:
            message += f". {best.candidate} received {tally} in term {best.term},"
            message += " but did not become leader"
            return Diagnosis(message, (best.candidate,), began_ns, RULE_MAJORITY_WINS)
        terms = format_count(len({election.term for election in votes}), "term")
        message += f", in {terms}, but no candidate got more than {tally}"
        return Diagnosis(message, tuple(sorted(candidates)), began_ns)

    message += ", but never got beyond asking for pre-votes"
    if 2 * len(candidates) > voter_count:
        return Diagnosis(
            f"{message}, although they are a majority",
            tuple(sorted(candidates)),
            began_ns,
            RULE_MAJORITY_WINS,
        )
    # A node that has lost its disk must not start an election.
    wiped = {node for node in nodes if _last_boot_was_recovering(run, node, until_ns)}
    if idle := tuple(node for node in nodes if node not in candidates and node not in wiped):
        return Diagnosis(f"only {message}", idle, since_ns, RULE_CAMPAIGN)
    return Diagnosis(f"only {message}", at=began_ns)


def _candidates(
    run: ClusterTraces, nodes: Iterable[str], since_ns: int, until_ns: int
) -> dict[str, int]:
    """Map each node that was a (pre-)candidate in [since, until] to when it first became one."""
    candidates: dict[str, int] = {}
    for node in nodes:
        roles = run.timeline.roles[node]
        # Begin with the role that the node already had at ``since_ns``.
        earlier_roles = [role for role in roles if role.at <= since_ns]
        first = max(len(earlier_roles) - 1, 0)
        for role in roles[first:]:
            if role.at <= until_ns and role.value in ("pre_candidate", "candidate"):
                candidates.setdefault(node, role.at)
    return candidates


def _last_boot_was_recovering(run: ClusterTraces, node: str, until_ns: int) -> bool:
    boots = run.events(node, Booted, 0, until_ns)
    return bool(boots) and boots[-1].recovering


def _votes(
    run: ClusterTraces, candidates: Collection[str], since_ns: int, until_ns: int
) -> dict[_Election, set[str]]:
    """Map each election in [since, until] to the nodes that voted for its candidate."""
    votes = {
        _Election(vote.term, node): {node}
        for node in candidates
        for vote in run.events(node, Voted, since_ns, until_ns)
        if vote.candidate == node
    }
    for node in run.traces:
        for sent_vote in run.events(node, VoteSent, 0, FOREVER):
            election = _Election(sent_vote.term, sent_vote.candidate)
            if election in votes:
                votes[election].add(node)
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
    own_end = run.last_entry(node, until_ns)
    failed = run.events(node, PullFailed, since_ns, until_ns)
    if len(failed) < 2:  # A single failed pull may date from before the source got the entries.
        return NO_DIAGNOSIS

    if refusals := [pull for pull in failed if pull.answered]:
        return _diagnose_refused_pulls(run, node, own_end, refusals)

    sources = tuple(sorted({pull.source for pull in failed}))
    lag = max(run.last_entry(source, failed[0].at).index for source in sources) - own_end.index
    return Diagnosis(
        f"from {format_seconds(failed[0].at)} on,"
        f" {node} gave up {len(failed)} pulls because no answer"
        f" came from {format_nodes(sources)}, with no fault active",
        sources,
        failed[0].at,
        RULE_ANSWER_PULL,
        remarks=(f"it was {format_count(lag, 'entry')} behind",) if lag > 0 else (),
    )


def _diagnose_refused_pulls(
    run: ClusterTraces, node: str, own_end: LogEnd, refusals: list[PullFailed]
) -> Diagnosis:
    """Blame the source or the puller ``node``, if the source kept replying that logs differ."""
    source, at_ns = refusals[0].source, refusals[0].at
    count = sum(pull.source == source for pull in refusals)
    if count < 2:
        return NO_DIAGNOSIS

    entry = f"entry {own_end.index} of term {own_end.term}"
    prefix = (
        f"from {format_seconds(at_ns)} on,"
        f" {source} replied {format_times(count)} to {node} that their logs differ"
    )
    if run.log(source, at_ns).get(own_end.index) == own_end.term:
        message = f"{prefix}, although {source} has {node}'s last entry, {entry}"
        return Diagnosis(message, (source,), at_ns, RULE_SEND_ENTRIES)
    if (source_term := run.last_entry(source, at_ns).term) > own_end.term:
        remark = (
            f"the log of {source} ends in the later term {source_term},"
            f" but {node} never dropped its own conflicting {entry}"
        )
        return Diagnosis(prefix, (node,), at_ns, RULE_ROLL_BACK, remarks=(remark,))
    return NO_DIAGNOSIS


def _diagnose_stuck_pull(run: ClusterTraces, node: str, healed_ns: int, until_ns: int) -> Diagnosis:
    """Return a diagnosis if ``node`` kept waiting on a source that was ahead but sent nothing."""
    source = run.source(node, until_ns)
    own_end = run.last_entry(node, until_ns)
    # Find the times at which the source's log was newer than the one that ``node`` has at the end.
    source_log = run.timeline.logs.get(source, ())
    ahead = [point.at for point in source_log if LogEnd(*point.value).is_newer_than(own_end)]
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
    if any(taken.index > own_end.index for taken in run.events(source, SnapshotTaken, 0, until_ns)):
        return NO_DIAGNOSIS
    return Diagnosis(
        f"{node} has received no entry from {source} since {format_seconds(since_ns)},"
        f" although {source} has newer ones",
        (node,),
        since_ns,
        RULE_PULL_TIMEOUT,
        remarks=(f"{node} kept waiting instead of pulling again",),
    )


def diagnose_source_cycle(run: ClusterTraces, node: str, since_ns: int, at_ns: int) -> Diagnosis:
    """Return a diagnosis if ``node`` is in a cycle of followers that pull from each other.

    The cycle must have lasted: correct nodes may form one briefly, when their gossip is stale.
    """
    path = [node]
    while (source := run.source(path[-1], at_ns)) and source not in path:
        path.append(source)
    if source != node or any(run.role(member, at_ns) != "follower" for member in path):
        return NO_DIAGNOSIS

    closed_ns, closer = max(
        (last_change_ns(run.timeline.sources[member], at_ns), member) for member in path
    )
    # The node that closed the cycle did no wrong if its source was ahead of it. The cycle may not
    # even be real, since a trace does not say when a node stops pulling.
    source_end = run.last_entry(run.source(closer, at_ns), closed_ns)
    if source_end.is_newer_than(run.last_entry(closer, closed_ns)):
        return NO_DIAGNOSIS

    is_brief = at_ns - closed_ns < _CYCLE_SHARE_MIN * (at_ns - since_ns)
    may_have_been_broken = any(
        run.events(member, kind, closed_ns + 1, at_ns)
        for member in path
        for kind in (Booted, PullFailed)
    )
    if is_brief or may_have_been_broken:
        return NO_DIAGNOSIS
    message = (
        f"{format_nodes(path)} had been each other's sync sources since {format_seconds(closed_ns)}"
    )
    return Diagnosis(message, tuple(sorted(path)), closed_ns, RULE_NO_SOURCE_CYCLE)
