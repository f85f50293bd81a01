"""``hearsay export``: convert a run or a history file for another tool."""

from __future__ import annotations

import io
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from operator import itemgetter
from pathlib import Path
from typing import Final, NamedTuple, TextIO, TypeAlias

from hearsay.analysis.stored_run import analyze
from hearsay.base.errors import BadInput, BadOption
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import wrap_os_errors
from hearsay.base.printable import printable
from hearsay.base.spelling import not_one_of
from hearsay.base.wall_clock import deadline_after
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid, combine
from hearsay.cli.inspecting.source import LoadedHistory, codec_of, read_source
from hearsay.cli.output.printing import print_error
from hearsay.histories.cluster.event import JournalHeader
from hearsay.histories.formats.parsed import Doubts
from hearsay.histories.formats.tools.edn_export import export
from hearsay.histories.history import History
from hearsay.histories.text.formatting import format_count
from hearsay.report.export.dot import dot
from hearsay.report.export.perfetto import perfetto
from hearsay.report.export.shiviz import shiviz
from hearsay.report.export.table import write_csv, write_parquet
from hearsay.report.writing import messages_of
from hearsay.store.target import history_file
from hearsay.store.verdict_file import read_verdicts

CHECK_SECONDS: Final = 60.0
"""The time limit for the check that precedes an export to ShiViz.

The export includes only some messages, and needs the check to pick those sent near a violation.
The value is a guess.
"""

STANDARD_OUTPUT: Final = "-"

Writer: TypeAlias = Callable[[TextIO, Path], None]
"""A function that writes an export to an open text file or, for binary formats, to its path."""
Exporter: TypeAlias = Callable[[LoadedHistory], Writer]
"""A function that validates and converts a history, and returns the ``Writer`` for it.

It runs before the output file is created, so an error leaves no file behind.
"""


class _Format(NamedTuple):
    suffix: str
    prepare: Exporter


def export_target(target: str, to: str, out: str | None, store: Path) -> ExitCode:
    """Write a run or history file (``target``) in the format ``to``; print the output's path."""
    if to not in FORMATS:
        is_file = history_file(target, store) is not None
        known = [name for name in FORMATS if not (is_file and name in RUN_ONLY_FORMATS)]
        raise BadOption("--to", not_one_of(to, known))
    if out == STANDARD_OUTPUT and to == "parquet":
        raise BadOption("--out", "Parquet needs a file, not standard output")

    source = read_source(target, store, with_traces=True)
    write = FORMATS[to].prepare(source)
    if out == STANDARD_OUTPUT:
        if isinstance(sys.stdout, io.TextIOWrapper):  # Other tools expect UTF-8, as in a file.
            sys.stdout.reconfigure(encoding="utf-8", errors=sys.stdout.errors)
        write(sys.stdout, Path())
        return ExitCode.VALID

    path = _default_path(source, FORMATS[to].suffix) if out is None else Path(out)
    with wrap_os_errors(path), path.open("w", encoding="utf-8", newline="") as file:
        write(file, path)
    print(printable(str(path)))
    return ExitCode.VALID


def _default_path(source: LoadedHistory, suffix: str) -> Path:
    """Return the file to write if ``--out`` names none; raise ``BadInput`` if it must be kept."""
    path = Path(f"{source.name}.{suffix}")
    # The export of history.edn to EDN would overwrite its own input.
    if path.is_symlink() or (source.run is None and path.exists()):
        raise BadInput(f"{path}: already exists; to overwrite it, name it with --out")
    return path


def _text_exporter(make: Callable[[LoadedHistory], Iterable[str]], end: str = "\n") -> Exporter:
    """Build the exporter for a text format; it writes each string from ``make``, then ``end``."""

    def prepare(source: LoadedHistory) -> Writer:
        pieces = make(source)
        return lambda file, _: file.writelines(f"{piece}{end}" for piece in pieces)

    return prepare


