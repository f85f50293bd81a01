"""Infer the messages of a run of the built-in cluster from its traces and its clients' log.

Live nodes do not record messages, so the arrows are derived from what the traces prove: votes,
entries pulled from a sync source, commit indices learned from the leader, and answers to clients.

An ``Arrow`` is one message in the report's diagram.  A node's *sync source* is the node from which
it pulls entries.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, TypeAlias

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


class _TraceIndex:
    """An index of when nodes campaigned, won elections, and appended and committed entries.

    Attributes:
        campaigned_at: The time at which a node became a candidate, by node and term.
        elected_at: The time at which a node became leader, by node and term.
        appended: The time at which a node appended an entry: by node, then by index and term.
    """

    def __init__(self, traces: Mapping[str, Sequence[NodeEvent]]) -> None:
        self.campaigned_at: dict[tuple[str, int], int] = {}
        self.elected_at: dict[tuple[str, int], int] = {}
        self.appended: dict[str, dict[tuple[int, int], int]] = {}
        self._leader_commits: list[tuple[int, int, str]] = []  # (index, time, leader)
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
                        self._leader_commits.append((index, event.at, node))
                    case _:
                        pass
        self._leader_commits.sort()
        self._indices = [index for index, _, _ in self._leader_commits]

    def first_commit(self, index: int) -> tuple[int, str] | None:
        """Return when, and by which leader, the commit index was first set to exactly ``index``."""
        first = bisect_left(self._indices, index)
        if first == len(self._indices) or self._indices[first] != index:
            return None
        return self._leader_commits[first][1:]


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
    source: str | None = None
    requested_ns = 0
    is_leader = False
    batch: list[Appended] = []

    def arrows() -> Iterator[Arrow]:
        if not batch or source is None or is_leader:
            return
        last = batch[-1]
        appended_ns = cluster.appended.get(source, {}).get((last.index, last.term))
        if appended_ns is None or appended_ns > last.at:
            return
        what = (
            f"entry {last.index}"
            if len(batch) == 1
            else f"entries {batch[0].index} to {last.index}"
        )
        yield Arrow(
            departed=max(appended_ns, requested_ns),
            arrived=last.at,
            source=source,
            target=node,
            kind="entries",
            text=f"{what} of term {last.term}",
        )

    for event in events:
        # A batch is the entries that were appended at one instant.
        if batch and not (isinstance(event, Appended) and event.at == batch[0].at):
            yield from arrows()
            batch.clear()
        match event:
            case Appended():
                batch.append(event)
            case SourceChosen():
                source = event.source
                requested_ns = event.at
            case RoleChanged(role=role):
                is_leader = role == "leader"
            case _:
                pass
    yield from arrows()


def _commit_arrows(node: str, events: Sequence[NodeEvent], cluster: _TraceIndex) -> Iterator[Arrow]:
    for event in events:
        if not isinstance(event, Committed) or event.leader_term is not None:
            continue
        commit = cluster.first_commit(event.index)
        if commit is None:
            continue
        committed_ns, leader = commit
        if committed_ns > event.at or leader == node:
            continue
        yield Arrow(
            departed=committed_ns,
            arrived=event.at,
            source=leader,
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
            )
        is_answered = op.completed != FOREVER and op.completed >= event.at
        yield Arrow(
            departed=event.at,
            arrived=op.completed if is_answered else None,
            source=node,
            target=CLIENTS,
            kind="client",
            text=f"answers operation {number} ({entry})",
        )


def _ack_times(
    traces: Mapping[str, Sequence[NodeEvent]], cluster: _TraceIndex, writes: Mapping[WriteId, int]
) -> dict[tuple[int, str], tuple[int, int]]:
    """Map ``(op index of a write, node)`` to when the node appended the write and answered it."""
    found: dict[tuple[int, str], tuple[int, int]] = {}
    for node in sorted(traces):
        for event in traces[node]:
            if isinstance(event, Answered):
                op = writes.get((event.client, event.sequence))
                appended = cluster.appended[node].get((event.index, event.term))
                if op is not None and appended is not None:
                    found[op, node] = appended, event.at
    return found


def _client_arrows(
    attempts: Mapping[int, Sequence[Attempt]],
    acknowledged: Mapping[tuple[int, str], tuple[int, int]],
) -> Iterator[Arrow]:
    """Yield diagram arrows for each request that a client sent, and for its reply.

    If no trace shows when the node handled a request, assume the middle of the round trip.
    """
    for op in sorted(attempts):
        for attempt in attempts[op]:
            sent, returned = attempt.departed, attempt.returned
            middle = None if returned is None else (sent + returned) // 2
            received_ns, replied_ns = acknowledged.get((op, attempt.node), (middle, middle))
            # The node's times may belong to another attempt at the same operation.
            if returned is None or not (
                received_ns and replied_ns and sent <= received_ns <= replied_ns <= returned
            ):
                received_ns = replied_ns = middle
            yield Arrow(
                departed=sent,
                arrived=received_ns,
                source=CLIENTS,
                target=attempt.node,
                kind="client",
                text=f"operation {op} of {attempt.client}",
            )
            if returned is not None and replied_ns is not None:
                yield Arrow(
                    departed=replied_ns,
                    arrived=returned,
                    source=attempt.node,
                    target=CLIENTS,
                    kind="client",
                    text=f"reply to operation {op} of {attempt.client}: {attempt.answer}",
                )
