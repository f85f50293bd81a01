"""Break a line between words, so that it fits a terminal and can still be read and pasted.

Rows after the first hang under the text that follows a label, or else two columns deeper. A path
is never broken. A command is broken only between options, with a backslash::

    repeat  hearsay run --system etcd \
            --faults kill,pause --seed 7
      Rule broken: a read returns the
        latest write
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from rich.cells import cell_len

_PROGRAM: Final = r"(?:hearsay|uv|sudo) [a-z]|(?:pip|apt|apt-get) install|(?:sysctl|nox|git add) -"
_ARGUMENT: Final = r"""(?:'[^']*'|"[^"]*"|\S)+"""
_UNBREAKABLE: Final = re.compile(
    rf"""
    # A command follows a label, a colon or a pipe. It ends with the line or with its clause.
    (?P<command>(?:^|(?<=[ :|][ ]))(?=(?-x:{_PROGRAM})){_ARGUMENT}
        (?:(?:(?<!\w[.,;])[ ](?!\()|[ ](?=-)){_ARGUMENT})*)
    | \(?(?P<quote>['`])(?=(?-x:{_PROGRAM})|--).*?(?P=quote)\S*
    # A path may have spaces: /home/me/my runs/latest
    | (?:(?=\S*/)|(?<=[ ][ ]))\S++(?<=\w)(?:(?:[ ]\w+){{0,2}}[ ]\w[^\s/]*/\S*)+
    # These read badly in two rows: (2 more), --seed 7, 1.5 s
    | \([^()]{{1,16}}\)\S* | --[\w-]+[ ]\w\S* | \S+(?:[ ](?:s|ms)\b\S*)?
    """,
    re.VERBOSE,
)
_OPTIONS: Final = re.compile(rf"(?:hearsay |--?[\w-]+ (?!--))?{_ARGUMENT}")
_LABEL: Final = re.compile(r".*\S  +")
_CONTINUATION: Final = " \\"


def wrap(line: str, width: int, indent: int | None = None) -> list[str]:
    """Return the rows of ``line``; only a row with a single word or path is wider than ``width``.

    ``indent`` is the indent of the rows after the first; by default the line's shape decides.
    """
    if cell_len(line) <= width:
        return [line]
    label = _LABEL.match(line[: width // 2])
    if indent is None:
        indent = label.end() if label else min(len(line) - len(line.lstrip()) + 2, width // 2)
    rows = [""]
    consumed = 0
    for start, end, needed, suffix in _tokens(line, width - indent):
        gap, token = line[consumed:start], line[start:end]
        follows_label = not consumed or (label is not None and start == label.end())
        fits = cell_len(rows[-1] + gap) + needed <= width
        # A label stays with a command, and with what is too long for any row.
        stays_with_label = needed != cell_len(token) or needed > width
        if fits or not consumed or (follows_label and stays_with_label):
            rows[-1] += gap + token
        else:
            rows[-1] += suffix
            spare = width - cell_len(token)
            rows.append(" " * (spare if 0 <= spare < indent and not suffix else indent) + token)
        consumed = end
    return rows


def _tokens(line: str, width: int) -> Iterator[tuple[int, int, int, str]]:
    """Yield the parts of ``line`` that stay whole, if a row has ``width`` columns.

    Each is its start, its end, the columns that it needs, and the ending of a row broken before it.
    """
    for unit in _UNBREAKABLE.finditer(line):
        size = cell_len(unit[0])
        if not unit["command"] or size <= width:
            yield *unit.span(), size, ""
            continue
        first, *options = _OPTIONS.finditer(line, *unit.span())
        yield *first.span(), size, ""  # It begins a row of its own.
        for option in options:
            reserve = len(_CONTINUATION) if option.end() < unit.end() else 0
            yield *option.span(), cell_len(option[0]) + reserve, _CONTINUATION
