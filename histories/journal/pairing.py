"""Turn the events of a journal into a history: pair each invocation with its completion."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import count
from typing import Final, assert_never

from msgspec import Struct, field
from msgspec.structs import force_setattr, replace

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Indeterminate, Ok, is_valid_answer_count
from hearsay.histories.cluster.event import (
    AssertionFailed,
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    Interference,
    Invoked,
    JournalHeader,
    LagChecked,
    LogAlarm,
    NodeDied,
    Note,
    NotRecovered,
    WorkloadState,
)
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.journal.journal import Journal
from hearsay.histories.op import FOREVER, Op, ProcessId

UNFINISHED: Final = Indeterminate("no completion was recorded")
NEVER_UNDONE: Final = "still active when the journal ended"

_START: Final = Nanos(0)
_PROCESS_MAX: Final = 2**63 - 1


def history_of(journal: Journal) -> History:
    """Return the history that a journal records.

    Raises:
        MalformedHistory: The events break an invariant of ``Op`` (see ``pair_events``), or their
            times go backwards.  The error has the file and the line.
    """
    return pair_events(_check_time_order(journal), file=journal.file)


def _check_time_order(journal: Journal) -> Iterator[Event]:
    latest = _START
    for line, event in enumerate(journal.events, start=1):
        if not isinstance(event, JournalHeader):
            if event.time < latest:
                raise MalformedHistory(
                    f"{event.time} is earlier than {latest}, the time of the previous line",
                    file=journal.file,
                    line=line,
                    field="time",
                )
            latest = event.time
        yield event


def pair_events(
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
    pairing = _HistoryBuilder(file)
    invoked, completed = pairing.on_invoke, pairing.on_complete
    for line, event in zip(count(1) if lines is None else lines, events, strict=False):
        pairing.line = line
        # Nearly all events are of these two types, and ``match`` is slow.
        if type(event) is Invoked:
            invoked(event)
        elif type(event) is Completed:
            completed(event)
        else:
            pairing.add(event)
    return pairing.history()


class _HistoryBuilder(Struct):
    """The invocations, completions and faults that were read so far."""

    file: str | None
    line: int = 0
    ops: list[Op] = field(default_factory=list)
    """The operations so far; those in progress are ``UNFINISHED``."""
    last_ops: dict[ProcessId, Op] = field(default_factory=dict)
    faults_began: dict[int, FaultBegan] = field(default_factory=dict)
    faults_ended: dict[int, FaultEnded] = field(default_factory=dict)
    latest: Nanos = _START
    last_reads_from: Nanos = _START
    last_reads_until: Nanos = FOREVER
    locks_end_with_holder: bool = False

    def add(self, event: Event) -> None:
        match event:
            case Invoked():
                self.on_invoke(event)
            case Completed():
                self.on_complete(event)
            case JournalHeader():
                # This is a run. It has no final reads, unless ``LagChecked`` says when they began.
                self.last_reads_from = FOREVER
                self.locks_end_with_holder = event.locks_end_with_holder is True
                return
            case LagChecked(last_reads_from=began, last_reads_until=ended):
                self.last_reads_until = FOREVER if ended is None else ended
                self.last_reads_from = FOREVER if began is None else began
            case FaultBegan(fault=fault):
                if fault in self.faults_began:
                    raise self._error("fault", f"fault {fault} has already begun")
                self.faults_began[fault] = event
            case FaultEnded(fault=fault):
                self._on_fault_end(event)
            case NodeDied() | LogAlarm() | AssertionFailed() | NotRecovered():
                pass
            case Interference() | WorkloadState() | Note():
                pass
            case _:
                assert_never(event)
        self.latest = max(self.latest, event.time)

    def history(self) -> History:
        # The invariants of ``Op`` were already checked, event by event.
        windows = tuple(self._window(began) for began in self.faults_began.values())
        return History(
            tuple(self.ops),
            windows,
            self.last_reads_from,
            last_reads_until=self.last_reads_until,
            locks_end_with_holder=self.locks_end_with_holder,
        )

    def on_invoke(self, event: Invoked) -> None:
        ops = self.ops
        number = event.op
        time = event.time
        process = event.process
        if number != len(ops):
            raise self._error("op", f"the next op must have the number {len(ops)}, not {number}")
        if ops and time < ops[-1].invoked:
            raise self._error("time", f"op {number} was invoked before the previous op")
        if not _START <= time < FOREVER:
            raise self._error("time", f"op {number} has a negative or too large time, {time}")

        last = self.last_ops.get(process)
        if last is None:
            if not 0 <= process <= _PROCESS_MAX:
                raise self._error("process", f"{process} is not a valid process number")
        elif time < last.completed:
            # This includes an op in progress or indeterminate, which completes at ``FOREVER``.
            raise self._overlap_error(event, last)

        self.last_ops[process] = op = Op(
            index=number,
            process=process,
            call=event.call,
            outcome=UNFINISHED,
            invoked=time,
            completed=FOREVER,
        )
        ops.append(op)
        if time > self.latest:  # noqa: PLR1730  This is faster.
            self.latest = time

    def _overlap_error(self, event: Invoked, last: Op) -> MalformedHistory:
        process = f"process {event.process}"
        if last.outcome is UNFINISHED:
            problem = f"{process} calls again before its op {last.index} has completed"
            return self._error("process", problem)
        if last.completed == FOREVER:
            problem = f"{process} cannot call after its indeterminate op {last.index}"
            return self._error("process", problem)
        problem = f"op {event.op} began before op {last.index} of the same process completed"
        return self._error("time", problem)

    def on_complete(self, event: Completed) -> None:
        number = event.op
        time = event.time
        process = event.process
        outcome = event.outcome
        op = self.last_ops.get(process)
        if op is None or op.outcome is not UNFINISHED or op.index != number:
            raise self._error(
                "op", f"op {number} completes, but is not in progress on process {process}"
            )
        if time < op.invoked:
            raise self._error("time", f"op {number} completed before it was invoked")
        if time >= FOREVER:
            raise self._error("time", f"op {number} has a time that is too large: {time}")
        if time > self.latest:  # noqa: PLR1730  This is faster.
            self.latest = time

        if type(outcome) is Ok:
            if not is_valid_answer_count(op.call, len(outcome.values)):
                raise self._error(
                    "outcome.values",
                    f"op {number} has the wrong number of values for its call:"
                    f" {len(outcome.values)}",
                )
        elif type(outcome) is Indeterminate:
            time = FOREVER
            # Copy it, since the very object ``UNFINISHED`` marks the ops in progress.
            outcome = replace(outcome)

        # Nobody else holds the op yet, and a copy would take longer.
        force_setattr(op, "outcome", outcome)
        force_setattr(op, "completed", time)
        force_setattr(op, "node", event.node)

    def _on_fault_end(self, event: FaultEnded) -> None:
        began = self.faults_began.get(event.fault)
        if began is None or event.fault in self.faults_ended:
            raise self._error("fault", f"fault {event.fault} ends, but is not in progress")
        if event.time < began.time:
            raise self._error("time", f"fault {event.fault} ended before it began")
        self.faults_ended[event.fault] = event

    def _window(self, began: FaultBegan) -> FaultWindow:
        ended = self.faults_ended.get(began.fault)
        return FaultWindow(
            kind=began.kind,
            nodes=began.nodes,
            detail=began.detail,
            began=began.started,
            injection_ns=began.injection_ns,
            ended=self.latest if ended is None else ended.time,
            evidence=NEVER_UNDONE if ended is None else ended.evidence,
            effect=None if ended is None else ended.effect,
            cuts=began.cuts,
            lost_files=began.lost_files,
            number=began.fault,
        )

    def _error(self, name: str, problem: str) -> MalformedHistory:
        return MalformedHistory(problem, file=self.file, line=self.line, field=name)
