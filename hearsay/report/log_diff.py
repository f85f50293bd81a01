"""Set the excerpts of two logs side by side, for the report and for the terminal."""

from __future__ import annotations

from collections.abc import Iterator
from os.path import commonprefix
from typing import Final

from msgspec import Struct

from hearsay.checker.log_diff import ExcerptEntry, LogDiff

_DIGEST_MAX: Final = 8


class LogCell(Struct, frozen=True):
    """One entry in words: "term 3" and "5fa1c0de"; both are empty if it is not shown."""

    term: str = ""
    digest: str = ""
    is_absent: bool = False

    def __str__(self) -> str:
        return f"{self.term}  {self.digest}".rstrip()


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
    left, right = ({e.index: e for e in log.entries} for log in (logs.left, logs.right))
    before = None
    for index in sorted({*left, *right, logs.differs_at}):
        if before is not None and index > before + 1:
            yield LogRow(index="...")
        before = index
        one = left.get(index)
        other = right.get(index)
        is_marked = index == logs.differs_at
        yield LogRow(
            index=str(index),
            left=_cell(one, other, is_marked=is_marked),
            right=_cell(other, one, is_marked=is_marked),
            remark="first difference" if is_marked else _compare(one, other),
            is_marked=is_marked,
        )


def log_diff_lines(logs: LogDiff) -> list[str]:
    """Return both logs as the lines of a table, with a head."""
    table = [("index", logs.left.label, logs.right.label, "")] + [
        (row.index, str(row.left), str(row.right), f"{'<- ' if row.is_marked else ''}{row.remark}")
        for row in log_diff_rows(logs)
    ]
    widths = [max(len(row[column]) for row in table) for column in range(3)]
    return [
        f"{index:>{widths[0]}}  {left:{widths[1]}} | {right:{widths[2]}}  {remark}".rstrip()
        for index, left, right, remark in table
    ]


def _cell(entry: ExcerptEntry | None, other: ExcerptEntry | None, *, is_marked: bool) -> LogCell:
    if entry is None:
        return LogCell("no entry", is_absent=True) if is_marked else LogCell()
    digest, start = entry.digest, 0
    if other is not None and other.digest != digest:
        # Digests that begin alike must not look equal once they are cut.
        shared = len(commonprefix((digest, other.digest)))  # noqa: RUF071  These are no paths.
        start = shared - _DIGEST_MAX // 2 if shared >= _DIGEST_MAX else 0
    end = start + _DIGEST_MAX
    return LogCell(f"term {entry.term}", f"{'…' if start else ''}{digest[start:end]}")


def _compare(one: ExcerptEntry | None, other: ExcerptEntry | None) -> str:
    if one is None or other is None:
        return ""
    return "same" if one == other else "different"
