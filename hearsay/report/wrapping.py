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
from typing import Final, NamedTuple

from rich.cells import cell_len

_PROGRAM: Final = r"(?:hearsay|uv|sudo) [a-z]|(?:pip|apt|apt-get) install|(?:sysctl|nox|git add) -"
_ARGUMENT: Final = r"""(?:'[^']*'|"[^"]*"|\S)+"""
_COMMAND_START: Final = rf"(?:^|(?<=[ :|] ))(?={_PROGRAM})"
"""A command begins a line, or follows a label, a colon or a pipe."""
_GAP_IN_COMMAND: Final = r"(?:(?<!\w[.,;]) (?!\()| (?=-))"
"""A space, unless it ends a clause ("word, ") or precedes "("; but always one before an option."""
_UNBREAKABLE: Final = re.compile(
    rf"(?P<command>{_COMMAND_START}{_ARGUMENT}(?:{_GAP_IN_COMMAND}{_ARGUMENT})*)"
    # A quoted command or option: 'hearsay log', `--seed 7`
    rf"|\(?(?P<quote>['`])(?={_PROGRAM}|--).*?(?P=quote)\S*"
    # A path with spaces: /home/me/my runs/latest.  Its first word has a slash or follows a label.
    # Then come groups of up to three words, of which the last has a slash.
    r"|(?:(?=\S*/)|(?<=  ))\S++(?<=\w)(?:(?: \w+){0,2} \w[^\s/]*/\S*)+"
    r"|\([^()]{1,16}\)\S*"  # A short remark: (2 more)
    r"|--[\w-]+ \w\S*"  # An option with its value: --seed 7
    rf"|--[\w-]+ (?=\$?'){_ARGUMENT}"  # The same in quotes, where each blank counts: --set 'a=b c'
    r"|\S+(?: (?:s|ms)\b\S*)?"  # Any other word, with its unit: 1.5 s
)
_COMMAND_PART: Final = re.compile(rf"(?:hearsay |--?[\w-]+ (?!--))?{_ARGUMENT}")
"""Matches "hearsay run", "--seed 7" or a lone argument."""
_LABEL: Final = re.compile(r".*\S  +")
"""Matches text before two or more spaces: "repeat  "."""
_CONTINUATION: Final = " \\"


class _Token(NamedTuple):
    """A part of a line that stays whole: ``line[start:end]``.

    Attributes:
        needed: The columns that must be left in a row for it to go there.  The first word of a long
            command needs those of the whole command, and an option also those of a backslash.
        row_ending: What is added to a row that is broken before it.
    """

    start: int
    end: int
    needed: int
    row_ending: str = ""


def wrap(line: str, width: int, indent: int | None = None) -> list[str]:
    """Return the rows of ``line``; only a row with a single word or path is wider than ``width``.

    ``indent`` is the indent of the rows after the first; by default the line's shape decides.
    """
    if cell_len(line) <= width:
        return [line]

    label = _LABEL.match(line[: width // 2])
    if indent is None:
        own_indent = len(line) - len(line.lstrip())
        indent = label.end() if label else min(own_indent + 2, width // 2)

    rows = [""]
    consumed = 0
    for start, end, needed, row_ending in _tokens(line, width - indent):
        gap, text = line[consumed:start], line[start:end]
        is_first = consumed == 0
        fits = cell_len(rows[-1] + gap) + needed <= width
        # A label stays with a command, and with what is too long for any row.
        follows_label = label is not None and start == label.end()
        is_in_long_command = needed != cell_len(text)  # See ``_Token.needed``.
        stays_with_label = is_in_long_command or needed > width
        if is_first or fits or (follows_label and stays_with_label):
            rows[-1] += gap + text
        else:
            rows[-1] += row_ending
            # A long word or path gets a smaller indent, if it then fits.
            indent_max = width - cell_len(text)
            continues_command = bool(row_ending)
            fits_with_less_indent = 0 <= indent_max < indent and not continues_command
            rows.append(" " * (indent_max if fits_with_less_indent else indent) + text)
        consumed = end
    return rows


def _tokens(line: str, width: int) -> Iterator[_Token]:
    """Yield the parts of ``line`` that stay whole, if a row has ``width`` columns."""
    for unit in _UNBREAKABLE.finditer(line):
        size = cell_len(unit[0])
        if not unit["command"] or size <= width:
            yield _Token(*unit.span(), needed=size)
            continue

        first, *options = _COMMAND_PART.finditer(line, *unit.span())
        yield _Token(*first.span(), needed=size)  # It begins a row of its own.
        for option in options:
            reserve = len(_CONTINUATION) if option.end() < unit.end() else 0
            needed = cell_len(option[0]) + reserve
            yield _Token(*option.span(), needed=needed, row_ending=_CONTINUATION)
