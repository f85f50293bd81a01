"""``hearsay explain`` and ``hearsay report``: show what is known of a stored run."""

from __future__ import annotations

import json
import os
import sys
import webbrowser
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path

from rich.console import Console
from rich.table import Table

from hearsay.analysis.coverage_warnings import coverage_warnings
from hearsay.base.errors import BadInput, ReportError
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import short_path
from hearsay.checker.reasons import reasons_of
from hearsay.checker.stats import stats
from hearsay.checker.verdict import Valid
from hearsay.cli.check_progress import show_progress
from hearsay.cli.planted_bugs import style_verdict
from hearsay.cli.printing import print_json
from hearsay.cli.terminal import Terminal
from hearsay.histories.formatting import list_names
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.journal import read_journal
from hearsay.histories.pairing import history_of
from hearsay.library.check import check, report_path
from hearsay.report.text import (
    explanation_lines,
    ineffective_fault_lines,
    metric_lines,
    reason_lines,
)
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.target import history_file, is_pipe
from hearsay.runs.verdict_file import (
    exit_code_of,
    read_metrics,
    read_verdicts,
    verdict_message,
    verdict_name,
)


def explain_run(name: str, store: Path, *, as_json: bool) -> ExitCode:
    """Print what happened in a run and what each checker found; return the verdict's exit code."""
    run = RunStore(store).find(name)
    record = run.read_record()
    verdict = run.read_verdict()
    code = ExitCode.INCONCLUSIVE if verdict is None else exit_code_of(verdict)
    if as_json:
        evidence = {} if verdict is None else json.loads(run.verdict.read_bytes())
        print_json(json.dumps(summary_of(run) | evidence, indent=2, ensure_ascii=False))
        return code
    journal = read_journal(run.journal)
    history = history_of(journal)
    console = Terminal()
    if verdict is None:
        message = f"The run was not checked yet. To check it: {run.command('check')}"
        console.print(message, style="yellow")
    else:
        message, style = style_verdict(verdict, verdict_message(verdict), record.options.bug)
        console.print(message, style=style)
        for line in explanation_lines(read_verdicts(run.verdict), history):
            console.print(line)
    console.print()
    console.print(_operation_table(history))
    metrics = {} if verdict is None else read_metrics(run.verdict)
    for line in (*metric_lines(metrics), *reason_lines(reasons_of(history))):
        console.print(line)
    console.print()
    console.print(_fault_table(history.faults) if history.faults else "No fault was injected.")
    warnings = (it.text for it in coverage_warnings(record, journal.events, history))
    for line in (*ineffective_fault_lines(journal.events), *warnings):
        console.print(f"warning: {line}", style="yellow")
    console.print()
    commit = f", at git commit {record.commit}" if record.commit else ""
    console.print(f"started {record.started}{commit}")
    if verdict is not None:
        console.print(f"report  {short_path(run.report)}")
    console.print(f"repeat  {record.command}")
    return code


def summary_of(run: RunDirectory) -> dict[str, object]:
    """Return what ``--json`` says of a run, apart from the evidence for its verdict."""
    record = run.read_record()
    verdict = run.read_verdict()
    journal = read_journal(run.journal)
    history = history_of(journal)
    metrics = {} if verdict is None else read_metrics(run.verdict)
    verdicts = {} if verdict is None else read_verdicts(run.verdict)
    counts = stats(history).counts
    return {
        "run": str(run.path),
        "command": record.command,
        "seed": record.options.seed,
        "verdict": None if verdict is None else verdict_name(verdict),
        "sentence": None if verdict is None else verdict_message(verdict),
        "notes": {name: each.note for name, each in verdicts.items() if isinstance(each, Valid)},
        "warnings": [it.text for it in coverage_warnings(record, journal.events, history)],
        "operations": {"ok": counts.ok, "failed": counts.failed, "unknown": counts.unknown},
        "metrics": {name: asdict(metric) for name, metric in metrics.items()},
        "reasons": [asdict(reason) for reason in reasons_of(history)],
        "faults": [_fault_json(fault) for fault in history.faults],
    }


def open_report(target: str, store: Path, *, model: str | None, workload: str | None) -> ExitCode:
    """Open the report of a run or a file, after writing it if need be; 0 whatever the verdict."""
    from hearsay.report.page import has_trusted_csp  # noqa: PLC0415  Slow to import.

    flag = "--model" if model else "--workload" if workload else ""
    if (file := history_file(target, store)) is None:
        if flag:
            raise BadInput(f"{flag} only works for history files, and {target} is not a file")
        page = RunStore(store).find(target).report
        is_current = has_trusted_csp(page)
    else:
        page = report_path(file)
        # An older report may show another history.  A pipe is new each time.
        is_current = has_trusted_csp(page) and not flag and not is_pipe(file)
        is_current = is_current and page.stat().st_mtime >= file.stat().st_mtime
    if not is_current:
        with show_progress() as progress:
            result = check(
                target, model=model, workload=workload, store=store, report=True, progress=progress
            )
        if result.no_report:
            raise ReportError(result.no_report)
    console = Terminal()
    console.print(f"report  {short_path(page)}")
    open_in_browser(page, console)
    return ExitCode.VALID


def open_in_browser(report: Path, console: Console) -> None:
    """Open ``report`` in a browser, or say that there is none."""
    # The browser inherits standard output, where its remarks would spoil the JSON.
    sys.stdout.flush()
    output = os.dup(1)
    os.dup2(2, 1)
    try:
        is_open = webbrowser.open(report.resolve().as_uri())
    finally:
        os.dup2(output, 1)
        os.close(output)
    if not is_open:
        message = "No browser was found; set $BROWSER to your browser's command."
        console.print(message, style="yellow")


def _operation_table(history: History) -> Table:
    statistics = stats(history)
    table = Table("function", "ok", "failed", "unknown", "p50 ms", "p99 ms", "max ms")
    for f, counts in statistics.by_function.items():
        latency = statistics.latency.get(f)
        times_ns = () if latency is None else (latency.p50, latency.p99, latency.max)
        numbers = (f"{count:,}" for count in (counts.ok, counts.failed, counts.unknown))
        table.add_row(f, *numbers, *(f"{ns / 1e6:.1f}" for ns in times_ns))
    return table


def _fault_table(windows: Sequence[FaultWindow]) -> Table:
    faults = Table("from s", "to s", "fault", "nodes", "detail", "what it did")
    for fault in windows:
        faults.add_row(
            f"{fault.began / 1e9:.1f}",
            f"{fault.ended / 1e9:.1f}",
            fault.kind,
            list_names(fault.nodes),
            fault.detail,
            fault.evidence,
        )
    return faults


def _fault_json(fault: FaultWindow) -> dict[str, object]:
    return {
        "kind": fault.kind,
        "nodes": list(fault.nodes),
        "detail": fault.detail,
        "began_ns": fault.began,
        "ended_ns": fault.ended,
        "evidence": fault.evidence,
        "effect": fault.effect,
    }
