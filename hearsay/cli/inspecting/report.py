"""``hearsay report``: build the report of a run or a file, and open it in a browser."""

from __future__ import annotations

import os
import sys
import webbrowser
from pathlib import Path

from rich.console import Console

from hearsay.api.check import check
from hearsay.base.errors import BadInput, ReportError
from hearsay.base.exit_codes import ExitCode
from hearsay.cli.output.check_progress import show_progress
from hearsay.cli.output.terminal import Terminal
from hearsay.store.target import history_file


def open_report(target: str, store: Path, *, model: str | None, workload: str | None) -> ExitCode:
    """Check a run or a file, write its report and open that; return 0 whatever the verdict.

    A page that is already there is never opened, because a stranger may have written it.
    """
    if (model or workload) and history_file(target, store) is None:
        flag = "--model" if model else "--workload"
        raise BadInput(f"{flag} only works for history files, and {target} is not a file")

    with show_progress() as progress:
        result = check(
            target, model=model, workload=workload, store=store, report=True, progress=progress
        )
    if result.report is None:
        raise ReportError(result.no_report)
    console = Terminal()
    console.print(*result.report_lines())
    open_in_browser(result.report, console)
    return ExitCode.VALID


def open_in_browser(report: Path, console: Console) -> None:
    """Open ``report`` in a browser, or say that there is none."""
    # The browser inherits standard output, where its remarks would corrupt the JSON.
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
