"""``hearsay campaign``: make many runs, group their failures by cause, and write one page."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Self

import msgspec
from msgspec.structs import replace
from rich.console import Console

from hearsay.base import mounts
from hearsay.base.errors import BadInput, BadOption, HearsayError
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import wrap_os_errors
from hearsay.base.operating_system import cpu_count
from hearsay.base.wall_clock import utc_now
from hearsay.campaign.code_changes.changed_lines import NO_BASE, changed_lines
from hearsay.campaign.coordinator import CannotRun, Coordinator, delete_orphan_runs, open_campaign
from hearsay.campaign.failures.earlier_failures import (
    EarlierFailure,
    failures_file,
    read_failures,
    update_failures,
)
from hearsay.campaign.failures.regression_tests import write_tests
from hearsay.campaign.records import (
    CampaignDirectory,
    CampaignRecord,
    EndReason,
)
from hearsay.campaign.spec import Spec, default_spec, first_seed, raw_run_options, read_spec
from hearsay.campaign.summary.junit import junit, junit_of_error
from hearsay.campaign.summary.markdown import markdown, markdown_of_error
from hearsay.campaign.summary.summary import Summary, summarize
from hearsay.campaign.workers.jobs import WorkerSettings
from hearsay.campaign.workers.workers import LocalWorkers
from hearsay.cli.arguments.options import with_system_argument
from hearsay.cli.manual import manual_root
from hearsay.cli.output.terminal import Terminal
from hearsay.cli.signals import interrupted_once
from hearsay.cli.web.campaign_page import render_campaign_page
from hearsay.options.parsing import system_in
from hearsay.options.system_table import BUILT_IN
from hearsay.planning.system_file import load_system
from hearsay.system_under_test.interface.system import overrides

if TYPE_CHECKING:
    from hearsay.campaign.workers.dask_workers import DaskWorkers
from hearsay.cli.running.campaign_output import CampaignProgress, print_summary

DEFAULT_BUDGET_S: Final = 300.0
"""The default time limit of a campaign without a file."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CampaignOptions:
    """The options of ``hearsay campaign`` as they were typed, including those of its runs."""

    typed: Mapping[str, Any]
    """All options of runs; those that the user has not set are ``None`` or ``False``."""
    jobs: int
    resume: bool
    file: Path | None = None
    scheduler: str | None = None
    dask: bool = False
    seconds: float | None = None
    fail_fast: bool | None = None
    known: Path | None = None
    keep: bool = False
    junit: Path | None = None
    markdown: Path | None = None
    base: str | None = NO_BASE
    verbose: bool = False

    @property
    def raw_options(self) -> dict[str, Any]:
        """Return the options of runs that the user has set."""
        return {
            name: value
            for name, value in self.typed.items()
            if value is not None and value is not False
        }

    def validate(self) -> None:
        """Raise ``BadInput`` if options contradict each other; the message names them."""
        if self.scheduler is not None and self.dask:
            raise BadInput("--scheduler and --dask: give only one of them")
        if self.scheduler is not None and self.jobs:
            raise BadOption("--jobs", "the workers of --scheduler decide that; leave it out")
        for flag, path in (("--junit", self.junit), ("--markdown", self.markdown)):
            if path is not None and path.is_dir():
                raise BadOption(flag, f"{path} is a directory; name a file")

    def with_argument_resolved(self) -> Self:
        """Decide what ``file`` means.

        "x.toml" is a campaign file.  Anything else, such as "etcd" or "store.py", is a system, and
        moves to --system.  With no file and no --system, use the built-in cluster's campaign.
        """
        if self.file is None and "system" not in self.raw_options:
            return dataclasses.replace(self, file=manual_root() / "campaigns" / "campaign.toml")
        if self.file is None or self.file.suffix == ".toml":
            return self
        typed = with_system_argument(self.typed, str(self.file))
        return dataclasses.replace(self, file=None, typed=typed)


def run_campaign(options: CampaignOptions, store: Path) -> ExitCode:
    """Run a campaign, or what is left of it, and return the worst exit code of all runs.

    SIGINT and SIGTERM end it with a summary of what was done; ``--resume`` goes on from there.
    """
    options = options.with_argument_resolved()
    options.validate()
    console = Terminal()
    try:
        if options.file is None:
            spec, resume_key = default_spec(
                options.raw_options, options.seconds or DEFAULT_BUDGET_S
            )
        else:
            spec, resume_key = read_spec(options.file, options.raw_options)
        budget = replace(spec.budget, seconds=options.seconds or spec.budget.seconds)
        spec = replace(spec, budget=budget, known=str(options.known or spec.known))
        if options.fail_fast is not None:
            spec = replace(spec, fail_fast=options.fail_fast)
        summary, directory = execute_campaign(
            options,
            spec,
            resume_key,
            store,
            console,
            earlier_failures_file=failures_file(store, spec.name),
        )
    except (HearsayError, KeyboardInterrupt) as error:
        problem = str(error) or "It was interrupted before its first run."
        with suppress(HearsayError):  # The first error is the one to report.
            _export(options, junit_of_error(problem), markdown_of_error(problem))
        raise

    try:
        _export(options, directory.junit.read_bytes(), markdown(summary))
    finally:
        print_summary(console, summary, store, verbose=options.verbose)
    return ExitCode(summary.exit_code)


