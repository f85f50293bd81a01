"""``hearsay check``: call ``hearsay.check`` on a history file or a stored run, and print."""

from __future__ import annotations

import io
import json
import shlex
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext, redirect_stdout
from pathlib import Path
from typing import Any, Final

import typer

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.exit_codes import ExitCode, worst
from hearsay.base.garbage_collection import suspend_gc
from hearsay.cli.check_progress import show_progress
from hearsay.cli.errors import explain_failure
from hearsay.cli.printing import print_error, print_headline, print_json, print_text
from hearsay.histories.formats.times import UNTIMED_NOTE
from hearsay.histories.formatting import format_count
from hearsay.library.check import check
from hearsay.library.result import Result
from hearsay.report.text import (
    COLOURS,
    explanation_lines,
    failure_lines,
    metric_lines,
)
from hearsay.runs.target import STANDARD_INPUT, STANDARD_INPUTS, display_name, history_file, is_pipe

_RECHECK_FLAGS: Final = frozenset({"--budget", "--json", "--store", "--report", "--system"})
"""A run's stored verdict is replaced only if the user gave no other options than these."""


def check_target(
    context: typer.Context,
    options: Mapping[str, Any],
    target: str,
    label: str,
    *,
    store: Path,
    as_json: bool,
) -> ExitCode:
    """Do what ``check`` or ``explain``, the command in ``context``, does with one file or run.

    ``options`` are arguments of ``hearsay.check``; ``label`` tells this target from others.
    """
    is_explain = context.info_name == "explain"
    flags = _explicit_flags(context)
    file = history_file(target, store)
    if file is not None or not flags.keys() <= _RECHECK_FLAGS:
        argv = [arg for each in flags.values() for arg in each]
        command, explain = (
            _command(subcommand, target, file, argv)
            for subcommand in (context.info_name, "explain")
        )
        options = {**options, "command": command, "store": store}
        return check_file(
            file or target,
            options,
            as_json=as_json,
            explain="" if is_explain else explain,
            label=label,
        )
    if label and not as_json:
        from hearsay.runs.store import RunStore

        RunStore(store).find(target)  # An error needs no heading.
        print_text(label.rstrip())
    if not is_explain:
        return check_run(target, store, options["budget"], options["system"], as_json=as_json)
    from hearsay.cli.inspecting.explain import explain_run

    return explain_run(target, store, as_json=as_json)


def check_file(
    path: Path | str, options: Mapping[str, Any], *, as_json: bool, explain: str, label: str = ""
) -> ExitCode:
    """Check a history file, or the run of this name, with these arguments of ``hearsay.check``.

    ``explain`` is the command to suggest for what the summary of a failure leaves out; "" means
    "print everything".  ``label`` goes before the verdict.
    """
    file = path if isinstance(path, Path) and not is_pipe(path) else None
    with suspend_gc(), show_progress(file) as progress:
        result = check(path, progress=progress, **options)
    for warning in result.warnings:
        print_error(f"warning: {warning}")
    footer = [*result.notes, *result.report_lines()]
    if as_json:
        print_json(result.to_json())
        for line in footer:
            if line != UNTIMED_NOTE:
                print_error(label + line)
    else:
        metrics = [] if result.anomalies and explain else metric_lines(result.metrics)
        _print_result(result, [*metrics, *footer], explain, label)
    return result.exit_code


def check_run(
    name: str, store: Path, seconds: float, system: str | None, *, as_json: bool
) -> ExitCode:
    """Check a run again and store the new verdict; with ``as_json``, only print it."""
    from hearsay.cli.run_summary import print_run_summary
    from hearsay.cli.terminal import Terminal
    from hearsay.library.run_result import RunResult

    with show_progress() as progress:
        run = check(
            name, system=system, store=store, budget=seconds, report=not as_json, progress=progress
        )
    assert isinstance(run, RunResult)
    if as_json:
        print_json(run.to_json())
        return run.exit_code
    return print_run_summary(run, Terminal())


def _explicit_flags(context: typer.Context) -> dict[str, list[str]]:
    """Return the arguments of each option that the user typed, even if its value is the default."""
    flags = {}
    for parameter in context.command.params:
        source = context.get_parameter_source(parameter.name or "")
        if parameter.param_type_name == "option" and source and source.name == "COMMANDLINE":
            flag, value = parameter.opts[0], context.params[parameter.name or ""]
            values = value if isinstance(value, list | tuple) else [value]
            pairs = [arg for each in values for arg in (flag, str(each))]
            flags[flag] = [flag] if value is True else pairs
    return flags


def _command(subcommand: str | None, target: str, file: Path | None, options: Sequence[str]) -> str:
    """Return the command that reads ``target`` again; a pipe must be filled again for that."""
    is_piped = file is not None and is_pipe(file)
    command = shlex.join(("hearsay", subcommand or "check", "-" if is_piped else target, *options))
    return f"... | {command}" if is_piped else command


def _print_result(result: Result, footer: list[str], explain: str, label: str) -> None:
    """Print the verdict, its explanation, and then the lines in ``footer``."""
    verdicts = result.verdicts
    history = result.history
    lines = (
        failure_lines(verdicts, history, explain)
        if explain
        else explanation_lines(verdicts, history)
    )
    print_headline(label + result.message, COLOURS[result.word])
    for line in (*lines, *footer):
        print_text(line)


_EXIT_CODE_LABELS: Final = {
    ExitCode.VALID: "valid",
    ExitCode.INVALID: "invalid",
    ExitCode.INCONCLUSIVE: "inconclusive",
    ExitCode.BAD_INPUT: "not checked",
    ExitCode.ENVIRONMENT: "not checked",
}


def check_several(
    targets: Sequence[str], check: Callable[[str, str], ExitCode], *, as_json: bool
) -> ExitCode:
    """Call ``check`` with each target and the label for its output; return the worst exit code.

    With ``as_json``, print one array.  It has for each target the object that ``check`` printed, or
    an "error"; and also its "target" and "exit_code".
    """
    if sum(target in STANDARD_INPUTS for target in targets) > 1:
        raise BadInput("standard input can be read only once; give '-' once")
    codes = list[ExitCode]()
    results = list[object]()
    errors = set[str]()
    for target in targets:
        name = display_name(STANDARD_INPUT) if target in STANDARD_INPUTS else target
        printed = io.StringIO()
        try:
            with redirect_stdout(printed) if as_json else nullcontext():
                code = check(target, f"{name}: ")
            text = printed.getvalue()  # A user's model may have printed before the object.
            result = json.loads(text[text.rfind("\n{") + 1 :]) if as_json else {}
        except Exception as error:  # noqa: BLE001  It gets its exit code; the others are checked.
            line, code = explain_failure(error)
            problem = line.removeprefix(f"{name}: ")
            is_repeated = problem in errors and isinstance(error, BadOption)
            message = "the same error" if is_repeated else problem
            print_error(f"hearsay: {name}: {message}")
            errors.add(problem)
            result = {"error": problem}
        codes.append(code)
        results.append({"target": target, "exit_code": code, **result})
    if as_json:
        print_json(json.dumps(results, indent=2, ensure_ascii=False))
    else:
        counts = Counter(
            _EXIT_CODE_LABELS[code] for code in sorted(codes, key=list(_EXIT_CODE_LABELS).index)
        )
        tally = ", ".join(f"{count:,} {word}" for word, count in counts.items())
        print_text(f"\n{format_count(len(codes), 'history')}: {tally}")
    return worst(codes)
