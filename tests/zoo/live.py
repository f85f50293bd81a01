"""``nox -s zoo -- --live``: hunt bugs in live clusters."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path

from rich.console import Console
from rich.table import Table

from hearsay.base.exit_codes import ExitCode
from hearsay.histories.text.formatting import format_count
from hearsay.store.store import RunStore
from hearsay.store.verdict_file import anomaly_labels
from hearsay.worlds.live.plan import resolve
from hearsay.worlds.live.world import LIVE
from hearsay.worlds.make_run import make_run
from tests.zoo.bug_hunt import CORRECT
from tests.zoo.catalogue import CATALOGUE
from tests.zoo.live_bug_hunt import options_for_runtime_bug, options_of_live_run, why_not_live
from tests.zoo.mutants.runtime import RUNTIME_CATALOGUE
from tests.zoo.process import planted_live

RUN_SECONDS = 10.0


@dataclass(frozen=True, slots=True, kw_only=True)
class LiveRow:
    """The result of hunting one bug; ``why_not`` is the reason if it cannot be hunted live."""

    bug: str
    runs: int = 0
    found: tuple[str, ...] = ()
    why_not: str | None = None


def hunt_live(
    bugs: Sequence[str], runs_max: int, store: Path, console: Console
) -> tuple[list[LiveRow], ExitCode]:
    """Hunt each bug in at most ``runs_max`` live runs, and print a table.

    Return the rows of the table and an exit code. The code is ``INVALID`` if a hunt missed its bug
    or a control run without any bug was checked invalid, and ``VALID`` otherwise. Bugs that need a
    simulated run are not hunted. Raises the same errors as ``run_live``.
    """
    rows: list[LiveRow] = []
    for bug in bugs:
        with nullcontext() if bug == CORRECT else planted_live(bug):
            rows.append(row := _hunted(bug, runs_max, store))
        console.print(f"{bug}: {_describe(row)}")
    console.print(_table(rows))
    correct = any(row.found for row in rows if row.bug == CORRECT)
    missed = [r for r in rows if r.bug != CORRECT and r.why_not is None and not r.found]
    hunted = [r for r in rows if r.bug != CORRECT and r.why_not is None]
    console.print(
        f"caught {len(hunted) - len(missed)} of {format_count(len(hunted), 'bug')}"
        " that live clusters"
        " can show",
        style="bold",
    )
    return rows, ExitCode.INVALID if correct or missed else ExitCode.VALID


def _hunted(bug: str, runs_max: int, store: Path) -> LiveRow:
    mutant = CATALOGUE.get(bug)
    why_not = None if mutant is None else why_not_live(mutant)
    if why_not is not None:
        return LiveRow(bug=bug, why_not=why_not)
    for number in range(1, runs_max + 1):
        if bug in RUNTIME_CATALOGUE:
            options = options_for_runtime_bug(bug, number - 1, RUN_SECONDS)
        else:
            options = options_of_live_run(mutant, number - 1, RUN_SECONDS)
        if found := anomaly_labels(make_run(RunStore(store), LIVE, resolve(options)).verdicts):
            return LiveRow(bug=bug, runs=number, found=found)
    return LiveRow(bug=bug, runs=runs_max)


def _describe(row: LiveRow) -> str:
    if row.why_not is not None:
        return f"simulated only: {row.why_not}"
    if not row.found:
        return f"not caught in {format_count(row.runs, 'run')}"
    return f"{'; '.join(row.found)} (run {row.runs})"


def _table(rows: Sequence[LiveRow]) -> Table:
    table = Table(title="The bug zoo, live")
    table.add_column("bug", no_wrap=True)
    table.add_column("where")
    table.add_column("runs", justify="right")
    table.add_column("anomalies found, or reason for skipping")
    for row in rows:
        if row.why_not is not None:
            table.add_row(row.bug, "simulated", "", row.why_not)
        else:
            style = "red" if bool(row.found) == (row.bug == CORRECT) else None
            table.add_row(row.bug, "live", f"{row.runs}", "; ".join(row.found[:3]), style=style)
    return table
