"""Find the node that is to blame for a wrong log, commit point, voter set or snapshot.

The node on which a violation shows has often only copied bad data from another node. Each
function returns ``NOTHING`` unless the traces prove its diagnosis.
"""

from __future__ import annotations

from itertools import pairwise
from typing import Final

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
from hearsay.histories.quantities import seconds
from hearsay.judging.diagnosis import NOTHING, Diagnosis
from hearsay.lab.diagnosis.traced import Traced, log_after, names

# Rules of the protocol.  A diagnosis quotes the one that was broken (``Diagnosis.rule``).
COMPARE: Final = (
    "a sync source that lacks the puller's last entry must only say that their logs differ"
)
OWN_BRANCH: Final = (
    "a follower may adopt a gossiped commit point only if its log ends in that point's term"
)
FOLLOW_COMMIT: Final = "a follower may commit only entries that a leader has committed"
VOTERS: Final = (
    "a node must take the set of voters from its log, even after a restart or a snapshot"
)


def wrong_commit(run: Traced, node: str, at: int) -> Diagnosis:
    """Explain why, at time ``at``, a follower committed an entry that no leader had committed."""
    commits = run.events(node, Committed, at, at)
    if not commits or any(each.leader_term is not None for each in commits):
        return NOTHING
    commit = commits[-1]
    index, term, teller = commit.index, commit.term, commit.learned_from
    if teller in run.traces and not _appended(run, teller, index, term):
        source_term = run.log(teller, at).get(index)
        has = (
            f" (its entry {index} is of term {source_term})"
            if source_term not in {None, term}
            else ""
        )
        return Diagnosis(
            f"{node} pulled from {teller}, which sent its own commit point as if their logs"
            f" matched; but {teller} never had entry {index} of term {term}{has}",
            (teller,),
            rule=COMPARE,
        )
    applied = (e for other in run.traces for e in run.events(other, Applied, 0, at))
    rival = next((e for e in applied if e.index == index and e.term != term), None)
    if teller == "gossip" and rival is not None:
        return Diagnosis(
            f"the committed entry {index} is of term {rival.term}; {node} adopted a commit point"
            f" from gossip, although its own entry {index} is of term {term}",
            rule=OWN_BRANCH,
        )
    copies = [each for each in _appended(run, node, index, term) if each.at <= at]
    source = _source_of(run, node, copies[-1]) if copies else ""
    points = run.life.commit_points.get(source, ())
    known = max((point.value for point in points if point.at <= at), default=index)
    if known < index and _appended(run, source, index, term):
        said = f"{node} had pulled that entry from {source}, whose commit point was only {known}"
        return Diagnosis(said, rule=FOLLOW_COMMIT)
    return Diagnosis(rule=FOLLOW_COMMIT)


def wrong_entry(run: Traced, node: str, at: int) -> Diagnosis:
    """Blame the sync source of ``node`` if it sent an entry although their logs did not match.

    Example: n1 sent entry 8 to n2, but entry 7 has term 3 on n1 and term 2 on n2. Only the first
    entry that ``node`` appended at time ``at`` is examined. Return ``NOTHING`` if the traces show
    no such mismatch.
    """
    for entry in run.events(node, Appended, at, at)[:1]:
        source = _source_of(run, node, entry)
        index = entry.index - 1
        sent = _appended(run, source, entry.index, entry.term)
        if not sent or sent[0].digest != entry.digest:
            continue
        own = log_after(run.before(node, entry)).get(index)
        source_term = log_after(run.before(source, sent[0])).get(index)
        if None not in {own, source_term} and own != source_term:
            return Diagnosis(
                f"{source} sent entry {entry.index} to {node} as if their logs matched, but the"
                f" entry before it is of term {source_term} on {source}"
                f" and of term {own} on {node}",
                (source,),
                rule=COMPARE,
            )
    return NOTHING


def wrong_voters(run: Traced, nodes: tuple[str, ...], at: int) -> Diagnosis:
    """Find the restart or snapshot after which a node's voter set disagreed with its own log.

    Search the traces of ``nodes`` up to time ``at``. Return ``NOTHING`` if there is no such event.
    """
    named = {
        (entry.index, entry.term): change.voters
        for trace in run.traces.values()
        for entry, change in pairwise(trace)
        if isinstance(entry, Appended) and isinstance(change, MembershipChanged)
    }
    applied = {e.index: e.term for node in run.traces for e in run.events(node, Applied, 0, at)}
    for node in nodes:
        voters: tuple[str, ...] = ()
        trace = [event for event in run.traces.get(node, ()) if event.at <= at]
        for event, after in pairwise([*trace, None]):
            if isinstance(event, Booted | MembershipChanged):
                voters = event.members if isinstance(event, Booted) else event.voters
            if not isinstance(event, Booted | SnapshotInstalled):
                continue
            log = log_after([*run.before(node, event), event])
            log |= {index: applied[index] for index in applied.keys() & range(min(log))}
            since = max((entry for entry in named if log.get(entry[0]) == entry[1]), default=None)
            brought = after.voters if isinstance(after, MembershipChanged) else None
            if since is not None and (brought or voters) != named[since]:
                found = _voters_from(run, node, event, brought or voters, are_new=bool(brought))
                right = f", but entry {since[0]} set the voters to {', '.join(named[since])}"
                return found._replace(said=found.said + right, rule=VOTERS)
    return NOTHING


def _voters_from(
    run: Traced,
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
    wrong, when = f"the voters {', '.join(voters)}", f"at {seconds(event.at)}"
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
            said = f"{node} installed {snapshot}, which {source} took at {seconds(taken.at)}"
            return Diagnosis(f"{said} with {wrong}", (source,), taken.at)
    return Diagnosis(f"{node} installed {snapshot} {when} with {wrong}")


def odd_snapshot(run: Traced, node: str, at: int) -> Diagnosis:
    """Name the one node whose snapshot of a log prefix differs from those of the other nodes.

    The prefix is the one of which ``node`` took a snapshot at time ``at``.
    """
    for own in run.events(node, SnapshotTaken, at, at)[:1]:
        takers: dict[int, set[str]] = {}
        for other in run.traces:
            for taken in run.events(other, SnapshotTaken, 0, FOREVER):
                if taken.log_digest == own.log_digest:
                    takers.setdefault(taken.image_digest, set()).add(other)
        few, *many = sorted(takers.values(), key=len)
        if len(few) == len(many) == 1 and len(many[0]) > 1:
            said = (
                f"{names(many[0])} agree on that snapshot; only the state of {names(few)} differs"
            )
            return Diagnosis(said, tuple(few))
    return NOTHING


def _appended(run: Traced, node: str, index: int, term: int) -> list[Appended]:
    entries = run.events(node, Appended, 0, FOREVER)
    return [each for each in entries if (each.index, each.term) == (index, term)]


def _source_of(run: Traced, node: str, event: NodeEvent) -> str:
    """Return the sync source of ``node`` at ``event``; "" if it was leader or had no source."""
    if run.role(node, event.at) == "leader":
        return ""
    chosen = [each.source for each in run.before(node, event) if isinstance(each, SourceChosen)]
    return chosen[-1] if chosen else ""
