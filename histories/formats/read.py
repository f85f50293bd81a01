"""Read a history file of any format; the format is detected from the content."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory
from types import MappingProxyType
from typing import Final

import msgspec

from hearsay.base.saved_text import FILE_START, Location
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.format import UnknownVersion
from hearsay.histories.cluster.event import Event, JournalHeader
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.assembly import Reading, count_unknown_fields
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.foreign import LOG_FORMATS, read_export, read_foreign
from hearsay.histories.formats.syntax.edn import EdnSyntaxError, scan_spans
from hearsay.histories.formats.syntax.text_file import Progress, TextFile, sources_of
from hearsay.histories.formats.tools.edn_export import EXPORT_PREFIX, parse_header
from hearsay.histories.formats.tools.jepsen import MalformedRecord
from hearsay.histories.formats.tools.jepsen_log import has_logged_entries
from hearsay.histories.history import History
from hearsay.histories.journal.journal import read_journal
from hearsay.histories.journal.pairing import history_of
from hearsay.histories.text.notation_parser import parse_history

FORMATS: Final = (
    "journal",
    "notation",
    "jepsen-edn",
    "jepsen-json",
    "jepsen-text",
    "jepsen-log",
    "porcupine-log",
    "porcupine-json",
    "porcupine-events",
    "porcupine-page",
    "etcd-report",
    "dbcop-json",
    "isolation-text",
)

_UNITLESS_FORMATS: Final = ("jepsen-edn", "jepsen-json", "porcupine-json", "porcupine-page")
"""The formats whose times are bare numbers, in a unit of the writer's choice."""

_OTHER_FORMATS_HINT: Final = (
    ". To check a format that Hearsay does not read, pass a dict for each call in Python:"
    ' hearsay.check([{"process": 0, "f": "write", "key": "x", "value": 1, "start": 0.1,'
    """ "end": 0.2}, ...], model="register"); see 'hearsay docs histories'"""
)

_SNIFF_BYTES: Final = 2**16
"""The format of a file is detected from this many bytes at its beginning."""
_LOCATE_CHARS_MAX: Final = 2**20
"""An error in a longer line than this reports no column number, because finding it is slow."""


@dataclass(frozen=True, slots=True)
class ParsedHistory:
    """The history that a file holds, and how it was read.

    Attributes:
        history: The operations.
        format: One of ``FORMATS``.
        left_out: The reasons why entries or operations were left out, each with a count.
        torn: Describes the unfinished last line of a journal, if there is one.
        notes: Sentences about how the file was read, such as how its times were changed.
        timed: True if the times are those of the file. Otherwise they only give an order.
        time_unit: The unit of the file's times; ``None`` if nothing shows it.
        events: A journal's events, such as faults.
        alternatives: The other sensible ways to read the file, if it is ambiguous.
        with_nil_reads: If reads of nil were left out, the ways to read the file in which they mean
            that the key was absent.
    """

    history: History
    format: str
    left_out: tuple[tuple[str, int], ...] = ()
    torn: str | None = None
    notes: tuple[str, ...] = ()
    timed: bool = True
    time_unit: str | None = "ns"
    events: Sequence[Event] = ()
    alternatives: tuple[Reading, ...] = ()
    with_nil_reads: tuple[Reading, ...] = ()


def read_history(
    path: Path,
    codec: Codec,
    *,
    format: str | None = None,  # noqa: A002  Users know it by this name.
    rename: Mapping[str, str] = MappingProxyType({}),
    time_unit: str | None = None,
    progress: Progress = lambda _: None,
) -> ParsedHistory:
    """Read a history of our own or of another tool.

    Args:
        path: The file, perhaps compressed with gzip, a directory of a Jepsen store, or a report of
            etcd's robustness tests.  A blank file is an empty history.
        codec: Says what the entries of other tools mean.  Our own journals do not need it.
        format: One of ``FORMATS``; by default the content of the file decides.
        rename: Maps function names in the file to the names to use instead.
        time_unit: The unit of the file's times, a key of ``TIME_UNITS``; by default it is guessed.
        progress: Called now and then with the number of bytes read since the last call.

    Raises:
        UnreadableHistory: The file cannot be opened or read.
        MalformedHistory: The file has none of these formats, or is broken.  The error has the file,
            the line, and if they are known the column and the field.
    """
    sources = sources_of(path)
    source = sources[0]
    head = source.head(_SNIFF_BYTES)
    read = partial(
        _read, sources, head, codec, rename=rename, time_unit=time_unit, progress=progress
    )
    if len(sources) > 1:
        return read("etcd-report")  # No other format has several files.
    if format:
        return read(format)

    detected = None
    try:
        detected = _detect_format(source, head)
        return read(detected)
    except MalformedHistory:
        # The console output of a Jepsen test begins with whatever the build tool has printed. That
        # may be long, and may resemble any format: "[INFO] ...", "3 warnings", "lein test ...".
        if detected in LOG_FORMATS or not has_logged_entries(source):
            raise
    return read("jepsen-log")


