"""Falsifications of single trace events that no invariant detects, each with the reason why."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from hearsay.histories.cluster.trace import (
    Answered,
    Appended,
    Applied,
    Booted,
    Committed,
    MembershipChanged,
    Persisted,
    PositionSent,
    PullFailed,
    Resigned,
    RoleChanged,
    SnapshotTaken,
    SourceChosen,
    Stopped,
    VoteSent,
)
from tests.checker.raft.falsify import Lie, Moment
from tests.checker.raft.lies import is_shared, omitted


def stands_later(here: Moment) -> bool:
    """Return whether the node changes its role or restarts, at or after the moment ``here``."""
    later = here.run.traces[here.node][here.position :]
    return any(isinstance(event, RoleChanged | Booted) for event in later)


UNSEEN: Final[Mapping[str, Lie[Any]]] = {
    "an event has the wrong time": Lie(
        Applied,
        "Times are for people. Checks trust only the order of the events of one node.",
        lambda e, _: replace(e, at=e.at + 10**9),
    ),
    "an entry is described wrongly": Lie(
        Appended,
        "The description is for people. Checks compare digests.",
        lambda e, _: replace(e, session="p99", commands="nothing"),
    ),
    "a result is described wrongly": Lie(
        Applied,
        "The description is for people. Checks compare digests.",
        lambda e, _: replace(e, results="42"),
    ),
    "a leader commits an entry early, before a majority has it": Lie(
        Persisted,
        "Traces do not order events across nodes. A majority got it later in the same term.",
        lambda e, _: (e, Committed(e.at, e.last_index, e.last_term, e.term)),
        lambda e, here: (
            here.leads
            and e.term == e.last_term
            and here.next(Committed).leader_term
            and here.next(Committed).index >= e.last_index > here.last(Committed).index
        ),
    ),
    "a follower commits an entry early, before the leader does": Lie(
        Persisted,
        "Traces do not order events across nodes. The leader committed the entry later.",
        lambda e, _: (e, Committed(e.at, e.last_index, e.last_term, None)),
        lambda e, here: (
            not here.leads
            and here.next(Committed).index >= e.last_index > here.last(Committed).index
        ),
    ),
    "a leader adds an entry that no client sent": Lie(
        Appended,
        "Traces have no requests. The check of the clients' answers finds the unknown value.",
        lambda e, _: (e, replace(e, index=e.index + 1, digest=e.digest ^ 1)),
        lambda e, here: (
            here.leads and all(other.index <= e.index for _, other in here.all(Appended))
        ),
    ),
    "a node answers a client that never asked": Lie(
        Answered,
        "Traces have no requests. What real clients were told is checked in their history.",
        lambda e, _: replace(e, client="nobody"),
    ),
    "a node answers a client without recording it": Lie(
        Answered, "The answer is still in the clients' history, which has its own check.", omitted
    ),
    "a node reports a shorter log than it has": Lie(
        PositionSent,
        "The message may have waited while the log grew. It can only delay a commit.",
        lambda e, _: replace(e, last_index=e.last_index - 1),
        lambda e, here: here.entry(e.last_index - 1).term == e.last_term,
    ),
    "a node sends its vote twice": Lie(
        VoteSent, "A promise that is made twice is the same promise.", lambda e, _: (e, e)
    ),
    "a node reports its log position without recording it": Lie(
        PositionSent, "The check only asks whether each recorded report is true.", omitted
    ),
    "a snapshot has wrong contents, and no other node takes or installs it": Lie(
        SnapshotTaken,
        "Snapshots are compared with others of the same log, and there is none.",
        lambda e, _: replace(e, image_digest=e.image_digest ^ 1),
        lambda e, here: (
            not is_shared(e, here)
            and all(boot.snapshot_index != e.index for _, boot in here.all(Booted))
        ),
    ),
    "a follower does not notice that the voters changed": Lie(
        MembershipChanged,
        "Only candidates and leaders count voters. The error is caught if the follower becomes "
        "either.",
        omitted,
        lambda _, here: not here.leads and not stands_later(here),
    ),
    "a node asks for pre-votes without recording it": Lie(
        RoleChanged,
        "A pre-vote changes nothing, on either the candidate or the voter.",
        omitted,
        lambda e, _: e.role == "pre_candidate",
    ),
    "a node records the wrong sync source": Lie(
        SourceChosen,
        "Any source is safe, because entries are taken only where they extend the log (D3).",
        lambda e, here: replace(e, source=here.other(e.source)),
    ),
    "a node records wrongly how a pull failed": Lie(
        PullFailed,
        "A failed pull changes no log. The event only helps to explain stalls.",
        lambda e, here: replace(e, source=here.other(e.source), answered=not e.answered),
    ),
    "a node records wrongly who told it of a commit": Lie(
        Committed,
        "The commit is checked, whoever told of it. The name only helps to explain failures.",
        lambda e, _: replace(e, learned_from="nobody"),
    ),
    "a leader records wrongly why it resigned, and for whom": Lie(
        Resigned,
        "A leader may step down at any time, and the next election is checked like any other.",
        lambda e, here: replace(
            e, reason="no_progress" if e.reason == "slow" else "slow", successor=here.node
        ),
    ),
    "a node records the wrong reason for stopping": Lie(
        Stopped,
        "The reason is for people and diagnoses. The preceding events show what went wrong.",
        lambda e, _: replace(e, reason="out of order", violation="truncate-as-leader"),
    ),
}
