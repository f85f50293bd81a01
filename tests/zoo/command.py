"""``nox -s zoo``: switch on every known bug in turn, and count the runs needed to find it."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Final

import msgspec
from rich.console import Console
from rich.progress import track
from rich.table import Table

from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import wrap_os_errors
from hearsay.base.operating_system import cpu_count
from hearsay.base.wall_clock import cpu_seconds, deadline_after
from hearsay.built_in_cluster.simulated.exploration.explorers import explorer_of
from hearsay.built_in_cluster.simulated.shrinking.regression import (
    read_regression,
)
from hearsay.checker.interface.base import Budget
from hearsay.cli.output.terminal import Terminal
from hearsay.histories.text.formatting import format_count
from hearsay.options.limits import unknown_bug_message
from hearsay.worlds.pool import imap_unordered
from tests.directed.checking import check_schedule
from tests.zoo.bug_hunt import (
    CORRECT,
    Hunt,
    HuntBudget,
    HuntSummary,
    hunt,
    rows_of,
)
from tests.zoo.catalogue import CATALOGUE, ZOO
from tests.zoo.live import hunt_live
from tests.zoo.renewal import SHRUNK, Renewal, renew_shrunk_run, rewrite_golden_files

TRANSCRIPTS: Final = Path(__file__).parent / "transcripts"
"""The directory of directed schedules, one file for each bug."""

STRATEGIES: Final = "random,pairs"
"""The default of ``--explore``. Each of the two finds bugs that the other misses."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ZooOptions:
    """The options of ``nox -s zoo`` as they were typed."""

    bugs: tuple[str, ...]
    hunts: int
    runs: int
    seconds: float
    jobs: int
    explore: str
    json: Path | None
    renew: bool
    shrink_seconds: float
    live: bool = False

    def check(self) -> None:
        """Raise ``BadInput`` if an option is wrong or would have no effect."""
        for bug in self.bugs:
            if bug not in ZOO and bug != CORRECT:
                raise BadInput(unknown_bug_message(bug, ZOO))
        for name in self.explore.split(","):
            explorer_of(name)
        if self.explore != STRATEGIES and self.live:
            raise BadInput(f"--explore: {self.explore} needs simulated runs; omit --live")
        if self.renew and (self.live or self.json is not None or CORRECT in self.bugs):
            raise BadInput(f"--renew: it cannot be combined with --live, --json or {CORRECT!r}")


def run_zoo(chosen: ZooOptions, store: Path) -> ExitCode:
    """Hunt the chosen bugs and print a table.  Runs of live clusters are kept in ``store``.

    Return ``INVALID`` if random search missed a bug that it usually finds, if a directed schedule
    did not reveal its bug, or if a checker raised a false alarm on correct nodes.
    """
    chosen.check()
    console = Terminal()
    if chosen.renew:
        return _renew(chosen, console)
    bugs = chosen.bugs or (*ZOO, CORRECT)
    if chosen.live:
        live, code = hunt_live(bugs, chosen.hunts, store, console)
        if chosen.json is not None:
            _write(chosen.json, live)
        return code
    items = [(bug, number) for bug in bugs for number in range(chosen.hunts)]
    jobs = min(chosen.jobs or cpu_count(), len(items))
    budget = HuntBudget(runs_max=chosen.runs, seconds_max=chosen.seconds)
    hunts = _spread(console, "hunting", partial(_hunt, budget, chosen.explore), items, jobs)
    rows = rows_of(hunts)
    directed = {row.bug: _follow(row.bug) for row in rows if row.bug in CATALOGUE}
    console.print(_table(rows, read_steps(SHRUNK), directed))
    _print_totals(console, rows, directed)
    if chosen.json is not None:
        _write(chosen.json, [_plain(row, directed.get(row.bug)) for row in rows])
    missed = any(row.is_unexpected for row in rows) or not all(directed.values())
    return ExitCode.INVALID if missed else ExitCode.VALID


def _follow(bug: str) -> bool:
    """Return whether the directed schedule of ``bug`` fails with the bug and passes without it."""
    try:
        schedule = (TRANSCRIPTS / f"{bug}.txt").read_text()
    except OSError as error:
        raise EnvironmentFailure(f"{TRANSCRIPTS / bug}.txt: {error.strerror}") from error
    return check_schedule(schedule, CATALOGUE) == (CATALOGUE[bug].revealed_by, ())


