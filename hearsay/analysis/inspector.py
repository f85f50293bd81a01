"""Let a system add to the verdict and the report of a run what only its own files show."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextvars import copy_context
from functools import cached_property, partial
from importlib import import_module
from pathlib import Path
from pkgutil import resolve_name
from typing import Any, Final

from hearsay.analysis.diagnosis.diagnosis import diagnose_by_faults, diagnose_by_messages
from hearsay.analysis.diagnosis.messages import NO_MESSAGES, Messages, recorded_messages
from hearsay.analysis.diagnosis.node_states import NodeStates
from hearsay.analysis.traces import read_run_traces
from hearsay.base.errors import BadInput
from hearsay.base.loading import load
from hearsay.base.user_errors import call_with_watchdog, user_error_in, wrap_user_errors
from hearsay.checker.interface.base import Budget
from hearsay.checker.losses.missed_writes import lost_addition
from hearsay.checker.raft.timeline import cluster_timeline
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.verdict import Anomaly, Verdict
from hearsay.histories.cluster.event import Event
from hearsay.histories.cluster.observation import Leading
from hearsay.histories.cluster.poll import StatusPoll
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.history import History
from hearsay.histories.journal.journal import Journal, read_observations, read_polls
from hearsay.histories.journal.messages import FILE_BYTES_MAX, read_counts, read_messages
from hearsay.histories.journal.pairing import history_of
from hearsay.options.options import RunOptions
from hearsay.options.system_table import SYSTEMS
from hearsay.store.project import WITHOUT_WORKLOAD, resolve_for_looking
from hearsay.store.record import RunRecord
from hearsay.store.store import RunDirectory

INSPECTOR_TIMEOUT_S: Final = 120.0
"""One call of a user's inspector hangs if it takes longer than this; a guess."""


class Inspector:
    """Reads the files that the nodes of a run left behind, to check them and to explain failures.

    Inherit from it, override what you need, and name your class in ``System.inspector``::

        class Logs(Inspector):
            def diagnose(self, anomaly: Anomaly) -> Diagnosis:
                for node in anomaly.nodes:
                    if "recovering" in (self.directory / "nodes" / node / "server.log").read_text():
                        return Diagnosis(f"{node} served while it recovered", (node,))
                return super().diagnose(anomaly)

        class Store(System):
            inspector = "store.py:Logs"

    Hearsay makes one whenever it checks a run, also later and without the ``System``.  A method
    that raises, hangs or returns something else ends the command with exit code 2.  All times are
    nanoseconds on the clock of the history.

    Attributes:
        directory: The directory of the run; ``nodes/n0`` in it is that of the first node.
        record: Its ``run.json``: ``record.options.nodes``, ``record.options.settings`` ...
        events: Its journal.
        history: The operations and faults in that journal.
    """

    def __init__(
        self, directory: Path, record: RunRecord, events: Sequence[Event], history: History
    ) -> None:
        self.directory: Final = directory
        self.record: Final = record
        self.events: Final = events
        self.history: Final = history

    def check(self, budget: Budget) -> Mapping[str, Verdict]:
        """Return further verdicts by name, which become part of the run's verdict.

        For example ``{"checksums": Invalid((anomaly,))}``, or ``{}`` if there is nothing to report.
        """
        del budget
        return {}

    def diagnose(self, anomaly: Anomaly) -> Diagnosis:
        """Return the cause of ``anomaly``; by default, the faults that can explain it.

        The default also says if the wrong answer came from a follower, or from a node that was
        behind.  If all messages were recorded, it says what became of those with a lost element.
        """
        by_faults = diagnose_by_faults(self.history, anomaly, self._node_states.describe)
        lost = lost_addition(self.history, anomaly)
        path = RunDirectory(self.directory).messages
        if lost and _has_all_messages(path):
            return diagnose_by_messages(self.history, lost, read_messages(path), by_faults)
        return by_faults

    def warnings(self) -> Sequence[str]:
        """Return remarks that are printed with the verdict, such as "n1 wrote no log"."""
        return ()

    def exercised(self) -> Mapping[str, int]:
        """Return how often the nodes did each thing worth testing, such as ``{"compactions": 3}``.

        A campaign adds these up for its live runs, and names those that stay 0 as never reached.
        """
        return {}

    def traces(self) -> Mapping[str, Sequence[NodeEvent]]:
        """Return events of the nodes that are not in ``Node.trace``; roles and logs are drawn."""
        return {}

    def messages(self, moments: Sequence[int]) -> Messages:
        """Return the messages for the report's space-time diagram: those sent near ``moments``.

        By default they are those in the run's ``messages.jsonl``, if it has one.  It is called
        before ``routes`` and ``diagnose``, which may use what it has found out.
        """
        path = RunDirectory(self.directory).messages
        return recorded_messages(path, moments) if path.exists() else NO_MESSAGES

    def routes(self) -> Mapping[int, str]:
        """Return, by the index of an operation, a text that says which nodes handled it."""
        return {op.index: f"sent to {op.node}" for op in self.history.ops if op.node}

    @cached_property
    def _node_states(self) -> NodeStates:
        run = RunDirectory(self.directory)
        polls = read_polls(run.polls) if run.polls.exists() else ()
        traces = {**read_run_traces(run, self.record, self.events).events(), **self.traces()}
        return NodeStates(
            polls=[poll for poll in polls if isinstance(poll, StatusPoll)],
            traced=cluster_timeline(traces, points_max=None),
            leaders=[
                change
                for change in read_observations(run.observations)
                if isinstance(change, Leading)
            ],
        )


