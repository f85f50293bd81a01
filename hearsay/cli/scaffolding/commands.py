"""The command ``init``."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Literal

import typer

from hearsay.base.errors import BadOption
from hearsay.cli.arguments.help import YOUR_SYSTEM

app = typer.Typer(rich_markup_mode=None)


@app.command(rich_help_panel=YOUR_SYSTEM)
def init(
    file: Annotated[
        str | None,
        typer.Argument(
            metavar="FILE",
            help="File of your system.  [default: system.py; with --ci, the one that is here]",
        ),
    ] = None,
    starter: Annotated[
        Literal["http", "grpc", "sql", "redis"] | None,
        typer.Option(
            help="Kind of your system: an HTTP/JSON service, a gRPC cluster, an SQL database, or a"
            " server that speaks the protocol of Redis. [default: http]"
        ),
    ] = None,
    ci: Annotated[
        bool,
        typer.Option("--ci", help="Also write a campaign, a nox session and a GitHub workflow."),
    ] = False,
    deterministic: Annotated[
        bool,
        typer.Option("--deterministic", help="With --ci: make runs that can be replayed exactly."),
    ] = False,
) -> None:
    """Write a starter file for your system, or a nightly CI job.

    A starter runs as it is, and marks the lines that you change to test your own system.

    With --ci, FILE may exist already, and may be FILE.py:NAME or the name of a bundled system. No
    file is overwritten. See 'hearsay docs ci'.
    """
    from hearsay.cli.scaffolding.nightly_job import write_nightly
    from hearsay.cli.scaffolding.starters import DEFAULT_STARTER, SYSTEM_FILE, write_starter

    if ci:
        raise typer.Exit(write_nightly(file, starter=starter, deterministic=deterministic))
    if deterministic:
        raise BadOption("--deterministic", "it is for the nightly job; add --ci")
    raise typer.Exit(write_starter(starter or DEFAULT_STARTER, Path(file or SYSTEM_FILE)))
