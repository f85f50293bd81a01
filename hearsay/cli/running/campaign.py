"""``hearsay campaign``: make many runs, group their failures by cause, and write one page."""

from __future__ import annotations

import dataclasses
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Literal, Self

import msgspec
from msgspec.structs import replace
from rich.console import Console
from rich.progress import (
    BarColumn,
    Progress,
    TextColumn,
)

from hearsay.base import files
from hearsay.base.errors import BadInput, BadOption, ExitCode, HearsayError
from hearsay.base.files import writing
from hearsay.base.loading import names_code
from hearsay.base.operating_system import cores
from hearsay.base.wall_clock import utc_now
from hearsay.campaign import wording
from hearsay.campaign.conduct import CannotRun, Conductor, open_campaign, sweep
from hearsay.campaign.for_ci import junit, junit_of_error, markdown, markdown_of_error
from hearsay.campaign.groups import signature_of, write_tests
from hearsay.campaign.jobs import WorkerSettings
from hearsay.campaign.records import (
    KNOWN,
    CampaignDirectory,
    CampaignRecord,
    Ran,
    Record,
)
from hearsay.campaign.sampling import SETTING
from hearsay.campaign.spec import Spec, first_seed, read_spec, spec_for
from hearsay.campaign.summary import Coverage, Ending, FailureGroup, Summary, summarize
from hearsay.campaign.work import LocalWorkers
from hearsay.cli.failures import interrupted_once
from hearsay.cli.inspecting.runs import warn_if_large
from hearsay.cli.terminal import Terminal
from hearsay.histories.quantities import format_count
from hearsay.report.text import COLOURS
from hearsay.runs.system_table import SYSTEMS
from hearsay.web.campaign_page import page

if TYPE_CHECKING:
    from hearsay.campaign.dask_workers import DaskWorkers

SECONDS: Final = 300.0
"""The default time limit of a campaign without a file."""
PROGRESS_S: Final = 60.0
"""Without a terminal, a line of progress is printed after this many seconds."""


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
    known: Path | None = None
    keep: Literal["failures", "all"] | None = None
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
        if self.file is None and not self.given and self.seconds is None:
            raise BadInput("name a system, as in 'hearsay campaign etcd', or a campaign file")

    def with_system(self) -> Self:
        """Return these options, with the argument moved to ``--system`` if it names a system."""
        name = str(self.file or "")
        if name.endswith(".toml") or not (names_code(name) or name in SYSTEMS):
            return self
        if "system" in self.given:
            raise BadOption("--system", f"the argument {name} names a system, too; give only one")
        return dataclasses.replace(self, file=None, typed={**self.typed, "system": name})


def run_campaign(chosen: CampaignOptions, store: Path) -> ExitCode:
    """Run a campaign, or what is left of it, and return the worst exit code of all runs.

    SIGINT and SIGTERM end it with a summary of what was done; ``--resume`` goes on from there.
    """
    chosen = chosen.with_system()
    chosen.check()
    console = Terminal()
    try:
        if chosen.file is None:
            spec, text = spec_for(chosen.given, chosen.seconds or SECONDS)
        else:
            spec, text = read_spec(chosen.file, chosen.given)
        budget = replace(spec.budget, seconds=chosen.seconds or spec.budget.seconds)
        spec = replace(spec, budget=budget, known=str(chosen.known or spec.known))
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
    directory, record = open_campaign(
        store, chosen.file, spec, text, resume=chosen.resume, seed=chosen.given.get("seed")
    )
    if chosen.resume and not directory.records.exists():
        console.print("No interrupted campaign with these files and this code has any results.")
    # These two may differ from the interrupted campaign's.
    budget = replace(record.spec.budget, seconds=chosen.seconds or record.spec.budget.seconds)
    record = replace(
        record, spec=replace(record.spec, budget=budget, keep=chosen.keep or spec.keep)
    )
    screen = Screen(console)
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
            screen.show(conductor, directory.name, first_seed(record.spec, record.first_fresh))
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
        is_busy = any(choices.fixed.get("deterministic") for choices in record.choices)
        if chosen.jobs or not record.choices or is_busy:  # A machine never waits.
            return LocalWorkers(place, jobs, meanwhile)
        if any(choices.shares_nodes for choices in record.choices):
            return LocalWorkers(place, 1, meanwhile)
        # Live runs mostly wait, but a heavy database must not starve.
        return LocalWorkers(place, 4 * jobs, meanwhile, spare=3 * jobs)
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
    cases = junit(summary, conductor.tasks, conductor.findings)
    directory.write(directory.junit, cases)
    plain = msgspec.json.format(msgspec.json.encode(summary), indent=2)
    directory.write(directory.summary, plain + b"\n")
    return summary


