"""``hearsay kernel``, and the ``replay`` of a deterministic run."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from rich.console import Console
from rich.progress import BarColumn, Progress, TextColumn, TimeElapsedColumn

from hearsay.base import files, mounts
from hearsay.base.errors import BadOption
from hearsay.base.exit_codes import ExitCode
from hearsay.checker.verdict import Invalid
from hearsay.cli.running.run import replay_live
from hearsay.cli.terminal import Terminal, print_text
from hearsay.histories.cluster.event import Opened
from hearsay.histories.journal import read_journal
from hearsay.histories.quantities import format_count, seconds
from hearsay.library.judged_run import judge_run
from hearsay.library.progress import CHECK_SECONDS, CheckProgress, budget_of
from hearsay.live.deterministic import read_machine, replay_until
from hearsay.live.guest import COMMAND_MAX_S
from hearsay.live.replay_diff import changes_since, first_difference
from hearsay.machine.kernel import build_kernel, version_of
from hearsay.report.data import span_of
from hearsay.report.wording import shorten
from hearsay.runs.limits import check_number, read_duration
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.shrinking.target_failure import start_of
from hearsay.system_under_test.processes.child import describe

_CHANGES_MAX: Final = 5


def make_kernel(source: Path | None) -> ExitCode:
    """Build the kernel unless it is there, and say what is there."""
    console = Terminal(stderr=True)
    columns = (TextColumn("{task.description}"), BarColumn(), TimeElapsedColumn())
    with Progress(
        *columns, console=console, transient=True, disable=not console.is_terminal
    ) as bar:

        def show(doing: str, share: float | None) -> None:
            if not bar.tasks or bar.tasks[0].description != doing:
                for task in bar.task_ids:
                    bar.remove_task(task)
                bar.add_task(doing, total=None if share is None else 1)
                if not console.is_terminal:
                    console.print(doing)
            bar.update(bar.task_ids[0], completed=share)

        kernel = build_kernel(source, show)
    print_text(f"Linux {version_of(kernel)} is ready for --deterministic: {kernel}")
    return ExitCode.VALID


def replay_exactly(first: RunDirectory, store: Path) -> ExitCode:
    """Make a deterministic run again, and compare the two runs."""
    again = replay_live(first, store, read_machine(first))
    assert again.directory is not None
    console = Terminal()
    machine = read_machine(again.directory)
    if _is_same(first, again.directory, machine.files, console):
        said = f"The replay is identical to {first.path.name} (journal {machine.journal[:12]})."
        console.print(said, style="bold")
    return again.exit_code


def look_inside(first: RunDirectory, store: Path, until: str, command: str) -> ExitCode:
    """Replay a deterministic run up to ``until``, keep the nodes' files, and run ``command``."""
    console = Terminal()
    at = _moment(first, store, until, has_command=bool(command))
    target = RunDirectory(first.path / f"until-{at / 1e9:.6f}s")
    with files.writing(target.path):
        mounts.remove(target.path)
        target.path.mkdir()
    with console.status(f"replaying up to {seconds(at)}"):
        ran, read = replay_until(first, at, command, target)
    is_same = _is_same(first, target, read, console, until_ns=at)
    identical = "; until then the replay is identical to the original" if is_same else ""
    console.print(f"Stopped at {seconds(at)}{identical}.", style="bold")
    console.print(f"files   {target.nodes}")
    output, code = ran or ("", 0)
    if output:
        print_text(output.removesuffix("\n"))
    if command and (ran is None or code != 0):
        how = f"did not end within {COMMAND_MAX_S:g} s" if code is None else describe(code)
        how = how if ran else "gave no result: the replay ended before it did"
        console.print(f"The command {how}.", style="yellow")
        return ExitCode.ENVIRONMENT
    return ExitCode.VALID if is_same else ExitCode.INCONCLUSIVE


def _moment(run: RunDirectory, store: Path, until: str, *, has_command: bool) -> int:
    """Return the time that ``--until`` means, in the journal's nanoseconds."""
    if until == "failure":
        judged = judge_run(
            RunStore(store), run, budget_of(CHECK_SECONDS, CheckProgress()), writes=False
        )
        if not isinstance(verdict := judged.overall, Invalid):
            raise BadOption("--until", f"{run.path.name} shows no violation; give a time")
        if (span := span_of(verdict.anomalies[0], judged.history)) is None:
            raise BadOption("--until", "the violation has no single moment; give a time")
        return span.ended
    check_number("until", until_s := read_duration("until", until))
    events = read_journal(run.journal).events
    at = round(until_s * 1e9)
    if at > (
        end := max((event.time for event in events if not isinstance(event, Opened)), default=0)
    ):
        raise BadOption("--until", f"the run ended at {seconds(end)}")
    if has_command and at < (ready := start_of(events)):
        raise BadOption("--exec", f"the nodes were ready only at {seconds(ready)}; stop later")
    return at


def _is_same(
    first: RunDirectory,
    again: RunDirectory,
    read: dict[str, str],
    console: Console,
    *,
    until_ns: int | None = None,
) -> bool:
    """Return whether two runs agree; if they do not, say where and why."""
    if (difference := first_difference(first, again, until_ns)) is None:
        return True
    file, line, ours, theirs = difference
    said = f"The replay differs from {first.path.name}, first in line {line:,} of {file}:"
    console.print(said, style="bold yellow")
    console.print(f"  original  {shorten(ours)}\n  replay    {shorten(theirs)}")
    changes = list(changes_since(first, read))
    for change in changes[:_CHANGES_MAX]:
        console.print(f"  changed   {change}")
    if more := changes[_CHANGES_MAX:]:
        console.print(f"  and {format_count(len(more), 'more file')}")
    if not changes:
        console.print(
            "Neither the kernel nor a file has changed; see 'hearsay docs deterministic' for what"
            " else can."
        )
    return False
