"""``hearsay check``: call ``hearsay.check`` on a history file or a stored run, and print."""

from __future__ import annotations

import io
import json
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext, redirect_stdout
from pathlib import Path
from typing import Any, Final

import typer

from hearsay.api.check import check
from hearsay.base.errors import BadInput, BadOption
from hearsay.base.exit_codes import ExitCode, worst
from hearsay.base.garbage_collection import suspend_gc
from hearsay.base.shell_words import join_words
from hearsay.cli.arguments.options import typed_options
from hearsay.cli.errors import explain_failure
from hearsay.cli.output.check_progress import show_progress
from hearsay.cli.output.printing import print_error, print_headline, print_json, print_text
from hearsay.histories.formats.times import UNTIMED_NOTE
from hearsay.histories.text.formatting import format_count
from hearsay.report.result import Result
from hearsay.report.text import (
    COLOURS,
    explanation_lines,
    failure_lines,
    metric_lines,
)
from hearsay.store.target import (
    STANDARD_INPUT,
    STANDARD_INPUTS,
    display_name,
    history_file,
    is_pipe,
)

_RECHECK_FLAGS: Final = frozenset(
    {"--budget", "--json", "--store", "--report", "--system", "--verbose"}
)
"""A run's stored verdict is replaced only if the user gave no other options than these."""


def check_target(
    context: typer.Context,
    options: Mapping[str, Any],
    target: str,
    label: str,
    *,
    store: Path,
    as_json: bool,
    verbose: bool,
) -> ExitCode:
    """Check one file or run, and print the result.

    ``options`` are arguments of ``hearsay.check``.  ``label`` goes before the verdict, as in
    "a.edn: "; it is "" if there is only one target.
    """
    flags = typed_options(context)
    file = history_file(target, store)
    replaces_verdict = file is None and flags.keys() <= _RECHECK_FLAGS
    if not replaces_verdict:
        if verbose and as_json:
            raise BadOption("--verbose", "--json prints all details of this check; leave one out")
        command = _command(target, file, [arg for args in flags.values() for arg in args])
        options = {**options, "command": command, "store": store}
        verbose_command = "" if verbose else f"{command} --verbose"
        return check_without_storing(
            file or target, options, as_json=as_json, verbose_command=verbose_command, label=label
        )

    if label and not as_json:
        from hearsay.store.store import RunStore

        RunStore(store).find(target)  # If there is no such run, raise before the label is printed.
        print_text(label.rstrip())
    return recheck_run(target, store, options, as_json=as_json, verbose=verbose)


def check_without_storing(
    path: Path | str,
    options: Mapping[str, Any],
    *,
    as_json: bool,
    verbose_command: str,
    label: str = "",
) -> ExitCode:
    """Check a history file, or the run of this name, with these arguments of ``hearsay.check``.

    ``verbose_command`` is suggested for what the summary of a failure leaves out; with "",
    everything is printed.  ``label`` goes before the verdict.
    """
    file = path if isinstance(path, Path) and not is_pipe(path) else None
    with suspend_gc(), show_progress(file) as progress:
        result = check(path, progress=progress, **options)
    for warning in result.warnings:
        print_error(f"warning: {warning}")

    footer = [*result.notes, *result.report_lines()]
    if as_json:
        print_json(json.loads(result.to_json()))
        for line in footer:
            if line != UNTIMED_NOTE:
                print_error(label + line)
    else:
        is_abridged = bool(result.anomalies and verbose_command)
        metrics = [] if is_abridged else metric_lines(result.metrics)
        _print_result(result, [*metrics, *footer], verbose_command, label)
    return result.exit_code


def recheck_run(
    name: str, store: Path, options: Mapping[str, Any], *, as_json: bool, verbose: bool
) -> ExitCode:
    """Check a run again, and store its new verdict and report; ``--json`` alone stores nothing."""
    from hearsay.cli.output.run_summary import print_run_summary, summary_of
    from hearsay.cli.output.terminal import Terminal
    from hearsay.worlds.run_result import RunResult

    stores_verdict = options["report"] or verbose or not as_json
    options = {**options, "report": stores_verdict}
    with show_progress() as progress:
        run = check(name, store=store, progress=progress, **options)
    assert isinstance(run, RunResult)
    if not as_json:
        return print_run_summary(run, Terminal(), verbose=verbose)
    details = summary_of(run) if verbose else {}
    print_json(details | json.loads(run.to_json()))
    return run.exit_code


def _command(target: str, file: Path | None, options: Sequence[str]) -> str:
    """Return the command that reads ``target`` again; a pipe must be filled again for that."""
    is_piped = file is not None and is_pipe(file)
    command = join_words(("hearsay", "check", "-" if is_piped else target, *options))
    return f"... | {command}" if is_piped else command


def _print_result(result: Result, footer: list[str], verbose_command: str, label: str) -> None:
    """Print the verdict, its explanation, and then the lines in ``footer``."""
    verdicts = result.verdicts
    history = result.history
    lines = (
        failure_lines(verdicts, history, verbose_command)
        if verbose_command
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
    targets: Sequence[str], check_one: Callable[[str, str], ExitCode], *, as_json: bool
) -> ExitCode:
    """Call ``check_one`` with each target and its label; return the worst exit code.

    With ``as_json``, print one array.  It has for each target the object that was printed, or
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
                code = check_one(target, f"{name}: ")
            result = _last_json_object(printed.getvalue()) if as_json else {}
        except Exception as error:  # noqa: BLE001  It gets its exit code; the others are checked.
            line, code = explain_failure(error)
            problem = line.removeprefix(f"{name}: ")
            # A wrong option fails for each of a hundred files, so its message is printed only once.
            is_repeated = problem in errors and isinstance(error, BadOption)
            message = "the same error" if is_repeated else problem
            print_error(f"hearsay: {name}: {message}")
            errors.add(problem)
            result = {"error": problem}
        codes.append(code)
        results.append({"target": target, "exit_code": code, **result})

    if as_json:
        print_json(results)
    else:
        counts = Counter(
            _EXIT_CODE_LABELS[code] for code in sorted(codes, key=list(_EXIT_CODE_LABELS).index)
        )
        tally = ", ".join(f"{count:,} {word}" for word, count in counts.items())
        print_text(f"\n{format_count(len(codes), 'history')}: {tally}")
    return worst(codes)


def _last_json_object(text: str) -> Any:
    """Return the object that ends ``text``; a user's model may have printed before it."""
    # The object is indented, so only its own brace begins a line.
    _, brace, rest = text.rpartition("\n{")
    return json.loads(brace + rest)
