"""The options of ``nox -s zoo``."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from hearsay.cli.arguments.command_classes import install_command_classes
from hearsay.cli.arguments.help import OUTPUT
from hearsay.cli.arguments.options import EPILOG, JobsOption, StoreOption, duration_option
from hearsay.cli.main import main
from hearsay.options.options import DEFAULT_STORE
from tests.zoo.catalogue import zoo_installed
from tests.zoo.command import STRATEGIES, ZooOptions, run_zoo

app = typer.Typer(rich_markup_mode=None, add_completion=False)


@app.command(epilog=EPILOG)
def zoo(
    bugs: Annotated[
        list[str] | None,
        typer.Argument(
            help="Bugs to hunt (tests/zoo/mutants/ has them); default: all.",
            metavar="BUG",
        ),
    ] = None,
    *,
    hunts: Annotated[
        int, typer.Option(help="Number of hunts for each bug.", metavar="N", min=1)
    ] = 3,
    runs: Annotated[
        int, typer.Option(help="Give up a hunt after this many simulated runs.", metavar="N", min=1)
    ] = 300,
    budget: Annotated[
        float, duration_option(help="Give up a hunt after about this much CPU time.")
    ] = 60.0,
    jobs: JobsOption = 0,
    explore: Annotated[
        str,
        typer.Option(
            help="Strategies that choose the runs; each gets the budget until one catches the bug.",
            metavar="A,B",
        ),
    ] = STRATEGIES,
    json: Annotated[
        Path | None,
        typer.Option(
            help="Write the table to this file, too, as JSON.",
            metavar="FILE",
            rich_help_panel=OUTPUT,
        ),
    ] = None,
    renew: Annotated[
        bool,
        typer.Option(
            "--renew",
            help="Measure nothing, but renew the stale shrunk runs and all golden files.",
            rich_help_panel=OUTPUT,
        ),
    ] = False,
    shrink_budget: Annotated[
        float,
        duration_option(
            help="Stop replaying or shrinking a run after this much CPU time.",
            rich_help_panel=OUTPUT,
        ),
    ] = 40.0,
    live: Annotated[
        bool,
        typer.Option("--live", help="Hunt in live clusters; --hunts then limits the runs per bug."),
    ] = False,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Measure how fast each known bug is found.

    Each bug of the zoo is switched on in turn, and clusters with it are run until a checker
    reports it. Correct nodes are run as a control.
    """
    chosen = ZooOptions(
        bugs=tuple(bugs or ()),
        hunts=hunts,
        runs=runs,
        seconds=budget,
        jobs=jobs,
        explore=explore,
        json=json,
        renew=renew,
        shrink_seconds=shrink_budget,
        live=live,
    )
    with zoo_installed():
        raise typer.Exit(run_zoo(chosen, store))


install_command_classes(app)

if __name__ == "__main__":
    main(app)
