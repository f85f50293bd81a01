"""Infer the messages of a run of the built-in cluster from its traces and its clients' log.

Live nodes do not record messages, so the arrows are derived from what the traces prove: votes,
entries pulled from a sync source, commit indices learned from the leader, and answers to clients.

An ``Arrow`` is one message in the report's diagram.  A node's *sync source* is the node from which
it pulls entries.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final, NamedTuple, TypeAlias

from hearsay.analysis.diagnosis.messages import CLIENTS, Arrow, Messages, nearest_messages
from hearsay.built_in_cluster.adapter.client_log import Attempt
from hearsay.histories.cluster.trace import (
    Answered,
    Appended,
    Committed,
    NodeEvent,
    RoleChanged,
    SourceChosen,
    VoteSent,
)
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER

WriteId: TypeAlias = tuple[str, int]
"""The ID of a write: its client and sequence number. Nodes use it to detect retries."""


_INFERRED_REMARK: Final = (
    "Nodes do not record messages, so the arrows are inferred from the nodes' traces. Each runs "
    "from the earliest possible time of sending until the message had an effect."
)

_CLIENT_LOG_REMARK: Final = (
    " Clients recorded their requests and replies. If a node did not record when it handled a "
    "request, the diagram assumes the middle of the round trip."
)


def infer_arrows(
    traces: Mapping[str, Sequence[NodeEvent]],
    history: History,
    writes: Mapping[WriteId, int],
    attempts: Mapping[int, Sequence[Attempt]],
) -> Iterator[Arrow]:
    """Yield the messages that can be inferred from the traces, and those that clients recorded.

    Args:
        traces: The events that each node recorded, on the clock of the history.
        history: The whole run.
        writes: Maps the ID of each write to the index of its operation.
        attempts: The requests that clients sent for each operation, by its index; empty if they
            were not recorded.

    Cost: O(n log n) in events.
    """
    cluster = _TraceIndex(traces)
    for node in sorted(traces):
        yield from _vote_arrows(node, traces[node], cluster)
        yield from _entry_arrows(node, traces[node], cluster)
        yield from _commit_arrows(node, traces[node], cluster)
        if not attempts:
            yield from _answer_arrows(node, traces[node], cluster, history, writes)
    yield from _client_arrows(attempts, _ack_times(traces, cluster, writes))


def infer_messages(
    traces: Mapping[str, Sequence[NodeEvent]],
    history: History,
    writes: Mapping[WriteId, int],
    attempts: Mapping[int, Sequence[Attempt]],
    moments: Sequence[int],
) -> Messages:
    """Infer messages from the traces; if too many, keep those nearest to the times ``moments``."""
    remark = _INFERRED_REMARK if traces else ""
    if attempts:
        remark += _CLIENT_LOG_REMARK
    return nearest_messages(infer_arrows(traces, history, writes, attempts), moments, remark)


class _LeaderCommit(NamedTuple):
    at: int
    leader: str


class _TraceIndex:
    """An index of when nodes campaigned, won elections, and appended and committed entries.

    Attributes:
        campaigned_at: The time at which a node became a candidate, by node and term.
        elected_at: The time at which a node became leader, by node and term.
        appended: The time at which a node appended an entry: by node, then by index and term.
        first_commit: When, and by which leader, the commit index was first set to each value.
    """

    def __init__(self, traces: Mapping[str, Sequence[NodeEvent]]) -> None:
        self.campaigned_at: dict[tuple[str, int], int] = {}
        self.elected_at: dict[tuple[str, int], int] = {}
        self.appended: dict[str, dict[tuple[int, int], int]] = {}
        self.first_commit: dict[int, _LeaderCommit] = {}
        for node in sorted(traces):
            entries = self.appended.setdefault(node, {})
            for event in traces[node]:
                match event:
                    case RoleChanged(role="candidate", term=term):
                        self.campaigned_at.setdefault((node, term), event.at)
                    case RoleChanged(role="leader", term=term):
                        self.elected_at.setdefault((node, term), event.at)
                    case Appended(index=index, term=term):
                        entries[index, term] = event.at
                    case Committed(index=index, leader_term=int()):
                        commit = _LeaderCommit(event.at, node)
                        self.first_commit[index] = min(commit, self.first_commit.get(index, commit))
                    case _:
                        pass


def _vote_arrows(node: str, events: Sequence[NodeEvent], cluster: _TraceIndex) -> Iterator[Arrow]:
    for event in events:
        if not isinstance(event, VoteSent) or event.candidate == node:
            continue
        candidacy = event.candidate, event.term
        requested_ns = cluster.campaigned_at.get(candidacy)
        if requested_ns is not None and requested_ns <= event.at:
            yield Arrow(
                departed=requested_ns,
                arrived=event.at,
                source=event.candidate,
                target=node,
                kind="vote",
                text=f"asks for a vote in term {event.term}",
            )
        elected_ns = cluster.elected_at.get(candidacy)
        yield Arrow(
            departed=event.at,
            arrived=elected_ns if elected_ns is not None and elected_ns >= event.at else None,
            source=node,
            target=event.candidate,
            kind="vote",
            text=f"votes for {event.candidate} in term {event.term}",
        )


def _entry_arrows(node: str, events: Sequence[NodeEvent], cluster: _TraceIndex) -> Iterator[Arrow]:
    """Yield a diagram arrow from the sync source to ``node`` for each batch of entries it pulled.

    Traces do not say when a batch was sent. The arrow starts at the later of two times: when the
    source appended the batch's last entry, and when ``node`` chose that source.
    """
    for batch in _pulled_batches(events):
        first, last = batch.entries[0], batch.entries[-1]
        appended_ns = cluster.appended.get(batch.source, {}).get((last.index, last.term))
        if appended_ns is None or appended_ns > last.at:
            continue
        what = f"entry {last.index}" if first is last else f"entries {first.index} to {last.index}"
        yield Arrow(
            departed=max(appended_ns, batch.chosen_ns),
            arrived=last.at,
            source=batch.source,
            target=node,
            kind="entries",
            text=f"{what} of term {last.term}",
        )


class _Batch(NamedTuple):
    """Entries that a follower appended at one instant, and when it had chosen their source."""

    entries: list[Appended]
    source: str
    chosen_ns: int


def _pulled_batches(events: Sequence[NodeEvent]) -> list[_Batch]:
    batches: list[_Batch] = []
    chosen: SourceChosen | None = None
    is_leader = False
    for previous, event in pairwise((None, *events)):
        match event:
            case SourceChosen():
                chosen = event
            case RoleChanged(role=role):
                is_leader = role == "leader"
            case Appended() if chosen is not None and not is_leader:
                if isinstance(previous, Appended) and previous.at == event.at:
                    batches[-1].entries.append(event)
                else:
                    batches.append(_Batch([event], chosen.source, chosen.at))
            case _:
                pass
    return batches


def _commit_arrows(node: str, events: Sequence[NodeEvent], cluster: _TraceIndex) -> Iterator[Arrow]:
    for event in events:
        if not isinstance(event, Committed) or event.leader_term is not None:
            continue
        commit = cluster.first_commit.get(event.index)
        if commit is None or commit.at > event.at or commit.leader == node:
            continue
        yield Arrow(
            departed=commit.at,
            arrived=event.at,
            source=commit.leader,
            target=node,
            kind="commit",
            text=f"entries up to {event.index} are committed",
        )


def _answer_arrows(
    node: str,
    events: Sequence[NodeEvent],
    cluster: _TraceIndex,
    history: History,
    writes: Mapping[WriteId, int],
) -> Iterator[Arrow]:
    for event in events:
        if not isinstance(event, Answered):
            continue
        number = writes.get((event.client, event.sequence))
        if number is None:
            continue
        op = history.ops[number]
        entry = f"entry {event.index} of term {event.term}"
        appended = cluster.appended[node].get((event.index, event.term))
        if appended is not None and op.invoked <= appended:
            yield Arrow(
                departed=op.invoked,
                arrived=appended,
                source=CLIENTS,
                target=node,
                kind="client",
                text=f"operation {number} is appended as {entry}",
                op=number,
            )
        is_answered = op.completed != FOREVER and op.completed >= event.at
        yield Arrow(
            departed=event.at,
            arrived=op.completed if is_answered else None,
            source=node,
            target=CLIENTS,
            kind="client",
            text=f"answers operation {number} ({entry})",
            op=number,
        )


class _Handled(NamedTuple):
    """When a node got a client's request, and when it replied."""

    received_ns: int
    replied_ns: int


