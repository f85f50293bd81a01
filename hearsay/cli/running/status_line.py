"""Show the progress of a live run."""

from __future__ import annotations

from collections.abc import Callable
from threading import Timer
from typing import Final, Self, assert_never

from rich.console import Console
from rich.live import Live
from rich.table import Table
from rich.text import Text

from hearsay.base.units import Nanos
from hearsay.cli.running.progress_line import bar_with_text
from hearsay.driver.run_state import Phase
from hearsay.histories.calls.call import Failed, Ok, Outcome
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
from hearsay.histories.op import FOREVER
from hearsay.histories.text.formatting import list_names
from hearsay.options.options import RunOptions

REFRESH_HZ: Final = 4
"""How often the line is drawn again; a guess."""

WAIT_MIN_S: Final = 2.5
"""Without a terminal, a wait is printed once it has lasted this long.  The phases at the end of a
healthy run are shorter, although one of them tries the system for two seconds."""

_WAITS: Final = {
    Phase.HEALING: "waiting for the faults to be healed",
    Phase.PROBING: "waiting for the nodes to be ready and connected",
    Phase.QUIET: "waiting out the quiet period before the final reads",
    Phase.FINAL: "waiting for the final reads to be complete",
    Phase.FINISHED: "waiting for teardown() and for the nodes to stop",
}
"""What the run waits for, in the phases whose names do not say so."""


def describe_phase(phase: Phase | None) -> str:
    """Say what a run does or waits for in ``phase``, which is ``None`` before the first."""
    return "starting the nodes" if phase is None else _WAITS.get(phase, phase.value)


class StatusLine:
    """The progress of a live run, as one line on a terminal.

    In a file or a pipe, a line is printed only if the run has to wait at its end.
    If ``verbose``, each fault and each death of a node is also printed as it happens.
    """

    def __init__(
        self,
        console: Console,
        options: RunOptions,
        now: Callable[[], Nanos],
        *,
        verbose: bool = False,
    ) -> None:
        """Set up the display without starting it; ``now`` returns the time of the run."""
        self._console = console
        self._options = options
        self._now = now
        self._verbose = verbose
        self._ok = self._failed = self._unknown = 0
        self._phase: Phase | None = None
        self._phase_deadline = FOREVER
        self._wait_timer: Timer | None = None
        self._faults: dict[int, str] = {}
        self._live = Live(
            console=console,
            refresh_per_second=REFRESH_HZ,
            transient=True,
            get_renderable=self._render,
        )

    def __enter__(self) -> Self:
        if self._console.is_terminal:
            self._live.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._cancel_wait_timer()
        self._live.stop()

    def enter_phase(self, phase: Phase, deadline: Nanos) -> None:
        if phase is self._phase:
            self._phase_deadline = deadline
            return
        self._cancel_wait_timer()
        self._phase, self._phase_deadline = phase, deadline
        if phase is Phase.MAIN:
            self._print(self._now(), phase.value)
        elif not self._console.is_terminal:
            self._print_wait_after(WAIT_MIN_S)

    def _print_wait_after(self, seconds: float) -> None:
        # It takes a timer, because no event comes while the run waits for a silent system.
        timer = Timer(seconds, self._print_wait)
        timer.daemon = True
        timer.start()
        self._wait_timer = timer

    def _print_wait(self) -> None:
        """Print what the run waits for; do so again if it still waits after the printed time."""
        self._console.print(f"{self._now() / 1e9:6.1f} s  {self._describe_phase()}", style="dim")
        if self._now() < self._phase_deadline < FOREVER:
            self._print_wait_after((self._phase_deadline - self._now()) / 1e9 + WAIT_MIN_S)

    def _cancel_wait_timer(self) -> None:
        while (timer := self._wait_timer) is not None:
            self._wait_timer = None
            timer.cancel()
            timer.join()  # If it is just printing, it may start another.

    def _describe_phase(self) -> str:
        """Return the current phase in words and, except for the main phase, its remaining time."""
        description = describe_phase(self._phase)
        if self._phase is Phase.MAIN or self._phase_deadline == FOREVER:
            return description
        seconds = max(0, self._phase_deadline - self._now()) / 1e9
        return f"{description}, for at most {seconds:.0f} s"

    def on_event(self, event: Event) -> None:
        match event:
            case (
                Invoked()
                | JournalHeader()
                | Note()
                | LagChecked()
                | Interference()
                | WorkloadState()
            ):
                pass
            case Completed(outcome=outcome):
                self._count(outcome)
            case FaultBegan(fault=fault, kind=kind, nodes=nodes, detail=detail):
                self._faults[fault] = f"{kind} {list_names(nodes)}"
                self._print(
                    event.started,
                    f"{self._faults[fault]} ({detail})" if detail else self._faults[fault],
                )
            case FaultEnded(fault=fault, evidence=evidence):
                ended = f"{self._faults.pop(fault, 'fault')} ended"
                self._print(event.time, f"{ended}: {evidence}" if evidence else ended)
            case NodeDied(node=node, status=status):
                self._print(event.time, f"{node} died by itself: {status}", style="red")
            case LogAlarm(node=node, line=line):
                self._print(event.time, f"{node} logged: {line}", style="red")
            case AssertionFailed(node=node):
                self._print(event.time, f"{node} {event.description}", style="red")
            case NotRecovered():
                self._print(event.time, event.description, style="red")
            case _:
                assert_never(event)

    def _count(self, outcome: Outcome) -> None:
        if isinstance(outcome, Ok):
            self._ok += 1
        elif isinstance(outcome, Failed):
            self._failed += 1
        else:
            self._unknown += 1

    def _print(self, time: Nanos, text: str, style: str = "dim") -> None:
        if self._verbose:
            self._console.print(f"{time / 1e9:6.1f} s  {text}", style=style)

    def _render(self) -> Table:
        seconds = self._now() / 1e9
        faults = ", ".join(self._faults.values()) if self._phase is Phase.MAIN else ""
        status = Text.assemble(
            f"{seconds:4.1f} s  ",
            (f"{self._ok:,} ok  ", "green"),
            (f"{self._failed:,} failed  ", "blue"),
            (f"{self._unknown:,} unknown  ", "yellow"),
            (faults or self._describe_phase(), "magenta"),
        )
        return bar_with_text(status, seconds / self._options.time_s)
