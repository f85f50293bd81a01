"""Commands that make runs of any system."""

from __future__ import annotations

import sys
from pathlib import Path
from pkgutil import resolve_name
from typing import Annotated, Any, Literal

import typer

from hearsay.base.errors import BadOption
from hearsay.cli.help import (
    CAMPAIGN,
    WORKERS,
    YOUR_SYSTEM,
)
from hearsay.cli.options import (
    DEFAULT_STORE,
    EPILOG,
    RunArgument,
    StoreOption,
    SystemOption,
    duration_option,
    takes_run_options,
)
from hearsay.runs.options import ONLY_BUILT_IN, RUN
from hearsay.runs.system_table import BUILT_IN, SYSTEMS

app = typer.Typer(rich_markup_mode=None)


@app.command(epilog=EPILOG, rich_help_panel=YOUR_SYSTEM)
@takes_run_options(live=True)
def run(
    options: dict[str, Any],
    *,
    repeat: Annotated[
        int,
        typer.Option(
            help="Number of runs to make, each with another seed.", metavar="N", rich_help_panel=RUN
        ),
    ] = 1,
    stop_on_violation: Annotated[
        bool,
        typer.Option(
            "--stop-on-violation",
            help="Stop the run at the first certain violation.",
            rich_help_panel=RUN,
        ),
    ] = False,
    quiet: Annotated[
        bool, typer.Option("--quiet", help="Print only the result, not what happens meanwhile.")
    ] = False,
    json: Annotated[
        bool,
        typer.Option(
            "--json", help="Print the result as JSON, and everything else to standard error."
        ),
    ] = False,
    open_report: Annotated[
        bool, typer.Option("--open", help="Open the report in a browser when the last run is over.")
    ] = False,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Run a live cluster with faults, and check what clients saw.

    The operations of the clients are recorded and checked, and an HTML report shows the result.
    """
    from hearsay.cli.running.run import make_runs

    code = make_runs(
        options,
        store,
        repeat=repeat,
        stop_on_violation=stop_on_violation,
        quiet=quiet,
        as_json=json,
        open_report=open_report,
    )
    raise typer.Exit(code)


@app.command(epilog=EPILOG, rich_help_panel=YOUR_SYSTEM)
def shrink(
    run: RunArgument = "latest-failed",
    anomaly: Annotated[
        str | None,
        typer.Option(
            help="Signature that the shrunk run must keep, as 'hearsay explain' prints it; default:"
            " the first in the run."
        ),
    ] = None,
    budget: Annotated[
        float | None,
        duration_option(
            help="Stop after about this time. [default: 25m; in the simulator, 2m of CPU time]"
        ),
    ] = None,
    runs: Annotated[int, typer.Option(help="Stop after this many runs.", metavar="N")] = 10_000,
    jobs: Annotated[
        int,
        typer.Option(
            help="Number of live runs at a time; 0: two for each core, at most 8.", metavar="N"
        ),
    ] = 0,
    system: SystemOption = None,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Find a smaller run that still fails, and write a test for it.

    The system is run again with fewer faults, less time, fewer clients and fewer nodes. The result
    is stored as a new run, with a schedule.toml and a pytest test. Ctrl-C keeps the best so far.
    The built-in cluster is shrunk in its simulator, if it fails there, too.
    """
    from hearsay.cli.running.shrink import ShrinkOptions, shrink_run

    options = ShrinkOptions(run=run, anomaly=anomaly, seconds=budget, runs=runs, jobs=jobs)
    raise typer.Exit(shrink_run(options, store, system))


@app.command(epilog=EPILOG, rich_help_panel=YOUR_SYSTEM)
@takes_run_options(live=True, randomized=True)
def campaign(
    options: dict[str, Any],
    *,
    file: Annotated[
        Path | None,
        typer.Argument(
            help="Campaign file (see 'hearsay docs campaigns'), or a system as for --system."
        ),
    ] = None,
    jobs: Annotated[
        int,
        typer.Option(
            help="Number of runs at a time; 0: one for each core, or more while cores are idle.",
            metavar="N",
            rich_help_panel=WORKERS,
        ),
    ] = 0,
    scheduler: Annotated[
        str | None,
        typer.Option(
            help="Hand the runs to the Dask scheduler at tcp://HOST:PORT.",
            metavar="ADDRESS",
            rich_help_panel=WORKERS,
        ),
    ] = None,
    dask: Annotated[
        bool,
        typer.Option(
            "--dask",
            help="Start a Dask cluster on this machine for the runs.",
            rich_help_panel=WORKERS,
        ),
    ] = False,
    budget: Annotated[
        float | None,
        duration_option(
            help="Time limit for the campaign. [default: the file's, or 5m]",
            rich_help_panel=CAMPAIGN,
        ),
    ] = None,
    fail_fast: Annotated[
        bool | None,
        typer.Option(
            "--fail-fast/--no-fail-fast",
            help="Stop at the first violation, and shrink it. [default: the file's, or no]",
            show_default=False,
            rich_help_panel=CAMPAIGN,
        ),
    ] = None,
    known: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE",
            help="Report the failures that this file lists, but do not fail for them.",
            rich_help_panel=CAMPAIGN,
        ),
    ] = None,
    keep: Annotated[
        Literal["failures", "all"] | None,
        typer.Option(
            help="Runs that stay in the store. [default: the file's, or failures]",
            rich_help_panel=CAMPAIGN,
        ),
    ] = None,
    resume: Annotated[
        bool,
        typer.Option(
            "--resume",
            help="Go on with an interrupted campaign; your system must not have changed.",
            rich_help_panel=CAMPAIGN,
        ),
    ] = False,
    junit: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE", help="Also write the JUnit XML to this file.", rich_help_panel=CAMPAIGN
        ),
    ] = None,
    markdown: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE",
            help="Append the summary as Markdown to this file, such as $GITHUB_STEP_SUMMARY.",
            rich_help_panel=CAMPAIGN,
        ),
    ] = None,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Search for bugs in many runs, random or described in a file.

    By default it tests the built-in cluster for two minutes, live and simulated, with all faults.
    With a system, each run has another mix of workload, faults, time-outs, rate, size and
    settings. An option that you give holds in all runs, also with a file. Failures are grouped and
    shrunk, and one HTML report shows them all. Interrupted? Repeat the command with --resume.
    """
    from hearsay.cli.running.campaign import CampaignOptions, run_campaign

    campaign_options = CampaignOptions(
        file=file,
        typed=options,
        jobs=jobs,
        scheduler=scheduler,
        dask=dask,
        seconds=budget,
        fail_fast=fail_fast,
        known=known,
        keep=keep,
        resume=resume,
        junit=junit,
        markdown=markdown,
    )
    raise typer.Exit(run_campaign(campaign_options, store))


@app.command(rich_help_panel=YOUR_SYSTEM)
def kernel(
    source: Annotated[
        Path | None,
        typer.Option(
            help="Build from this release of Linux, such as linux-7.2.tar.xz. "
            "[default: Debian's package]",
            metavar="ARCHIVE",
        ),
    ] = None,
) -> None:
    """Build the kernel for --deterministic, unless it is there.

    It takes a few minutes and no root, and goes into your cache. See 'hearsay docs deterministic'.
    """
    from hearsay.cli.running.deterministic import make_kernel

    raise typer.Exit(make_kernel(source))


@app.command(epilog=EPILOG, rich_help_panel=YOUR_SYSTEM)
def replay(
    run: RunArgument = "latest",
    simulated: Annotated[
        bool,
        typer.Option(
            "--simulated",
            help="Repeat a live run in simulation, as closely as possible.",
            rich_help_panel=ONLY_BUILT_IN,
        ),
    ] = False,
    until: Annotated[
        str | None,
        typer.Option(
            help="Stop at this virtual time, or at the first violation.",
            metavar="DURATION|failure",
        ),
    ] = None,
    command: Annotated[
        str | None,
        typer.Option(
            "--exec",
            help="Run this shell command in the machine at --until. $N0 is the address of n0, "
            "$N0_DIRECTORY its directory, and $ADDRESSES lists all addresses.",
            metavar="COMMAND",
        ),
    ] = None,
    then: Annotated[
        str | None,
        typer.Option(
            metavar="SEEDS",
            help="Range of seeds, A..B, or one seed; the run is continued from --until once "
            "with each seed. [default for a simulated run: 0..99]",
        ),
    ] = None,
    jobs: Annotated[
        int,
        typer.Option(help="Number of processes for --then; 0: one for each core.", metavar="N"),
    ] = 0,
    system: SystemOption = None,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Run a stored run again.

    A deterministic or simulated run is repeated exactly, and the two journals are compared. Any
    other run is repeated with the same calls and faults, but with new timing.

    With --until, a deterministic run stops, and leaves the nodes' files of that instant.

    With --then, a deterministic or simulated run goes on differently from there, once for each
    seed: with the same planned faults, but other calls, timing, losses and fault targets. That
    shows how close a valid run came to failing.
    """
    from hearsay.cli.running.deterministic import replay_and_compare, replay_and_inspect
    from hearsay.cli.running.futures import run_futures
    from hearsay.cli.running.run import replay_live
    from hearsay.planning.system_file import code_overrides
    from hearsay.runs.project import resolve_for_rerun
    from hearsay.runs.store import RunStore

    arguments = tuple(sys.argv[1:])
    first = RunStore(store).find(run)
    first = resolve_for_rerun(first, code_overrides(system, first))
    record = first.read_record()
    is_exact = record.options.deterministic and not simulated
    if simulated and until is not None:
        raise BadOption("--simulated", "it cannot be combined with --until")
    if command is not None and then is not None:
        raise BadOption("--exec", "it stops the run, so it cannot be combined with --then")
    if command is not None and (until is None or not is_exact):
        raise BadOption("--exec", "it needs --until, and a run made with --deterministic")
    if then is not None or (until is not None and not is_exact):
        raise typer.Exit(run_futures(first, store, until=until, then=then, jobs=jobs))
    if until is not None:
        raise typer.Exit(replay_and_inspect(first, store, until, command or ""))
    if is_exact:
        raise typer.Exit(replay_and_compare(first, store))
    if not simulated and not record.is_simulated:
        raise typer.Exit(replay_live(first, store).exit_code)
    replay_simulated = resolve_name(SYSTEMS[BUILT_IN].replay)
    raise typer.Exit(replay_simulated(first, store, arguments, simulated_flag=simulated))


@app.command(epilog=EPILOG, rich_help_panel=YOUR_SYSTEM)
def bisect(
    run: RunArgument = "latest-failed",
    anomaly: Annotated[
        str | None,
        typer.Option(
            help="Signature of the failure, as 'hearsay explain' prints it; default: the first in"
            " the run."
        ),
    ] = None,
    jobs: Annotated[
        int, typer.Option(help="Number of runs at a time; 0: one for each core.", metavar="N")
    ] = 0,
    system: SystemOption = None,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Find the interval in which a failure became nearly certain.

    A deterministic or simulated run is replayed up to various times, and continued with other seeds
    and without new faults. Its report then shows how many of these futures fail. This takes 20 runs
    or more; Ctrl-C keeps the counts so far.
    """
    from hearsay.cli.running.futures import bisect_run
    from hearsay.planning.system_file import code_overrides
    from hearsay.runs.project import resolve_for_rerun
    from hearsay.runs.store import RunStore

    failed = RunStore(store).find(run)
    failed = resolve_for_rerun(failed, code_overrides(system, failed))
    raise typer.Exit(bisect_run(failed, store, anomaly=anomaly, jobs=jobs))