def _has_all_messages(path: Path) -> bool:
    """Return whether the run has recorded messages, and none is missing since the file was full."""
    return bool(read_counts(path)) and path.stat().st_size < FILE_BYTES_MAX


def load_inspector(
    run: RunDirectory, record: RunRecord, events: Sequence[Event], history: History
) -> Inspector:
    """Return the inspector of a stored run; raise ``BadInput`` if a user's cannot be loaded."""
    assert run.is_trusted, "a stored run must not choose the code that is loaded"
    return call_inspector(
        inspector_class(record.options), run.path, record, events, history, returns=Inspector
    )


def read_traces(run: RunDirectory, journal: Journal) -> Mapping[str, Sequence[NodeEvent]]:
    """Return the traces of a run for display.

    Partial traces are read directly.  Complete ones need the run's inspector, which is imported.

    Raises:
        BadInput: ``run.json`` is broken, or a user's inspector cannot be loaded or fails.
        HistoryError: A trace or the journal is unreadable or malformed.
    """
    if not run.complete_traces():
        return read_run_traces(run, run.read_record(), journal.events).events()
    run = resolve_for_looking(run, WITHOUT_WORKLOAD)
    inspector = load_inspector(run, run.read_record(), journal.events, history_of(journal))
    return call_inspector(inspector.traces, returns=Mapping, value_type=Sequence)


def read_messages_near(run: RunDirectory, journal: Journal, at_ns: int) -> Messages:
    """Return the messages near ``at_ns`` if the run has complete traces; raise as they do."""
    if not run.complete_traces():
        return NO_MESSAGES
    try:
        run = resolve_for_looking(run)
    except BadInput:  # The inspector may repeat the run, which would load a stranger's workload.
        return NO_MESSAGES
    inspector = load_inspector(run, run.read_record(), journal.events, history_of(journal))
    return call_inspector(inspector.messages, [at_ns], returns=Messages)


def has_inspector(options: RunOptions) -> bool:
    """Return whether the check of a run reads the files of its nodes."""
    entry = SYSTEMS.get(options.system)
    return bool(options.inspector) if entry is None else entry.has_inspector


def inspector_class(options: RunOptions) -> type[Inspector]:
    """Return the inspector of the system that a run tested, without loading a user's system.

    Raises:
        BadInput: The user's class cannot be loaded.
    """
    # A stored run must not choose the code that is loaded in the name of a bundled system.
    if (entry := SYSTEMS.get(options.system)) is not None:
        if not entry.has_inspector:
            return Inspector
        own: type[Inspector] = resolve_name(import_module(entry.module).system.inspector)
        return own
    if not options.inspector:
        return Inspector
    found = load(options.inspector, type, "System.inspector")
    if not issubclass(found, Inspector):
        raise BadInput(f"System.inspector: {options.inspector} does not inherit from Inspector")
    return found


def call_inspector[T](
    method: Callable[..., T], *arguments: object, returns: Any, value_type: Any = object
) -> T:
    """Call a method of an inspector, and check the types of its result and of the values in it.

    Raises:
        UserCodeFailed: The method is a user's, and raises, hangs or returns something else.
    """
    label = method.__qualname__
    with wrap_user_errors(label, method):
        result = call_with_watchdog(
            partial(copy_context().run, method, *arguments), label, INSPECTOR_TIMEOUT_S
        )
    values = result.values() if isinstance(result, Mapping) else ()
    if not isinstance(result, returns) or not all(
        isinstance(value, value_type) for value in values
    ):
        raise user_error_in(method, f"{label} returned {result!r:.80}; see help(hearsay.Inspector)")
    return result
