"""``hearsay show`` and ``hearsay explain``: print what is known of a stored run."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path

from rich.table import Table

from hearsay.checker.reasons import reasons_of
from hearsay.checker.stats import Counts, Latency, stats
from hearsay.checker.verdict import Valid, Verdict, combine
from hearsay.cli.planted_bug import style_verdict
from hearsay.cli.terminal import Terminal, print_json
from hearsay.errors import BadInput
from hearsay.exit_codes import ExitCode, of_verdict
from hearsay.histories.history import FaultWindow
from hearsay.histories.journal import read_journal
from hearsay.histories.pairing import history_of
from hearsay.histories.quantities import list_names
from hearsay.judging.shortfalls import shortfalls
from hearsay.report.text import (
    COLOURS,
    explanation_lines,
    fault_lines,
    figure_lines,
    omission_lines,
    reason_lines,
)
from hearsay.runs.store import RunStore
from hearsay.runs.verdict_file import read_figures, read_verdicts, sentence, word


def show_run(name: str, store: Path, *, as_json: bool) -> ExitCode:
    """Print a summary of one run, and return the exit code of its verdict."""
    run = RunStore(store).find(name)
    record = run.read_record()
    verdict = run.read_verdict()
    journal = read_journal(run.journal)
    history = history_of(journal)
    measured, reasons = stats(history), reasons_of(history)
    warnings = shortfalls(record, journal.events, history)
    figures = {} if verdict is None else read_figures(run.verdict)
    verdicts = {} if verdict is None else read_verdicts(run.verdict)
    if as_json:
        print(
            json.dumps(
                {
                    "run": str(run.path),
                    "command": record.command,
                    "seed": record.options.seed,
                    "verdict": None if verdict is None else word(verdict),
                    "sentence": None if verdict is None else sentence(verdict),
                    "notes": {
                        name: each.note
                        for name, each in verdicts.items()
                        if isinstance(each, Valid)
                    },
                    "warnings": warnings,
                    "operations": _counts_json(measured.counts),
                    "figures": {name: asdict(figure) for name, figure in figures.items()},
                    "reasons": [asdict(reason) for reason in reasons],
                    "faults": [_fault_json(fault) for fault in history.faults],
                },
                indent=2,
            )
        )
        return _code(verdict)
    console = Terminal()
    console.print(f"{run.path}", style="bold")
    console.print(record.command)
    console.print(f"started {record.started}, git commit {record.commit or 'unknown'}", style="dim")
    if verdict is None:
        console.print("Not judged yet.", style="yellow")
    else:
        said, style = style_verdict(verdict, sentence(verdict), record.options.bug)
        console.print(said, style=style)
    for line in omission_lines(verdicts):
        console.print(line)
    for warning in warnings:
        console.print(f"warning: {warning}", style="yellow")
    operations = Table("function", "ok", "failed", "unknown", "p50 ms", "p99 ms", "max ms")
    for f, counts in measured.by_function.items():
        operations.add_row(f, *_cells(counts), *_latency_cells(measured.latency.get(f)))
    console.print()
    console.print(operations)
    for line in (*figure_lines(figures), *reason_lines(reasons)):
        console.print(line)
    console.print()
    console.print(_fault_table(history.faults) if history.faults else "No fault was injected.")
    for line in fault_lines(journal.events):
        console.print(line, style="yellow")
    console.print(f"\nreport  {run.report}")
    return _code(verdict)


def explain_run(name: str, store: Path, *, as_json: bool) -> ExitCode:
    """Print what each checker found in a run, and return the exit code of its verdict."""
    run = RunStore(store).find(name)
    if not run.verdict.exists():
        raise BadInput(f"{run.path}: not judged yet; to judge it: {run.command('check')}")
    if as_json:
        print_json(run.verdict.read_text(encoding="utf-8").rstrip())
        return _code(run.read_verdict())
    verdicts = read_verdicts(run.verdict)
    console = Terminal()
    verdict = combine(verdicts.values())
    console.print(sentence(verdict), style=f"bold {COLOURS[word(verdict)]}")
    for line in explanation_lines(verdicts, history_of(read_journal(run.journal))):
        console.print(line)
    console.print(f"report  {run.report}")
    console.print(f"repeat  {run.read_record().command}")
    return _code(verdict)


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


def _code(verdict: Verdict | None) -> ExitCode:
    return ExitCode.INCONCLUSIVE if verdict is None else of_verdict(verdict)


def _cells(counts: Counts) -> tuple[str, str, str]:
    return f"{counts.ok:,}", f"{counts.failed:,}", f"{counts.unknown:,}"


def _latency_cells(latency: Latency | None) -> tuple[str, str, str]:
    if latency is None:
        return "", "", ""
    return f"{latency.p50 / 1e6:.1f}", f"{latency.p99 / 1e6:.1f}", f"{latency.max / 1e6:.1f}"


def _counts_json(counts: Counts) -> dict[str, int]:
    return {"ok": counts.ok, "failed": counts.failed, "unknown": counts.unknown}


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
