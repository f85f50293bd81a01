"""Commands that make runs of any system."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any, Literal

import typer

from hearsay.cli.help import (
    CAMPAIGN,
    WORKERS,
    YOUR_SYSTEM,
)
from hearsay.cli.options import (
    EPILOG,
    STORE,
    RunArgument,
    StoreOption,
    SystemOption,
    duration_option,
    takes_run_options,
)
from hearsay.runs.options import RUN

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
    store: StoreOption = STORE,
) -> None:
    """Run a live cluster with faults, and check what clients saw.

    The operations of the clients are recorded and judged, and an HTML report shows the result.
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
    store: StoreOption = STORE,
) -> None:
    """Find a smaller run that still fails, and write a test for it.

    The system is run again with fewer faults, less time, fewer clients and fewer nodes. The result
    is stored as a new run, with a schedule.toml and a pytest test. Ctrl-C keeps the best so far.
    The built-in cluster is shrunk in its simulator, if it fails there, too.
    """
    from hearsay.cli.running.shrink import ShrinkOptions, shrink_run

    chosen = ShrinkOptions(run=run, anomaly=anomaly, seconds=budget, runs=runs, jobs=jobs)
    raise typer.Exit(shrink_run(chosen, store, system))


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
    store: StoreOption = STORE,
) -> None:
    """Search for bugs in many runs, random or described in a file.

    Without a campaign file, each run has another mix of workload, faults, time-outs, rate, size and
    settings. An option that you give holds in all runs, also with a file. Failures are grouped and
    shrunk, and one HTML report shows them all. Interrupted? Repeat the command with --resume.
    """
    from hearsay.cli.running.campaign import CampaignOptions, run_campaign

    chosen = CampaignOptions(
        file=file,
        typed=options,
        jobs=jobs,
        scheduler=scheduler,
        dask=dask,
        seconds=budget,
        known=known,
        keep=keep,
        resume=resume,
        junit=junit,
        markdown=markdown,
    )
    raise typer.Exit(run_campaign(chosen, store))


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