def _ack_times(
    traces: Mapping[str, Sequence[NodeEvent]], cluster: _TraceIndex, writes: Mapping[WriteId, int]
) -> dict[tuple[int, str], _Handled]:
    """Map ``(op index of a write, node)`` to when the node appended the write and answered it."""
    found: dict[tuple[int, str], _Handled] = {}
    for node in sorted(traces):
        for event in traces[node]:
            if isinstance(event, Answered):
                op = writes.get((event.client, event.sequence))
                appended = cluster.appended[node].get((event.index, event.term))
                if op is not None and appended is not None:
                    found[op, node] = _Handled(appended, event.at)
    return found


def _client_arrows(
    attempts: Mapping[int, Sequence[Attempt]],
    acknowledged: Mapping[tuple[int, str], _Handled],
) -> Iterator[Arrow]:
    """Yield diagram arrows for each request that a client sent, and for its reply."""
    for op in sorted(attempts):
        for attempt in attempts[op]:
            handled = _handling_times(attempt, acknowledged.get((op, attempt.node)))
            yield Arrow(
                departed=attempt.departed,
                arrived=handled.received_ns if handled else None,
                source=CLIENTS,
                target=attempt.node,
                kind="client",
                text=f"operation {op} of {attempt.client}",
                op=op,
            )
            if handled:
                yield Arrow(
                    departed=handled.replied_ns,
                    arrived=attempt.returned,
                    source=attempt.node,
                    target=CLIENTS,
                    kind="client",
                    text=f"reply to operation {op} of {attempt.client}: {attempt.answer}",
                    op=op,
                )


def _handling_times(attempt: Attempt, traced: _Handled | None) -> _Handled | None:
    """Return the ``traced`` times, or else the middle of the round trip; ``None`` without reply."""
    if attempt.returned is None:
        return None
    # The node's times may belong to another attempt at the same operation.
    if traced and attempt.departed <= traced.received_ns <= traced.replied_ns <= attempt.returned:
        return traced
    middle_ns = (attempt.departed + attempt.returned) // 2
    return _Handled(middle_ns, middle_ns)
