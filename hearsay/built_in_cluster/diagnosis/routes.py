"""Describe each operation's route: the nodes asked, the node that answered, and its log entry."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import MappingProxyType

from hearsay.built_in_cluster.adapter.client_log import Attempt
from hearsay.built_in_cluster.adapter.requests import UnsupportedCall, request_of
from hearsay.built_in_cluster.diagnosis.messages import WriteId
from hearsay.histories.calls.call import Call
from hearsay.histories.calls.user_calls import CallRestorer
from hearsay.histories.cluster.trace import Answered, NodeEvent
from hearsay.histories.errors import UnsupportedValue
from hearsay.histories.history import History
from hearsay.options.options import RunOptions
from hearsay.options.workload_file import client_options_of
from hearsay.system_under_test.gossip_raft.core.client_session import Execute
from hearsay.workloads.client_options import Contact


def writes_of(history: History, workload: str) -> dict[WriteId, int]:
    """Map each write request, as (client, sequence number), to the index of its operation.

    Clients number their writes from 1; reads get no number.
    """
    counts: dict[str, int] = {}
    writes: dict[WriteId, int] = {}
    restorer = CallRestorer(request_of)
    for op in history.ops:
        if _is_sent_as_write(op.call, workload, restorer):
            client = f"p{op.process}"
            counts[client] = counts.get(client, 0) + 1
            writes[client, counts[client]] = op.index
    return writes


def _is_sent_as_write(call: Call, workload: str, restorer: CallRestorer) -> bool:
    """Return whether ``call`` goes through the log, as even a transaction of reads does."""
    try:
        return isinstance(request_of(restorer.restore(call), workload), Execute)
    except UnsupportedValue, UnsupportedCall:
        # Someone added a command, made this run, and has gone back to a branch without it.
        return not call.read_only


def routes_from_traces(
    options: RunOptions,
    history: History,
    traces: Mapping[str, Sequence[NodeEvent]],
    writes: Mapping[WriteId, int],
) -> dict[int, str]:
    """Map operation indices to a text that says which nodes handled them, according to traces.

    For an acknowledged write, the text names the acknowledging node and the log entry. If each
    client is pinned to a node that it asks first, every operation's text also names that node.
    """
    routes: dict[int, str] = {}
    if client_options_of(options).clients is Contact.PINNED:
        for op in history.ops:
            routes[op.index] = f"sent to n{op.process % options.concurrency % options.nodes} first"
    for index, entry in _describe_acks(traces, writes).items():
        routes[index] = "; ".join(filter(None, (routes.get(index), entry)))
    return routes


def routes_from_attempts(
    attempts: Mapping[int, Sequence[Attempt]],
    traces: Mapping[str, Sequence[NodeEvent]] = MappingProxyType({}),
    writes: Mapping[WriteId, int] = MappingProxyType({}),
) -> dict[int, str]:
    """Map operation indices to a text that lists each node asked and its answer.

    For an acknowledged write, the text also names the log entry, if ``traces`` show it.
    """
    entries = _describe_acks(traces, writes)
    routes: dict[int, str] = {}
    for index, op_attempts in attempts.items():
        hops = (f"{attempt.node} {attempt.answer or 'gives no answer'}" for attempt in op_attempts)
        routes[index] = "; ".join(filter(None, (" → ".join(hops), entries.get(index))))
    return routes


def _describe_acks(
    traces: Mapping[str, Sequence[NodeEvent]], writes: Mapping[WriteId, int]
) -> dict[int, str]:
    """Map each acknowledged write's op index to a text like "acknowledged by n0 as entry 5 ..."."""
    entries: dict[int, str] = {}
    for node in sorted(traces):
        for event in traces[node]:
            if isinstance(event, Answered):
                index = writes.get((event.client, event.sequence))
                if index is not None:
                    entry = f"acknowledged by {node} as entry {event.index} of term {event.term}"
                    entries.setdefault(index, entry)
    return entries
