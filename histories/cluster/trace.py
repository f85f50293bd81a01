"""The events that a consensus node records, in the order of its own steps.

This is the file format between systems and the checkers of Raft's invariants.  The built-in
nodes use these classes, and so write *complete* traces; any other system may leave out kinds and
fields (see ``partial_trace.py``).  Complete traces are checked by the order within each node alone.

A line is one JSON object: ``{"type": "appended", "at": 81200, "index": 3, ...}``.  Every event is
written before its effect becomes visible outside the node, and a "persisted" event only after the
disk has confirmed the write.

A *digest* is a hash by which checkers compare contents across nodes. The built-in cluster's
followers fetch entries instead of being sent them: such a request is a *pull*, and the node that is
asked is their *source*.
"""

from __future__ import annotations

from typing import Final, Literal, TypeAlias

from msgspec import Struct

UNSTAMPED: Final = 0
"""The time ``at`` of an event that is not recorded yet: its recorder reads the clock."""


class TraceEvent(Struct, frozen=True, tag_field="type"):
    """The base of all events.

    ``at`` is the time on the node's own monotonic clock, in nanoseconds.  Only partial traces are
    checked by it, and only those of nodes that share a clock (see ``majorities.py``).
    """

    at: int


class Booted(TraceEvent, frozen=True, tag="booted"):
    """The node started, with the state that it found on its disk.

    ``incarnation`` numbers the node's starts from 1; if the node dies before its first
    ``persisted`` event, the next start reuses the number. ``log_digest`` is the chained digest of
    the recovered log (see ``checker/raft/log_digest.py``), 0 if the log is empty.
    ``members`` are the voters according to that log.

    ``snapshot_index`` and ``image_digest`` describe the snapshot that the state machine starts
    from; both are 0 without one.  ``recovering`` means that the node knows that it has lost its
    whole disk, including its votes.  Until it has caught up, it takes no part in decisions.
    """

    incarnation: int
    term: int
    vote: str | None
    last_term: int
    last_index: int
    commit_index: int
    log_digest: int
    members: tuple[str, ...]
    snapshot_index: int = 0
    image_digest: int = 0
    recovering: bool = False


class TermAdopted(TraceEvent, frozen=True, tag="term_adopted"):
    """The node's current term is ``term`` from now on."""

    term: int


class RoleChanged(TraceEvent, frozen=True, tag="role_changed"):
    """The node took the role ``role``: follower, pre_candidate, candidate or leader."""

    role: str
    term: int


class Voted(TraceEvent, frozen=True, tag="voted"):
    """The node chose to vote for ``candidate``, perhaps itself; nothing is durable or sent yet.

    ``last_term`` and ``last_index`` are those of the candidate's request.  A node gives them only
    if it follows Raft's election restriction.
    """

    term: int
    candidate: str
    last_term: int | None = None
    last_index: int | None = None


class VoteSent(TraceEvent, frozen=True, tag="vote_told"):
    """The node sends a reply that grants its vote."""

    term: int
    candidate: str


class Appended(TraceEvent, frozen=True, tag="appended"):
    """The node appended an entry to its log, right after the last one.

    A node that replaces entries first records that it has ``Truncated`` them.

    ``digest`` is an unsigned 64-bit digest of the entry's session and commands, not of its
    position.  ``session`` and ``commands`` describe these two for people, or are "" if the node
    does not record them.  No check relies on them.
    """

    index: int
    term: int
    digest: int
    session: str = ""
    commands: str = ""


class Truncated(TraceEvent, frozen=True, tag="truncated"):
    """The node dropped the log entries from ``from_index`` on."""

    from_index: int


class Persisted(TraceEvent, frozen=True, tag="persisted"):
    """The node's term, vote and log up to ``last_index`` are durable: they survive a power loss."""

    term: int
    vote: str | None
    last_term: int
    last_index: int


class PositionSent(TraceEvent, frozen=True, tag="position_told"):
    """The node sends a message claiming that its log is durable up to entry ``last_index``."""

    term: int
    last_term: int
    last_index: int


class Committed(TraceEvent, frozen=True, tag="committed"):
    """The node's commit index moved to ``index``, an entry of ``term``.

    If the node committed the entry as leader, by counting replicas, ``leader_term`` is its term. If
    it learned of the commit as a follower, ``leader_term`` is ``None``, and ``learned_from`` names
    the source: the node that answered a pull, "gossip", or "" if not recorded. Only diagnoses use
    ``learned_from``.
    """

    index: int
    term: int
    leader_term: int | None
    learned_from: str = ""


