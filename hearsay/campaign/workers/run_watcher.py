"""Watch a campaign's run from within its worker: keep its note, and end it when that is due."""

from __future__ import annotations

import math
import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path
from typing import Final

from msgspec import structs

from hearsay.analysis.progress import CheckProgress
from hearsay.base.errors import BadInput
from hearsay.base.units import SECOND, Nanos
from hearsay.base.wall_clock import deadline_after, utc_now
from hearsay.campaign.workers.jobs import WorkerSettings
from hearsay.campaign.workers.run_notes import CHECKING, RunNote, RunNotes
from hearsay.driver.run_state import Phase
from hearsay.driver.watcher import Watcher
from hearsay.histories.cluster.event import Event
from hearsay.histories.op import FOREVER
from hearsay.options.options import RunOptions
from hearsay.store.record import RunRecord
from hearsay.store.store import RunDirectory, RunStore
from hearsay.store.verdict_file import describe_verdict
from hearsay.system_under_test.programs.processes.line_coverage import Line, measuring
from hearsay.worlds.run_result import RunResult
from hearsay.worlds.world import RunWatcher

STOP_GRACE_S: Final = 3.0
"""A live run has this long to heal its faults and stop its nodes when its campaign ends.

This leaves more than half of ``AFTER_SIGNAL_S`` for the check.
"""
_POLL_INTERVAL_S: Final = 0.1


class NotingStore(RunStore):
    """The store for one run of a campaign.  The run has a note for as long as it has files."""

    def __init__(self, settings: WorkerSettings, task: int, sizes: dict[str, float]) -> None:
        super().__init__(Path(settings.store))
        self.notes: Final = RunNotes(settings.directory)
        self._note = RunNote(task=task, run="", sizes=sizes)

    def create(self, record: RunRecord) -> RunDirectory:
        run = super().create(record)
        self._note = structs.replace(self._note, run=run.name)
        self.notes.write(self._note)
        return run

    def delete(self, run: RunDirectory) -> None:
        self.notes.remove(run.name)  # First, because half of a valid run might not be valid.
        super().delete(run)

    def note_stage(self, stage: str, deadlines: tuple[float, ...]) -> None:
        """Update the note, if the run has one already and something has changed."""
        before = self._note
        self._note = structs.replace(before, stage=stage, deadlines=deadlines)
        if self._note.run and self._note != before:
            self.notes.write(self._note)


class UnattendedWatcher(RunWatcher):
    """Shows nothing of a run, but notes its stage, and which changed lines it executes."""

    directory: RunDirectory | None = None
    """The directory of the live run, once it has one."""
    limit_s: float = math.inf
    """A live run is interrupted after this many seconds."""

    def __init__(self, store: NotingStore, lines: frozenset[Line], check_seconds: float) -> None:
        self.store: Final = store
        self.executed: set[Line] = set()
        self._check_seconds = check_seconds
        self._started_at = _unix_time()
        self._measuring = partial(measuring, {path for path, _ in lines}, self.executed)
        """Makes the context for the run itself. Its checks stay outside: they have time limits."""

    @contextmanager
    def running(
        self, options: RunOptions, run: RunDirectory, now: Callable[[], Nanos], notes: list[str]
    ) -> Iterator[Watcher]:
        del notes
        self.directory = run
        # The time of a deterministic run does not say how long the user has to wait.
        clock = None if options.deterministic else now
        stopper = _Stopper(self.store, clock, interrupt_at=self._started_at + self.limit_s)
        # The clients and proxies share this process. If it were slow, a run might test too little.
        with self._measuring(only_children=True), stopper.watching():
            yield stopper

    def simulating(self) -> AbstractContextManager[None]:
        return self._measuring()

    def checking(self) -> AbstractContextManager[CheckProgress]:
        self.store.note_stage(CHECKING, (_unix_time() + self._check_seconds,))
        return super().checking()

    def on_result(self, run: RunResult) -> None:
        if run.has_user_error:
            raise BadInput(describe_verdict(run.overall))


class _Stopper:
    """Interrupts a live run as Ctrl-C does, at its time limit or when its campaign ends.

    The run then heals, ends and is checked.  All this happens in a thread, because the user's code
    may block the run's own.
    """

    def __init__(
        self, store: NotingStore, now: Callable[[], Nanos] | None, *, interrupt_at: float
    ) -> None:
        self._store = store
        self._now = now
        self._interrupt_at = interrupt_at
        self._is_overdue = deadline_after(interrupt_at - _unix_time())
        self._current: tuple[Phase | None, tuple[float, ...]] = (None, ())
        """The phase and its deadlines; they are one value, since another thread reads them."""
        self._is_over = threading.Event()

    def on_event(self, event: Event) -> None: ...

    def enter_phase(self, phase: Phase, deadline: Nanos) -> None:
        deadlines = [self._interrupt_at]
        if self._now is not None and deadline < FOREVER:
            deadlines.append(_unix_time() + (deadline - self._now()) / SECOND)
        self._current = (phase, tuple(deadlines))

    @contextmanager
    def watching(self) -> Iterator[None]:
        old_handler = signal.signal(signal.SIGINT, signal.SIG_IGN)  # The run may just have ended.
        thread = threading.Thread(target=self._watch, name="stopper", daemon=True)
        thread.start()
        try:
            yield
        finally:
            self._is_over.set()
            thread.join()
            signal.signal(signal.SIGINT, old_handler)

    def _watch(self) -> None:
        is_grace_over: Callable[[], bool] | None = None
        has_interrupted = False
        while not self._is_over.wait(_POLL_INTERVAL_S):
            phase, deadlines = self._current
            self._store.note_stage("" if phase is None else phase.name, deadlines)

            if is_grace_over is None and self._store.notes.is_stop_requested:
                is_grace_over = deadline_after(STOP_GRACE_S)
            if is_grace_over is not None and is_grace_over():
                # Suppose that healing restarts a node which never gets ready.  The journal may
                # already prove a violation, but the run would wait until the campaign is gone.
                # The nodes die with this process, and another worker checks the files.
                os.kill(os.getpid(), signal.SIGKILL)

            is_due = is_grace_over is not None or self._is_overdue()
            handles_signals = phase not in (None, Phase.FINISHED)
            if is_due and handles_signals and not has_interrupted:
                has_interrupted = True
                signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)


def _unix_time() -> float:
    """Return the time in seconds, by the only clock that a campaign shares with other machines."""
    return utc_now().timestamp()
