"""Show the progress of a live run."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Self, assert_never

from rich.console import Console
from rich.live import Live
from rich.table import Table
from rich.text import Text

from hearsay.base.units import Nanos
from hearsay.cli.running.progress_line import bar_with_text
from hearsay.driver.run_state import Phase
from hearsay.histories.calls.call import Failed, Indeterminate, Ok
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


class StatusLine:
    """The progress of a live run, as one line on a terminal.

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
        self._live.stop()

    def enter_phase(self, phase: Phase, deadline: Nanos) -> None:
        self._phase, self._phase_deadline = phase, deadline
        if phase is Phase.MAIN:
            self._print(self._now(), phase.value)

    def _describe_phase(self) -> str:
        """Return the current phase in words and, except for the main phase, its remaining time."""
        if self._phase is None:
            return "starting the nodes"
        if self._phase is Phase.MAIN or self._phase_deadline == FOREVER:
            return self._phase.value
        seconds = max(0, self._phase_deadline - self._now()) / 1e9
        return f"{self._phase.value}, for at most {seconds:.0f} s"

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
            case Completed() if isinstance(event.outcome, Ok):
                self._ok += 1
            case Completed(outcome=outcome):
                self._failed += isinstance(outcome, Failed)
                self._unknown += isinstance(outcome, Indeterminate)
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
