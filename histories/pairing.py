"""Turn the events of a journal into a history: pair each invocation with its completion."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import count
from typing import Final, assert_never

from hearsay.histories.call import Indeterminate, Ok, Outcome, answers_with
from hearsay.histories.cluster.event import (
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    Invoked,
    LogAlarm,
    NodeDied,
    Note,
    Opened,
    Settled,
)
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.journal import Journal
from hearsay.histories.op import FOREVER, Nanos, Op, ProcessId

UNFINISHED: Final = Indeterminate("no completion was recorded")
NEVER_UNDONE: Final = "still active when the journal ended"

_START: Final = Nanos(0)
_PROCESS_MAX: Final = 2**63 - 1


def history_of(journal: Journal) -> History:
    """Return the history that a journal records.

    Raises:
        MalformedHistory: The events break an invariant of ``Op`` (see ``pair``), or their times go
            backwards.  The error has the file and the line.
    """
    return pair(_in_time(journal), file=journal.file)


def _in_time(journal: Journal) -> Iterator[Event]:
    latest = _START
    for line, event in enumerate(journal.events, start=1):
        if not isinstance(event, Opened):
            if event.time < latest:
                raise MalformedHistory(
                    f"{event.time} is earlier than {latest}, the time of the previous line",
                    file=journal.file,
                    line=line,
                    field="time",
                )
            latest = event.time
        yield event


def pair(
    events: Iterable[Event], *, file: str | None = None, lines: Iterable[int] | None = None
) -> History:
    """Match completions with invocations, and ends of faults with their beginnings.

    An invocation without a completion becomes indeterminate; a fault without an end lasts until the
    last event.

    Args:
        events: In the order of the journal.
        file: Named in errors.
        lines: The line of each event, for errors; 1, 2, 3 ... if not given.

    Raises:
        MalformedHistory: The events break an invariant of ``Op``: a process calls while its last
            call is open or indeterminate, a completion has no invocation, operation numbers have
            gaps, time goes backwards, or an answer has the wrong number of values.  The error names
            the line.
    """
    pairing = _Pairing(file)
    for line, event in zip(count(1) if lines is None else lines, events, strict=False):
        pairing.take(event, line)
    return pairing.history()


@dataclass(slots=True)
class _Process:
    """The state of one process: its latest operation (``op``), and whether that is still open."""

    op: int
    open: bool
    free_from: Nanos
    retired: bool = False


@dataclass(slots=True)
class _Pairing:
    """The invocations, completions and faults that were read so far."""

    file: str | None
    line: int = 0
    invocations: list[Invoked] = field(default_factory=list)
    completions: dict[int, Completed] = field(default_factory=dict)
    processes: dict[ProcessId, _Process] = field(default_factory=dict)
    faults_began: dict[int, FaultBegan] = field(default_factory=dict)
    faults_ended: dict[int, FaultEnded] = field(default_factory=dict)
    latest: Nanos = _START
    last_reads_from: Nanos = _START

    def take(self, event: Event, line: int) -> None:
        self.line = line
        match event:
            case Invoked():
                self._invoked(event)
            case Completed():
                self._completed(event)
            case Opened():
                self.last_reads_from = FOREVER
                return
            case Settled(last_reads_from=began):
                self.last_reads_from = FOREVER if began is None else began
            case FaultBegan(fault=fault):
                if fault in self.faults_began:
                    raise self._broken("fault", f"fault {fault} has already begun")
                self.faults_began[fault] = event
            case FaultEnded(fault=fault):
                self._fault_ended(event)
            case NodeDied() | LogAlarm() | Note():
                pass
            case _:
                assert_never(event)
        if event.time > self.latest:  # noqa: PLR1730  called for each event, and this is faster
            self.latest = event.time

    def history(self) -> History:
        ops: list[Op] = []
        for invoked in self.invocations:
            completed = self.completions.get(invoked.op)
            outcome: Outcome = UNFINISHED if completed is None else completed.outcome
            certain = completed is not None and not isinstance(outcome, Indeterminate)
            ops.append(
                Op(
                    index=invoked.op,
                    process=invoked.process,
                    call=invoked.call,
                    outcome=outcome,
                    invoked=invoked.time,
                    completed=completed.time if completed and certain else FOREVER,
                    node="" if completed is None else completed.node,
                )
            )
        # ``take`` has already checked the invariants of ``Op``, event by event.
        windows = tuple(self._window(began) for began in self.faults_began.values())
        return History(tuple(ops), windows, self.last_reads_from)

    def _invoked(self, event: Invoked) -> None:
        if event.op != len(self.invocations):
            problem = f"the next op must have the number {self._next}, not {event.op}"
            raise self._broken("op", problem)
        if self.invocations and event.time < self.invocations[-1].time:
            raise self._broken("time", f"op {event.op} was invoked before the previous op")
        if not _START <= event.time < FOREVER:
            raise self._broken(
                "time", f"op {event.op} has a negative or too large time, {event.time}"
            )
        process = self.processes.get(event.process)
        if process is None:
            if not 0 <= event.process <= _PROCESS_MAX:
                raise self._broken("process", f"{event.process} is not a valid process number")
            self.processes[event.process] = _Process(event.op, open=True, free_from=event.time)
        else:
            if process.retired:
                raise self._broken(
                    "process",
                    f"process {event.process} cannot call after its indeterminate op {process.op}",
                )
            if process.open:
                raise self._broken(
                    "process",
                    f"process {event.process} calls again before its op {process.op} has completed",
                )
            if event.time < process.free_from:
                raise self._broken(
                    "time",
                    f"op {event.op} began before op {process.op} of the same process completed",
                )
            process.op, process.open = event.op, True
        self.invocations.append(event)

    @property
    def _next(self) -> int:
        return len(self.invocations)

    def _completed(self, event: Completed) -> None:
        process = self.processes.get(event.process)
        if process is None or not process.open or process.op != event.op:
            raise self._broken(
                "op", f"op {event.op} completes, but is not in progress on process {event.process}"
            )
        invoked = self.invocations[event.op]
        if event.time < invoked.time:
            raise self._broken("time", f"op {event.op} completed before it was invoked")
        if event.time >= FOREVER:
            raise self._broken("time", f"op {event.op} has a time that is too large: {event.time}")
        outcome = event.outcome
        if isinstance(outcome, Ok) and not answers_with(invoked.call, len(outcome.values)):
            raise self._broken(
                "outcome.values",
                f"op {event.op} has the wrong number of values for its call: {len(outcome.values)}",
            )
        self.completions[event.op] = event
        process.open = False
        process.free_from = event.time
        process.retired = isinstance(outcome, Indeterminate)

    def _fault_ended(self, event: FaultEnded) -> None:
        began = self.faults_began.get(event.fault)
        if began is None or event.fault in self.faults_ended:
            raise self._broken("fault", f"fault {event.fault} ends, but is not in progress")
        if event.time < began.time:
            raise self._broken("time", f"fault {event.fault} ended before it began")
        self.faults_ended[event.fault] = event

    def _window(self, began: FaultBegan) -> FaultWindow:
        ended = self.faults_ended.get(began.fault)
        return FaultWindow(
            kind=began.kind,
            nodes=began.nodes,
            detail=began.detail,
            began=began.time,
            ended=self.latest if ended is None else ended.time,
            evidence=NEVER_UNDONE if ended is None else ended.evidence,
            effect=None if ended is None else ended.effect,
            number=began.fault,
        )

    def _broken(self, name: str, problem: str) -> MalformedHistory:
        return MalformedHistory(problem, file=self.file, line=self.line, field=name)
