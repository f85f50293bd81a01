"""Commands that simulate the built-in cluster, or keep it running."""

from __future__ import annotations

import sys
from typing import Annotated, Any

import typer

from hearsay.base.errors import BadOption
from hearsay.cli.completion import one_of
from hearsay.cli.help import (
    BUILT_IN_CLUSTER,
    YOUR_SYSTEM,
)
from hearsay.cli.options import (
    EPILOG,
    STORE,
    JobsOption,
    RunArgument,
    StoreOption,
    SystemOption,
    takes_run_options,
)
from hearsay.lab.cli.cluster import commands as clusters
from hearsay.runs.options import ONLY_BUILT_IN, RUN

ExploreOption = Annotated[
    str,
    typer.Option(
        help="Strategy that chooses the runs: random; pct (random priorities of messages).",
        autocompletion=one_of("lab.exploration.explorers:EXPLORERS"),
        metavar="STRATEGY",
    ),
]

app = typer.Typer(rich_markup_mode=None)
app.add_typer(clusters.app, name="cluster", rich_help_panel=BUILT_IN_CLUSTER)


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
    explore: ExploreOption = "random",
    failures: Annotated[
        int,
        typer.Option(
            help="Stop after this many seeds have failed.", metavar="N", rich_help_panel=RUN
        ),
    ] = 10,
    keep: Annotated[
        bool,
        typer.Option(
            "--keep",
            help="Store the run of every seed, not only of failing ones.",
            rich_help_panel=RUN,
        ),
    ] = False,
    resume: Annotated[
        bool, typer.Option("--resume", help="Go on after an interruption.", rich_help_panel=RUN)
    ] = False,
    store: StoreOption = STORE,
) -> None:
    """Run many simulated clusters, and check what clients saw.

    Each seed is one run in virtual time, with the same code for nodes, clients and faults as a live
    run. The same seed gives the same run again. The runs form a campaign, with a page that groups
    their failures.
    """
    from hearsay.cli.conclusion import list_bugs
    from hearsay.cli.running.campaign import CampaignOptions
    from hearsay.cli.terminal import Terminal
    from hearsay.lab.cli.simulate import run_seeds

    if options.get("bug") == "list":
        raise typer.Exit(list_bugs(Terminal()))
    chosen = CampaignOptions(typed=options, jobs=jobs, resume=resume)
    code = run_seeds(chosen, store, seeds=seeds, explore=explore, failures=failures, keep=keep)
    raise typer.Exit(code)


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
            "with each seed. [default: 0..99]",
            rich_help_panel=ONLY_BUILT_IN,
        ),
    ] = None,
    jobs: Annotated[
        int,
        typer.Option(
            help="Number of processes for --then; 0: one for each core.",
            metavar="N",
            rich_help_panel=ONLY_BUILT_IN,
        ),
    ] = 0,
    system: SystemOption = None,
    store: StoreOption = STORE,
) -> None:
    """Run a stored run again.

    A deterministic or simulated run is repeated exactly, and the two journals are compared. Any
    other run is repeated with the same calls and faults, but with new timing.

    With --until, a deterministic run stops, and leaves the nodes' files of that instant.

    A simulated run goes on differently from there, once for each seed: with the same planned
    faults, but other calls, delays, losses, elections and fault targets. That shows how close a
    valid run came to failing.
    """
    from hearsay.cli.running.deterministic import look_inside, replay_exactly
    from hearsay.cli.running.run import replay_live
    from hearsay.planning.system_file import code_from
    from hearsay.runs.project import in_project
    from hearsay.runs.store import RunStore

    arguments, first = tuple(sys.argv[1:]), RunStore(store).find(run)
    first = in_project(first, code_from(system, first), repeats=True)
    record = first.read_record()
    is_exact = record.options.deterministic and not simulated
    if is_exact and then is not None:
        raise BadOption("--then", "a deterministic run has one future; vary --machine seed=N")
    if command is not None and (until is None or not is_exact):
        raise BadOption("--exec", "it needs --until, and a run made with --deterministic")
    if is_exact and until is not None:
        raise typer.Exit(look_inside(first, store, until, command or ""))
    if is_exact:
        raise typer.Exit(replay_exactly(first, store))
    if until is not None or then is not None:
        from hearsay.lab.cli.replay import try_futures

        raise typer.Exit(try_futures(first, store, arguments, until=until, then=then, jobs=jobs))
    if not simulated and not record.is_simulated:
        raise typer.Exit(replay_live(first, store).exit_code)

    from hearsay.lab.cli.replay import replay_simulated

    raise typer.Exit(replay_simulated(first, store, arguments, is_asked=simulated))
