"""Check the invariants of a log by partial traces and polls, and read those traces."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from hearsay.analysis.checks import run_guarded
from hearsay.base.units import SECOND
from hearsay.checker.interface.base import Budget, Deadline
from hearsay.checker.raft.invariants import FactSource, check_invariants
from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.partial_traces.partial_traces import record_partial_traces
from hearsay.checker.raft.polls.polls import record_polls
from hearsay.checker.verdicts.verdict import Observations, Verdict
from hearsay.histories.cluster.event import (
    Event,
    FaultBegan,
    JournalHeader,
    main_phase_start_ns,
    without_calls,
)
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.cluster.partial_trace import PartialEvent, PartialTrace, to_node_event
from hearsay.histories.cluster.poll import LEADER
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.formats.traces import read_partial_trace
from hearsay.histories.journal.journal import read_polls
from hearsay.histories.text.formatting import join_names, natural_key
from hearsay.store.record import RunRecord
from hearsay.store.store import RunDirectory
from hearsay.store.trace_digests import modified_traces

NO_INVARIANT_WARNING: Final = (
    "no invariant could be checked, because the nodes reported too little for any of them to fail"
)

_MARGIN_NS: Final = 600 * SECOND
"""A time further than this from the run is on another clock, and is ignored; a guess."""

_WALL_CLOCK_MIN_NS: Final = 10**18
"""This is the year 2001.  No machine has been up that long, so a later time is no monotonic one."""

_EFFECTS_OF_CUSTOM_FAULT: Final = Effect.LOSES_DATA | Effect.CHANGES_MEMBERS
"""A user's own fault may do anything to a disk or to the members, but not to Linux's clock."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeTraces:
    """The partial traces of all nodes, and what the checks of the invariants may assume of them.

    Attributes:
        warnings: Remarks on what was left out.
        reports_restarts: Whether each restart of a node shows in its trace.
        may_lose_state: The nodes whose disks a fault may have changed.
        is_reconfigured: Whether a fault may have changed the members.
        on_one_clock: The nodes whose times can be compared.
    """

    steps: Mapping[str, Sequence[PartialEvent]]
    warnings: tuple[str, ...] = ()
    reports_restarts: bool = False
    may_lose_state: Collection[str] = ()
    is_reconfigured: bool = False
    on_one_clock: Collection[str] = ()

    @property
    def is_timed(self) -> bool:
        return any(step.at is not None for steps in self.steps.values() for step in steps)

    def record(self, ledger: Ledger, deadline: Deadline) -> Observations:
        """Enter their facts in ``ledger``; this is a source for ``check_invariants``."""
        return record_partial_traces(
            self.steps,
            ledger,
            records_restarts=self.reports_restarts,
            damaged=self.may_lose_state,
            is_reconfigured=self.is_reconfigured,
            on_one_clock=self.on_one_clock,
            deadline=deadline,
        )

    def events(self) -> dict[str, Sequence[NodeEvent]]:
        """Return the events that have a time and say enough to be shown."""
        shown: dict[str, Sequence[NodeEvent]] = {}
        for node, steps in self.steps.items():
            if events := [event for step in steps if (event := to_node_event(step)) is not None]:
                shown[node] = events
        return shown


def read_run_traces(run: RunDirectory, record: RunRecord, events: Sequence[Event]) -> NodeTraces:
    """Read what the nodes wrote to ``Node.trace``, with times on the clock of the journal.

    Raises:
        HistoryError: A trace is malformed.
    """
    files = run.partial_traces()
    nodes = [f"n{number}" for number in range(record.options.nodes)]
    changed = [Path(name).stem for name in modified_traces(run, [f"{n}.jsonl" for n in nodes])]
    if not files and not changed:
        return NodeTraces(steps={})

    end_ns = 0
    if events and not isinstance(last := events[-1], JournalHeader):
        end_ns = last.time

    def to_journal_time(at_ns: float) -> float | None:
        at_ns -= record.clock_origin_ns
        return at_ns if -_MARGIN_NS < at_ns < end_ns + _MARGIN_NS else None

    traces = {n: read_partial_trace(path, n) for n, path in files.items() if n not in changed}
    unchanged = [node for node in nodes if node not in changed]
    faults = [event for event in without_calls(events) if isinstance(event, FaultBegan)]

    def hit_by(effect: Effect) -> set[str]:
        """Return the nodes of the faults with ``effect``; one that names none counts for all."""
        matching = (
            fault for fault in faults if effect & effects_of(fault.kind, _EFFECTS_OF_CUSTOM_FAULT)
        )
        return {node for fault in matching for node in fault.nodes or nodes}

    steps = _map_times(traces, to_journal_time)
    # A node on another machine shows itself by a trace that does not begin when the nodes start.
    ready_ns = main_phase_start_ns(events)
    on_this_machine = {
        node for node, at_ns in _first_times(steps).items() if 0 <= at_ns <= ready_ns
    }
    return NodeTraces(
        steps=dict.fromkeys(nodes, ()) | steps,
        # Hearsay has killed the nodes itself, so torn lines are expected.
        warnings=(
            *map(_changed_trace_warning, changed),
            *_unknown_field_warnings(traces),
            *_missing_trace_warnings(unchanged, traces),
        ),
        reports_restarts=True,
        may_lose_state=hit_by(Effect.LOSES_DATA | Effect.CHANGES_MEMBERS),
        is_reconfigured=bool(hit_by(Effect.CHANGES_MEMBERS)),
        # A clock keeps what it has gained or lost, even after its fault is undone.
        on_one_clock=on_this_machine - hit_by(Effect.SHIFTS_CLOCK),
    )


