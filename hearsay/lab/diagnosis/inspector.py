"""The inspector of the built-in cluster: it checks and explains a run by its nodes' traces."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from types import MappingProxyType
from typing import Final

from msgspec import structs

from hearsay.checker.base import Budget
from hearsay.checker.transfers import check_transfers
from hearsay.checker.verdict import Anomaly, Verdict
from hearsay.histories.cluster.trace import Answered, NodeEvent
from hearsay.histories.history import History
from hearsay.histories.journal import read_trace
from hearsay.judging.diagnosis import Diagnosis
from hearsay.judging.inspector import Inspector
from hearsay.judging.messages import Messages, nearest
from hearsay.lab.cluster.client_log import Attempt, by_operation, check_indexes, read_attempts
from hearsay.lab.cluster.requests import request_of
from hearsay.lab.diagnosis.exercised import exercised_in
from hearsay.lab.diagnosis.messages import Write, capture, derived_messages
from hearsay.lab.diagnosis.wrong_answers import TraceDiagnoser
from hearsay.lab.simulated.checks import checks_of_traces
from hearsay.lab.simulated.run import read_plan, world_of
from hearsay.runs.options import RunOptions
from hearsay.runs.record import RunRecord
from hearsay.runs.store import RunDirectory, broken_seals
from hearsay.runs.workload_file import clients_of
from hearsay.system_under_test.gossip_raft.core.client_session import Execute
from hearsay.workloads.client_options import Contact

CAPTURED: Final = (
    "Messages sent within two seconds of a violation (or of a fault, if there is no violation)."
)


class RaftInspector(Inspector):
    """Judges and explains a live or simulated run of the built-in cluster."""

    _captured: Mapping[int, Sequence[Attempt]] | None = None
    """The requests of the clients, once ``messages`` has seen them in a repeated simulation."""

    def check(self, budget: Budget) -> Mapping[str, Verdict]:
        world = world_of(self._run, self.record)
        checks = checks_of_traces(self.events, self.traces(), world, budget)
        verdicts = {name: check() for name, check in checks.items()}
        if world is None:
            live = {
                "transfers": check_transfers(self.events, self.traces()),
                "indexes": check_indexes(self._logged),
            }
            verdicts |= {name: it for name, it in live.items() if it is not None}
        return verdicts

    def diagnose(self, anomaly: Anomaly) -> Diagnosis:
        return self._diagnoser.of(anomaly)

    def warnings(self) -> Sequence[str]:
        return self._read[1]

    def exercised(self) -> Mapping[str, int]:
        return exercised_in(self.traces())

    def traces(self) -> Mapping[str, Sequence[NodeEvent]]:
        return self._read[0]

    def messages(self, moments: Sequence[int]) -> Messages:
        """Repeat a simulated run to record its messages.

        They are inferred from the traces instead if the run was live, or if the repetition gives a
        different history (after a code change, say).
        """
        if self.record.is_simulated:
            again, captured = capture(read_plan(self._run), moments)
            if again.history() == self.history:
                self._captured = by_operation(self.history, captured.attempts)
                return nearest(captured.arrows(), moments, CAPTURED)
        return derived_messages(self.traces(), self.history, self._writes, self._logged, moments)

    def routes(self) -> Mapping[int, str]:
        if self._captured is not None:
            return routes_from_attempts(self._captured)
        if self._logged:
            return routes_from_attempts(self._logged, self.traces(), self._writes)
        return routes_from_traces(self.record.options, self.history, self.traces(), self._writes)

    @property
    def _run(self) -> RunDirectory:
        return RunDirectory(self.directory)

    @cached_property
    def _read(self) -> tuple[dict[str, Sequence[NodeEvent]], list[str]]:
        return read_traces(self._run, self.record)

    @cached_property
    def _writes(self) -> dict[Write, int]:
        return writes_of(self.history, self.record.options.workload)

    @cached_property
    def _logged(self) -> Mapping[int, Sequence[Attempt]]:
        attempts = read_attempts(self._run.clients, self.record.clock_origin_ns)
        return by_operation(self.history, attempts)

    @cached_property
    def _diagnoser(self) -> TraceDiagnoser:
        attempts = self._captured or self._logged
        return TraceDiagnoser(self.history, self.traces(), self._writes, attempts)


# --------------------------------------------------------------------------------------
# Describe each operation's route: the nodes asked, the node that answered, and its log entry.


def writes_of(history: History, workload: str) -> dict[Write, int]:
    """Map each write request, as (client, sequence number), to the index of its operation.

    Clients number their writes from 1; reads get no number.
    """
    counts: dict[str, int] = {}
    writes: dict[Write, int] = {}
    for op in history.ops:
        if isinstance(request_of(op.call, workload), Execute):
            client = f"p{op.process}"
            counts[client] = counts.get(client, 0) + 1
            writes[client, counts[client]] = op.index
    return writes


def routes_from_traces(
    options: RunOptions,
    history: History,
    traces: Mapping[str, Sequence[NodeEvent]],
    writes: Mapping[Write, int],
) -> dict[int, str]:
    """Map operation indices to a text that says which nodes handled them, according to traces.

    For an acknowledged write, the text names the acknowledging node and the log entry. If each
    client is pinned to a node that it asks first, every operation's text also names that node.
    """
    routes: dict[int, str] = {}
    if clients_of(options).clients is Contact.PINNED:
        for op in history.ops:
            routes[op.index] = f"asks n{op.process % options.concurrency % options.nodes} first"
    for index, entry in _entries(traces, writes).items():
        routes[index] = "; ".join(filter(None, (routes.get(index), entry)))
    return routes


def routes_from_attempts(
    attempts: Mapping[int, Sequence[Attempt]],
    traces: Mapping[str, Sequence[NodeEvent]] = MappingProxyType({}),
    writes: Mapping[Write, int] = MappingProxyType({}),
) -> dict[int, str]:
    """Map operation indices to a text that lists each node asked and its answer.

    For an acknowledged write, the text also names the log entry, if ``traces`` show it.
    """
    entries = _entries(traces, writes)
    routes: dict[int, str] = {}
    for index, made in attempts.items():
        hops = (f"{each.node} {each.answer or 'gives no answer'}" for each in made)
        routes[index] = "; ".join(filter(None, (" → ".join(hops), entries.get(index))))
    return routes


def _entries(
    traces: Mapping[str, Sequence[NodeEvent]], writes: Mapping[Write, int]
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


# --------------------------------------------------------------------------------------
# Read what the nodes of a run recorded, leaving out traces that cannot be trusted.


def read_traces(
    run: RunDirectory, record: RunRecord
) -> tuple[dict[str, Sequence[NodeEvent]], list[str]]:
    """Return (the trace events of each node, warnings about missing or incomplete traces).

    The times of the events are converted to the journal's clock.

    Raises:
        HistoryError: A trace is malformed.
    """
    files = run.traces()
    traces: dict[str, Sequence[NodeEvent]] = {}
    warnings: list[str] = []
    nodes = [f"n{number}" for number in range(record.options.nodes)]
    changed = frozenset(broken_seals(run, nodes))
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
    return traces, warnings