def _read(
    sources: Sequence[TextFile],
    head: str,
    codec: Codec,
    file_format: str,
    *,
    rename: Mapping[str, str],
    time_unit: str | None,
    progress: Progress,
) -> ParsedHistory:
    """Read files of a known format; ``head`` is the beginning of the first one."""
    source = sources[0]
    if time_unit is not None and file_format not in _UNITLESS_FORMATS:
        raise source.error_at(
            f"--time-unit does not apply to the format {file_format}: leave it out"
        )
    if file_format == "journal":
        return _load_journal(source, progress)

    try:
        if file_format == "notation":
            return ParsedHistory(
                _parse_notation("".join(source.blocks(progress)), str(source.path)), file_format
            )
        if file_format == "jepsen-edn" and head.startswith(EXPORT_PREFIX) and time_unit is None:
            history, events, left_out = read_export(source, codec, rename, progress)
            return ParsedHistory(history, file_format, left_out=left_out, events=events)
        assembled = read_foreign(
            sources, file_format, codec, renames=rename, time_unit=time_unit, progress=progress
        )
    except MalformedHistory as error:
        # Any JSON begins like Jepsen's, and any table of numbers like notation. So if the very
        # first record is wrong, the file may have a format that we do not read at all.
        if _is_about_first_record(error):
            location = Location(error.line or 1, error.column or 1)
            raise source.error_at(
                error.problem + _OTHER_FORMATS_HINT, location, error.field
            ) from error
        raise
    return ParsedHistory(format=file_format, **assembled._asdict())


def _is_about_first_record(error: MalformedHistory) -> bool:
    if isinstance(error.__cause__, MalformedRecord):
        return error.__cause__.number == 0
    return error.line == 1 and not error.field


def read_header(path: Path) -> JournalHeader | None:
    """Return the ``JournalHeader`` event on the first line of a journal or a run's export, if any.

    Raises:
        UnreadableHistory: The file cannot be opened or read.
    """
    line, _, _ = sources_of(path)[0].head(_SNIFF_BYTES).partition("\n")
    if line.startswith(EXPORT_PREFIX):
        return parse_header(line)
    try:
        header: JournalHeader = formats.JOURNAL.decode(line.encode(), JournalHeader)
    except UnknownVersion, msgspec.DecodeError, RecursionError:
        return None  # Reading the whole file gives the error.
    return header


def _detect_format(source: TextFile, head: str) -> str:
    """Return the format of a file that begins with these characters."""
    start = head.lstrip(" \t\r\n")
    if not start:
        return "notation"  # Treat blank text as notation, which allows blank lines.
    for name, pattern in _FORMAT_PATTERNS:
        if pattern.match(start):
            return name
    raise source.error_at(
        f"unknown format: the file begins with {start[:20]!a}, but must be a journal, EDN, JSON, "
        f"a Jepsen log or Hearsay's text notation{_OTHER_FORMATS_HINT}",
        FILE_START,
    )


_SKIP_FIELDS: Final = r"(?:[^{}]|\{(?:[^{}]|\{[^{}]*\})*\})*?"
"""Skips fields of one JSON object, whose values may nest objects two levels deep."""

