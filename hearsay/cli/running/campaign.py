"""``hearsay campaign``: make many runs, group their failures by cause, and write one page."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Self, assert_never

import msgspec
from msgspec.structs import replace
from rich.console import Console
from rich.progress import (
    BarColumn,
    MofNCompleteColumn,
    Progress,
    TaskID,
    TextColumn,
    TimeElapsedColumn,
)

from hearsay.base import files
from hearsay.base.errors import BadInput, BadOption, ExitCode, HearsayError
from hearsay.base.files import writing
from hearsay.base.operating_system import cores
from hearsay.base.wall_clock import utc_now
from hearsay.campaign import wording
from hearsay.campaign.conduct import CannotRun, Conductor, open_campaign, sweep
from hearsay.campaign.for_ci import junit, junit_of_error, markdown, markdown_of_error
from hearsay.campaign.groups import write_tests
from hearsay.campaign.jobs import WorkerSettings
from hearsay.campaign.records import (
    CODES,
    KNOWN,
    TOLERATED,
    CampaignDirectory,
    CampaignRecord,
    Canary,
    Ran,
    RanAgain,
    Record,
    Shrunk,
)
from hearsay.campaign.spec import Spec, first_seed, read_spec, spec_for
from hearsay.campaign.summary import Coverage, Ending, FailureGroup, Summary, planned, summarize
from hearsay.campaign.task import Task
from hearsay.campaign.work import LocalWorkers
from hearsay.cli.failures import interrupted_once
from hearsay.cli.inspecting.runs import warn_if_large
from hearsay.cli.terminal import Terminal, screen_width
from hearsay.histories.quantities import format_count
from hearsay.report.text import COLOURS, SCREEN_ROWS
from hearsay.report.wording import in_rows, rows_of
from hearsay.web.campaign_page import page

if TYPE_CHECKING:
    from hearsay.campaign.dask_workers import DaskWorkers

SECONDS: Final = 300.0
"""The default time limit of a campaign without a file."""
SHOWN_MAX: Final = 20
"""At most this many failures are printed as they happen; the page has them all."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CampaignOptions:
    """The options of ``hearsay campaign`` as they were typed; ``typed`` has those of its runs."""

    typed: Mapping[str, Any]
    jobs: int
    resume: bool
    file: Path | None = None
    scheduler: str | None = None
    dask: bool = False
    seconds: float | None = None
    junit: Path | None = None
    markdown: Path | None = None

    @property
    def given(self) -> dict[str, Any]:
        """Return the options of runs that the user has set."""
        return {name: it for name, it in self.typed.items() if it is not None and it is not False}

    def check(self) -> None:
        """Raise ``BadInput`` if options contradict each other; the message names them."""
        if self.scheduler is not None and self.dask:
            raise BadInput("--scheduler and --dask: give only one of them")
        for flag, path in (("--junit", self.junit), ("--markdown", self.markdown)):
            if path is not None and path.is_dir():
                raise BadOption(flag, f"{path} is a directory; name a file")
        given = list(self.given)
        if self.file is not None and given:
            flag = given[0].replace("_", "-")
            raise BadOption(
                f"--{flag}", "cannot be combined with a campaign file; set it in that file"
            )
        if self.file is None and not given and self.seconds is None:
            raise BadInput(
                "name a system, as in 'hearsay campaign --system etcd', or a campaign file"
            )


def run_campaign(chosen: CampaignOptions, store: Path) -> ExitCode:
    """Run a campaign, or what is left of it, and return the worst exit code of all runs.

    SIGINT and SIGTERM end it with a summary of what was done; ``--resume`` goes on from there.
    """
    chosen.check()
    console = Terminal()
    try:
        if chosen.file is None:
            spec, text = spec_for(chosen.given, chosen.seconds or SECONDS)
        else:
            spec, text = read_spec(chosen.file)
        summary, directory = conduct_campaign(chosen, spec, text, store, console)
    except (HearsayError, KeyboardInterrupt) as error:
        problem = str(error) or "It was interrupted before its first run."
        with suppress(HearsayError):  # The first error is the one to tell.
            _export(chosen, junit_of_error(problem), markdown_of_error(problem))
        raise
    try:
        _export(chosen, directory.junit.read_bytes(), markdown(summary))
    finally:
        say_summary(console, summary, store)
    return ExitCode(summary.exit_code)