def _edn(source: LoadedHistory) -> Iterable[str]:
    """Return the lines for Jepsen's tools, and say what the format cannot carry."""
    # An export has one meaning, so its check would give a verdict that the file does not deserve.
    for rival in source.rivals:
        other = rival.read() if Doubts.VALID in rival.doubts else None
        if other is not None and _events(other.history) != _events(source.history):
            raise BadInput(f"{source.name}: the export depends on {rival.question}")

    # Only Hearsay's own journals have a header.
    header = next((event for event in source.events[:1] if isinstance(event, JournalHeader)), None)
    lines, inexact = export(source.history, codec_of(header), source.events if header else ())

    outcome = "is in the field :hearsay" if header else "is lost"
    if header:
        print_error(
            "note: the run's options, and what happened to its nodes, are in entries with :f"
            " :hearsay, which only Hearsay reads"
        )
    if inexact:
        print_error(
            f"note: Jepsen's fields cannot hold all of {format_count(inexact, 'operation')},"
            " such as a"
            f" read of an absent key, or the value that a failed cas found; the rest {outcome}"
        )
    if moved := sum(op.left_by is not None for op in source.history.ops):
        print_error(
            f"note: the export gives {format_count(moved, 'call')}"
            " of unknown outcome a new process,"
            " and so loses what the same client had done before"
        )
    if not header and _has_touching_calls(source.history):
        print_error(
            "note: some calls begin at the very time that others end; the order of the lines now"
            " says that they came after those, so a check of the export may be stricter"
        )
    for reason, count in source.left_out:
        print_error(f"note: the export leaves out {reason} ({count:,})")
    if source.traces:
        print_error("note: the nodes' traces are not exported, nor violations that only they show")
    return lines


def _events(history: History) -> list[tuple[bool, object]]:
    """Return the calls and the outcomes in order of time, each with whether it ends a call."""
    events = [(op.invoked, False, op.call) for op in history.ops]
    ends = [(op.completed, True, op.outcome) for op in history.ops]
    return [(is_end, what) for _, is_end, what in sorted([*events, *ends], key=itemgetter(0, 1))]


def _has_touching_calls(history: History) -> bool:
    """Return whether a call begins just as that of another process ends; they are concurrent."""
    ending_at = defaultdict[int, set[int]](set)
    for op in history.ops:
        ending_at[op.completed].add(op.process)
    return any(ending_at[op.invoked] - {op.process} for op in history.ops)


def _csv(source: LoadedHistory) -> Writer:
    return lambda file, _: write_csv(source.history, file)


def _parquet(source: LoadedHistory) -> Writer:
    # This fails if pyarrow is missing, so it must come before the output file is emptied.
    content = io.BytesIO()
    write_parquet(source.history, content)

    def write(_: TextIO, path: Path) -> None:
        path.write_bytes(content.getvalue())

    return write


def _dot(source: LoadedHistory) -> Iterable[str]:
    if source.run is None or not source.run.verdict.exists():
        raise BadInput(
            f"--to dot: draws the evidence of a verdict, and {source.name} has no verdict"
        )
    verdict = combine(read_verdicts(source.run.verdict).values())
    if not isinstance(verdict, Invalid):
        raise BadInput(f"--to dot: {source.name} is not invalid, so there is no evidence to draw")
    return dot(source.history, verdict.anomalies)


def _shiviz(source: LoadedHistory) -> Iterable[str]:
    if source.run is None:
        raise BadInput(
            f"--to shiviz: shows messages between nodes, so it needs a run; {source.name} is a file"
        )
    budget = Budget(deadline=deadline_after(CHECK_SECONDS))
    analysis = analyze(source.run, budget, with_workload=False)
    return shiviz(messages_of(analysis).arrows, analysis.traces)


RUN_ONLY_FORMATS: Final = ("shiviz", "dot")
"""The formats that work only for runs, because they need traces or a verdict."""

FORMATS: Final[Mapping[str, _Format]] = {
    "perfetto": _Format(
        "perfetto.json",
        _text_exporter(lambda source: perfetto(source.history, source.traces), end=""),
    ),
    "edn": _Format("edn", _text_exporter(_edn)),
    "shiviz": _Format("shiviz.log", _text_exporter(_shiviz)),
    "csv": _Format("csv", _csv),
    "parquet": _Format("parquet", _parquet),
    "dot": _Format("dot", _text_exporter(_dot)),
}
"""The formats by the names that ``--to`` takes."""