class Screen:
    """The progress of a campaign: a bar on a terminal, and a line a minute elsewhere.

    The first failure of each group is named at once; the summary explains it.
    """

    def __init__(self, console: Console) -> None:
        self._console = console
        self._bar = Progress(
            BarColumn(),
            TextColumn("{task.description}", markup=False),
            console=console,
            transient=True,
            # Workers are forked while the bar is shown, and a fork is unsafe if there are threads.
            auto_refresh=False,
            disable=not console.is_terminal,
        )
        self._task = self._bar.add_task("")
        self._conductor: Conductor | None = None
        self._doing = ""
        self._done = 0
        self._total = 0
        self._counts: Counter[str] = Counter()
        self._signatures: set[str] = set()
        self._printed_at = 0.0

    def show(self, conductor: Conductor, name: str, seed: int | None) -> None:
        """Print the name and size of the campaign, and how much of it was done before."""
        self._conductor, self._printed_at = conductor, conductor.seconds
        before, limit = conductor.findings.ran, conductor.spec.budget.seconds
        self._counts.update(ran.verdict for ran in before.values())
        count = sum(not task.is_probe for task in conductor.tasks)
        size = format_count(count, "run") if limit is None else f"up to {_clock(limit)}"
        seeds = "" if seed is None else f", from seed {seed}"
        goes_on = (
            f"; {format_count(len(before), 'run')} made before the interruption" if before else ""
        )
        self._console.print(f"campaign {name}: {size}{seeds}{goes_on}")

    def __enter__(self) -> Self:
        self._bar.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._bar.stop()

    def refresh(self) -> None:
        """Show the progress by time, or by runs if there is no time limit."""
        assert self._conductor is not None
        self._conductor.check_time()
        seconds, limit = self._conductor.seconds, self._conductor.spec.budget.seconds
        if limit is None:
            done, total = float(self._done), float(self._total)
            stage = f"{_clock(seconds)}, {self._doing}, {self._done:,} of {self._total:,} done"
        else:
            done, total = seconds, limit
            stage = f"{_clock(seconds)} of {_clock(limit)}, {self._doing}"
        said = f"{stage}: {wording.counts(self._counts)}"
        self._bar.update(self._task, description=said, completed=done, total=total, refresh=True)
        if not self._console.is_terminal and seconds >= self._printed_at + PROGRESS_S:
            self._printed_at = seconds - seconds % PROGRESS_S
            self._console.print(said)

    def began(self, doing: str, total: int) -> None:
        self._doing, self._done, self._total = doing, 0, total

    def saw(self, record: Record) -> None:
        assert self._conductor is not None
        self._done += 1
        if not isinstance(record, Ran):
            return
        self._counts[record.verdict] += 1
        is_new = record.has_failed and signature_of(record) not in self._signatures
        if is_new and not self._conductor.is_stuck:
            self._signatures.add(signature_of(record))
            title = self._conductor.tasks[record.task].title
            style = COLOURS.get(record.verdict, "magenta")
            self._console.print(f"{_clock(record.at)} {record.verdict}: {title}", style=style)


def _clock(seconds: float) -> str:
    return str(timedelta(seconds=int(seconds)))


def say_summary(console: Console, summary: Summary, store: Path) -> None:
    """Print what a campaign has tested and found; the verdict comes last."""
    warn_if_large(store, console)
    for line in chain(*map(_coverage_lines, summary.coverage)):
        console.print(line, style="dim")
    versions = ", ".join(f"{name} {value}" for name, value in wording.versions(summary).items())
    for title, text in {"versions": versions, **wording.tested(summary)}.items():
        console.print(f"{title:12}{text}")
    for known in summary.known:
        said = f"{wording.known_failure(known)}, {wording.sightings(known)}: {known.reason}"
        console.print(f"{'known':12}{said}")
    for line in wording.warnings(summary):
        console.print(line, style="yellow")
    for group in summary.groups:
        console.print(f"\n{group.members[0].sentence}", style="bold")
        console.print("\n".join(_group_lines(group, store)))
    console.print()
    if summary.canary is not None and not summary.canary.caught:
        console.print(wording.self_test(summary), style="yellow")
    colour = COLOURS.get(summary.verdict, "yellow" if summary.verdict == KNOWN else "magenta")
    console.print(wording.headline(summary), style=f"bold {colour}")
    if summary.ending is not Ending.COMPLETE:
        console.print(wording.ending(summary), style="yellow")
    console.print(f"page    {store / summary.page}")


def _coverage_lines(coverage: Coverage) -> Iterator[str]:
    for title, values in (("covered", coverage.reached), ("not reached", coverage.not_reached)):
        if values:
            yield f"{title}:"
            lines = [f"{name}: {', '.join(some)}" for name, some in values.items()]
            settings = [line.removeprefix(SETTING) for line in lines if line.startswith(SETTING)]
            yield from (f"    {line}" for line in lines if not line.startswith(SETTING))
            yield from [f"    {SETTING}{'; '.join(settings)}"] if settings else ()
    if coverage.left_out:
        yield "never tried:"
        yield from (f"    {', '.join(names)}: {why}" for why, names in coverage.left_out.items())


def _group_lines(group: FailureGroup, store: Path) -> Iterator[str]:
    """Yield the lines below a failure's headline: its proof, its files and its command."""
    first = group.members[0]
    yield from group.evidence
    # Without a violation, the signature would only repeat the headline.
    signature = f", as {group.signature}" if group.verdict == "invalid" else ""
    yield f"seen    in {format_count(group.size, 'run')}{signature}{wording.repetitions(group)}"
    if first.run:
        yield f"report  {store / first.run / 'report.html'}"
    if group.shrunk_run:
        faults = ", ".join(dict.fromkeys(group.shape or ())) or "none"
        yield f"shrunk  {store / group.shrunk_run / 'report.html'} (faults: {faults})"
    if group.test:
        yield f"test    {store / group.test}"
    yield f"repeat  {first.command}"
