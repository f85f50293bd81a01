"""Read the history files of other tools: parse them into entries, then assemble a ``History``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import chain
from typing import Final

from hearsay.histories.cluster.event import Event
from hearsay.histories.formats import dbcop, isolation, porcupine
from hearsay.histories.formats.codec import Codec, Unreadable
from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.exported import events_in
from hearsay.histories.formats.jepsen import Jepsen, Strange, number_clients
from hearsay.histories.formats.logs import LogFile
from hearsay.histories.formats.operations import Assembled, assemble
from hearsay.histories.formats.record_file import Documents
from hearsay.histories.formats.source import Place, Progress, TextFile
from hearsay.histories.formats.syntax.edn import values
from hearsay.histories.history import History
from hearsay.histories.pairing import pair

_LOGS: Final = ("jepsen-text", "jepsen-log", "porcupine-log")
_WITHOUT_ORDER: Final = ("porcupine-json", "porcupine-page", "etcd-report")
"""Formats with one record per whole call; only timestamps, not file order, show what came first."""


@dataclass(slots=True)
class _Parsed:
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
    renamed: Mapping[str, str],
    time_unit: str | None,
    progress: Progress,
) -> Assembled:
    """Read a history in any format of ``read.FORMATS`` that is not our own.

    ``sources`` is one file, or the files of all clients in a report of etcd.

    Raises:
        UnreadableHistory, MalformedHistory: See ``read.read_history``.
    """
    with _placed(sources, format_):
        parsed = _parse(sources, format_, renamed, progress)
        made = assemble(
            parsed.entries,
            codec,
            nemesis=parsed.nemesis,
            unparsed=parsed.left_out,
            nil_is_absent=format_.startswith("porcupine"),
            in_order=format_ not in _WITHOUT_ORDER,
            time_unit=time_unit or ("ns" if format_ == "etcd-report" else None),
        )
    return made._replace(notes=(*parsed.notes, *made.notes))


def read_export(
    source: TextFile, codec: Codec, renamed: Mapping[str, str], progress: Progress
) -> tuple[History, tuple[Event, ...], tuple[tuple[str, int], ...]]:
    """Read the export of a run; return its history, its journal, and what was left out.

    Raises:
        UnreadableHistory, MalformedHistory: See ``read.read_history``.
    """
    left_out = Counter[str]()
    with _placed([source], "jepsen-edn"):
        events = events_in(Documents(source).maps(progress), codec, Jepsen(renamed), left_out)
    history = pair(events.values(), file=str(source.path), lines=(at + 1 for at in events))
    return history, tuple(events.values()), tuple(left_out.items())


@contextmanager
def _placed(sources: Sequence[TextFile], format_: str) -> Iterator[None]:
    """Turn an error about a record into a ``MalformedHistory`` with its line and column."""
    try:
        yield
    except Strange as strange:
        source, place = _place(sources, format_, strange.number, strange.field)
        raise source.error_at(strange.problem, place, strange.field or None) from strange
    except Unreadable as error:
        source, place = _place(sources, format_, error.entry.number, error.field)
        raise source.error_at(error.problem, place, error.field) from error
    except RecursionError as error:
        raise Documents(sources[0]).too_deep() from error


def _parse(
    sources: Sequence[TextFile], format_: str, renamed: Mapping[str, str], progress: Progress
) -> _Parsed:
    """Parse the files of a history.  A malformed record raises ``Strange``."""
    source = sources[0]
    parsed = _Parsed()
    match format_:
        case "porcupine-json":
            maps = Documents(source).maps(progress)
            parsed.entries = porcupine.entries_of(porcupine.operations_of(maps, renamed))
        case "porcupine-events":
            parsed.entries = porcupine.entries_of_events(Documents(source).maps(progress), renamed)
        case "porcupine-page":
            parsed.entries = porcupine.entries_of(_shown(source, renamed, progress))
        case "etcd-report":
            from hearsay.histories.formats import etcd  # noqa: PLC0415  Few files need its types.

            records = chain.from_iterable(Documents(each).maps(progress) for each in sources)
            parsed.entries = etcd.entries_of((record for _, record in records), parsed.left_out)
            parsed.notes += etcd.notes_on([each.path for each in sources])
        case "dbcop-json":
            parsed.entries = dbcop.entries_of(Documents(source).maps(progress), parsed.left_out)
        case "isolation-text":
            parsed.entries = isolation.entries_of(source.lines(progress))
        case _:
            file = _log(source, format_) if format_ in _LOGS else Documents(source)
            jepsen = Jepsen(renamed)
            parsed.entries = number_clients(list(jepsen.entries(file.maps(progress))))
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


def _log(source: TextFile, format_: str) -> LogFile:
    return LogFile(source, logged=format_ != "jepsen-text", mixed=format_ == "jepsen-log")


def _shown(
    source: TextFile, renamed: Mapping[str, str], progress: Progress
) -> Iterator[porcupine.Operation]:
    """Yield the operations in an HTML visualization written by Porcupine."""
    for number, line in enumerate(source.lines(progress)):
        if found := porcupine.PAGE_DATA.fullmatch(line):
            try:
                (page,) = values(found["data"])
            except ValueError as error:
                raise Strange("the data in Porcupine's HTML page is not JSON", number) from error
            yield from porcupine.operations_on(page, number, renamed)
            return
    raise Strange("the page lacks the data that Porcupine writes, 'const data = ...'", 0)


def _place(
    sources: Sequence[TextFile], format_: str, number: int, name: str
) -> tuple[TextFile, Place]:
    """Return the file, line and column of a field of the entry with the index ``number``."""
    for source in sources[:-1]:
        count = sum(1 for _ in Documents(source).maps())
        if number < count:
            break
        number -= count
    else:
        source = sources[-1]
    if format_ in _LOGS:
        return source, _log(source, format_).place_of(number, name)
    if format_ in {"porcupine-page", "isolation-text"}:
        return source, Place(number + 1, 1)
    return source, Documents(source).place_of(number, name)
