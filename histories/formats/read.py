"""Read a history file of any format; the format is detected from the content."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory
from types import MappingProxyType
from typing import Final

import msgspec

from hearsay.base.saved_text import FILE_START, Location
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.format import UnknownVersion
from hearsay.histories.cluster.event import JournalHeader
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats import detection
from hearsay.histories.formats.assembly import count_unknown_fields
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.entry import MalformedRecord
from hearsay.histories.formats.foreign import LOG_FORMATS, ForeignFile
from hearsay.histories.formats.parsed import ParsedHistory
from hearsay.histories.formats.syntax.record_file import SCAN_CHARS_MAX, RecordFile, first_record
from hearsay.histories.formats.syntax.text_file import Progress, TextFile, sources_of
from hearsay.histories.formats.syntax.tokens import BadSyntax, scan_spans
from hearsay.histories.formats.tools.edn_export import EXPORT_PREFIX, parse_header
from hearsay.histories.formats.tools.jepsen_log import has_logged_entries
from hearsay.histories.history import History
from hearsay.histories.journal.journal import read_journal
from hearsay.histories.journal.pairing import history_of
from hearsay.histories.text.notation_parser import parse_lines

FORMATS: Final = (
    "journal",
    "notation",
    "operations",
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

_UNITLESS_FORMATS: Final = (
    "operations",
    "jepsen-edn",
    "jepsen-json",
    "porcupine-json",
    "porcupine-page",
)
"""The formats whose times are bare numbers, in a unit of the writer's choice."""

_OTHER_FORMATS_HINT: Final = (
    ". To check a format that Hearsay does not read, pass a dict for each call in Python:"
    ' hearsay.check([{"process": 0, "f": "write", "key": "x", "value": 1, "start": 0.1,'
    """ "end": 0.2}, ...], model="register"); see 'hearsay docs histories'"""
)

_SNIFF_BYTES: Final = 2**16
"""The format of a file is detected from this many bytes at its beginning."""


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

    def read(file_format: str) -> ParsedHistory:
        file = ForeignFile(sources, file_format, detection.is_json(head), rename, progress)
        return replace(_read(file, head, codec, time_unit), format=file_format)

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


def _read(file: ForeignFile, head: str, codec: Codec, time_unit: str | None) -> ParsedHistory:
    """Read a file of a known format, perhaps our own, that begins with ``head``."""
    source, file_format, progress = file.sources[0], file.format, file.progress
    if time_unit is not None and file_format not in _UNITLESS_FORMATS:
        raise source.error_at(
            f"--time-unit does not apply to the format {file_format}: leave it out"
        )
    if file_format == "journal":
        return _load_journal(source, progress)
    if file_format == "notation":
        return ParsedHistory(_parse_notation(source, progress))

    try:
        if file_format == "jepsen-edn" and head.startswith(EXPORT_PREFIX) and time_unit is None:
            return file.read_export(codec)
        return file.read(codec, time_unit)
    except MalformedHistory as error:
        # Any JSON begins like Jepsen's. So if the very first record is wrong, the file may have a
        # format that we do not read at all.
        if _is_about_first_record(error):
            location = Location(error.line or 1, error.column or 1)
            raise source.error_at(
                error.problem + _OTHER_FORMATS_HINT, location, error.field
            ) from error
        raise


def _is_about_first_record(error: MalformedHistory) -> bool:
    if isinstance(error.__cause__, MalformedRecord):
        return error.__cause__.number == 0
    return error.line == 1 and not error.field


def read_header(path: Path) -> JournalHeader | None:
    """Return the header of a journal or a run's export; ``None`` for a file of another tool.

    Operations as maps follow Hearsay's own rules, as dicts do, and so get an empty header.

    Raises:
        UnreadableHistory: The file cannot be opened or read.
    """
    head = sources_of(path)[0].head(_SNIFF_BYTES)
    line, _, _ = head.partition("\n")
    if line.startswith(EXPORT_PREFIX):
        return parse_header(line)
    if not detection.has_records(head):
        return None

    found = detection.format_of_record(first_record(head, is_json=detection.is_json(head)))
    if found != "journal":
        return JournalHeader() if found == "operations" else None
    try:
        header: JournalHeader = formats.JOURNAL.decode(line.encode(), JournalHeader)
    except UnknownVersion, msgspec.DecodeError, RecursionError:
        return None  # Reading the whole file gives the error.
    return header


def _detect_format(source: TextFile, head: str) -> str:
    """Return the format of a file that begins with these characters."""
    if detection.has_records(head):
        is_json = detection.is_json(head)
        # A journal may end in a torn line, so the whole block is parsed only for a long record.
        first = first_record(head, is_json=is_json)
        if first is None:
            first = next(RecordFile(source, is_json).values(), None)
        found = detection.format_of_record(first)
        if found == "jepsen":
            return "jepsen-json" if is_json else "jepsen-edn"
        return found

    if found_in_text := detection.format_of_text(head):
        return found_in_text
    next(source.blocks())  # If the file is not UTF-8, that is the cause to name.
    raise source.error_at(
        f"unknown format: the file begins with {head.lstrip()[:20]!r}, but must be a journal, EDN,"
        f" JSON, a Jepsen log or Hearsay's text notation{_OTHER_FORMATS_HINT}",
        FILE_START,
    )


def _load_journal(source: TextFile, progress: Progress) -> ParsedHistory:
    """Read one of Hearsay's journals."""
    if source.is_gzipped():
        return _load_gzipped_journal(source, progress)
    try:
        journal = read_journal(source.path, progress)
        left_out = tuple(count_unknown_fields(journal.unknown_fields).items())
        history = history_of(journal)
        return ParsedHistory(history, left_out=left_out, torn=journal.torn, events=journal.events)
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
            raise _in_file(error, source) from error


def _with_column(error: MalformedHistory, source: TextFile) -> MalformedHistory:
    """Return ``error`` with a column number added: where in its line the wrong field begins."""
    if error.line is None:
        return error
    text = next(islice(source.lines(), error.line - 1, None), "")
    if len(text) > SCAN_CHARS_MAX:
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
    except BadSyntax as error:
        begin += error.offset
    return begin + 1


def _parse_notation(source: TextFile, progress: Progress) -> History:
    try:
        return parse_lines(source.lines(progress))
    except MalformedHistory as error:
        raise _in_file(error, source) from error


def _in_file(error: MalformedHistory, source: TextFile) -> MalformedHistory:
    file = str(source.path)
    return MalformedHistory(
        error.problem, file=file, line=error.line, column=error.column, field=error.field
    )