def execute_campaign(
    options: CampaignOptions,
    spec: Spec,
    resume_key: str,
    store: Path,
    console: Console,
    *,
    earlier_failures_file: Path | None = None,
) -> tuple[Summary, CampaignDirectory]:
    """Make the runs of ``spec`` and write the summary.

    The failures in ``earlier_failures_file`` are tried first, and the new ones are added to it.

    Raises:
        BadInput: An option, the file of known failures or the user's code is wrong.
        EnvironmentFailure: The store cannot be written, or no run can be made.
    """
    has_built_in = BUILT_IN in map(system_in, raw_run_options(spec))
    if not has_built_in and options.base not in (None, NO_BASE):
        raise BadOption("--base", "only the lines of the built-in cluster can be measured")
    try:
        earlier = read_failures(earlier_failures_file) if earlier_failures_file else ()
    except BadInput as error:  # In CI's cache, a broken file would stop every later campaign.
        console.print(f"warning: earlier failures are not tried: {error}", style="yellow")
        earlier = ()

    directory, record = open_campaign(
        store,
        options.file,
        spec,
        resume_key,
        resume=options.resume,
        seed=options.raw_options.get("seed"),
        changes=changed_lines(options.base) if has_built_in else None,
        earlier=earlier,
    )
    has_begun = directory.records.exists() or directory.summary.exists()
    if options.resume and not has_begun:
        console.print(
            "There is nothing to resume, so a new campaign begins: no interrupted campaign has the"
            " same files and code."
        )

    # A resumed campaign keeps its stored options, except for --budget, --keep and --fail-fast.
    budget = replace(record.spec.budget, seconds=options.seconds or record.spec.budget.seconds)
    record = replace(
        record,
        spec=replace(
            record.spec,
            budget=budget,
            keep="all" if options.keep else spec.keep,
            fail_fast=spec.fail_fast,
        ),
    )

    progress = CampaignProgress(console, store)
    settings = WorkerSettings(
        store=str(store.resolve()),
        campaign=directory.name,
        keep=record.spec.keep,
        budget=record.spec.budget,
        known=record.known,
        folder=str(Path.cwd()),
    )
    with directory, interrupted_once():
        with _make_workers(options, record, settings, progress.on_tick) as workers:
            coordinator = Coordinator(directory, record, workers, progress)
            progress.attach(coordinator, first_seed(record.spec, record.first_fresh))
            try:
                with progress.line:
                    end_reason = coordinator.run()
            except CannotRun as failure:
                mounts.remove_tree(directory.path)  # Resumed, it would count these failures.
                raise failure.error from None

        delete_orphan_runs(store, directory.name, coordinator.results)
        summary = _write_results(directory, store, record, coordinator, end_reason)
        if earlier_failures_file:
            new = (
                EarlierFailure.of(
                    group.signature, directory.name, coordinator.tasks[group.first.task]
                )
                for group in coordinator.groups()
                if group.is_violation
            )
            update_failures(earlier_failures_file, summary.earlier, new)
    return summary, directory


def _export(options: CampaignOptions, junit_xml: bytes, text: str) -> None:
    """Write the files that ``--junit`` and ``--markdown`` name."""
    if options.markdown is not None:
        _write(options.markdown, text.encode(), mode="ab")
    if options.junit is not None:  # Last, so that it is never green after an error here.
        _write(options.junit, junit_xml, mode="wb")


def _write(path: Path, data: bytes, *, mode: str) -> None:
    with wrap_os_errors(path):
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open(mode) as file:
            file.write(data)


def _make_workers(
    options: CampaignOptions,
    record: CampaignRecord,
    settings: WorkerSettings,
    on_tick: Callable[[], None],
) -> LocalWorkers | DaskWorkers:
    jobs = options.jobs or cpu_count()
    if not options.dask and options.scheduler is None:
        systems = map(load_system, map(system_in, raw_run_options(record.spec)))
        if not options.jobs and any(overrides(system, "address") for system in systems):
            # Its nodes run outside Hearsay, and two runs on the same nodes would interfere.
            return LocalWorkers(settings, 1, on_tick)

        has_random_live_runs = bool(record.choices)
        # A deterministic run never idles.
        is_cpu_bound = any(choices.fixed.get("deterministic") for choices in record.choices)
        if options.jobs or not has_random_live_runs or is_cpu_bound:
            return LocalWorkers(settings, jobs, on_tick)
        # Live runs mostly wait, so up to four share a core (a guess).  But a heavy database must
        # not starve, so three of the four get work only while cores are idle.
        return LocalWorkers(settings, 4 * jobs, on_tick, extra=3 * jobs)

    try:
        from hearsay.campaign.workers.dask_workers import DaskWorkers  # noqa: PLC0415  Optional.
    except ModuleNotFoundError as error:
        raise BadInput(
            f"Dask is not installed ({error}); install it: pip install distributed"
        ) from error
    return DaskWorkers(settings, options.scheduler, jobs, on_tick)


def _write_results(
    directory: CampaignDirectory,
    store: Path,
    record: CampaignRecord,
    coordinator: Coordinator,
    end_reason: EndReason,
) -> Summary:
    """Write the tests and the summary in all formats; return the summary.

    ``summary.json`` is written last, because a later start reads it to tell whether the campaign
    has finished.
    """
    summary = summarize(
        directory.name,
        record,
        coordinator.tasks,
        coordinator.results,
        coordinator.groups(),
        end_reason=end_reason,
        ended=utc_now().strftime("%Y-%m-%dT%H:%M:%SZ"),
        seconds=coordinator.elapsed_s,
        tests=write_tests(directory, store, coordinator.groups(), record.subject.repository),
        unfinished=coordinator.unfinished,
    )
    directory.write(directory.markdown, markdown(summary).encode())
    directory.write(
        directory.page, render_campaign_page(summary).encode("utf-8", "xmlcharrefreplace")
    )
    junit_xml = junit(summary, coordinator.tasks, coordinator.results)
    directory.write(directory.junit, junit_xml)
    encoded = msgspec.json.format(msgspec.json.encode(summary), indent=2)
    directory.write(directory.summary, encoded + b"\n")
    return summary
