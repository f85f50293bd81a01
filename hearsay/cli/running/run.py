"""``hearsay run`` and the ``replay`` of a live run: call ``hearsay.run``, and show its progress."""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, Self, assert_never

from rich.console import Console
from rich.live import Live
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

from hearsay.base.errors import ExitCode
from hearsay.base.names import Nanos
from hearsay.cli.conclusion import conclude, list_bugs
from hearsay.cli.inspecting.explain import open_in_browser, summary_of
from hearsay.cli.inspecting.runs import warn_if_large
from hearsay.cli.terminal import Terminal
from hearsay.cli.waiting import waiting
from hearsay.driver.driver import Phase
from hearsay.histories.call import Failed, Indeterminate, Ok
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
    Stuck,
)
from hearsay.histories.op import FOREVER
from hearsay.histories.quantities import list_names
from hearsay.library.judged_run import JudgedRun
from hearsay.library.progress import CheckProgress
from hearsay.library.run import RunWatcher, make_run, run
from hearsay.live.deterministic import MachineRecord
from hearsay.planning.faults import fitting_schedule, left_out
from hearsay.planning.resolve import RunSpec, resolve
from hearsay.runs.options import RunOptions, as_arguments
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.system_table import BUILT_IN, SYSTEMS
from hearsay.system_under_test.processes import tree


def make_runs(
    typed: Mapping[str, Any],
    store: Path,
    *,
    repeat: int = 1,
    stop_on_violation: bool = False,
    quiet: bool = False,
    as_json: bool = False,
    open_report: bool = False,
) -> ExitCode:
    """Make ``repeat`` runs with consecutive seeds, and return the worst exit code of all.

    Args:
        quiet: If true, print only results.
        as_json: If true, print the results as JSON, and everything else to standard error.
        open_report: If true, open the last report in a browser.

    Raises:
        BadInput: One of the ``typed`` options is wrong; the message names the option.
    """
    console = Terminal(stderr=as_json)
    if typed.get("bug") == "list":
        return list_bugs(console)
    watcher = TerminalWatcher(console, quiet=quiet, as_json=as_json)
    try:
        worst = run(
            **typed,
            repeat=repeat,
            stop_on_violation=stop_on_violation,
            store=store,
            watcher=watcher,
        )
    finally:
        tree.end(tree.living(os.getpid())[1:])  # The user's clients may have started processes.
    if open_report and watcher.report is not None:
        open_in_browser(watcher.report, console)
    if not quiet:
        if worst and repeat == 1:
            console.print(_advice(worst.options), style="dim")
        warn_if_large(store, console)
    return worst.exit_code


def _advice(options: RunOptions) -> str:
    """Return the line that follows a valid run."""
    system = {} if options.system == BUILT_IN else {"system": options.system}
    entry = SYSTEMS.get(options.system)
    if entry is not None and entry.has_one_workload:
        system["workload"] = options.workload_alias or options.workload
    kept = {"settings": options.settings, "deterministic": options.deterministic}
    given = as_arguments(system | kept)
    command = shlex.join(("hearsay", "campaign", *given, "--budget", "5m"))
    return f"One run shows little; to try many: {command}"


@dataclass(slots=True)
class TerminalWatcher(RunWatcher):
    """A listener that prints the progress and the result of each run.

    Attributes:
        quiet: If true, print only results.
        as_json: If true, print each result as JSON, too.
        report: The report of the last run.
    """

    console: Console
    quiet: bool = False
    as_json: bool = False
    report: Path | None = None

    def running(self, spec: RunSpec, run: RunDirectory, now: Callable[[], Nanos]) -> StatusLine:
        meanwhile = Terminal(quiet=True) if self.quiet else self.console
        meanwhile.print(f"seed {spec.options.seed}, run {run.path}")
        for line in left_out(spec.options, spec.catalogue):
            meanwhile.print(line, style="dim")
        return StatusLine(meanwhile, spec.options, now)

    def checking(self) -> AbstractContextManager[CheckProgress]:
        return nullcontext(CheckProgress()) if self.quiet else waiting()

    def unjudged(self, run: RunDirectory) -> None:
        said = f"The run is stored, but not judged; to judge it: {run.command('check')}"
        self.console.print(said, style="yellow")

    def judged(self, run: JudgedRun) -> None:
        conclude(run, self.console, run.shrink_lines())
        self.report = run.report
        if self.as_json and run.directory is not None:
            print(json.dumps(summary_of(run.directory), indent=2))


