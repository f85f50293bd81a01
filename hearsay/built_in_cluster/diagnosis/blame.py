"""Find the node that is to blame for a wrong log, commit point, voter set or snapshot.

The node on which a violation shows has often only copied bad data from another node. Each
function returns ``NO_DIAGNOSIS`` unless the traces prove its diagnosis.

Followers *pull* entries from a *sync source*, which is the leader or another follower.  They learn
the *commit point*, the last committed entry, from that source or from gossip.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import Final, NamedTuple

from hearsay.built_in_cluster.diagnosis.traces import ClusterTraces, format_nodes, replay_log
from hearsay.checker.verdicts.diagnosis import NO_DIAGNOSIS, Diagnosis
from hearsay.histories.cluster.trace import (
    Appended,
    Applied,
    Booted,
    Committed,
    MembershipChanged,
    NodeEvent,
    SnapshotInstalled,
    SnapshotTaken,
    SourceChosen,
)
from hearsay.histories.op import FOREVER
from hearsay.histories.text.formatting import format_seconds

# Rules of the protocol.  A diagnosis quotes the one that was broken (``Diagnosis.rule``).
RULE_REPORT_MISMATCH: Final = (
    "a sync source that lacks the puller's last entry may only reply that their logs differ"
)
RULE_GOSSIPED_COMMIT: Final = (
    "a follower may adopt a gossiped commit point only if its log ends in that point's term"
)
RULE_FOLLOWER_COMMIT: Final = "a follower may commit only entries that a leader has committed"
RULE_VOTERS_FROM_LOG: Final = (
    "a node must take the set of voters from its log, even after a restart or a snapshot"
)


def diagnose_commit(run: ClusterTraces, node: str, at_ns: int) -> Diagnosis:
    """Explain why, at ``at_ns``, a follower committed an entry that no leader had committed."""
    commits = run.events(node, Committed, at_ns, at_ns)
    # Only the commit of a leader has a ``leader_term``.
    if not commits or any(commit.leader_term is not None for commit in commits):
        return NO_DIAGNOSIS

    # The commit point came from a source, from gossip, or from the follower itself.
    commit = commits[-1]
    return (
        _diagnose_commit_from_source(run, node, commit)
        or _diagnose_commit_from_gossip(run, node, commit)
        or _diagnose_own_commit(run, node, commit)
    )


def _diagnose_commit_from_source(
    run: ClusterTraces, node: str, commit: Committed
) -> Diagnosis | None:
    """Blame the node that sent the commit point, if it never had the entry that ``node`` has."""
    index, term, sender = commit.index, commit.term, commit.learned_from
    is_node = sender in run.traces  # It may also be "gossip", or nobody.
    if not is_node or _appends_of(run, sender, index, term):
        return None

    source_term = run.log(sender, commit.at).get(index)
    detail = ""
    if source_term not in {None, term}:
        detail = f" (its entry {index} is of term {source_term})"
    return Diagnosis(
        f"{node} pulled from {sender}, which sent its own commit point as if their logs"
        f" matched, although {sender} never had entry {index} of term {term}{detail}",
        (sender,),
        rule=RULE_REPORT_MISMATCH,
    )


def _diagnose_commit_from_gossip(
    run: ClusterTraces, node: str, commit: Committed
) -> Diagnosis | None:
    """Say so if ``node`` adopted a gossiped commit point that meant an entry of another term."""
    if commit.learned_from != "gossip":
        return None

    index, term = commit.index, commit.term
    for applied in _applied_until(run, commit.at):
        if applied.index == index and applied.term != term:
            return Diagnosis(
                f"the committed entry {index} is of term {applied.term}, but {node} adopted a"
                f" commit point from gossip, although its own entry {index} is of term {term}",
                rule=RULE_GOSSIPED_COMMIT,
            )
    return None


def _diagnose_own_commit(run: ClusterTraces, node: str, commit: Committed) -> Diagnosis:
    """Quote the rule, and say so if even the source of the entry had not committed it."""
    index, term = commit.index, commit.term
    copies = [copy for copy in _appends_of(run, node, index, term) if copy.at <= commit.at]
    source = _source_of(run, node, copies[-1]) if copies else None
    if source is None:
        return Diagnosis(rule=RULE_FOLLOWER_COMMIT)

    points = run.timeline.commit_points.get(source, ())
    known = max((point.value for point in points if point.at <= commit.at), default=None)
    if known is not None and known < index and _appends_of(run, source, index, term):
        message = f"{node} had pulled that entry from {source}, whose commit point was only {known}"
        return Diagnosis(message, rule=RULE_FOLLOWER_COMMIT)
    return Diagnosis(rule=RULE_FOLLOWER_COMMIT)


def diagnose_entry(run: ClusterTraces, node: str, at_ns: int) -> Diagnosis:
    """Blame the sync source of ``node`` if it sent an entry although their logs did not match.

    Example: n1 sent entry 8 to n2, but entry 7 has term 3 on n1 and term 2 on n2. Only the first
    entry that ``node`` appended at time ``at_ns`` is examined. Return ``NO_DIAGNOSIS`` if the
    traces show no such mismatch.
    """
    events = run.events(node, Appended, at_ns, at_ns)
    if not events:
        return NO_DIAGNOSIS
    entry = events[0]
    source = _source_of(run, node, entry)
    if source is None:
        return NO_DIAGNOSIS
    at_source = _appends_of(run, source, entry.index, entry.term)
    if not at_source or at_source[0].digest != entry.digest:
        return NO_DIAGNOSIS

    previous_index = entry.index - 1
    own_term = replay_log(run.events_before(node, entry)).get(previous_index)
    source_term = replay_log(run.events_before(source, at_source[0])).get(previous_index)
    if None not in {own_term, source_term} and own_term != source_term:
        return Diagnosis(
            f"{source} sent entry {entry.index} to {node} as if their logs matched, but the"
            f" entry before it is of term {source_term} on {source}"
            f" and of term {own_term} on {node}",
            (source,),
            rule=RULE_REPORT_MISMATCH,
        )
    return NO_DIAGNOSIS


def diagnose_voters(run: ClusterTraces, nodes: tuple[str, ...], at_ns: int) -> Diagnosis:
    """Find the restart or snapshot after which a node's voter set disagreed with its own log.

    Search the traces of ``nodes`` up to time ``at_ns``. Return ``NO_DIAGNOSIS`` if there is no such
    event.
    """
    # A leader or follower records a change of the voters right after the entry that makes it.
    voters_by_entry = {
        (entry.index, entry.term): change.voters
        for trace in run.traces.values()
        for entry, change in pairwise(trace)
        if isinstance(entry, Appended) and isinstance(change, MembershipChanged)
    }
    applied_terms = {event.index: event.term for event in _applied_until(run, at_ns)}

    for node in nodes:
        for loaded in _voters_after_loading(run, node, at_ns):
            log = _whole_log(run, node, loaded.event, applied_terms)
            changes = [(index, term) for index, term in voters_by_entry if log.get(index) == term]
            if not changes:
                continue

            index, term = max(changes)  # The latest change of the voters in that log.
            expected = voters_by_entry[index, term]
            if loaded.voters != expected:
                found = _explain_wrong_voters(run, node, loaded)
                but = f", but entry {index} set the voters to {', '.join(expected)}"
                return found._replace(
                    description=found.description + but, rule=RULE_VOTERS_FROM_LOG
                )
    return NO_DIAGNOSIS


def _whole_log(
    run: ClusterTraces, node: str, event: NodeEvent, applied_terms: Mapping[int, int]
) -> dict[int, int]:
    """Return the term of each entry of ``node`` after ``event``, also of those in its snapshot."""
    log = replay_log([*run.events_before(node, event), event])
    first_index = min(log)
    # The entries inside the snapshot are those that other nodes have applied.
    return log | {index: term for index, term in applied_terms.items() if index < first_index}


class _LoadedVoters(NamedTuple):
    """The ``voters`` of a node after a restart or a snapshot (the ``event``)."""

    event: Booted | SnapshotInstalled
    voters: tuple[str, ...]
    came_with_event: bool
    """False if the node has only kept the voters that it had."""


def _voters_after_loading(run: ClusterTraces, node: str, at_ns: int) -> Iterator[_LoadedVoters]:
    voters: tuple[str, ...] = ()
    trace = [event for event in run.traces.get(node, ()) if event.at <= at_ns]
    for event, after in pairwise([*trace, None]):
        if isinstance(event, Booted):
            voters = event.members
        elif isinstance(event, MembershipChanged):
            voters = event.voters

        if isinstance(event, Booted | SnapshotInstalled):
            new_voters = after.voters if isinstance(after, MembershipChanged) else ()
            yield _LoadedVoters(event, new_voters or voters, came_with_event=bool(new_voters))


def _explain_wrong_voters(run: ClusterTraces, node: str, loaded: _LoadedVoters) -> Diagnosis:
    """Say how a restart or a snapshot left ``node`` with the wrong voters.

    If they came with the snapshot, the node that took it is blamed.
    """
    event = loaded.event
    wrong, when = f"the voters {', '.join(loaded.voters)}", f"at {format_seconds(event.at)}"
    if isinstance(event, Booted):
        index = event.snapshot_index
        how = f" from its snapshot of entry {index}" if index else ""
        return Diagnosis(f"{node} restarted {when}{how} with {wrong}", (node,), event.at)
    snapshot = f"a snapshot of entry {event.index}"
    if not loaded.came_with_event:
        return Diagnosis(
            f"{node} installed {snapshot} {when} but still had {wrong}", (node,), event.at
        )
    source = _source_of(run, node, event)
    if source is not None:
        for taken in run.events(source, SnapshotTaken, 0, event.at):
            if taken.index == event.index:
                origin = f"which {source} took at {format_seconds(taken.at)} with {wrong}"
                return Diagnosis(f"{node} installed {snapshot}, {origin}", (source,), taken.at)
    return Diagnosis(f"{node} installed {snapshot} {when} with {wrong}")


def diagnose_snapshot(run: ClusterTraces, node: str, at_ns: int) -> Diagnosis:
    """Name the one node whose snapshot of a log prefix differs from those of the other nodes.

    The prefix is the one of which ``node`` took a snapshot at time ``at_ns``.
    """
    events = run.events(node, SnapshotTaken, at_ns, at_ns)
    if not events:
        return NO_DIAGNOSIS
    own = events[0]
    nodes_by_digest: dict[int, set[str]] = {}
    for other in run.traces:
        for taken in run.events(other, SnapshotTaken, 0, FOREVER):
            if taken.log_digest == own.log_digest:
                nodes_by_digest.setdefault(taken.image_digest, set()).add(other)

    if len(nodes_by_digest) != 2:
        return NO_DIAGNOSIS
    minority, majority = sorted(nodes_by_digest.values(), key=len)
    if len(minority) == 1 and len(majority) > 1:
        message = (
            f"{format_nodes(majority)} agree on that snapshot, and"
            f" only the state of {format_nodes(minority)} differs"
        )
        return Diagnosis(message, tuple(minority))
    return NO_DIAGNOSIS


def _applied_until(run: ClusterTraces, at_ns: int) -> Iterator[Applied]:
    for node in run.traces:
        yield from run.events(node, Applied, 0, at_ns)


def _appends_of(run: ClusterTraces, node: str, index: int, term: int) -> list[Appended]:
    entries = run.events(node, Appended, 0, FOREVER)
    return [entry for entry in entries if (entry.index, entry.term) == (index, term)]


def _source_of(run: ClusterTraces, node: str, event: NodeEvent) -> str | None:
    """Return the sync source of ``node`` at ``event``; ``None`` if it was leader or had none."""
    if run.role(node, event.at) == "leader":
        return None
    chosen = [
        earlier.source
        for earlier in run.events_before(node, event)
        if isinstance(earlier, SourceChosen)
    ]
    return chosen[-1] if chosen else None
