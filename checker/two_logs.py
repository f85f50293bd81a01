"""Excerpts of two logs around the first entry in which they differ, as evidence of an anomaly."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Protocol, TypeAlias

CONTEXT: Final = 2
"""An excerpt has this many entries on either side of the first difference."""


@dataclass(frozen=True, slots=True)
class ShownEntry:
    """One entry of a log; ``digest`` is the printed digest of its contents, or "" if unknown."""

    index: int
    term: int
    digest: str


@dataclass(frozen=True, slots=True)
class LogExcerpt:
    """Some entries of one log, by ascending index.

    ``label`` says whose log it is, and when: "n2, elected in term 5".
    """

    label: str
    entries: tuple[ShownEntry, ...]


@dataclass(frozen=True, slots=True)
class TwoLogs:
    """Two logs that should agree, but do not at the index ``differs_at``.

    If an excerpt has no entry at ``differs_at``, its log lacks that entry.  Any other entry that is
    absent from an excerpt is merely not shown.
    """

    left: LogExcerpt
    right: LogExcerpt
    differs_at: int


class AnyEntry(Protocol):
    """An entry of a log, however a checker keeps it."""

    @property
    def term(self) -> int: ...

    @property
    def digest(self) -> int | str | bytes | None: ...


LabelledLog: TypeAlias = tuple[str, Callable[[int], AnyEntry | None]]
"""A log's label, and a function from an index to its entry, or to ``None`` if none is known."""


def two_logs(left: LabelledLog, right: LabelledLog, differs_at: int, *also: int) -> TwoLogs:
    """Cut excerpts from two logs around the index ``differs_at``, and at the indices ``also``.

    For example, ``two_logs(("n0", n0.get), ("n1", n1.get), 7)`` for two dicts of entries by index.
    """
    indices = sorted({*range(differs_at - CONTEXT, differs_at + CONTEXT + 1), *also})

    def excerpt(label: str, entry_at: Callable[[int], AnyEntry | None]) -> LogExcerpt:
        found = ((index, entry_at(index)) for index in indices)
        shown = (ShownEntry(i, e.term, _printed(e.digest)) for i, e in found if e is not None)
        return LogExcerpt(label, tuple(shown))

    return TwoLogs(excerpt(*left), excerpt(*right), differs_at)


def _printed(digest: int | str | bytes | None) -> str:
    if isinstance(digest, int):
        return f"{digest:016x}" if digest >= 2**32 else str(digest)
    return digest.hex() if isinstance(digest, bytes) else digest or ""