# --------------------------------------------------------------------------------------
# Show the progress of a live run.

SHOWN_PER_SECOND: Final = 4


class StatusLine:
    """The progress of a live run: a status line on a terminal, else a line when it begins.

    Each fault and each death of a node is printed as it happens, and stays on the screen.
    """

    def __init__(self, console: Console, options: RunOptions, now: Callable[[], Nanos]) -> None:
        """Set up the display without starting it; ``now`` returns the time of the run."""
        self._console = console
        self._options = options
        self._now = now
        self._ok = self._failed = self._unknown = 0
        self._phase: Phase | None = None
        self._phase_over = FOREVER
        self._faults: dict[int, str] = {}
        self._live = Live(
            console=console,
            refresh_per_second=SHOWN_PER_SECOND,
            transient=True,
            get_renderable=self._line,
        )

    def __enter__(self) -> Self:
        if self._console.is_terminal:
            self._live.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._live.stop()

    def enter_phase(self, phase: Phase, over: Nanos) -> None:
        self._phase, self._phase_over = phase, over
        if phase is Phase.MAIN and not self._console.is_terminal:
            self._say(self._now(), phase.value)

    def _doing(self) -> str:
        """Return the current phase in words and, except for the main phase, its remaining time."""
        if self._phase is None:
            return "starting the cluster"
        if self._phase is Phase.MAIN or self._phase_over == FOREVER:
            return self._phase.value
        seconds = max(0, self._phase_over - self._now()) / 1e9
        return f"{self._phase.value}, for at most {seconds:.0f} s"

    def saw(self, event: Event) -> None:
        match event:
            case Invoked() | Opened() | Note() | Settled():
                pass
            case Completed() if isinstance(event.outcome, Ok):
                self._ok += 1
            case Completed(outcome=outcome):
                self._failed += isinstance(outcome, Failed)
                self._unknown += isinstance(outcome, Indeterminate)
            case FaultBegan(fault=fault, kind=kind, nodes=nodes, detail=detail):
                self._faults[fault] = f"{kind} {list_names(nodes)}"
                self._say(
                    event.time,
                    f"{self._faults[fault]} ({detail})" if detail else self._faults[fault],
                )
            case FaultEnded(fault=fault, evidence=evidence):
                ended = f"{self._faults.pop(fault, 'fault')} ended"
                self._say(event.time, f"{ended}: {evidence}" if evidence else ended)
            case NodeDied(node=node, status=status):
                self._say(event.time, f"{node} died by itself: {status}", style="red")
            case LogAlarm(node=node, line=line):
                self._say(event.time, f"{node} logged: {line}", style="red")
            case Stuck():
                self._say(event.time, event.words, style="red")
            case _:
                assert_never(event)

    def _say(self, time: Nanos, text: str, style: str = "dim") -> None:
        self._console.print(f"{time / 1e9:6.1f} s  {text}", style=style)

    def _line(self) -> Table:
        seconds = self._now() / 1e9
        faults = ", ".join(self._faults.values()) if self._phase is Phase.MAIN else ""
        line = Table.grid(padding=(0, 1))
        line.add_row(
            ProgressBar(total=self._options.time_s, completed=seconds, width=24),
            f"{seconds:5.1f} s",
            Text(f"{self._ok:,} ok", style="green"),
            Text(f"{self._failed:,} failed", style="blue"),
            Text(f"{self._unknown:,} unknown", style="yellow"),
            Text(faults or self._doing(), style="magenta"),
        )
        return line


# --------------------------------------------------------------------------------------
# ``hearsay replay``: run a live run again.


def replay_live(
    first: RunDirectory, store: Path, machine: MachineRecord | None = None
) -> JudgedRun:
    """Make a new run with the calls and faults of ``first``, and with its ``machine`` if any."""
    options = first.read_record().options
    schedule = machine.plan if machine else fitting_schedule(first, options)
    watcher = TerminalWatcher(Terminal())
    return make_run(RunStore(store), resolve(options, schedule), watcher, original=machine)
