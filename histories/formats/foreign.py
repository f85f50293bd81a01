"""Read the history files of other tools: parse them into entries, then assemble a ``History``.

An *entry* is one invocation or completion, in a form that is the same for all formats. An *export*
is a run of Hearsay that was written as Jepsen's EDN; it holds the run's whole journal.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import chain
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from hearsay.base.saved_text import Location
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.codec import Codec, CodecError
from hearsay.histories.formats.entry import Data, HistoryEntry, MalformedRecord
from hearsay.histories.formats.fields import own_name
from hearsay.histories.formats.parsed import ParsedHistory
from hearsay.histories.formats.rivals import assemble_with_rivals
from hearsay.histories.formats.syntax.record_file import RecordFile
from hearsay.histories.formats.syntax.text_file import Progress, TextFile
from hearsay.histories.formats.tools import (
    dbcop,
    jepsen,
    operations,
    plume,
    porcupine,
    porcupine_page,
)
from hearsay.histories.formats.tools.edn_export import parse_events
from hearsay.histories.formats.tools.jepsen_log import LogFile
from hearsay.histories.formats.transcript import Transcript
from hearsay.histories.journal.pairing import pair_events

LOG_FORMATS: Final = ("jepsen-text", "jepsen-log", "porcupine-log")


def transcript_of_records(
    format_: str, records: Iterable[tuple[int, Data]], renames: Mapping[str, str]
) -> Transcript:
    """Convert the records of a file or of a program, each with its index.

    Raises:
        MalformedRecord: A record does not have this format.
    """
    left_out = Counter[str]()
    match format_:
        case "operations":
            return operations.transcript_of(records, renames)
        case "porcupine-json":
            return porcupine.transcript_of(porcupine.operations_of(records, renames))
        case "porcupine-events":
            return porcupine.transcript_of_events(records, renames)
        case "dbcop-json":
            entries = dbcop.entries_of(records, left_out)
            return Transcript(entries, left_out=left_out, is_timeless=True)
        case "etcd-report":
            from hearsay.histories.formats.tools import etcd  # noqa: PLC0415  Few files need its types.

            entries = etcd.entries_of((record for _, record in records), left_out)
            return Transcript(
                entries, left_out=left_out, in_order=False, is_porcupine=True, time_unit="ns"
            )
        case _:
            return jepsen.transcript_of(records, renames)


class ForeignFile(Struct, frozen=True):
    """A history in any format of ``read.FORMATS`` that is not our own.

    Its methods raise the errors of ``read.read_history``.

    Attributes:
        sources: One file, or the files of all clients in a report of etcd.
        is_json: False if the records, if it has any, are EDN.
    """

    sources: Sequence[TextFile]
    format: str
    is_json: bool
    renames: Mapping[str, str]
    progress: Progress

    def read(self, codec: Codec, time_unit: str | None) -> ParsedHistory:
        with self._locate_errors():
            transcript = self._transcript()
            if time_unit is not None:
                transcript = replace(transcript, time_unit=time_unit)
            return assemble_with_rivals(transcript, codec)

    def read_export(self, codec: Codec) -> ParsedHistory:
        """Read the export of a run, with its journal."""
        left_out = Counter[str]()
        with self._locate_errors():
            events = parse_events(self._records(), codec, self.renames, left_out)
        file = str(self.sources[0].path)
        history = pair_events(events.values(), file=file, lines=(at + 1 for at in events))
        return ParsedHistory(history, left_out=tuple(left_out.items()), events=(*events.values(),))

    def _records(self) -> Iterator[tuple[int, Data]]:
        files = (RecordFile(source, self.is_json) for source in self.sources)
        return enumerate(chain.from_iterable(file.values(self.progress) for file in files))

    def _transcript(self) -> Transcript:
        lines = self.sources[0].lines(self.progress)
        if self.format == "porcupine-page":
            return porcupine.transcript_of(porcupine_page.operations_of(lines, self.renames))
        if self.format == "isolation-text":
            return Transcript(plume.entries_of(lines), is_timeless=True)
        if self.format in LOG_FORMATS:
            log = self._log_file()
            transcript = jepsen.transcript_of(log.records(self.progress), self.renames)
            is_porcupines = self.format == "porcupine-log"
            return replace(transcript, left_out=log.left_out, nil_is_absent=is_porcupines)

        transcript = transcript_of_records(self.format, self._records(), self.renames)
        if self.format == "etcd-report":
            from hearsay.histories.formats.tools import etcd  # noqa: PLC0415  Few files need its types.

            notes = etcd.notes_on([source.path for source in self.sources])
            return replace(transcript, notes=tuple(notes))
        return transcript

    def _log_file(self) -> LogFile:
        return LogFile(
            self.sources[0],
            has_prefix=self.format != "jepsen-text",
            has_other_lines=self.format == "jepsen-log",
        )

    @contextmanager
    def _locate_errors(self) -> Iterator[None]:
        """Turn an error about a record into a ``MalformedHistory`` with its line and column."""
        try:
            yield
        except MalformedRecord as error:
            raise self._error_at(error.problem, error.number, error.field) from error
        except CodecError as error:
            raise self._error_at(
                error.problem, error.entry.number, error.field, error.entry
            ) from error

    def _error_at(
        self, problem: str, number: int, field: str, entry: HistoryEntry | None = None
    ) -> MalformedHistory:
        """Return the error for a field, given by its role, of the record ``number``."""
        if self.format in LOG_FORMATS:
            location = self._log_file().locate(number, field)
            return self.sources[0].error_at(problem, location, field or None)
        # In these formats, the number of a record is the index of its line.
        if self.format in {"porcupine-page", "isolation-text"}:
            return self.sources[0].error_at(problem, Location(number + 1, 1), field or None)

        # Only a report of etcd has several files. Their records are numbered as one sequence.
        for source in self.sources[:-1]:
            count = sum(1 for _ in RecordFile(source, self.is_json).values())
            if number < count:
                break
            number -= count
        else:
            source = self.sources[-1]
        start, fields = RecordFile(source, self.is_json).locate(number)
        name = own_name(field, fields, entry)
        return source.error_at(problem, fields.get(name, start), name or None)
