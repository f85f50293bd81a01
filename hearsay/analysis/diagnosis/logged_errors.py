"""Point to the stack traces in the nodes' logs, which often show why a run is not valid."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from hearsay.base.printable import CONTROL
from hearsay.checker.verdicts.verdict import Invalid, Valid, Verdict
from hearsay.histories.cluster.log_lines import decode_log, normalize_line
from hearsay.histories.cluster.stack_traces import StackTrace, stack_traces
from hearsay.histories.text.formatting import format_count, format_times
from hearsay.store.store import RunDirectory

_ERRORS_MAX: Final = 3
_ERROR_CHARS_MAX: Final = 160
"""A message quotes at most ``_ERRORS_MAX`` errors, each cut to this length."""
_LOG_BYTES_MAX: Final = 8 << 20
"""Only this much of the beginning of each log is searched, which takes about a second."""


class _Occurrence(NamedTuple):
    node: str
    log: Path
    trace: StackTrace


def stack_trace_warnings(run: RunDirectory, verdict: Verdict) -> Iterator[str]:
    """Yield a warning for each of the first few different errors, unless ``verdict`` is valid.

    Correct systems log exceptions under faults, too, so these would only be noise in a valid run.
    An error is left out if the verdict already quotes it, as it does for a node that died.
    """
    if isinstance(verdict, Valid):
        return
    quoted: set[str] = set()
    if isinstance(verdict, Invalid) and verdict.anomalies:
        quoted = {line.strip() for line in verdict.anomalies[0].details}

    by_error: dict[tuple[str, str], list[_Occurrence]] = {}
    for node, path in run.logs().items():
        for trace in stack_traces(_read_lines(path)):
            if trace.error not in quoted:
                name = normalize_line(trace.error), trace.location
                by_error.setdefault(name, []).append(_Occurrence(node, path, trace))

    for occurrences in list(by_error.values())[:_ERRORS_MAX]:
        yield _describe_error(run, occurrences)
    if (more := len(by_error) - _ERRORS_MAX) > 0:
        yield f"the nodes' logs have stack traces of {format_count(more, 'more error')}"


def _read_lines(path: Path) -> list[str]:
    with suppress(OSError), path.open("rb") as file:
        return decode_log(file.read(_LOG_BYTES_MAX)).replace("\r\n", "\n").split("\n")
    return []


def _describe_error(run: RunDirectory, occurrences: list[_Occurrence]) -> str:
    node, log, trace = occurrences[0]
    error = CONTROL.sub("", trace.error)[:_ERROR_CHARS_MAX]
    location = f", raised at {trace.location}" if trace.location else ""
    count = len(occurrences)
    repeats = f"; the logs have it {format_times(count)}" if count > 1 else ""
    return (
        f"{node} logged a stack trace: {error}{location}"
        f" (see line {trace.line} of {log.relative_to(run.path)}{repeats})"
    )
