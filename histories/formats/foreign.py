"""Read the history files of other tools: parse them into entries, then assemble a ``History``.

An *entry* is one invocation or completion, in a form that is the same for all formats. An *export*
is a run of Hearsay that was written as Jepsen's EDN; it holds the run's whole journal.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import chain
from typing import Final

from msgspec import Struct, field

from hearsay.base.saved_text import Location
from hearsay.histories.cluster.event import Event
from hearsay.histories.formats.assembly import Assembled, assemble
from hearsay.histories.formats.codec import Codec, CodecError
from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.syntax.edn import parse_values
from hearsay.histories.formats.syntax.record_file import RecordFile
from hearsay.histories.formats.syntax.text_file import Progress, TextFile
from hearsay.histories.formats.tools import dbcop, plume, porcupine
from hearsay.histories.formats.tools.edn_export import parse_events
from hearsay.histories.formats.tools.jepsen import JepsenReader, MalformedRecord, assign_process_ids
from hearsay.histories.formats.tools.jepsen_log import LogFile
from hearsay.histories.history import History
from hearsay.histories.journal.pairing import pair_events

LOG_FORMATS: Final = ("jepsen-text", "jepsen-log", "porcupine-log")
_UNORDERED_FORMATS: Final = ("porcupine-json", "porcupine-page", "etcd-report")
"""Formats with one record per whole call; only timestamps, not file order, show what came first."""


class _Parsed(Struct):
    """The entries of a file, what was left out of them, and sentences about how they were read."""

    entries: list[HistoryEntry] = field(default_factory=list)
    nemesis: Sequence[HistoryEntry] = ()
    left_out: Counter[str] = field(default_factory=Counter)
    notes: list[str] = field(default_factory=list)


def read_foreign(
    sources: Sequence[TextFile],
    format_: str,
    codec: Codec,
    *,
    renames: Mapping[str, str],
    time_unit: str | None,
    progress: Progress,
) -> Assembled:
    """Read a history in any format of ``read.FORMATS`` that is not our own.

    ``sources`` is one file, or the files of all clients in a report of etcd.

    Raises:
        UnreadableHistory, MalformedHistory: See ``read.read_history``.
    """
    with _locate_errors(sources, format_):
        parsed = _parse(sources, format_, renames, progress)
        assembled = assemble(
            parsed.entries,
            codec,
            nemesis=parsed.nemesis,
            unparsed=parsed.left_out,
            nil_is_absent=format_.startswith("porcupine"),
            in_order=format_ not in _UNORDERED_FORMATS,
            time_unit=time_unit or ("ns" if format_ == "etcd-report" else None),
        )
    return assembled._replace(notes=(*parsed.notes, *assembled.notes))


def read_export(
    source: TextFile, codec: Codec, renames: Mapping[str, str], progress: Progress
) -> tuple[History, tuple[Event, ...], tuple[tuple[str, int], ...]]:
    """Read the export of a run; return its history, its journal, and what was left out.

    Raises:
        UnreadableHistory, MalformedHistory: See ``read.read_history``.
    """
    left_out = Counter[str]()
    with _locate_errors([source], "jepsen-edn"):
        events = parse_events(
            RecordFile(source).records(progress), codec, JepsenReader(renames), left_out
        )
    history = pair_events(events.values(), file=str(source.path), lines=(at + 1 for at in events))
    return history, tuple(events.values()), tuple(left_out.items())


@contextmanager
def _locate_errors(sources: Sequence[TextFile], format_: str) -> Iterator[None]:
    """Turn an error about a record into a ``MalformedHistory`` with its line and column."""
    try:
        yield
    except MalformedRecord as malformed:
        source, location = _locate(sources, format_, malformed.number, malformed.field)
        raise source.error_at(malformed.problem, location, malformed.field or None) from malformed
    except CodecError as error:
        source, location = _locate(sources, format_, error.entry.number, error.field)
        raise source.error_at(error.problem, location, error.field) from error
    except RecursionError as error:
        raise RecordFile(sources[0]).nesting_error() from error


def _parse(
    sources: Sequence[TextFile], format_: str, renames: Mapping[str, str], progress: Progress
) -> _Parsed:
    """Parse the files of a history.  A malformed record raises ``MalformedRecord``."""
    source = sources[0]
    parsed = _Parsed()
    match format_:
        case "porcupine-json":
            maps = RecordFile(source).records(progress)
            parsed.entries = porcupine.entries_of(porcupine.operations_of(maps, renames))
        case "porcupine-events":
            parsed.entries = porcupine.entries_of_events(
                RecordFile(source).records(progress), renames
            )
        case "porcupine-page":
            parsed.entries = porcupine.entries_of(_porcupine_page_ops(source, renames, progress))
        case "etcd-report":
            from hearsay.histories.formats.tools import etcd  # noqa: PLC0415  Few files need its types.

            records = chain.from_iterable(RecordFile(file).records(progress) for file in sources)
            parsed.entries = etcd.entries_of((record for _, record in records), parsed.left_out)
            parsed.notes += etcd.notes_on([file.path for file in sources])
        case "dbcop-json":
            parsed.entries = dbcop.entries_of(RecordFile(source).records(progress), parsed.left_out)
        case "isolation-text":
            parsed.entries = plume.entries_of(source.lines(progress))
        case _:
            file = _log_file(source, format_) if format_ in LOG_FORMATS else RecordFile(source)
            jepsen = JepsenReader(renames)
            parsed.entries = assign_process_ids(list(jepsen.entries(file.records(progress))))
            parsed.nemesis, parsed.notes = jepsen.nemesis, sorted(jepsen.notes)
            if isinstance(file, LogFile):
                parsed.left_out += file.left_out

    if format_.startswith("porcupine") and any(
        entry.error == porcupine.NEVER_RETURNED for entry in parsed.entries
    ):
        parsed.notes.append(
            "Calls that never return have an unknown outcome, whatever their Output."
        )
    return parsed


def _log_file(source: TextFile, format_: str) -> LogFile:
    return LogFile(
        source, has_prefix=format_ != "jepsen-text", has_other_lines=format_ == "jepsen-log"
    )


def _porcupine_page_ops(
    source: TextFile, renames: Mapping[str, str], progress: Progress
) -> Iterator[porcupine.Operation]:
    """Yield the operations in an HTML visualization written by Porcupine."""
    for number, line in enumerate(source.lines(progress)):
        if found := porcupine.PAGE_DATA.fullmatch(line):
            try:
                (page,) = parse_values(found["data"])
            except ValueError as error:
                raise MalformedRecord(
                    "the data in Porcupine's HTML page is not JSON", number
                ) from error
            yield from porcupine.operations_from_page(page, number, renames)
            return
    raise MalformedRecord("the page lacks the data that Porcupine writes, 'const data = ...'", 0)


def _locate(
    sources: Sequence[TextFile], format_: str, number: int, name: str
) -> tuple[TextFile, Location]:
    """Return the file, line and column of a field of the entry with the index ``number``."""
    # Only a report of etcd has several files. Their entries are numbered as one sequence.
    for source in sources[:-1]:
        count = sum(1 for _ in RecordFile(source).records())
        if number < count:
            break
        number -= count
    else:
        source = sources[-1]

    if format_ in LOG_FORMATS:
        return source, _log_file(source, format_).locate(number, name)
    # In these formats, the number of an entry is the index of its line.
    if format_ in {"porcupine-page", "isolation-text"}:
        return source, Location(number + 1, 1)
    return source, RecordFile(source).locate(number, name)
