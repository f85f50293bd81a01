"""Commands that show recorded runs and histories."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from hearsay.base.errors import BadOption
from hearsay.cli.arguments.completion import (
    OPTION_COMPLETERS,
    complete_bug,
    complete_faults,
    complete_page,
    complete_system,
    complete_workload,
    completer_for,
)
from hearsay.cli.arguments.help import (
    HISTORIES,
    OPERATIONS,
    SELECTING,
    YOUR_SYSTEM,
)
from hearsay.cli.arguments.options import (
    AroundOption,
    BeginOption,
    EndOption,
    JsonOption,
    KeepLastOption,
    ModelOption,
    PruneOption,
    StoreOption,
    TargetArgument,
    UnderOption,
    WithinOption,
    WorkloadOption,
)
from hearsay.options.options import DEFAULT_STORE, ONLY_BUILT_IN

app = typer.Typer(rich_markup_mode=None)
list_app = typer.Typer(
    help="List workloads, faults or systems, or describe one.", rich_markup_mode=None
)
app.add_typer(list_app, name="list", rich_help_panel=YOUR_SYSTEM)


@app.command(rich_help_panel=HISTORIES)
def log(
    target: TargetArgument = "latest",
    around: AroundOption = None,
    within: WithinOption = None,
    begin: BeginOption = None,
    end: EndOption = None,
    who: Annotated[
        list[str] | None,
        typer.Option(
            help="Show only this node or process, such as n0 or p4.",
            metavar="NAME",
            rich_help_panel=SELECTING,
        ),
    ] = None,
    only: Annotated[
        list[str] | None,
        typer.Option(
            help="Show only this kind of line: operations, faults, run (other events of the run), "
            "trace (the nodes' traces), log (the nodes' log files) or messages.",
            autocompletion=completer_for("report.logs.log:SOURCES"),
            metavar="KIND",
            rich_help_panel=SELECTING,
        ),
    ] = None,
    first: Annotated[
        int | None,
        typer.Option(help="Show at most this many lines.", metavar="N", rich_help_panel=SELECTING),
    ] = None,
    key: Annotated[
        list[str] | None,
        typer.Option(help="Show only operations on this key.", rich_help_panel=OPERATIONS),
    ] = None,
    process: Annotated[
        list[int] | None,
        typer.Option(
            help="Show only operations of this process.", metavar="N", rich_help_panel=OPERATIONS
        ),
    ] = None,
    node: Annotated[
        list[str] | None,
        typer.Option(
            help="Show only operations that went to this node.", rich_help_panel=OPERATIONS
        ),
    ] = None,
    f: Annotated[
        list[str] | None,
        typer.Option(
            "--f",
            help="Show only operations with this function, such as read.",
            metavar="NAME",
            rich_help_panel=OPERATIONS,
        ),
    ] = None,
    outcome: Annotated[
        list[str] | None,
        typer.Option(
            help="Show only operations with this outcome: ok, failed or unknown.",
            autocompletion=completer_for("cli.inspecting.log:OUTCOMES"),
            rich_help_panel=OPERATIONS,
        ),
    ] = None,
    json: JsonOption = False,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Show what a run recorded, in order of time.

    The list merges the operations, the faults, and the traces and logs of the nodes. For a failed
    run, it shows only the failing key, from the first operation of the proof to the last, unless
    you select something else.

    If only operations are selected, they are shown as a table. If you give an option several times,
    a line may match any of the values.
    """
    from hearsay.cli.inspecting.log import LogSelection, show_log

    selection = LogSelection(
        around=around,
        within_ms=within,
        begin_s=begin,
        end_s=end,
        who=tuple(who or ()),
        sources=tuple(only or ()),
        first=first,
        keys=tuple(key or ()),
        processes=tuple(process or ()),
        nodes=tuple(node or ()),
        functions=tuple(f or ()),
        outcomes=tuple(outcome or ()),
    )
    raise typer.Exit(show_log(target, selection, store, as_json=json))


