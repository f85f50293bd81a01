"""Put values, operations and times into words for people, and break lines between words.

Unprintable characters (controls, lone surrogates, characters that reorder a line) appear as
escapes. A truncated text ends with its original length. HTML escaping is left to the templates.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final

from rich.cells import cell_len

from hearsay.base.names import SECOND
from hearsay.checker.verdict import Anomaly
from hearsay.histories import notation
from hearsay.histories.abridging import NAMED_MAX, abridge
from hearsay.histories.call import Add, Append, Call, Micro, Outcome, Remove, Send, Txn
from hearsay.histories.ending import steps_of
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.quantities import describe_duration

TEXT_MAX: Final = 200
"""Values and reasons are cut to this many characters; the history file has the full text."""


def visible(text: str) -> str:
    """Return ``text`` with every unprintable character, even a line break, as a Python escape."""
    if text.isprintable():
        return text
    return "".join(
        char if char.isprintable() else char.encode("unicode_escape").decode("ascii")
        for char in text
    )


def shorten(text: str, characters_max: int = TEXT_MAX) -> str:
    """Return ``visible(text)``; a text that is too long is cut, and its true length is added."""
    if len(text) <= characters_max:
        return visible(text)
    return f"{visible(text[:characters_max])}… ({len(text):,} characters)"


def as_sentence(text: str) -> str:
    """Add a full stop to ``text``, and capitalize it unless it starts with a name such as n0."""
    is_word = text.partition(" ")[0].isalpha()
    return f"{text[:1].upper() if is_word else text[:1]}{text[1:].rstrip('.')}."


def describe_call(call: Call | Micro) -> str:
    """Return ``call`` in the notation of histories: "cas k3 17 -> 18"."""
    return shorten(notation.describe_call(call))


def describe_answer(
    call: Call, outcome: Outcome, describe: notation.Describe = notation.describe_value
) -> str:
    """Return the answer to ``call`` in the notation of histories."""
    return shorten(notation.describe_outcome(call, outcome, describe))


def elements_at_issue(anomaly: Anomaly, history: History) -> tuple[str, ...]:
    """Return the printed elements that an anomaly is about; see ``Anomaly.elements``."""
    ops = (history.op(index) for index in anomaly.evidence if index < len(history.ops))
    changed = dict.fromkeys(
        notation.describe_value(step.element)
        for op in ops
        for step in steps_of(op.call)
        if isinstance(step, Add | Append | Remove | Send)
    )
    return anomaly.elements or (tuple(changed) if len(changed) <= NAMED_MAX else ())


def abridger(op: Op, elements: Sequence[str]) -> notation.Describe:
    """Return a function that prints the answers of ``op``, the long ones around ``elements``."""
    # A transaction reads many keys, and most of them rightly lack the element.
    return partial(abridge, about=elements, names_absent=not isinstance(op.call, Txn))


def describe_instant(nanos: int) -> str:
    """Return a time since the start of the run, to the microsecond: "12.034567 s"."""
    return f"{nanos / SECOND:.6f} s"


def describe_interval(op: Op, *, is_timed: bool) -> str:
    """Return when an operation was called, and how long it took: "at 1.618936 s for 17.7 ms".

    If the history has no real times, return event numbers instead: "events 4 to 7".
    """
    if not is_timed:
        return f"events {op.invoked} to {'?' if op.completed == FOREVER else op.completed}"
    if op.completed == FOREVER:
        return f"at {describe_instant(op.invoked)}, never answered"
    return f"at {describe_instant(op.invoked)} for {describe_duration(op.completed - op.invoked)}"


# --------------------------------------------------------------------------------------
# Break a line between words, so that it fits a terminal and can still be read and pasted.
#
# Rows after the first hang under the text that follows a label, or else two columns deeper. A path
# is never broken. A command is broken only between options, with a backslash::
#
#     repeat  hearsay run --system etcd \
#             --faults kill,pause --seed 7
#       Rule broken: a read returns the
#         latest write

_PROGRAM: Final = r"(?:hearsay|uv|sudo) [a-z]|(?:pip|apt|apt-get) install|(?:sysctl|nox) -"
_ARGUMENT: Final = r"""(?:'[^']*'|"[^"]*"|\S)+"""
_UNITS: Final = re.compile(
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
_CONTINUED: Final = " \\"


def wrap(line: str, width: int, hang: int | None = None) -> list[str]:
    """Return the rows of ``line``; only a row with a single word or path is wider than ``width``.

    ``hang`` is the indent of the rows after the first; by default the line's shape decides.
    """
    if cell_len(line) <= width:
        return [line]
    label = _LABEL.match(line[: width // 2])
    if hang is None:
        hang = label.end() if label else min(len(line) - len(line.lstrip()) + 2, width // 2)
    rows = [""]
    done = 0
    for start, end, needs, ending in _pieces(line, width - hang):
        gap, piece = line[done:start], line[start:end]
        is_bare = not done or (label is not None and start == label.end())
        fits = cell_len(rows[-1] + gap) + needs <= width
        # A label stays with a command, and with what is too long for any row.
        if fits or not done or (is_bare and not width >= needs == cell_len(piece)):
            rows[-1] += gap + piece
        else:
            rows[-1] += ending
            spare = width - cell_len(piece)
            rows.append(" " * (spare if 0 <= spare < hang and not ending else hang) + piece)
        done = end
    return rows


def _pieces(line: str, room: int) -> Iterator[tuple[int, int, int, str]]:
    """Yield the parts of ``line`` that stay whole, if a row has ``room`` columns.

    Each is its start, its end, the columns that it needs, and the ending of a row broken before it.
    """
    for unit in _UNITS.finditer(line):
        size = cell_len(unit[0])
        if not unit["command"] or size <= room:
            yield *unit.span(), size, ""
            continue
        first, *options = _OPTIONS.finditer(line, *unit.span())
        yield *first.span(), size, ""  # It begins a row of its own.
        for option in options:
            reserve = len(_CONTINUED) * (option.end() < unit.end())
            yield *option.span(), cell_len(option[0]) + reserve, _CONTINUED
