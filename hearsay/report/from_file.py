"""Write the report of a history file, which any tool may have recorded."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from hearsay.checker.raft.life import cluster_life
from hearsay.checker.verdict import Verdict, combine
from hearsay.errors import ReportError
from hearsay.files import replace_file, writing
from hearsay.histories.cluster.event import Note
from hearsay.histories.formats.read import Reading
from hearsay.histories.history import History
from hearsay.histories.notation import clock_for, event_number
from hearsay.report.data import CheckResult, ReportData
from hearsay.report.page import render


def write_file_report(
    file: Path,
    reading: Reading,
    history: History,
    verdicts: Mapping[str, Verdict],
    *,
    judged_by: str,
    command: str,
) -> Path:
    """Write a report beside ``file``, and return its path.

    Args:
        file: The history file.
        reading: The contents of the file.
        history: The history as it was judged, including any writes of initial values.
        verdicts: The verdict of each checker, by its name.
        judged_by: The option that chose the checkers, such as "--model register".
        command: The command line that checks the file again.

    Raises:
        ReportError: The report could not be made or written.  The verdict stands nevertheless.
    """
    configuration = {
        "file": file,
        "format": reading.format,
        "judged by": judged_by,
        **{f"left out: {reason}": count for reason, count in reading.left_out},
        **({"notes": " ".join(reading.notes)} if reading.notes else {}),
    }
    page = render(
        ReportData(
            run_name=file.name,
            configuration=configuration,
            replay_command=command,
            verdict=combine(verdicts.values()),
            checks=tuple(CheckResult(*item) for item in verdicts.items()),
            history=history,
            cluster=cluster_life({}),
            notes=tuple(event for event in reading.events if isinstance(event, Note)),
            is_timed=reading.timed and clock_for(history.ops[-1:]) is not event_number,
        )
    )
    report = file.parent / f"{file.name}.report.html"
    with writing(report, ReportError):
        replace_file(report, page.encode("utf-8", "xmlcharrefreplace"))
    return report