_FORMAT_PATTERNS: Final = tuple(
    (name, re.compile(pattern, re.DOTALL))
    for name, pattern in (
        # {"event": "header", ...
        ("journal", r'\{\s*"event"|\{\s*"[^{}]*"event"\s*:'),
        # {"ClientId": 1, "Input": {"Type": "range", "Range": ...
        (
            "etcd-report",
            r'\[?\s*\{(?=[^{}]*"Input"\s*:)'
            r'(?=.*"Type"\s*:\s*"(?:range|txn|lease\w+|compact|defragment)")'
            r'(?=.*"(?:Range|Txn)"\s*:)',
        ),
        # [[{"events": ..., perhaps as the field "data" of an object
        (
            "dbcop-json",
            r'(?:\{(?=\s*"(?:params|info|start|end|data)").*?"data"\s*:\s*)?'
            r'\[[\s,\[\]]*\[\s*\{\s*"(?:events|committed|success)"',
        ),
        # [{"Kind": false, "Id": 0, ...
        (
            "porcupine-events",
            rf'\[?\s*\{{(?={_SKIP_FIELDS}"(?i:id)"\s*:)'
            rf'(?={_SKIP_FIELDS}"(?i:kind)"\s*:\s*(?i:false|true|0|"call))',
        ),
        # [{"ClientId": 0, "Input": ..., "Return": 9
        (
            "porcupine-json",
            r'\[?\s*\{(?=[^{}]*"(?i:call|input|client_?id)"\s*:)(?=.*"(?i:return)"\s*:)',
        ),
        # Any other JSON object, or a list of them
        ("jepsen-json", r'\[?\s*\{\s*"'),
        # <!DOCTYPE html> ... Porcupine
        ("porcupine-page", r"<.*\b(?i:porcupine)\b"),
        # INFO  jepsen.util - 0 :invoke :read nil
        ("porcupine-log", r"INFO\s+jepsen\.util - "),
        # INFO [2026-03-02 ...] jepsen worker 0 - jepsen.util ...
        ("jepsen-log", r"(?:[A-Z]{4,5}|\d{4}-\d\d-\d\d)\b.*\bjepsen\.\w"),
        # 0 :invoke :read nil
        ("jepsen-text", r":?[\w.-]+[\t ]+:(?:invoke|ok|fail|info)[\t ]"),
        # w(1,2,0,0)
        ("isolation-text", r"[rw]\(\d+,"),
        # {:type :invoke ..., a list of those, a comment or a tag
        ("jepsen-edn", r"[\[({;]|#[\w.]*\{|\#_"),
        # Our own text, which may begin with a comment
        ("notation", r"process |op \d|#|\d"),
    )
)
"""The pattern with which the files of each format begin; the first pattern that matches decides."""


def _load_journal(source: TextFile, progress: Progress) -> ParsedHistory:
    """Read one of Hearsay's journals."""
    if source.is_gzipped():
        return _load_gzipped_journal(source, progress)
    try:
        journal = read_journal(source.path, progress)
        left_out = tuple(count_unknown_fields(journal.unknown_fields).items())
        history = history_of(journal)
        return ParsedHistory(history, "journal", left_out, torn=journal.torn, events=journal.events)
    except MalformedHistory as error:
        raise _with_column(error, source) from error


def _load_gzipped_journal(source: TextFile, progress: Progress) -> ParsedHistory:
    """Read a compressed journal, by unpacking it into a temporary directory."""
    with TemporaryDirectory() as directory:
        path = Path(directory) / "journal.jsonl"
        with path.open("w", encoding="utf-8") as stream:
            stream.writelines(source.blocks(progress))
        try:
            return _load_journal(TextFile(path), lambda _: None)
        except MalformedHistory as error:
            raise MalformedHistory(
                error.problem,
                file=str(source.path),
                line=error.line,
                column=error.column,
                field=error.field,
            ) from error


def _with_column(error: MalformedHistory, source: TextFile) -> MalformedHistory:
    """Return ``error`` with a column number added: where in its line the wrong field begins."""
    if error.line is None:
        return error
    text = next(islice(source.lines(), error.line - 1, None), "")
    if len(text) > _LOCATE_CHARS_MAX:
        return error
    return source.error_at(
        error.problem, Location(error.line, _column(text, error.field)), error.field
    )


def _column(line: str, field: str | None) -> int:
    """Return the column, from 1, of ``field`` in a line of JSON; "call.f" names a nested field."""
    begin = 0
    try:
        for name in (field or "").split("."):
            span = next(scan_spans(line[begin:]), None)
            if span is None:
                return len(line) + 1  # The line ends in the middle of a value.
            begin += span.fields.get(name, 0)
    except EdnSyntaxError as error:
        begin += error.offset
    return begin + 1


def _parse_notation(text: str, file: str) -> History:
    try:
        return parse_history(text)
    except MalformedHistory as error:
        column = None
        if error.line is not None:
            line = text.splitlines()[error.line - 1]
            column = len(line) - len(line.lstrip()) + 1
        raise MalformedHistory(
            error.problem, file=file, line=error.line, column=column, field=error.field
        ) from error
