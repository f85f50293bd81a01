"""Commands that make runs of any system."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from hearsay.base.errors import BadOption
from hearsay.cli.arguments.completion import complete_explorer
from hearsay.cli.arguments.help import (
    BUILT_IN_CLUSTER,
    CAMPAIGN,
    WORKERS,
    YOUR_SYSTEM,
)
from hearsay.cli.arguments.options import (
    EPILOG,
    KEEP_HELP,
    JobsOption,
    RunArgument,
    StoreOption,
    SystemOption,
    VerboseOption,
    duration_option,
    takes_run_options,
    with_system_argument,
)
from hearsay.options.options import DEFAULT_STORE, ONLY_BUILT_IN, RUN

if TYPE_CHECKING:
    from hearsay.store.store import RunDirectory

app = typer.Typer(rich_markup_mode=None)


@app.command(epilog=EPILOG, rich_help_panel=YOUR_SYSTEM)
@takes_run_options(live=True)
def run(
    options: dict[str, Any],
    *,
    file: Annotated[
        str | None,
        typer.Argument(
            metavar="SYSTEM",
            help="File of your system, or the name of a bundled one; the same as --system.",
        ),
    ] = None,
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
    verbose: VerboseOption = False,
    quiet: Annotated[
        bool, typer.Option("--quiet", help="Print only the result, without any progress.")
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
    """Run a system under faults, and check the answers that clients get.

    Hearsay starts the nodes, lets clients call them while it injects faults, and records every call
    and answer. Then it checks that record, and writes an HTML report.
    """
    from hearsay.cli.running.run import make_runs

    code = make_runs(
        with_system_argument(options, file),
        store,
        repeat=repeat,
        stop_on_violation=stop_on_violation,
        verbose=verbose,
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
            help="If the run has several violations, the one to keep. Give its signature, as"
            " 'hearsay check --verbose' prints it. [default: that of the headline]"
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
            help="Number of live runs at a time; 0 means two for each core, but at most 8.",
            metavar="N",
        ),
    ] = 0,
    system: SystemOption = None,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Find a smaller run that still fails, and write a test for it.

    Hearsay repeats the run with fewer faults, clients and nodes, and for a shorter time. It stores
    the smallest run that fails in the same way, with a schedule.toml and a pytest test. If you
    press Ctrl-C, it keeps the smallest run so far. The built-in cluster is shrunk in its simulator,
    which is much faster, provided that the failure also happens there.
    """
    from hearsay.cli.running.shrink import shrink_run
    from hearsay.worlds.world import ShrinkOptions

    options = ShrinkOptions(anomaly=anomaly, seconds=budget, runs=runs, attempts=runs, jobs=jobs)
    raise typer.Exit(shrink_run(_find_for_rerun(run, store, system), store, options))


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
            help="Number of runs at a time; 0 means one for each core, plus extra runs if those"
            " mostly wait.",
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
            help="Time limit for the whole campaign. [default: as in the campaign file, or 5m]",
            rich_help_panel=CAMPAIGN,
        ),
    ] = None,
    fail_fast: Annotated[
        bool | None,
        typer.Option(
            "--fail-fast/--no-fail-fast",
            help="Stop at the first violation, and shrink it. [default: as in the campaign file,"
            " or off]",
            show_default=False,
            rich_help_panel=CAMPAIGN,
        ),
    ] = None,
    known: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE",
            help="File of known failures. They are reported, but do not fail the campaign.",
            rich_help_panel=CAMPAIGN,
        ),
    ] = None,
    keep: Annotated[bool, typer.Option("--keep", help=KEEP_HELP, rich_help_panel=CAMPAIGN)] = False,
    base: Annotated[
        str | None,
        typer.Option(
            metavar="COMMIT",
            envvar="HEARSAY_BASE",
            show_envvar=False,
            help="List the built-in cluster's lines that changed since this commit and did not"
            " run; 'none' turns that off. [default: the main branch]",
            rich_help_panel=CAMPAIGN,
        ),
    ] = None,
    resume: Annotated[
        bool,
        typer.Option(
            "--resume",
            help="Resume an interrupted campaign. Your system must not have changed in the"
            " meantime.",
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
    verbose: VerboseOption = False,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Search for bugs by making many different runs.

    If you name a system, each run gets another mix of workload, faults, time-outs, rate, cluster
    size and settings. You can also describe the runs in a campaign file. Without either, the
    built-in cluster is tested for two minutes.

    Any option of 'hearsay run' that you give applies to all runs. Similar failures are grouped and
    shrunk, and an HTML page summarizes everything.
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
        base=base,
        resume=resume,
        junit=junit,
        markdown=markdown,
        verbose=verbose,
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
    """Build the Linux kernel that --deterministic needs.

    This takes a few minutes the first time, and needs no root. The kernel is kept in
    ~/.cache/hearsay. See 'hearsay docs deterministic'.
    """
    from hearsay.cli.output.printing import print_text
    from hearsay.cli.output.progress_bar import stage_bar
    from hearsay.worlds.live.deterministic.kernel import build_kernel, version_of

    with stage_bar() as show:
        built = build_kernel(source, show)
    print_text(f"Linux {version_of(built)} is ready for --deterministic: {built}")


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
    pdb: Annotated[
        bool,
        typer.Option(
            "--pdb",
            help="Stop a simulated run in Python's debugger, before the step that broke a rule.",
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
            help="Run this shell command beside the nodes of a deterministic run, at the time of"
            " --until. $N0 is the address of n0, $N0_DIRECTORY its directory, and $ADDRESSES lists"
            " all addresses.",
            metavar="COMMAND",
        ),
    ] = None,
    then: Annotated[
        str | None,
        typer.Option(
            metavar="SEEDS",
            help="Continue the run from --until once for each of these seeds: a range A..B, or"
            " one seed. [default for a simulated run: 0..99]",
        ),
    ] = None,
    jobs: Annotated[
        int,
        typer.Option(
            help="Number of processes for --then; 0 means one for each core.", metavar="N"
        ),
    ] = 0,
    system: SystemOption = None,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Repeat a stored run.

    A deterministic or simulated run is repeated exactly, and the two journals are compared. Any
    other run is repeated with the same calls and faults, but with new timing.

    --until stops a deterministic run at the given time, and keeps the nodes' files as they are at
    that instant.

    --then continues a deterministic or simulated run from there, once for each seed. Each
    continuation has the same planned faults, but different calls, timing and fault targets. That
    shows how close a valid run came to failing.
    """
    from hearsay.cli.running.continuations import run_continuations
    from hearsay.cli.running.replay import debug_run, replay_and_inspect, replay_run

    first = _find_for_rerun(run, store, system)
    is_deterministic = first.read_record().options.deterministic and not simulated
    # Only a deterministic run can be stopped.  For a simulated one, --until implies --then.
    has_continuations = then is not None or (until is not None and not is_deterministic)

    if jobs and not has_continuations:
        raise BadOption(
            "--jobs", "a replay is a single run; leave it out, or add --until and --then"
        )
    if pdb:
        if simulated or (until, command, then) != (None, None, None):
            raise BadOption(
                "--pdb", "it cannot be combined with --simulated, --until, --exec or --then"
            )
        raise typer.Exit(debug_run(first))
    if simulated and until is not None:
        raise BadOption("--simulated", "it cannot be combined with --until")
    if command is not None and then is not None:
        raise BadOption("--exec", "it stops the run, so it cannot be combined with --then")
    if command is not None and (until is None or not is_deterministic):
        raise BadOption("--exec", "it needs --until, and a run made with --deterministic")

    if has_continuations:
        raise typer.Exit(run_continuations(first, store, until=until, then=then, jobs=jobs))
    if until is not None:
        raise typer.Exit(replay_and_inspect(first, store, until, command or ""))
    raise typer.Exit(replay_run(first, store, in_simulator=simulated))


@app.command(epilog=EPILOG, rich_help_panel=YOUR_SYSTEM)
def bisect(
    run: RunArgument = "latest-failed",
    anomaly: Annotated[
        str | None,
        typer.Option(
            help="The failure to look for, named by the signature that 'hearsay check --verbose'"
            " prints. [default: that of the headline]"
        ),
    ] = None,
    jobs: Annotated[
        int, typer.Option(help="Number of runs at a time; 0 means one for each core.", metavar="N")
    ] = 0,
    system: SystemOption = None,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Find the moment in a failed run at which the damage was done.

    Hearsay replays a deterministic or simulated run up to various times, and continues it from each
    with other seeds and without new faults. The run's report then shows how many of these
    continuations fail. This takes 20 runs or more. If you press Ctrl-C, the counts so far are kept.
    """
    from hearsay.cli.running.continuations import bisect_run

    failed = _find_for_rerun(run, store, system)
    raise typer.Exit(bisect_run(failed, store, anomaly=anomaly, jobs=jobs))


@app.command(epilog=EPILOG, rich_help_panel=BUILT_IN_CLUSTER)
@takes_run_options(live=False)
def simulate(
    options: dict[str, Any],
    *,
    seeds: Annotated[
        str,
        typer.Option(
            help="Range of seeds, A..B, or one seed. Options that you omit vary with the seed.",
            metavar="A..B",
            rich_help_panel=RUN,
        ),
    ] = "0..99",
    jobs: JobsOption = 0,
    explore: Annotated[
        str,
        typer.Option(
            help="How to choose the runs: random; alone, pairs, long or workloads, which try the"
            " faults or workloads in turn; or aged, branches, resizes or degraded, for long logs,"
            " diverged logs, changing voters and sick nodes.",
            autocompletion=complete_explorer,
            metavar="STRATEGY",
        ),
    ] = "random",
    failures: Annotated[
        int,
        typer.Option(
            help="Stop after this many seeds have failed.", metavar="N", rich_help_panel=RUN
        ),
    ] = 10,
    keep: Annotated[bool, typer.Option("--keep", help=KEEP_HELP, rich_help_panel=RUN)] = False,
    resume: Annotated[
        bool, typer.Option("--resume", help="Resume after an interruption.", rich_help_panel=RUN)
    ] = False,
    verbose: VerboseOption = False,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Test the built-in cluster in virtual time, with many seeds.

    Each seed is one run in virtual time, with the same code for nodes, clients and faults as a live
    run. The same seed gives the same run again. As in a campaign, an HTML page summarizes the
    results.
    """
    from hearsay.cli.output.planted_bugs import list_bugs
    from hearsay.cli.output.terminal import Terminal
    from hearsay.cli.running.campaign import CampaignOptions
    from hearsay.cli.running.simulate import run_seeds

    if options.get("bug") == "list":
        raise typer.Exit(list_bugs(Terminal()))
    campaign_options = CampaignOptions(
        typed=options, jobs=jobs, resume=resume, keep=keep, verbose=verbose
    )
    code = run_seeds(campaign_options, store, seeds=seeds, explore=explore, failures=failures)
    raise typer.Exit(code)


def _find_for_rerun(run: str, store: Path, system: str | None) -> RunDirectory:
    """Return a stored run whose code may be run again; ``system`` replaces the one it tested."""
    from hearsay.planning.system_file import code_overrides
    from hearsay.store.project import resolve_for_rerun
    from hearsay.store.store import RunStore

    found = RunStore(store).find(run)
    return resolve_for_rerun(found, code_overrides(system, found))
