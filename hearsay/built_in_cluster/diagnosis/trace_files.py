"""Read what the nodes of a run recorded, leaving out traces that cannot be trusted."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from msgspec import structs

from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.journal.journal import read_trace
from hearsay.store.record import RunRecord
from hearsay.store.store import RunDirectory
from hearsay.store.trace_digests import modified_traces


class TraceFiles(NamedTuple):
    """The events of each node, and warnings about missing or incomplete traces."""

    events: dict[str, Sequence[NodeEvent]]
    warnings: list[str]


def read_traces(run: RunDirectory, record: RunRecord) -> TraceFiles:
    """Read the traces of a run, and convert their times to the journal's clock.

    Raises:
        HistoryError: A trace is malformed.
    """
    files = run.complete_traces()
    traces: dict[str, Sequence[NodeEvent]] = {}
    warnings: list[str] = []
    nodes = [f"n{number}" for number in range(record.options.nodes)]
    changed = frozenset(modified_traces(run, nodes))
    for node in nodes:
        if node in changed:
            warnings.append(
                f"the trace of {node} was changed or lost after the run, so it is left out"
            )
            continue
        if node not in files:
            warnings.append(f"{node} wrote no trace")
            continue
        trace = read_trace(files[node])
        traces[node] = [
            structs.replace(event, at=event.at - record.clock_origin_ns) for event in trace.events
        ]
        if trace.torn is not None:
            warnings.append(f"{trace.file}: {trace.torn}")
    return TraceFiles(traces, warnings)
