"""Commands that simulate the built-in cluster, or keep it running."""

from __future__ import annotations

from typing import Annotated, Any

import typer

from hearsay.cli.completion import completer_for
from hearsay.cli.help import (
    BUILT_IN_CLUSTER,
)
from hearsay.cli.options import (
    EPILOG,
    KEEP_HELP,
    JobsOption,
    StoreOption,
    VerboseOption,
    takes_run_options,
)
from hearsay.lab.cli.cluster import commands as clusters
from hearsay.runs.options import DEFAULT_STORE, RUN

ExploreOption = Annotated[
    str,
    typer.Option(
        help="How to choose the runs: random; alone, pairs or long, which try the faults"
        " systematically; or aged, branches or resizes, for long logs, diverged logs and changing"
        " voters.",
        autocompletion=completer_for("lab.exploration.explorers:EXPLORERS"),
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
    from hearsay.cli.planted_bugs import list_bugs
    from hearsay.cli.running.campaign import CampaignOptions
    from hearsay.cli.terminal import Terminal
    from hearsay.lab.cli.simulate import run_seeds

    if options.get("bug") == "list":
        raise typer.Exit(list_bugs(Terminal()))
    campaign_options = CampaignOptions(
        typed=options, jobs=jobs, resume=resume, keep=keep, verbose=verbose
    )
    code = run_seeds(campaign_options, store, seeds=seeds, explore=explore, failures=failures)
    raise typer.Exit(code)
