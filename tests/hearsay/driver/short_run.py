"""Make runs with a main phase of one second, to look at single steps of the driver."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import count
from typing import Any

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.driver.driver import Driver
from hearsay.driver.faults.fault_queue import FaultTime
from hearsay.driver.read_back import ReadBack
from hearsay.driver.run_state import Phase
from hearsay.histories.calls.call import Call, Outcome, Read, Write
from hearsay.histories.cluster.event import Event, Invoked, Note
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import Calls, Generator, Stagger
from hearsay.workloads.generators.rng import RngState
from tests.hearsay.driver.fake_store import SERVES, Behaviour, Request
from tests.hearsay.virtual_run import Run, answer, final_reads, instant, some_options

MAIN_ENDS, TIMEOUT, RECOVERY_MAX = SECOND, 200 * MS, 4 * SECOND


def writes_and_reads() -> Iterator[Call]:
    for value in count():
        yield from (Write("k", value), Read("k"))


def short_run(
    behaviour: Behaviour = lambda _: SERVES,
    *,
    generator: Generator | None = None,
    final_generator: Callable[[Sequence[Call]], Generator] = final_reads,
    faults: Sequence[FaultTime] = (),
    read_back: ReadBack | None = None,
    **options: Any,
) -> Run:
    """Prepare a run on three nodes, by default with 30 writes and reads of "k"."""
    usual = some_options(time_limit=MAIN_ENDS, operation_timeout=TIMEOUT)
    chosen = replace(usual, **{"recovery_max": RECOVERY_MAX, **options})
    paced = Stagger(Nanos(33 * MS), RngState(1), generator or Calls(writes_and_reads()))
    run = Run(Driver(chosen, paced, final_generator, faults, read_back), instant)

    def client(process: ProcessId, call: Call, now: Nanos) -> Iterator[tuple[int, Outcome]]:
        reply = behaviour(Request(call, run.open[process], process, now))
        if reply.delay is not None:
            yield reply.delay, reply.outcome or answer(call)

    run.client = client
    return run


def events_of[Kind: Event](run: Run, kind: type[Kind]) -> list[Kind]:
    return [event for event in run.events if isinstance(event, kind)]


def notes_of(run: Run) -> list[str]:
    return [note.text for note in events_of(run, Note)]


def phases_of(run: Run) -> list[Phase]:
    return [Phase(text) for text in notes_of(run) if text in {phase.value for phase in Phase}]


def calls_in(run: Run, phase: Phase) -> list[Invoked]:
    """Return the calls that began in ``phase``, each time that the run was in it."""
    names = {phase.value for phase in Phase}
    current, calls = "", []
    for event in run.events:
        if isinstance(event, Note) and event.text in names:
            current = event.text
        elif isinstance(event, Invoked) and current == phase.value:
            calls.append(event)
    return calls


def duration_of(run: Run, phase: Phase) -> int:
    """Return how long ``phase`` lasted, the last time that the run was in it."""
    names = {phase.value for phase in Phase}
    notes = [note for note in events_of(run, Note) if note.text in names]
    index = max(index for index, note in enumerate(notes) if note.text == phase.value)
    return notes[index + 1].time - notes[index].time
