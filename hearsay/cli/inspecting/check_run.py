"""``hearsay check`` for a stored run: judge it again."""

from __future__ import annotations

from pathlib import Path

from hearsay.checker.base import Budget
from hearsay.cli.conclusion import conclude
from hearsay.cli.terminal import Terminal, print_json
from hearsay.exit_codes import ExitCode, of_verdict
from hearsay.judging.analysis import analyze
from hearsay.runs.store import RunStore
from hearsay.runs.verdict_file import encode_verdicts


def check_run(name: str, store: Path, budget: Budget, *, as_json: bool) -> ExitCode:
    """Judge a run again and store the new verdict; with ``as_json``, only print it."""
    runs = RunStore(store)
    run = runs.find(name)
    analysis = analyze(run, budget)
    if as_json:
        print_json(encode_verdicts(analysis.verdicts, analysis.warnings).decode())
        return of_verdict(analysis.verdict)
    return conclude(runs, run, analysis, Terminal())
