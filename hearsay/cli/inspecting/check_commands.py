"""The command ``check``."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from hearsay.base.errors import BadOption
from hearsay.cli.arguments.completion import complete_run
from hearsay.cli.arguments.help import HISTORIES
from hearsay.cli.arguments.options import (
    EPILOG,
    BudgetOption,
    CheckJobsOption,
    ConsistencyOption,
    DrawOption,
    FormatOption,
    InitialOption,
    JsonOption,
    LinearizableKeysOption,
    ModelOption,
    NilReadsOption,
    OptionsOption,
    RenameOption,
    ReportOption,
    SequentialKeysOption,
    StalenessOption,
    StoreOption,
    SystemOption,
    TimeUnitOption,
    VerboseOption,
    WorkloadOption,
)
from hearsay.options.options import DEFAULT_STORE

app = typer.Typer(rich_markup_mode=None)


@app.command(epilog=EPILOG, rich_help_panel=HISTORIES)
def check(
    context: typer.Context,
    targets: Annotated[
        list[str] | None,
        typer.Argument(
            help="History file, '-' for standard input, or name or directory of a run. If there "
            "are several, the worst verdict decides the exit code. [default: latest]",
            metavar="FILE|RUN",
            autocompletion=complete_run,
        ),
    ] = None,
    model: ModelOption = None,
    initial: InitialOption = None,
    nil_reads: NilReadsOption = None,
    file_format: FormatOption = None,
    time_unit: TimeUnitOption = None,
    consistency_model: ConsistencyOption = None,
    staleness_max: StalenessOption = None,
    jobs: CheckJobsOption = 1,
    workload: WorkloadOption = None,
    option: OptionsOption = None,
    rename: RenameOption = None,
    sequential_keys: SequentialKeysOption = False,
    linearizable_keys: LinearizableKeysOption = False,
    draw: DrawOption = None,
    report: ReportOption = False,
    budget: BudgetOption = 300.0,
    verbose: VerboseOption = False,
    json: JsonOption = False,
    system: SystemOption = None,
    store: StoreOption = DEFAULT_STORE,
) -> None:
    """Check history files, or check stored runs again.

    With --verbose, all violations are printed in full, and for a run also its statistics and
    faults.
    """
    from msgspec import UNSET, Raw

    from hearsay.analysis.checker_choice.check_spec import parse_renames
    from hearsay.cli.inspecting.check import check_several, check_target

    options = {
        "model": model,
        "workload": workload,
        "system": system,
        "options": option,
        "initial": UNSET if initial is None else Raw(initial.encode(errors="replace")),
        "nil_reads": nil_reads,
        "staleness_max": staleness_max,
        "consistency_model": consistency_model,
        "sequential_keys": sequential_keys,
        "linearizable_keys": linearizable_keys,
        "format": file_format,
        "time_unit": time_unit,
        "rename": parse_renames(rename or ()),
        "jobs": jobs,
        "budget": budget,
        "report": report,
        "draw": draw,
    }
    check_one = partial(check_target, context, options, store=store, as_json=json, verbose=verbose)
    first, *others = targets or ["latest"]
    if not others:
        raise typer.Exit(check_one(first, ""))
    if draw is not None:
        raise BadOption(
            "--draw",
            "the pictures of several files would overwrite each other; check one file at a time",
        )
    raise typer.Exit(check_several([first, *others], check_one, as_json=json))