class Applied(TraceEvent, frozen=True, tag="applied"):
    """The node applied the committed entry ``index`` of ``term`` to its state.

    ``digest`` is as in ``Appended``; ``result_digest`` is a digest of the result or the new state.
    ``results`` describes the result for people, or is "" if the node does not record it.  No check
    relies on it.
    """

    index: int
    term: int
    digest: int
    result_digest: int
    results: str = ""


class Answered(TraceEvent, frozen=True, tag="answered"):
    """The node acknowledges a client's write, which it applied as entry ``index`` of ``term``."""

    index: int
    term: int
    client: str
    sequence: int


class ReadServed(TraceEvent, frozen=True, tag="read_served"):
    """The leader of ``leader_term`` answers a linearizable read, having applied up to ``index``."""

    index: int
    leader_term: int


ViolationCode: TypeAlias = Literal[
    "commit-beyond-log", "truncate-committed", "truncate-compacted", "truncate-as-leader"
]
"""The assertions of a node about its log that diagnoses tell apart."""


class Stopped(TraceEvent, frozen=True, omit_defaults=True, tag="stopped"):
    """The node stopped by its own decision: it was shut down, or an invariant was violated.

    Nothing follows until it has ``Booted`` again.
    """

    reason: str
    violation: ViolationCode | None = None


class SnapshotTaken(TraceEvent, frozen=True, tag="snapshot_taken"):
    """The node wrote a snapshot of its state machine as of entry ``index`` of ``term``.

    ``log_digest`` is the chained digest of the log up to there, ``image_digest`` an unsigned 64-bit
    digest of the snapshot.  Equal logs must give equal snapshots.
    """

    index: int
    term: int
    log_digest: int
    image_digest: int


class SnapshotInstalled(TraceEvent, frozen=True, tag="snapshot_installed"):
    """A snapshot of another node replaced the state machine and the log up to ``index``.

    If the node's log has an entry with this ``index`` and ``term``, the entries after it are kept;
    otherwise the whole log is dropped.
    """

    index: int
    term: int
    log_digest: int
    image_digest: int


class MembershipChanged(TraceEvent, frozen=True, tag="membership_changed"):
    """The node counts the votes of ``voters`` from now on.

    ``index`` is the log entry that lists these voters, or 0 for the cluster's initial voters. It
    can decrease, when a truncation removes a membership change.
    """

    index: int
    voters: tuple[str, ...]


class SourceChosen(TraceEvent, frozen=True, tag="source_chosen"):
    """The node pulls entries from ``source`` from now on, while it is a follower.

    The event only helps a person who reads the trace: no invariant depends on it.
    """

    source: str


class PullFailed(TraceEvent, frozen=True, tag="pull_failed"):
    """The node gave up a pull from ``source``, and left its own log as it was.

    If ``answered`` is true, the source replied that its log lacks this node's last entry; otherwise
    no answer came in time.  Only diagnoses use the event: no invariant depends on it.
    """

    source: str
    answered: bool


ResignationReason: TypeAlias = Literal["disk_full", "slow", "no_progress"]


class Resigned(TraceEvent, frozen=True, tag="resigned"):
    """The leader has found that it leads badly, steps down, and asks ``successor`` to campaign.

    No invariant depends on the event.
    """

    reason: ResignationReason
    successor: str


NodeEvent: TypeAlias = (
    Booted
    | TermAdopted
    | RoleChanged
    | Voted
    | VoteSent
    | Appended
    | Truncated
    | Persisted
    | PositionSent
    | Committed
    | Applied
    | Answered
    | ReadServed
    | Stopped
    | SnapshotTaken
    | SnapshotInstalled
    | MembershipChanged
    | SourceChosen
    | PullFailed
    | Resigned
)


def describe_caller(name: str) -> str:
    """Name a client or a node as a history does: the nodes know process 4 as "p4"."""
    number = name.removeprefix("p")
    return f"process {number}" if number != name and number.isdecimal() else name


def describe_client(name: str) -> str:
    """Return "process 4" for "p4", and "client c1" for any other name."""
    caller = describe_caller(name)
    return f"client {name}" if caller == name else caller


def describe_session(client: str, sequence: int) -> str:
    """Return the text by which ``Appended.session`` names a request, such as "p3#1"."""
    return f"{client}#{sequence}"
