"""``hearsay campaign``: make many runs, group their failures by cause, and write one page."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Literal, Self

import msgspec
from msgspec.structs import replace
from rich.console import Console

from hearsay.base import mounts
from hearsay.base.errors import BadInput, BadOption, HearsayError
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import writing
from hearsay.base.loading import names_code
from hearsay.base.operating_system import cores
from hearsay.base.wall_clock import utc_now
from hearsay.campaign.conduct import CannotRun, Conductor, open_campaign, sweep
from hearsay.campaign.for_ci import markdown, markdown_of_error
from hearsay.campaign.jobs import WorkerSettings
from hearsay.campaign.junit import junit, junit_of_error
from hearsay.campaign.records import (
    CampaignDirectory,
    CampaignRecord,
)
from hearsay.campaign.regression_tests import write_tests
from hearsay.campaign.spec import Spec, first_seed, read_spec, spec_for
from hearsay.campaign.summary import Ending, Summary, summarize
from hearsay.campaign.workers import LocalWorkers
from hearsay.cli.signals import interrupted_once
from hearsay.cli.terminal import Terminal
from hearsay.histories.quantities import format_count
from hearsay.runs.system_table import SYSTEMS
from hearsay.web.campaign_page import page

if TYPE_CHECKING:
    from hearsay.campaign.dask_workers import DaskWorkers
from hearsay.cli.running.campaign_output import Screen, say_summary

SECONDS: Final = 300.0
"""The default time limit of a campaign without a file."""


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
                mounts.remove(directory.path)  # Resumed, it would count these failures.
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
