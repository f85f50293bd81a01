"""Set the excerpts of two logs side by side, for the report and for the terminal."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec import Struct

from hearsay.base.contrast import first_difference
from hearsay.checker.verdicts.log_diff import ExcerptEntry, LogDiff

_DIGEST_MAX: Final = 8
_CONTENTS_MAX: Final = 28
"""Two entries of this many characters fit into a line of 110 columns."""


class LogCell(Struct, frozen=True):
    """One entry in words: "term 3" and "put k1=22"; both are empty if it is not shown."""

    term: str = ""
    contents: str = ""
    is_absent: bool = False

    def __str__(self) -> str:
        return f"{self.term}  {self.contents}".rstrip()


class LogRow(Struct, frozen=True, kw_only=True):
    """The entries of both logs at one index; ``remark`` compares them.

    ``index`` is "..." in a row that stands for entries that are left out.
    """

    index: str
    left: LogCell = LogCell()
    right: LogCell = LogCell()
    remark: str = ""
    is_marked: bool = False


def log_diff_rows(logs: LogDiff) -> Iterator[LogRow]:
    """Yield a row for each index that either excerpt has, and mark the first difference."""
    left = {entry.index: entry for entry in logs.left.entries}
    right = {entry.index: entry for entry in logs.right.entries}
    before = None
    for index in sorted({*left, *right, logs.differs_at}):
        if before is not None and index > before + 1:
            yield LogRow(index="...")
        before = index

        left_entry, right_entry = left.get(index), right.get(index)
        is_marked = index == logs.differs_at
        yield LogRow(
            index=str(index),
            left=_cell(left_entry, right_entry, is_marked=is_marked),
            right=_cell(right_entry, left_entry, is_marked=is_marked),
            remark="first difference" if is_marked else _compare(left_entry, right_entry),
            is_marked=is_marked,
        )


def log_diff_lines(logs: LogDiff) -> list[str]:
    """Return both logs as the lines of a table, with a head."""
    table = [("index", logs.left.label, logs.right.label, "")]
    for row in log_diff_rows(logs):
        remark = f"<- {row.remark}" if row.is_marked else row.remark
        table.append((row.index, str(row.left), str(row.right), remark))

    widths = [max(len(cells[column]) for cells in table) for column in range(3)]
    return [
        f"{index:>{widths[0]}}  {left:{widths[1]}} | {right:{widths[2]}}  {remark}".rstrip()
        for index, left, right, remark in table
    ]


def _cell(entry: ExcerptEntry | None, other: ExcerptEntry | None, *, is_marked: bool) -> LogCell:
    if entry is None:
        return LogCell("no entry", is_absent=True) if is_marked else LogCell()
    other = other or entry
    contents = _cut(entry.command or entry.digest, other.command or other.digest, _CONTENTS_MAX)
    if entry.command and entry.command == other.command and entry.digest != other.digest:
        # The entries differ in something that the command does not show, such as the client.
        contents += f" ({_cut(entry.digest, other.digest, _DIGEST_MAX)})"
    return LogCell(f"term {entry.term}", contents)


def _cut(text: str, other: str, length: int) -> str:
    """Return ``length`` characters of ``text``, chosen so that they differ from ``other``.

    This is its beginning, unless both begin alike.  Then the first difference is in the middle.
    """
    shared = first_difference(text, other)
    start = shared - length // 2 if text != other and shared >= length else 0
    end = start + length
    return f"{'…' if start else ''}{text[start:end]}{'…' if end < len(text) else ''}"


def _compare(left: ExcerptEntry | None, right: ExcerptEntry | None) -> str:
    if left is None or right is None:
        return ""
    return "same" if (left.term, left.digest) == (right.term, right.digest) else "different"
