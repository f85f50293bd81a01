"""Read the history files of other tools: parse them into entries, then assemble a ``History``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Final

from hearsay.histories.cluster.event import Event
from hearsay.histories.formats import isolation, porcupine
from hearsay.histories.formats.documents import Documents
from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.exported import events_in
from hearsay.histories.formats.form import Form, Unreadable
from hearsay.histories.formats.forms.transactions import LISTS, UsualOnLists
from hearsay.histories.formats.jepsen import Jepsen, Strange, numbered
from hearsay.histories.formats.logs import LogFile
from hearsay.histories.formats.operations import Assembled, assemble
from hearsay.histories.formats.source import Place, Progress, TextFile
from hearsay.histories.formats.syntax.edn import values
from hearsay.histories.history import History
from hearsay.histories.pairing import pair

_LOGS: Final = ("jepsen-text", "jepsen-log", "porcupine-log")
_WITHOUT_ORDER: Final = ("porcupine-json", "porcupine-page")
"""Formats with one record per whole call; only timestamps, not file order, show what came first."""


def read_foreign(
    source: TextFile, format_: str, form: Form, renamed: Mapping[str, str], progress: Progress
) -> Assembled:
    """Read a history in any format of ``read.FORMATS`` that is not our own.

    Raises:
        UnreadableHistory, MalformedHistory: See ``read.read_history``.
    """
    jepsen = Jepsen(renamed)
    usual = UsualOnLists if form == LISTS and not renamed else None
    with _placed(source, format_):
        return assemble(
            _entries(Documents(source, usual), format_, jepsen, progress),
            form,
            nemesis=jepsen.in_one_unit(jepsen.nemesis),
            nil_is_absent=format_.startswith("porcupine"),
            in_order=format_ not in _WITHOUT_ORDER,
        )


def read_export(
    source: TextFile, form: Form, renamed: Mapping[str, str], progress: Progress
) -> tuple[History, tuple[Event, ...], tuple[tuple[str, int], ...]]:
    """Read the export of a run; return its history, its journal, and what was left out.

    Raises:
        UnreadableHistory, MalformedHistory: See ``read.read_history``.
    """
    left_out = Counter[str]()
    with _placed(source, "jepsen-edn"):
        events = events_in(Documents(source).maps(progress), form, Jepsen(renamed), left_out)
    history = pair(events.values(), file=str(source.path), lines=(at + 1 for at in events))
    return history, tuple(events.values()), tuple(left_out.items())


@contextmanager
def _placed(source: TextFile, format_: str) -> Iterator[None]:
    """Turn an error about a record into a ``MalformedHistory`` with its line and column."""
    try:
        yield
    except Strange as strange:
        place = _place(source, format_, strange.number, strange.field)
        raise source.broken(strange.problem, place, strange.field or None) from strange
    except Unreadable as error:
        place = _place(source, format_, error.entry.number, error.field)
        raise source.broken(error.problem, place, error.field) from error
    except RecursionError as error:
        raise Documents(source).too_deep() from error


def _entries(
    documents: Documents, format_: str, jepsen: Jepsen, progress: Progress
) -> list[HistoryEntry]:
    """Parse a file, and return its clients' entries.  A malformed record raises ``Strange``."""
    source = documents.source
    match format_:
        case "porcupine-json":
            maps = Documents(source).maps(progress)
            return porcupine.entries_of(porcupine.operations_of(maps, jepsen.renamed))
        case "porcupine-page":
            return porcupine.entries_of(_shown(source, jepsen.renamed, progress))
        case "isolation-text":
            return isolation.entries_of(source.lines(progress))
        case _ if format_ in _LOGS:
            maps = _log(source, format_).maps(progress)
        case _:
            maps = documents.maps(progress)
    return numbered(jepsen.in_one_unit(list(jepsen.entries(maps))))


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


def _place(source: TextFile, format_: str, number: int, field: str) -> Place:
    """Return the line and column of ``field`` in the file's entry with the index ``number``."""
    if format_ in _LOGS:
        return _log(source, format_).place_of(number, field)
    if format_ in {"porcupine-page", "isolation-text"}:
        return Place(number + 1, 1)
    return Documents(source).place_of(number, field)