def _spread[Item, Result](
    console: Console,
    doing: str,
    work: Callable[[Item], Result],
    items: Sequence[Item],
    jobs: int,
) -> list[Result]:
    """Apply ``work`` to the items in parallel, with a progress bar; results are in any order."""
    results = imap_unordered(work, items, jobs)
    # Asking for the first result forks the workers. Do that before the progress bar starts its
    # thread, since a fork is unsafe if there are threads.
    made = [result for _, result in islice(results, 1)]
    rest = track(
        results,
        description=doing,
        total=len(items) - 1,
        console=console,
        transient=True,
        disable=not console.is_terminal,
    )
    return [*made, *(result for _, result in rest)]


def _hunt(budget: HuntBudget, explore: str, item: tuple[str, int]) -> Hunt:
    bug, number = item
    explorers = map(explorer_of, explore.split(","))
    return hunt(
        bug,
        number,
        budget,
        cpu_seconds,
        lambda: Budget(deadline=deadline_after(30)),
        explorers=explorers,
    )


def _renew(chosen: ZooOptions, console: Console) -> ExitCode:
    bugs = chosen.bugs or tuple(read_steps(SHRUNK))
    jobs = chosen.jobs or cpu_count()
    is_complete = True
    for bug, renewal in imap_unordered(partial(_renew_run, chosen), bugs, jobs):
        if renewal is not Renewal.CURRENT:
            console.print(f"The shrunk run of {bug} {renewal.value}.")
        is_complete &= renewal is not Renewal.LOST
    is_complete &= rewrite_golden_files(jobs)
    console.print("Now read the changes: git diff")
    return ExitCode.VALID if is_complete else ExitCode.INVALID


def _renew_run(chosen: ZooOptions, bug: str) -> Renewal:
    budget = HuntBudget(runs_max=chosen.runs, seconds_max=chosen.seconds)
    plans = (_hunt(budget, chosen.explore, (bug, number)).plan for number in range(chosen.hunts))
    return renew_shrunk_run(SHRUNK / f"{bug}.json", filter(None, plans), chosen.shrink_seconds)


def _table(
    rows: Sequence[HuntSummary], steps: Mapping[str, int], directed: Mapping[str, bool]
) -> Table:
    table = Table(title="The bug zoo: medians over the hunts, the hardest to catch first")
    table.add_column("bug", no_wrap=True)
    table.add_column("caught", justify="right")
    table.add_column("runs", justify="right")
    table.add_column("virtual s", justify="right")
    table.add_column("CPU s", justify="right")
    table.add_column("steps", justify="right")
    table.add_column("directed")
    table.add_column("found")
    for row in sorted(rows, key=lambda row: (row.bug == CORRECT, row.caught, -row.runs)):
        missed = row.is_unexpected
        table.add_row(
            row.bug,
            f"{row.caught}/{len(row.hunts)}",
            f"{row.runs:g}",
            f"{row.virtual_s:,.0f}",
            f"{row.seconds:.1f}",
            str(steps.get(row.bug, "")),
            {True: "caught", False: "MISSED"}[directed[row.bug]] if row.bug in directed else "",
            "; ".join(row.found[:3]),
            style="red" if missed else None,
        )
    return table


def _print_totals(
    console: Console, rows: Sequence[HuntSummary], directed: Mapping[str, bool]
) -> None:
    bugs = [row for row in rows if row.bug != CORRECT]
    caught = sum(row.caught * 2 >= len(row.hunts) for row in bugs)
    if bugs:
        console.print(
            f"random search caught {caught} of {format_count(len(bugs), 'bug')};"
            f" directed schedules caught {sum(directed.values())}",
            style="bold",
        )
    for row in rows:
        if row.bug == CORRECT:
            runs = sum(one.runs for one in row.hunts)
            quiet = f"FALSE ALARM ({'; '.join(row.found)})" if row.caught else "no false alarm"
            console.print(f"{format_count(runs, 'run')} without a deliberate bug: {quiet}")
        elif row.is_unexpected:
            console.print(
                f"{row.bug} was missed, although random search usually finds it", style="red"
            )


def _write(path: Path, plain: Sequence[object]) -> None:
    text = msgspec.json.format(msgspec.json.encode(plain), indent=1)
    with wrap_os_errors(path):
        path.write_bytes(text + b"\n")


def _plain(row: HuntSummary, directed: bool | None) -> dict[str, object]:
    return {
        "bug": row.bug,
        "directed": directed,
        "caught": row.caught,
        "runs": row.runs,
        "virtual_s": row.virtual_s,
        "cpu_s": round(row.seconds, 3),
        "found": row.found,
        "hunts": [replace(one, plan=None) for one in row.hunts],
    }


def read_steps(directory: Path) -> dict[str, int]:
    """Return the number of steps of each regression test in ``directory``, by the file's stem."""
    return {path.stem: read_regression(path).steps for path in sorted(directory.glob("*.json"))}