def read_trace_files(files: Mapping[str, Path]) -> NodeTraces:
    """Read the file of each node; times begin at the earliest one.  Raises HistoryError."""
    traces = {node: read_partial_trace(path, node) for node, path in files.items()}
    steps = [step for trace in traces.values() for step in trace.steps]
    origin = min((step.at for step in steps if step.at is not None), default=0)

    named = {str(member) for step in steps for member in step.members or step.voters or ()}
    # A member without a file counts as a node, unless members go by other names than their files.
    uses_file_names = not named.isdisjoint(traces)
    nodes = sorted({*traces, *named} if uses_file_names else traces, key=natural_key)
    torn = (
        f"{trace.file}: line {line} is incomplete and was left out"
        for trace in traces.values()
        for line in trace.torn_lines
    )

    timed = _map_times(traces, lambda at_ns: at_ns - origin)
    is_monotonic = origin < _WALL_CLOCK_MIN_NS  # Wall clocks may jump, so they order nothing.
    is_one_clock = is_monotonic and _begin_together(timed)
    return NodeTraces(
        steps=dict.fromkeys(nodes, ()) | timed,
        on_one_clock=nodes if is_one_clock else (),
        warnings=(*torn, *_unknown_field_warnings(traces), *_missing_trace_warnings(nodes, traces)),
    )


def _begin_together(traces: Mapping[str, Sequence[PartialEvent]]) -> bool:
    """Return whether all traces have begun by the first event that takes several nodes.

    The monotonic clocks of two machines differ by the time between their boots.  One trace then
    seems to begin only after the nodes have begun to vote and to commit.
    """
    last_start = max(_first_times(traces).values(), default=0)
    return all(
        step.at is None or step.at >= last_start
        for steps in traces.values()
        for step in steps
        if step.type in ("vote_told", "position_told", "committed") or step.role == LEADER
    )


def _first_times(traces: Mapping[str, Sequence[PartialEvent]]) -> dict[str, float]:
    """Return the time of the first event that has one, for each node that gives times."""
    return {
        node: step.at
        for node, steps in traces.items()
        for step in reversed(steps)  # The first event comes last, and so overwrites the others.
        if step.at is not None
    }


def _map_times(
    traces: Mapping[str, PartialTrace], time_of: Callable[[float], float | None]
) -> dict[str, Sequence[PartialEvent]]:
    return {
        node: [s if s.at is None else replace(s, at=time_of(s.at)) for s in trace.steps]
        for node, trace in traces.items()
    }


def _unknown_field_warnings(traces: Mapping[str, PartialTrace]) -> Iterator[str]:
    """Yield a remark on each unknown field, with the line where it occurs first."""
    reported: set[str] = set()
    for trace in traces.values():
        for field, line in trace.unknown_fields.items():
            if field not in reported:
                reported.add(field)
                yield f"{trace.file}: line {line}: the field {field} is unknown, and was not used"


def _changed_trace_warning(node: str) -> str:
    return f"the trace of {node} was changed or lost after the run, so it is left out"


def _missing_trace_warnings(
    nodes: Sequence[str], traces: Mapping[str, PartialTrace]
) -> Iterator[str]:
    if silent := [node for node in nodes if node not in traces or not traces[node].steps]:
        yield f"{join_names(silent)} wrote no trace"


def invariant_verdicts(
    run: RunDirectory,
    events: Sequence[Event],
    traces: NodeTraces,
    budget: Budget,
    warn: Callable[[str], None],
) -> dict[str, Verdict]:
    """Return the verdict on the invariants by its name; nothing if none could be checked.

    ``events`` is the journal of ``run``, and ``warn`` gets the warnings about its polls.
    Raises ``HistoryError`` if the evidence is malformed.
    """
    sources: list[FactSource] = [partial(traces.record, deadline=budget.deadline)]
    if run.polls.exists():
        sources.append(partial(record_polls, list(read_polls(run.polls)), events))
    verdict = run_guarded(partial(check_invariants, sources, warn))
    return {} if verdict is None else {"raft": verdict}