def conduct_campaign(
    chosen: CampaignOptions, spec: Spec, text: str, store: Path, console: Console
) -> tuple[Summary, CampaignDirectory]:
    """Make the runs of ``spec`` and write the summary; ``text`` identifies it for ``--resume``."""
    directory, record = open_campaign(store, chosen.file, spec, text, resume=chosen.resume)
    if chosen.resume and not directory.records.exists():
        console.print("No interrupted campaign with these files and this code has any results.")
    if chosen.seconds is not None:
        budget = replace(record.spec.budget, seconds=chosen.seconds)
        record = replace(record, spec=replace(record.spec, budget=budget))
    screen = _Screen(console)
    place = WorkerSettings(
        store=str(store.resolve()),
        campaign=directory.name,
        keep=record.spec.keep,
        budget=record.spec.budget,
        known=record.known,
        folder=str(Path.cwd()),
    )
    with directory, interrupted_once():
        with _workers(chosen, record, place, screen.refresh) as workers:
            conductor = Conductor(directory, record, workers, screen)
            screen.show(conductor, directory, record)
            try:
                with screen:
                    ending = conductor.conduct()
            except CannotRun as stuck:
                files.remove(directory.path)  # Resumed, it would count these failures.
                raise stuck.error from None
        swept = sweep(store, directory.name, conductor.findings)
        summary = _conclude(directory, store, record, conductor, ending)
    if swept:
        console.print(f"deleted {format_count(swept, 'run')} that showed nothing new", style="dim")
    return summary, directory


def _export(chosen: CampaignOptions, cases: bytes, text: str) -> None:
    """Write the files that ``--junit`` and ``--markdown`` name."""
    for path, mode, data in ((chosen.junit, "wb", cases), (chosen.markdown, "ab", text.encode())):
        if path is not None:
            with writing(path):
                path.parent.mkdir(parents=True, exist_ok=True)
                with path.open(mode) as file:
                    file.write(data)


def _workers(
    chosen: CampaignOptions,
    record: CampaignRecord,
    place: WorkerSettings,
    meanwhile: Callable[[], None],
) -> LocalWorkers | DaskWorkers:
    jobs = chosen.jobs or cores()
    if not chosen.dask and chosen.scheduler is None:
        if chosen.jobs or not record.choices:
            return LocalWorkers(place, jobs, meanwhile)
        if any(choices.shares_nodes for choices in record.choices):
            return LocalWorkers(place, 1, meanwhile)
        # Live runs mostly wait, but a heavy database must not starve.
        return LocalWorkers(place, 4 * jobs, meanwhile, spare=3 * jobs - 1)
    try:
        from hearsay.campaign.dask_workers import DaskWorkers  # noqa: PLC0415  Optional.
    except ImportError as error:
        raise BadInput(
            f"Dask is not installed ({error}); install it: pip install distributed"
        ) from error
    return DaskWorkers(place, chosen.scheduler, jobs, meanwhile)


def _conclude(
    directory: CampaignDirectory,
    store: Path,
    record: CampaignRecord,
    conductor: Conductor,
    ending: Ending,
) -> Summary:
    """Write the tests and the summary in all its forms; return the summary.

    ``summary.json`` is written last, because a later start reads it to tell whether the campaign
    has finished.
    """
    summary = summarize(
        directory.name,
        record,
        conductor.tasks,
        conductor.findings,
        conductor.groups(),
        ending=ending,
        ended=utc_now().strftime("%Y-%m-%dT%H:%M:%SZ"),
        seconds=conductor.seconds,
        tests=write_tests(directory, store, conductor.groups(), record.subject.repository),
    )
    directory.write(directory.markdown, markdown(summary).encode())
    directory.write(directory.page, page(summary).encode("utf-8", "xmlcharrefreplace"))
    cases = junit(summary, planned(conductor.tasks, conductor.findings), conductor.findings)
    directory.write(directory.junit, cases)
    plain = msgspec.json.format(msgspec.json.encode(summary), indent=2)
    directory.write(directory.summary, plain + b"\n")
    return summary


