"""Describe the events of a node's trace in words."""

from __future__ import annotations

from typing import Final, assert_never

from hearsay.histories.cluster.trace import (
    Answered,
    Appended,
    Applied,
    Booted,
    Committed,
    MembershipChanged,
    NodeEvent,
    Persisted,
    PositionSent,
    PullFailed,
    ReadServed,
    Resigned,
    RoleChanged,
    SnapshotInstalled,
    SnapshotTaken,
    SourceChosen,
    Stopped,
    TermAdopted,
    Truncated,
    Voted,
    VoteSent,
)

_RESIGNATION_REASONS: Final = {
    "disk_full": "its disk is full",
    "slow": "its links or its disk are slow",
    "no_progress": "it commits nothing",
}


def describe_event(event: NodeEvent) -> str:  # noqa: C901  It is a flat match.
    """Return an event in words, such as "appended entry 7 of term 2"."""
    match event:
        case Booted():
            suffix = ", after it lost its disk" if event.recovering else ""
            return (
                f"started as incarnation {event.incarnation} in term {event.term}, log up to"
                f" {event.last_index} of term {event.last_term}, voters"
                f" {', '.join(event.members) or 'unknown'}{suffix}"
            )
        case TermAdopted(term=term):
            return f"adopted term {term}"
        case RoleChanged(role=role, term=term):
            return f"became {role.replace('_', '-')} in term {term}"
        case Voted(candidate=candidate, term=term):
            return f"decided to vote for {candidate} in term {term}"
        case VoteSent(candidate=candidate, term=term):
            return f"sent its vote to {candidate} in term {term}"
        case Appended(index=index, term=term):
            return f"appended entry {_entry(index, term)}"
        case Truncated(from_index=index):
            return f"dropped entries from {index} on"
        case Persisted():
            vote = f", vote {event.vote}" if event.vote else ""
            return (
                f"made durable: log up to {event.last_index} of term {event.last_term},"
                f" current term {event.term}{vote}"
            )
        case PositionSent():
            return f"told others that its log ends at {event.last_index} of term {event.last_term}"
        case Committed(index=index, term=term, leader_term=None):
            return f"learned that entries up to {_entry(index, term)} are committed"
        case Committed(index=index, term=term):
            return f"counted a majority: entries up to {_entry(index, term)} are committed"
        case Applied(index=index, term=term):
            return f"applied entry {_entry(index, term)}"
        case Answered():
            return (
                f"acknowledged write {event.sequence} of {event.client}:"
                f" entry {_entry(event.index, event.term)}"
            )
        case ReadServed(index=index):
            return f"answered a read from its state after entry {index}"
        case Stopped(reason=reason):
            return f"stopped: {reason}"
        case SnapshotTaken(index=index, term=term):
            return f"took a snapshot up to entry {_entry(index, term)}"
        case SnapshotInstalled(index=index, term=term):
            return f"installed a snapshot up to entry {_entry(index, term)}"
        case SourceChosen(source=source):
            return f"pulls from {source}" if source else "pulls from nobody"
        case PullFailed(source=source, answered=answered):
            cause = "the logs do not match" if answered else "no answer"
            return f"gave up a pull from {source}: {cause}"
        case Resigned(reason=reason, successor=successor):
            return f"resigns in favor of {successor}, because {_RESIGNATION_REASONS[reason]}"
        case MembershipChanged(voters=voters):
            return f"now regards {', '.join(voters)} as the voters"
        case _:
            assert_never(event)


def _entry(index: int, term: int) -> str:
    # A partial trace need not give the term of an entry.
    return f"{index} of term {term}" if term else str(index)
