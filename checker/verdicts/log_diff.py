"""Excerpts of two logs around the first entry in which they differ, as evidence of an anomaly."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, TypeAlias

CONTEXT_ENTRIES: Final = 2
"""An excerpt has this many entries on either side of the first difference."""


@dataclass(frozen=True, slots=True)
class ExcerptEntry:
    """One entry of a log.

    ``digest`` is the printed digest of its contents, and ``command`` describes them ("put k1=22").
    Each is "" if the node did not give it.
    """

    index: int
    term: int
    digest: str
    command: str = ""


@dataclass(frozen=True, slots=True)
class LogExcerpt:
    """Some entries of one log, by ascending index.

    ``label`` says whose log it is, and when: "n2, elected in term 5".
    """

    label: str
    entries: tuple[ExcerptEntry, ...]


@dataclass(frozen=True, slots=True)
class LogDiff:
    """Two logs that should agree, but do not at the index ``differs_at``.

    If an excerpt has no entry at ``differs_at``, its log lacks that entry.  Any other entry that is
    absent from an excerpt is merely not shown.
    """

    left: LogExcerpt
    right: LogExcerpt
    differs_at: int


LabelledLog: TypeAlias = tuple[str, Callable[[int], ExcerptEntry | None]]
"""A log's label, and a function from an index to its entry, or to ``None`` if none is known."""


def diff_logs(
    left: LabelledLog, right: LabelledLog, differs_at: int, *extra_indexes: int
) -> LogDiff:
    """Cut excerpts from two logs around the index ``differs_at``, and at ``extra_indexes``.

    For example, ``diff_logs(("n0", n0.get), ("n1", n1.get), 7)`` for two dicts of entries by index.
    """
    indices = sorted(
        {*range(differs_at - CONTEXT_ENTRIES, differs_at + CONTEXT_ENTRIES + 1), *extra_indexes}
    )

    def excerpt(label: str, entry_at: Callable[[int], ExcerptEntry | None]) -> LogExcerpt:
        return LogExcerpt(label, tuple(filter(None, map(entry_at, indices))))

    return LogDiff(excerpt(*left), excerpt(*right), differs_at)


def excerpt_entry(
    index: int, term: int, digest: int | str | bytes | None, command: str = ""
) -> ExcerptEntry:
    """Return an entry for an excerpt, with its digest printed."""
    if isinstance(digest, int):
        printed = f"{digest:016x}" if digest >= 2**32 else str(digest)
    elif isinstance(digest, bytes):
        printed = digest.hex()
    else:
        printed = digest or ""
    return ExcerptEntry(index, term, printed, command)
