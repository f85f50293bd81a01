"""One-line descriptions of a node's effects and events, for golden transcripts.

A gossip record starts with ``node:incarnation.counter``.
"""

from __future__ import annotations

from typing import assert_never

from hearsay.histories.cluster import trace
from hearsay.system_under_test.gossip_raft.core.describe import body, entries, entry, position
from hearsay.system_under_test.gossip_raft.core.messages import GossipRecord, Message
from hearsay.system_under_test.gossip_raft.core.ready import (
    Effect,
    Persist,
    RecordEvents,
    StageSnapshot,
)
from hearsay.system_under_test.gossip_raft.core.types import Entry, HardState, Snapshot


def record(r: GossipRecord) -> str:
    """Describe all fields of a gossip record."""
    unreachable = f" unreachable={','.join(r.unreachable)}" if r.unreachable else ""
    return (
        f"{r.node}:{r.incarnation}.{r.counter} term={r.term} leader={r.leader or '-'}"
        f" last={position(r.last)} commit={position(r.commit)} source={r.source or '-'}"
        f"{unreachable}{' recovering' if r.recovering else ''}"
    )


def snapshot(s: Snapshot) -> str:
    return f"snapshot {position(s.position)} {s.image.decode(errors='replace')}"


def message(m: Message) -> str:
    """Describe a message without the gossip in its envelope."""
    return f"{m.source}->{m.target} t{m.term} {body(m.body)}"


def hard_state(h: HardState) -> str:
    recovering = " recovering" if h.recovering else ""
    abstains = f" abstains={h.abstains}" if h.abstains else ""
    return (
        f"incarnation={h.incarnation} term={h.term} vote={h.vote or '-'} commit={h.commit}"
        f"{recovering}{abstains}"
    )


def persist(p: Persist) -> str:
    cut = "" if p.truncate_from is None else f" truncate from {p.truncate_from}"
    image = "" if p.snapshot is None else f" {snapshot(p.snapshot)}"
    base = "" if p.compact_to is None else f" compact to {position(p.compact_to)}"
    added = f" append {entries(p.entries)}" if p.entries else ""
    return f"persist {hard_state(p.hard)}{cut}{image}{base}{added}"


def effect(e: Effect) -> str:
    match e:
        case RecordEvents(events=events):
            return "; ".join(map(event, events))
        case Persist():
            return persist(e)
        case Message():
            return f"send {message(e)}"
        case Entry():
            return f"apply {entry(e)}"
        case StageSnapshot():
            return f"stage {snapshot(e.snapshot)}"
        case _:
            assert_never(e)


def event(e: trace.NodeEvent) -> str:  # noqa: C901  It is a flat match.
    match e:
        case trace.Booted(incarnation=incarnation, term=term, last_index=last_index):
            vote, last = e.vote or "-", f"{e.last_term}/{last_index}"
            base = f" snapshot={e.snapshot_index}" if e.snapshot_index else ""
            return (
                f"booted incarnation={incarnation} term={term} vote={vote}"
                f" last={last} commit={e.commit_index}{base}{' recovering' * e.recovering}"
            )
        case trace.TermAdopted(term=term):
            return f"enters term {term}"
        case trace.RoleChanged(role=role, term=term):
            return f"becomes {role} of term {term}"
        case trace.Voted(term=term, candidate=candidate):
            return f"votes for {candidate} in term {term}"
        case trace.VoteSent(term=term, candidate=candidate):
            return f"tells its vote for {candidate} in term {term}"
        case trace.Appended(index=index, term=term):
            return f"appends {term}/{index}"
        case trace.Truncated(from_index=from_index):
            return f"truncates from {from_index}"
        case trace.Persisted(term=term, vote=voted):
            return f"persisted term={term} vote={voted or '-'} last={e.last_term}/{e.last_index}"
        case trace.PositionSent(last_term=last_term, last_index=last_index):
            return f"tells its position {last_term}/{last_index}"
        case trace.Committed(index=index, term=term, leader_term=leader_term):
            how = "learns" if leader_term is None else "decides"
            return f"{how} commit point {term}/{index}"
        case trace.Applied(index=index, term=term):
            return f"applied {term}/{index}"
        case trace.Answered(index=index, term=term, client=client, sequence=sequence):
            return f"acknowledges {client}#{sequence} at {term}/{index}"
        case trace.ReadServed(index=index):
            return f"reads at {index}"
        case trace.MembershipChanged(index=index, voters=voters):
            return f"voters {','.join(voters)} since {index}"
        case trace.SourceChosen(source=source):
            return f"pulls from {source}"
        case trace.PullFailed(source=source):
            return f"gives up its pull from {source}"
        case trace.Resigned(reason=reason, successor=successor):
            return f"resigns ({reason}) in favor of {successor}"
        case trace.Stopped(reason=reason):
            return f"STOPPED: {reason}"
        case trace.SnapshotTaken(index=index, term=term):
            return f"takes snapshot {term}/{index}"
        case trace.SnapshotInstalled(index=index, term=term):
            return f"installs snapshot {term}/{index}"
        case _:
            assert_never(e)