class _Screen:
    """The progress of a campaign: a bar on a terminal, else a line for each tenth of the runs.

    The first failures are printed as they happen.
    """

    def __init__(self, console: Console) -> None:
        self._console = console
        self._bar = Progress(
            TextColumn("{task.description}", markup=False),
            BarColumn(),
            MofNCompleteColumn(),
            TextColumn("{task.fields[counts]}", markup=False),
            TimeElapsedColumn(),
            console=console,
            transient=True,
            # Workers are forked while the bar is shown, and a fork is unsafe if there are threads.
            auto_refresh=False,
            disable=not console.is_terminal,
        )
        self._task: TaskID | None = None
        self._tasks: Sequence[Task] = ()
        self._limit: float | None = None
        """The seconds of a campaign that makes runs until its time is up."""
        self._conductor: Conductor | None = None
        self._counts: Counter[str] = Counter()

    def show(
        self, conductor: Conductor, directory: CampaignDirectory, record: CampaignRecord
    ) -> None:
        """Print the name and size of the campaign, and how much of it was done before."""
        self._conductor, self._tasks = conductor, conductor.tasks
        before = conductor.findings.ran
        self._counts.update(ran.verdict for ran in before.values())
        goes_on = f", {len(before):,} of them made before the interruption" if before else ""
        size = format_count(len(self._tasks), "run")
        if record.choices:
            seed = first_seed(record.spec.matrix[record.choices[0].matrix], record.first_fresh)
            self._limit = record.spec.budget.seconds
            size = size if self._limit is None else f"runs for {self._limit:g} s"
            size += f", from seed {seed}"
        self._console.print(f"campaign {directory.name}: {size}{goes_on}")

    def __enter__(self) -> Self:
        self._bar.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._bar.stop()

    def refresh(self) -> None:
        if self._limit is not None and self._task is not None and self._conductor is not None:
            self._bar.update(self._task, total=self._limit, completed=self._conductor.seconds)
        self._bar.refresh()

    def began(self, doing: str, total: int) -> None:
        if self._task is not None:
            self._bar.remove_task(self._task)
        self._task = self._bar.add_task(doing, total=total, counts="")

    def saw(self, record: Record) -> None:
        match record:
            case Ran():
                self._counts[record.verdict] += 1
                if record.has_failed:
                    self._say_failure(record)
            case Canary() | RanAgain() | Shrunk():
                pass
            case _:
                assert_never(record)
        said = ", ".join(f"{count:,} {verdict}" for verdict, count in self._counts.items())
        if self._task is not None:
            self._bar.update(self._task, advance=1, counts=said)
        done, total = sum(self._counts.values()), len(self._tasks)
        if self._console.is_terminal or not isinstance(record, Ran):
            return
        if self._limit is not None:
            if done % 5 == 0:
                self._console.print(f"{record.at:.0f} s  {done:,} runs: {said}", style="dim")
        elif done % max(1, total // 10) == 0:
            self._console.print(f"{done:,} of {format_count(total, 'run')}: {said}", style="dim")

    def _say_failure(self, ran: Ran) -> None:
        failing = sum(
            self._counts[verdict] for verdict in (*CODES, TOLERATED) if verdict != "valid"
        )
        if failing > SHOWN_MAX or (self._conductor is not None and self._conductor.is_stuck):
            return
        self._console.print(
            f"{ran.at:.0f} s  {self._tasks[ran.task].title}: {ran.sentence}",
            style=COLOURS.get(ran.verdict, "magenta"),
        )
        if failing == SHOWN_MAX:
            self._console.print("... the campaign's page will list further failures", style="dim")


def say_summary(console: Console, summary: Summary, store: Path) -> None:
    """Print what a campaign has found."""
    warn_if_large(store, console)
    colour = COLOURS.get(summary.verdict, "yellow" if summary.verdict == KNOWN else "magenta")
    known = [f"known   {it.finding}, {wording.sightings(it)}: {it.reason}" for it in summary.known]
    tested = ", ".join(f"{name} {value}" for name, value in wording.versions(summary).items())
    is_missed = summary.canary is not None and not summary.canary.caught
    has_tests, file = any(group.test for group in summary.groups), store / summary.page
    last = [
        *([(wording.self_test(summary), "yellow")] if is_missed else []),
        (wording.counts(summary), ""),
        (wording.headline(summary), f"bold {colour}"),
        *([] if summary.ending is Ending.COMPLETE else [(wording.ending(summary), "yellow")]),
        *([(f"tests   {file.with_name('tests')}", "")] if has_tests else []),
        (f"page    {file}", ""),
    ]
    for line in (*chain(*map(_coverage_lines, summary.coverage)), tested):
        console.print(line, style="dim")
    for line in known:
        console.print(line)
    for line in wording.warnings(summary):
        console.print(line, style="yellow")
    groups = [_group_lines(group) for group in summary.groups]
    if console.is_terminal:
        width = screen_width(console)
        groups = fit_groups(groups, width, SCREEN_ROWS - rows_of((line for line, _ in last), width))
    for title, *lines in groups:
        console.print(title, style="bold")
        for line in lines:
            console.print(line)
    for line, colour in last:
        console.print(line, style=colour)


def _coverage_lines(coverage: Coverage) -> Iterator[str]:
    for title, values in (("covered", coverage.reached), ("not reached", coverage.not_reached)):
        if values:
            yield f"{title}:"
            yield from (f"    {name}: {', '.join(some)}" for name, some in values.items())
    if coverage.left_out:
        yield "never tried:"
        yield from (f"    {', '.join(names)}: {why}" for why, names in coverage.left_out.items())


def _group_lines(group: FailureGroup) -> list[str]:
    """Return the lines for a failure group: title, verdict, shrunk steps or proof, and command."""
    again = wording.repetitions(group)
    first = group.members[0]
    sentences = (first.sentence, *(group.story or group.evidence), f"repeat  {first.command}")
    return [f"{group.size:,} x {group.signature}{again}", *(f"    {line}" for line in sentences)]


def fit_groups(groups: list[list[str]], width: int, rows_max: int) -> list[list[str]]:
    """Cut ``groups`` (from ``_group_lines``) to fit in ``rows_max`` terminal rows.

    First drop the lines that describe each group's shrunk run, then drop whole groups from the end.
    """
    short = [[title, in_rows(said, 2, width), command] for title, said, *_, command in groups]
    shown, count = groups, len(groups)
    while count >= 0 and rows_of(chain(*shown), width) > rows_max:
        left_out = len(groups) - count
        rest = [[f"... and {left_out:,} more; the page lists all"]] if left_out else []
        shown, count = [*short[:count], *rest], count - 1
    return shown
