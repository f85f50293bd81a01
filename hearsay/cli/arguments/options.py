"""The command-line flags and arguments that several commands share."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Annotated, Any, TypeAlias

import typer

from hearsay.base.errors import BadOption
from hearsay.cli.arguments.completion import (
    OPTION_COMPLETERS,
    complete_run,
    complete_system,
    complete_workload,
    completer_for,
)
from hearsay.cli.arguments.help import (
    DELETING,
    READING,
    SELECTING,
    TRANSACTIONS,
)
from hearsay.options.limits import read_duration
from hearsay.options.options import CHECKING, DURATION, OPTIONS, RunOption

EPILOG = "Exit codes: 0 valid, 1 invalid, 2 bad input, 3 inconclusive, 4 the environment failed."
KEEP_HELP = "Keep every run in the store, not only those that fail."


def duration_option(*flags: str, **kwargs: Any) -> Any:
    """Declare an option that takes "30s" or "5m"; the command gets a number in its unit."""
    return typer.Option(*flags, **kwargs, metavar=DURATION, parser=str, callback=_read_duration)


def _read_duration(param: typer.CallbackParam, value: str | None) -> float | None:
    return None if value is None else read_duration(param.opts[0].lstrip("-"), value)


StoreOption = Annotated[Path, typer.Option(help="Directory that holds all runs.", metavar="DIR")]
SystemOption = Annotated[
    str | None,
    typer.Option(
        help="Use this system file instead of the one with which the run was made.",
        metavar="FILE.py",
        autocompletion=complete_system,
    ),
]
RunArgument = Annotated[
    str,
    typer.Argument(
        help="Name or directory of a run, or 'latest' or 'latest-failed'.",
        autocompletion=complete_run,
    ),
]
TargetArgument = Annotated[
    str,
    typer.Argument(
        help="History file, '-' for standard input, or name or directory of a run.",
        metavar="FILE|RUN",
        autocompletion=complete_run,
    ),
]
JobsOption = Annotated[
    int, typer.Option(help="Number of processes; 0 means one for each core.", metavar="N")
]
CheckJobsOption = Annotated[
    int,
    typer.Option(
        help="Largest number of keys to check in parallel.", metavar="N", rich_help_panel=CHECKING
    ),
]
StalenessOption = Annotated[
    float | None,
    duration_option(
        help="Time that a read may lag behind, with --consistency-model bounded-staleness.",
        rich_help_panel=CHECKING,
    ),
]
ModelOption = Annotated[
    str | None,
    typer.Option(
        help="Kind of object that the calls in the file operate on, such as cas-register, queue,"
        " set or mutex; or your own model, as FILE.py:NAME.",
        autocompletion=completer_for("checker.models.catalogue:MODELS"),
        rich_help_panel=CHECKING,
    ),
]
InitialOption = Annotated[
    str | None,
    typer.Option(
        metavar="JSON|unknown",
        help="Contents of the objects before the history began: one value for all, a map by key, "
        "null if they were empty, or 'unknown' to accept whatever was read first.",
        rich_help_panel=CHECKING,
    ),
]
RenameOption = Annotated[
    list[str] | None,
    typer.Option(
        metavar="NAME=NAME",
        help="Rename calls while reading the file: broadcast=add turns each broadcast into an "
        "add. Can be given several times.",
        rich_help_panel=READING,
    ),
]
FormatOption = Annotated[
    str | None,
    typer.Option(
        "--format",
        help="Format of the file, such as journal, jepsen-edn or porcupine-log ('hearsay "
        "docs histories' lists all); detected by default.",
        autocompletion=completer_for("histories.formats.read:FORMATS"),
        rich_help_panel=READING,
    ),
]
NilReadsOption = Annotated[
    str | None,
    typer.Option(
        help="What a read of null or 'key does not exist' means in this file: the key was absent,"
        " or the read should be ignored. By default, the verdict is inconclusive if that"
        " makes a difference.",
        autocompletion=completer_for("analysis.checker_choice.check_spec:NIL_READS"),
        metavar="MEANING",
        rich_help_panel=READING,
    ),
]
TimeUnitOption = Annotated[
    str | None,
    typer.Option(
        help="Unit of the times in the file: s, ms, us or ns; guessed by default.",
        autocompletion=completer_for("histories.time_units:TIME_UNITS"),
        metavar="UNIT",
        rich_help_panel=READING,
    ),
]
WorkloadOption = Annotated[
    str | None,
    typer.Option(
        help="Check the file with the checkers of this workload, such as append, bank or kafka."
        " 'hearsay list workloads' lists them; names from other tools, such as rw-register,"
        " work too.",
        autocompletion=complete_workload,
        rich_help_panel=CHECKING,
    ),
]
ConsistencyOption = Annotated[
    list[str] | None,
    typer.Option(
        help="Guarantee to check. For single objects: linearizable (the default), sequential, "
        "regular, safe, monotonic-reads or bounded-staleness. For transactions: "
        "strict-serializable (the default) or another isolation level. Repeat the option to check"
        " several levels.",
        autocompletion=OPTION_COMPLETERS["consistency-model"],
        metavar="MODEL",
        rich_help_panel=CHECKING,
    ),
]
SequentialKeysOption = Annotated[
    bool,
    typer.Option(
        "--sequential-keys",
        help="Assume that each register is sequentially consistent.",
        rich_help_panel=TRANSACTIONS,
    ),
]
LinearizableKeysOption = Annotated[
    bool,
    typer.Option(
        "--linearizable-keys",
        help="Assume that each register is linearizable.",
        rich_help_panel=TRANSACTIONS,
    ),
]
DrawOption = Annotated[
    Path | None,
    typer.Option(
        help="Directory for a picture (SVG) of each dependency cycle.",
        metavar="DIR",
        rich_help_panel=TRANSACTIONS,
    ),
]
BudgetOption = Annotated[
    float,
    duration_option(help="Stop checking a history after this time.", rich_help_panel=CHECKING),
]
ReportOption = Annotated[
    bool,
    typer.Option("--report", help="Write a report (HTML) beside the history file."),
]
BeginOption = Annotated[
    float | None,
    duration_option(
        "--from",
        help="Start of the interval to show, as time since the run began.",
        rich_help_panel=SELECTING,
    ),
]
EndOption = Annotated[
    float | None,
    duration_option(
        "--until",
        help="End of the interval to show, as time since the run began.",
        rich_help_panel=SELECTING,
    ),
]
AroundOption = Annotated[
    str | None,
    typer.Option(
        metavar="OP|failure",
        help="Show only what happened around one operation (give its number) or around the run's "
        "failure (give 'failure'). Without any filter, only the key of the failure is shown.",
        rich_help_panel=SELECTING,
    ),
]
WithinOption = Annotated[
    float | None,
    duration_option(
        help="Time to show before and after the moment that --around selects, with a unit."
        " [default: 100ms]",
        rich_help_panel=SELECTING,
    ),
]
PruneOption = Annotated[
    bool,
    typer.Option(
        "--prune",
        help="Delete the selected runs instead of listing them. Runs in progress are kept. Failed "
        "runs are kept unless --verdict selects them.",
        rich_help_panel=DELETING,
    ),
]
KeepLastOption = Annotated[
    int | None,
    typer.Option(
        help="Number of runs that --prune keeps: the latest that match the filters. [default: 10]",
        metavar="N",
        rich_help_panel=DELETING,
    ),
]
UnderOption = Annotated[
    float | None,
    typer.Option(
        metavar="GIB",
        help="Let --prune delete only as many runs as it takes to get below this many GiB.",
        rich_help_panel=DELETING,
    ),
]
JsonOption = Annotated[bool, typer.Option("--json", help="Print JSON.")]
OptionsOption = Annotated[
    list[str] | None,
    typer.Option(
        metavar=OPTIONS["option"].metavar, help=OPTIONS["option"].help, rich_help_panel=CHECKING
    ),
]
VerboseOption = Annotated[
    bool,
    typer.Option("--verbose", "-v", help="Print details that otherwise only the HTML page shows."),
]

Command: TypeAlias = Callable[..., None]


def typed_options(context: typer.Context) -> dict[str, list[str]]:
    """Return the arguments of each option that the user typed, even if its value is the default."""
    flags = {}
    for parameter in context.command.params:
        name = parameter.name or ""
        source = context.get_parameter_source(name)
        is_typed = source is not None and source.name == "COMMANDLINE"
        if is_typed and parameter.param_type_name == "option":
            flag = parameter.opts[0]
            flags[flag] = _arguments_for(flag, context.params[name])
    return flags


def _arguments_for(flag: str, value: object) -> list[str]:
    if value is True:
        return [flag]
    items = value if isinstance(value, list | tuple) else [value]
    return [argument for item in items for argument in (flag, str(item))]


def with_system_argument(options: Mapping[str, Any], argument: str | None) -> dict[str, Any]:
    """Return the run options with the system that a command's argument names, if there is one.

    Raises:
        BadInput: ``--system`` names another system.
    """
    if argument is None:
        return dict(options)
    if options.get("system") not in (None, argument):
        raise BadOption(
            "--system",
            f"it names {options['system']}, but the argument names {argument}; give only one",
        )
    return {**options, "system": argument}


def takes_run_options(*, live: bool, randomized: bool = False) -> Callable[[Command], Command]:
    """Return a decorator that adds the run options to a command, as a dict in its first argument.

    Args:
        live: True if the command makes live runs. Only then do options have defaults: a simulated
            run's seed chooses missing options. If false, ``--seed`` and the live-only options
            are left out.
        randomized: True if the command chooses missing options for live runs, too.
    """

    def wrap(command: Command) -> Command:
        own = list(inspect.signature(command, eval_str=True).parameters.values())[1:]
        shared = [
            _parameter(option, has_default=live and not randomized)
            for option in OPTIONS.values()
            if live or not (option.only_live or option.name == "seed")
        ]

        def wrapper(**values: Any) -> None:
            command({parameter.name: values.pop(parameter.name) for parameter in shared}, **values)

        wrapper.__name__, wrapper.__doc__ = command.__name__, command.__doc__
        wrapper.__signature__ = inspect.Signature([*shared, *own])  # type: ignore[attr-defined]
        return wrapper

    return wrap


def _parameter(option: RunOption, *, has_default: bool) -> inspect.Parameter:
    # Typer gets ``None`` as the default, so that we can tell whether the user gave the option.
    help_text = option.help
    if has_default and option.default:
        unit = option.unit.strip() if option.metavar == DURATION else ""
        help_text += f" [default: {option.format_value(option.default)}{unit}]"

    # Typer takes no unions; ``parse_options`` parses the text.
    cli_type = str if option.input_type in (int | str, float | str) else option.input_type
    kind = bool if option.type is bool else cli_type | None
    option_info = typer.Option(
        f"--{option.name}",
        metavar=option.metavar,
        help=help_text,
        rich_help_panel=option.group,
        autocompletion=OPTION_COMPLETERS.get(option.name),
    )
    return inspect.Parameter(
        option.identifier,
        inspect.Parameter.KEYWORD_ONLY,
        default=None,
        annotation=Annotated[kind, option_info],
    )
