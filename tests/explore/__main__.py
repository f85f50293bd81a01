"""The options of ``python -m tests.explore``."""

from __future__ import annotations

from typing import Annotated

import typer

from hearsay.cli.arguments.command_classes import install_command_classes
from hearsay.cli.arguments.options import EPILOG, duration_option
from hearsay.cli.main import main
from hearsay.options.system_table import BUILT_IN, check_nodes
from tests.explore.command import ExploreOptions, run_explore

app = typer.Typer(rich_markup_mode=None, add_completion=False)


@app.command(epilog=EPILOG)
def explore(
    *,
    nodes: Annotated[
        int | None,
        typer.Option(
            help="Number of nodes; default: 3, or as many as the bug needs.", metavar="N", min=1
        ),
    ] = None,
    entries: Annotated[
        int,
        typer.Option(
            help="Number of distinct client writes that the logs may hold.", metavar="N", min=0
        ),
    ] = 2,
    terms: Annotated[
        int, typer.Option(help="Last term for which a node may campaign.", metavar="N", min=1)
    ] = 3,
    crashes: Annotated[
        int,
        typer.Option(
            help="Check at every step that a crash would lose no written data: 1 (on) or 0 (off).",
            metavar="0|1",
            min=0,
        ),
    ] = 1,
    bug: Annotated[
        str | None,
        typer.Option(
            help="Give all nodes this bug ('hearsay run --bug list' names them).",
        ),
    ] = None,
    budget: Annotated[float, duration_option(help="Stop after this time.")] = 600.0,
    states: Annotated[
        int, typer.Option(help="Stop after this many states.", metavar="N", min=1)
    ] = 5_000_000,
    replay: Annotated[
        str | None,
        typer.Option(
            metavar="STEPS", help="Do not search, but replay these steps, as printed by a search."
        ),
    ] = None,
) -> None:
    """Try all schedules of a small cluster.

    Messages arrive or are lost, nodes time out, crash and restart, clients write and read, in every
    order. Every state is checked, and a violation is shown with the fewest steps that lead to it.
    """
    check_nodes(BUILT_IN, nodes or 1)
    chosen = ExploreOptions(
        nodes=nodes,
        entries=entries,
        terms=terms,
        crashes=crashes,
        bug=bug,
        time=budget,
        states=states,
        replay=replay,
    )
    raise typer.Exit(run_explore(chosen))


install_command_classes(app)

if __name__ == "__main__":
    main(app)
