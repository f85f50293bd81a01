"""Describe the events of a node's trace in words."""

from __future__ import annotations

from typing import assert_never

from hearsay.histories.cluster import trace


def describe_event(event: trace.NodeEvent) -> str:
    """Return an event in words, such as "appended entry 7 of term 2"."""
    words = _describe(event)
    # A partial trace need not give the term of an entry.
    return words.replace(" of term 0", "") if hasattr(event, "index") else words


def _describe(event: trace.NodeEvent) -> str:
    match event:
        case trace.Booted():
            how = ", after it lost its disk" if event.recovering else ""
            return (
                f"started as incarnation {event.incarnation} in term {event.term}, log up to"
                f" {event.last_index} of term {event.last_term}, voters"
                f" {', '.join(event.members) or 'unknown'}{how}"
            )
        case trace.TermAdopted(term=term):
            return f"adopted term {term}"
        case trace.RoleChanged(role=role, term=term):
            return f"became {role.replace('_', '-')} in term {term}"
        case trace.Voted(candidate=candidate, term=term):
            return f"decided to vote for {candidate} in term {term}"
        case trace.VoteTold(candidate=candidate, term=term):
            return f"sent its vote to {candidate} in term {term}"
        case trace.Appended(index=index, term=term):
            return f"appended entry {index} of term {term}"
        case trace.Truncated(from_index=index):
            return f"dropped entries from {index} on"
        case trace.Persisted():
            vote = f", vote {event.vote}" if event.vote else ""
            return (
                f"made durable: log up to {event.last_index} of term {event.last_term},"
                f" current term {event.term}{vote}"
            )
        case trace.PositionTold():
            return f"told others that its log ends at {event.last_index} of term {event.last_term}"
        case trace.Committed(index=index, term=term, leader_term=None):
            return f"learned that entries up to {index} of term {term} are committed"
        case trace.Committed(index=index, term=term):
            return f"counted a majority: entries up to {index} of term {term} are committed"
        case trace.Applied(index=index, term=term):
            return f"applied entry {index} of term {term}"
        case trace.Answered():
            return (
                f"acknowledged write {event.sequence} of {event.client}:"
                f" entry {event.index} of term {event.term}"
            )
        case trace.Stopped(reason=reason):
            return f"stopped: {reason}"
        case trace.SnapshotTaken(index=index, term=term):
            return f"took a snapshot up to entry {index} of term {term}"
        case trace.SnapshotInstalled(index=index, term=term):
            return f"installed a snapshot up to entry {index} of term {term}"
        case trace.SourceChosen(source=source):
            return f"pulls from {source}" if source else "pulls from nobody"
        case trace.PullFailed(source=source, answered=answered):
            why = "the logs do not match" if answered else "no answer"
            return f"gave up a pull from {source}: {why}"
        case trace.MembershipChanged(voters=voters):
            return f"now regards {', '.join(voters)} as the voters"
        case _:
            assert_never(event)