@app.command(rich_help_panel=HISTORIES)
def report(
    target: TargetArgument = "latest",
    model: ModelOption = None,
    workload: WorkloadOption = None,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Open the report of a run or a history file in a browser.

    The history is checked and the report is written anew each time. To check with more options, use
    'hearsay check --report', and open the page that it names.
    """
    from hearsay.cli.inspecting.report import open_report

    raise typer.Exit(open_report(target, store, model=model, workload=workload))


@app.command(rich_help_panel=HISTORIES)
def export(
    target: TargetArgument = "latest",
    to: Annotated[
        str,
        typer.Option(
            help="Format to write: perfetto, edn (Jepsen's), shiviz, csv, parquet or dot.",
            autocompletion=completer_for("cli.inspecting.export:FORMATS"),
            metavar="FORMAT",
        ),
    ] = "perfetto",
    out: Annotated[
        str | None,
        typer.Option(
            help="File to write, or '-' for standard output; default: named after the run.",
            metavar="FILE",
        ),
    ] = None,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Convert a run or a history file for another tool."""
    from hearsay.cli.inspecting.export import export_target

    raise typer.Exit(export_target(target, to, out, store))


@list_app.command()
def workloads(
    name: Annotated[
        str | None,
        typer.Argument(
            help="Workload to describe: its name, or FILE.py:NAME.",
            autocompletion=complete_workload,
            metavar="WORKLOAD",
        ),
    ] = None,
    system: Annotated[
        str | None,
        typer.Option(
            help="Show the workloads of this system, as for 'hearsay run'.",
            autocompletion=complete_system,
        ),
    ] = None,
    json: JsonOption = False,
) -> None:
    """List the workloads, or describe one of them.

    The description says which bugs the workload finds and misses, what a client must answer to each
    of its calls, and what its options are.
    """
    from hearsay.cli.inspecting.workloads import show_workloads

    raise typer.Exit(show_workloads(name, system, as_json=json))


@list_app.command()
def faults(
    name: Annotated[
        str | None,
        typer.Argument(help="Kind to describe.", autocompletion=complete_faults, metavar="KIND"),
    ] = None,
    system: Annotated[
        str | None,
        typer.Option(
            help="Show which faults work on this system and this machine, and what the others"
            " need.",
            autocompletion=complete_system,
        ),
    ] = None,
    settings: Annotated[
        list[str] | None,
        typer.Option(
            "--set", help="Set an option of the system, as in 'hearsay run'.", metavar="NAME=VALUE"
        ),
    ] = None,
    nodes: Annotated[
        int | None, typer.Option(help="Number of nodes, as in 'hearsay run'.", metavar="N")
    ] = None,
    network: Annotated[
        str | None,
        typer.Option(
            help="How nodes reach each other: proxies or hosts, as in 'hearsay run'.",
            autocompletion=OPTION_COMPLETERS["network"],
            metavar="KIND",
        ),
    ] = None,
    json: JsonOption = False,
) -> None:
    """List the faults that a system supports, or describe one."""
    from hearsay.cli.inspecting.faults import show_faults

    raw_options = {"system": system, "set": settings, "nodes": nodes, "network": network}
    raise typer.Exit(show_faults(name, raw_options, as_json=json))


@list_app.command()
def systems(
    name: Annotated[
        str | None,
        typer.Argument(
            help="System to describe.", autocompletion=complete_system, metavar="SYSTEM"
        ),
    ] = None,
    copy: Annotated[
        Path | None,
        typer.Option(
            help="Copy the system's file to this path, so that you can change it.", metavar="FILE"
        ),
    ] = None,
    json: JsonOption = False,
) -> None:
    """List the systems that come with Hearsay, or describe one.

    'hearsay run --system NAME' tests one.
    """
    from hearsay.cli.inspecting.systems import copy_system, show_systems

    if copy is not None:
        if json:
            raise BadOption("--json", "--copy only writes a file; leave one out")
        raise typer.Exit(copy_system(name, copy))
    raise typer.Exit(show_systems(name, as_json=json))


@app.command(rich_help_panel=YOUR_SYSTEM)
def docs(
    page: Annotated[
        str | None,
        typer.Argument(
            help="Page to show, such as tutorial; or a file that a page names.",
            autocompletion=complete_page,
        ),
    ] = None,
) -> None:
    """List the pages of the documentation, or show one.

    A pipe gets the page as Markdown.
    """
    from hearsay.cli.manual import list_pages, show_page

    raise typer.Exit(list_pages() if page is None else show_page(page))


VerdictFilter = Annotated[
    str | None,
    typer.Option(
        help="List only runs with this verdict: valid, invalid, inconclusive, 'not checked' or "
        "unreadable.",
        autocompletion=completer_for("store.index:VERDICTS"),
        rich_help_panel=SELECTING,
    ),
]
SystemFilter = Annotated[
    str | None,
    typer.Option(
        help="List only runs of this system.",
        autocompletion=complete_system,
        rich_help_panel=SELECTING,
    ),
]
WorkloadFilter = Annotated[
    str | None,
    typer.Option(
        help="List only runs of this workload.",
        autocompletion=complete_workload,
        rich_help_panel=SELECTING,
    ),
]
FaultFilter = Annotated[
    str | None,
    typer.Option(
        help="List only runs that had this kind of fault, or 'none'.",
        autocompletion=complete_faults,
        metavar="KIND",
        rich_help_panel=SELECTING,
    ),
]
BugFilter = Annotated[
    str | None,
    typer.Option(
        help="List only runs with this deliberate bug; 'any' means some bug, 'none' no bug.",
        autocompletion=complete_bug,
        rich_help_panel=ONLY_BUILT_IN,
    ),
]


@app.command(rich_help_panel=HISTORIES)
def runs(
    verdict: VerdictFilter = None,
    system: SystemFilter = None,
    workload: WorkloadFilter = None,
    fault: FaultFilter = None,
    bug: BugFilter = None,
    since: Annotated[
        str | None,
        typer.Option(
            help="List only runs that began at this time or later. Give a UTC time (2026-11-28, "
            "2026-11-28T10:15) or an age (12h, 7d).",
            metavar="TIME|AGE",
            rich_help_panel=SELECTING,
        ),
    ] = None,
    before: Annotated[
        str | None,
        typer.Option(
            help="List only runs that began before this time; same format as --since.",
            metavar="TIME|AGE",
            rich_help_panel=SELECTING,
        ),
    ] = None,
    campaign: Annotated[
        str | None,
        typer.Option(
            help="List only runs of this campaign, such as nightly/20261128T021700Z.",
            metavar="NAME",
            rich_help_panel=SELECTING,
        ),
    ] = None,
    text: Annotated[
        str | None,
        typer.Option(
            help="List only runs with this text in name, verdict, anomalies or campaign.",
            metavar="WORDS",
            rich_help_panel=SELECTING,
        ),
    ] = None,
    limit: Annotated[
        int,
        typer.Option(
            help="List only the latest N runs; 0 lists all of them.",
            metavar="N",
            rich_help_panel=SELECTING,
        ),
    ] = 0,
    reindex: Annotated[
        bool, typer.Option("--reindex", help="Rebuild the index of runs from their directories.")
    ] = False,
    prune: PruneOption = False,
    keep_last: KeepLastOption = None,
    under: UnderOption = None,
    json: JsonOption = False,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """List the stored runs, oldest first, or delete old ones.

    The options select runs; without options all are selected.
    """
    from hearsay.cli.inspecting.runs import RunsOptions, list_runs

    options = RunsOptions(
        verdict=verdict,
        system=system,
        workload=workload,
        fault=fault,
        bug=bug,
        since=since,
        before=before,
        campaign=campaign,
        text=text,
        limit=limit,
        reindex=reindex,
        prune=prune,
        keep_last=keep_last,
        under_gib=under,
    )
    raise typer.Exit(list_runs(options, store, as_json=json))


@app.command(rich_help_panel=HISTORIES)
def serve(
    port: Annotated[int, typer.Option(help="Port on 127.0.0.1; 0 chooses a free one.")] = 8080,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Show all runs in the browser, on this machine only.

    You can search the runs, and open their reports and the summaries of campaigns.
    """
    from hearsay.cli.inspecting.serve import serve_store

    raise typer.Exit(serve_store(store, port))
