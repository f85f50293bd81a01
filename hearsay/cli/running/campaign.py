"""``hearsay campaign``: make many runs, group their failures by cause, and write one page."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Self

from msgspec.structs import replace

from hearsay.base.errors import BadInput, BadOption, HearsayError
from hearsay.base.exit_codes import ExitCode
from hearsay.base.operating_system import cpu_count
from hearsay.base.wall_clock import monotonic_seconds
from hearsay.campaign.code_changes.changed_lines import NO_BASE, changed_lines
from hearsay.campaign.coordinator import Coordinator
from hearsay.campaign.ending.deadline import EndDeadline
from hearsay.campaign.ending.reserve import Reserve
from hearsay.campaign.failures.earlier_failures import (
    failures_file,
    read_failures,
)
from hearsay.campaign.opening import open_campaign
from hearsay.campaign.records import (
    CampaignRecord,
    Record,
)
from hearsay.campaign.spec import Spec, default_spec, first_seed, raw_run_options, read_spec
from hearsay.campaign.workers.jobs import Job, WorkerSettings
from hearsay.campaign.workers.workers import LocalWorkers
from hearsay.cli.arguments.options import with_system_argument
from hearsay.cli.manual import manual_root
from hearsay.cli.running.campaign_console import CampaignConsole
from hearsay.cli.running.campaign_end import CampaignEnd, Exports
from hearsay.cli.running.campaign_progress import CampaignProgress
from hearsay.cli.signals import interrupted_once_until_exit, on_stop_signal
from hearsay.options.parsing import system_in
from hearsay.options.system_table import BUILT_IN
from hearsay.planning.system_file import load_system
from hearsay.system_under_test.interface.system import overrides

if TYPE_CHECKING:
    from hearsay.campaign.workers.dask_workers import DaskWorkers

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

    @property
    def exports(self) -> Exports:
        return Exports(junit=self.junit, markdown=self.markdown)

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

    A signal or an error ends it with a summary of what was done; ``--resume`` goes on from there.
    """
    options = options.with_argument_resolved()
    options.validate()
    console = CampaignConsole()
    with interrupted_once_until_exit():
        try:
            spec, resume_key = _read_spec(options)
            earlier_file = failures_file(store, spec.name)
            end = execute_campaign(
                options, spec, resume_key, store, console, earlier_failures_file=earlier_file
            )
        except (Exception, KeyboardInterrupt) as error:
            with suppress(HearsayError):  # The first error is the one to report.
                options.exports.write_error(str(error) or "It was interrupted before it began.")
            raise
        return end.report(console, store, verbose=options.verbose)


def _read_spec(options: CampaignOptions) -> tuple[Spec, str]:
    """Return what the campaign is to do, and the text that a resumed one must have, too."""
    if options.file is None:
        spec, resume_key = default_spec(options.raw_options, options.seconds or DEFAULT_BUDGET_S)
    else:
        spec, resume_key = read_spec(options.file, options.raw_options)
    budget = replace(spec.budget, seconds=options.seconds or spec.budget.seconds)
    spec = replace(spec, budget=budget, known=str(options.known or spec.known))
    if options.fail_fast is not None:
        spec = replace(spec, fail_fast=options.fail_fast)
    return spec, resume_key


def execute_campaign(
    options: CampaignOptions,
    spec: Spec,
    resume_key: str,
    store: Path,
    console: CampaignConsole,
    *,
    earlier_failures_file: Path | None = None,
) -> CampaignEnd:
    """Make the runs of ``spec`` and write the summaries.

    The failures in ``earlier_failures_file`` are tried first, and the new ones are added to it.
    Once the campaign has begun, errors and signals only become part of the result.  So this takes
    over the signals, and must be called in ``interrupted_once_until_exit``.

    Raises:
        BadInput: An option, the user's code, or a file of known or earlier failures is wrong.
        EnvironmentFailure: The store cannot be written.
    """
    has_built_in = BUILT_IN in map(system_in, raw_run_options(spec))
    if not has_built_in and options.base not in (None, NO_BASE):
        raise BadOption("--base", "only the lines of the built-in cluster can be measured")
    earlier = read_failures(earlier_failures_file) if earlier_failures_file else ()
    changes = changed_lines(options.base) if has_built_in else None

    deadline = EndDeadline(monotonic_seconds)
    if options.resume:  # It may have results already, which a signal must not hide.
        on_stop_signal(deadline.on_signal)
    directory, record = open_campaign(
        store,
        options.file,
        spec,
        resume_key,
        resume=options.resume,
        seed=options.raw_options.get("seed"),
        changes=changes,
        earlier=earlier,
        on_note=console.print,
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
    with directory, Reserve(directory.path) as reserve, ExitStack() as stack:
        workers: LocalWorkers | DaskWorkers | _NoWorkers
        try:
            workers = _make_workers(options, record, settings, progress.on_tick)
            stack.enter_context(workers)
        except Exception as error:  # noqa: BLE001  A resumed campaign has results to report.
            workers = _NoWorkers(error)
        coordinator = Coordinator(directory, record, workers, progress, deadline)
        # Planning the runs of a long budget takes a while.  Until now, a signal ends a new campaign
        # at once, because it has nothing to lose.
        on_stop_signal(deadline.on_signal)
        progress.attach(coordinator, first_seed(record.spec, record.first_fresh))

        end = CampaignEnd(directory, record, coordinator)
        with progress.line:
            end.run()
            end.attempt(coordinator.wind_down)
        end.attempt(workers.kill)
        end.attempt(coordinator.close)
        end.write(reserve, options.exports, earlier_failures_file)
        end.attempt(stack.close)  # Only now, because Dask may take seconds for that.
    return end


@dataclass(frozen=True, slots=True)
class _NoWorkers:
    """Stands for workers that could not be started; their ``error`` ends the campaign."""

    error: Exception
    count: int = 1

    def imap_unordered(self, _: Iterable[Job], /) -> Iterator[tuple[Job, Record]]:
        raise self.error

    def kill(self) -> None:
        pass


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
