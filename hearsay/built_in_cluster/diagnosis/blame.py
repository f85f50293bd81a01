"""Find the node that is to blame for a wrong log, commit point, voter set or snapshot.

The node on which a violation shows has often only copied bad data from another node. Each
function returns ``NO_DIAGNOSIS`` unless the traces prove its diagnosis.
"""

from __future__ import annotations

from itertools import pairwise
from typing import Final

from hearsay.analysis.diagnosis.diagnosis import NO_DIAGNOSIS, Diagnosis
from hearsay.built_in_cluster.diagnosis.traces import ClusterTraces, format_nodes, replay_log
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
    if not commits or any(each.leader_term is not None for each in commits):
        return NO_DIAGNOSIS
    commit = commits[-1]
    index, term, sender = commit.index, commit.term, commit.learned_from
    if sender in run.traces and not _appends_of(run, sender, index, term):
        source_term = run.log(sender, at_ns).get(index)
        detail = (
            f" (its entry {index} is of term {source_term})"
            if source_term not in {None, term}
            else ""
        )
        return Diagnosis(
            f"{node} pulled from {sender}, which sent its own commit point as if their logs"
            f" matched, although {sender} never had entry {index} of term {term}{detail}",
            (sender,),
            rule=RULE_REPORT_MISMATCH,
        )
    applied = (e for other in run.traces for e in run.events(other, Applied, 0, at_ns))
    conflicting = next((e for e in applied if e.index == index and e.term != term), None)
    if sender == "gossip" and conflicting is not None:
        return Diagnosis(
            f"the committed entry {index} is of term {conflicting.term}, but"
            f" {node} adopted a commit point"
            f" from gossip, although its own entry {index} is of term {term}",
            rule=RULE_GOSSIPED_COMMIT,
        )
    copies = [each for each in _appends_of(run, node, index, term) if each.at <= at_ns]
    source = _source_of(run, node, copies[-1]) if copies else ""
    points = run.timeline.commit_points.get(source, ())
    known = max((point.value for point in points if point.at <= at_ns), default=index)
    if known < index and _appends_of(run, source, index, term):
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
    index = entry.index - 1
    sent = _appends_of(run, source, entry.index, entry.term)
    if not sent or sent[0].digest != entry.digest:
        return NO_DIAGNOSIS
    own = replay_log(run.events_before(node, entry)).get(index)
    source_term = replay_log(run.events_before(source, sent[0])).get(index)
    if None not in {own, source_term} and own != source_term:
        return Diagnosis(
            f"{source} sent entry {entry.index} to {node} as if their logs matched, but the"
            f" entry before it is of term {source_term} on {source}"
            f" and of term {own} on {node}",
            (source,),
            rule=RULE_REPORT_MISMATCH,
        )
    return NO_DIAGNOSIS


def diagnose_voters(run: ClusterTraces, nodes: tuple[str, ...], at_ns: int) -> Diagnosis:
    """Find the restart or snapshot after which a node's voter set disagreed with its own log.

    Search the traces of ``nodes`` up to time ``at_ns``. Return ``NO_DIAGNOSIS`` if there is no such
    event.
    """
    voters_by_entry = {
        (entry.index, entry.term): change.voters
        for trace in run.traces.values()
        for entry, change in pairwise(trace)
        if isinstance(entry, Appended) and isinstance(change, MembershipChanged)
    }
    applied = {e.index: e.term for node in run.traces for e in run.events(node, Applied, 0, at_ns)}
    for node in nodes:
        voters: tuple[str, ...] = ()
        trace = [event for event in run.traces.get(node, ()) if event.at <= at_ns]
        for event, after in pairwise([*trace, None]):
            if isinstance(event, Booted | MembershipChanged):
                voters = event.members if isinstance(event, Booted) else event.voters
            if not isinstance(event, Booted | SnapshotInstalled):
                continue
            log = replay_log([*run.events_before(node, event), event])
            log |= {index: applied[index] for index in applied.keys() & range(min(log))}
            since = max(
                (entry for entry in voters_by_entry if log.get(entry[0]) == entry[1]), default=None
            )
            new_voters = after.voters if isinstance(after, MembershipChanged) else None
            if since is not None and (new_voters or voters) != voters_by_entry[since]:
                found = _explain_wrong_voters(
                    run, node, event, new_voters or voters, are_new=bool(new_voters)
                )
                expected = (
                    f", but entry {since[0]} set the voters to {', '.join(voters_by_entry[since])}"
                )
                return found._replace(
                    description=found.description + expected, rule=RULE_VOTERS_FROM_LOG
                )
    return NO_DIAGNOSIS


def _explain_wrong_voters(
    run: ClusterTraces,
    node: str,
    event: Booted | SnapshotInstalled,
    voters: tuple[str, ...],
    *,
    are_new: bool,
) -> Diagnosis:
    """Say how a restart or snapshot (``event``) left ``node`` with the wrong ``voters``.

    ``are_new`` is true if the wrong voters came with the snapshot. The node that took the snapshot
    is then blamed.
    """
    wrong, when = f"the voters {', '.join(voters)}", f"at {format_seconds(event.at)}"
    if isinstance(event, Booted):
        index = event.snapshot_index
        how = f" from its snapshot of entry {index}" if index else ""
        return Diagnosis(f"{node} restarted {when}{how} with {wrong}", (node,), event.at)
    snapshot = f"a snapshot of entry {event.index}"
    if not are_new:
        return Diagnosis(
            f"{node} installed {snapshot} {when} but still had {wrong}", (node,), event.at
        )
    source = _source_of(run, node, event)
    for taken in run.events(source, SnapshotTaken, 0, event.at):
        if taken.index == event.index:
            message = (
                f"{node} installed {snapshot}, which {source} took at {format_seconds(taken.at)}"
            )
            return Diagnosis(f"{message} with {wrong}", (source,), taken.at)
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
    outliers, *others = sorted(nodes_by_digest.values(), key=len)
    if len(outliers) == len(others) == 1 and len(others[0]) > 1:
        message = (
            f"{format_nodes(others[0])} agree on that snapshot, and"
            f" only the state of {format_nodes(outliers)} differs"
        )
        return Diagnosis(message, tuple(outliers))
    return NO_DIAGNOSIS


def _appends_of(run: ClusterTraces, node: str, index: int, term: int) -> list[Appended]:
    entries = run.events(node, Appended, 0, FOREVER)
    return [each for each in entries if (each.index, each.term) == (index, term)]


def _source_of(run: ClusterTraces, node: str, event: NodeEvent) -> str:
    """Return the sync source of ``node`` at ``event``; "" if it was leader or had no source."""
    if run.role(node, event.at) == "leader":
        return ""
    chosen = [
        each.source for each in run.events_before(node, event) if isinstance(each, SourceChosen)
    ]
    return chosen[-1] if chosen else ""
