"""A compiled kernel that reads the lines of a journal as bytes, millions of events a second.

It parses only lines formatted exactly as ``JournalWriter`` writes them, and only calls and outcomes
that fit into ``Columns``. Every other line is left to the caller. The JSON of a key, value or
reason is called a *text*; each distinct text gets a number. The results go into three tables,
``longs``, ``smalls`` and ``bytes_``, which have a column for each operation. For example:

    {"event":"invoked","time":9,"op":3,"process":1,"call":{"f":"write","key":"k7","value":5}}

This line sets ``longs[INVOKED, 3]`` to 9 and ``longs[PROCESS, 3]`` to 1. Column 3 of ``smalls``
gets the numbers of the texts "k7" and 5. Column 3 of ``bytes_`` gets the codes for "write" and for
the outcome "info". The completion, if there is one, overwrites that outcome.

The caller must check that every text is encoded exactly as ``JournalWriter`` would encode it, so
that different texts mean different values. The caller must also check the invariants of ``Op``.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, TypeAlias

import numpy as np
from numba import njit

from hearsay.histories.columns import FUNCTIONS, NO_VALUE, OUTCOMES, Int32s, Int64s, UInt8s

INVOKED, COMPLETED, PROCESS, CALLED_BY, ANSWERED_BY = range(5)
"""Row indices into ``longs``, the scanner's int64 table with a column for each operation.

The rows hold the times of invocation and completion in nanoseconds, the process, and the positions
of both events in the journal (``ANSWERED_BY`` is ``NO_VALUE`` while the operation is open).
"""

KEY, ARGUMENT, EXPECTED, RESULT, REASON = range(5)
"""Row indices into ``smalls``, the scanner's int32 table with a column for each operation.

A cell holds the number that ``intern_text`` gave to the JSON of that field, or ``NO_VALUE``.
"""

FUNCTION, OUTCOME, ANSWERS = range(3)
"""Row indices into ``bytes_``, the scanner's uint8 table with a column for each operation.

Row ``FUNCTION`` holds indices into ``FUNCTIONS``, row ``OUTCOME`` indices into ``OUTCOMES``, and
row ``ANSWERS`` the number of values that each operation returned.
"""

ROWS, EVENTS, TEXTS, BYTES, LATEST = range(5)
"""Indices into the array ``state``.

It holds the numbers of operations, events, distinct texts and stored text bytes so far, and the
time of the latest event.
"""

STRANGE: Final = -1
"""The result for a line that the kernel cannot parse; the caller decodes it in Python."""

UNLAWFUL: Final = -2
"""The status that ``scan`` returns for a line that contradicts the lines before it."""

TEXTS_A_LINE_MAX: Final = 3

_DIGITS_MAX: Final = 18
_TXN: Final = FUNCTIONS.index("txn")
_OK, _FAILED, _INFO = (OUTCOMES.index(name) for name in ("ok", "fail", "info"))
_FIELDS: Final = {
    "read": (),
    "write": (("value", ARGUMENT),),
    "cas": (("expected", EXPECTED), ("replacement", ARGUMENT)),
    **dict.fromkeys(("append", "add", "remove", "contains", "enqueue"), (("element", ARGUMENT),)),
    "dequeue": (),
    "increment": (("by", ARGUMENT),),
    **dict.fromkeys(("acquire", "release"), (("owner", ARGUMENT), ("permits", EXPECTED))),
    "generate-id": (),
    "put": (("value", ARGUMENT), ("version", EXPECTED)),
}
"""The JSON fields that follow "key" in each kind of call, in the order of the journal.

Each comes with the row of the output table in which it is stored: ``ARGUMENT`` or ``EXPECTED``.
"""


def _text(text: str) -> UInt8s:
    return np.frombuffer(text.encode(), np.uint8)


_Table: TypeAlias = tuple[UInt8s, Int64s]


def _table(texts: Iterable[str]) -> _Table:
    """Join ``texts`` into one byte array; return that array and the offsets of the texts.

    Text i lies between offsets i and i + 1.
    """
    encoded = [text.encode() for text in texts]
    ends = np.cumsum([0, *map(len, encoded)], dtype=np.int64)
    return np.frombuffer(b"".join(encoded), np.uint8), ends


_INVOKED_LINE: Final = _text('{"event":"invoked","time":')
_COMPLETED_LINE: Final = _text('{"event":"completed","time":')
_OP: Final = _text(',"op":')
_PROCESS: Final = _text(',"process":')
_CALL: Final = _text(',"call":{"f":"')
_OUTCOME: Final = _text(',"outcome":{"type":"')
_OK_VALUES: Final = _text('ok","values":[')
_FAILED_REASON: Final = _text('fail","reason":')
_INFO_REASON: Final = _text('info","reason":')
_TRUE, _FALSE, _NULL = _text("true"), _text("false"), _text("null")
_ENDING: Final = _text("}}\n")
_HEADS: Final = _table(f'{f}","key":' for f in _FIELDS)
_NAMES: Final = _table(f',"{name}":' for fields in _FIELDS.values() for name, _ in fields)
_FIRST_FIELD: Final = np.cumsum([0, *map(len, _FIELDS.values())], dtype=np.int64)
_TARGETS: Final = np.array(
    [target for fields in _FIELDS.values() for _, target in fields], dtype=np.int64
)
_NUMBERS: Final = np.array([FUNCTIONS.index(f) for f in _FIELDS], dtype=np.int64)


@njit(cache=True, inline="always")
def _matches(line: UInt8s, at: int, text: UInt8s) -> bool:
    # No bounds check is needed: every line ends in a newline, and ``text`` has none before its end.
    for i in range(text.size):
        if line[at + i] != text[i]:
            return False
    return True


@njit(cache=True)
def _one_of(line: UInt8s, at: int, texts: UInt8s, ends: Int64s) -> int:
    for number in range(ends.size - 1):
        begin = ends[number]
        for i in range(begin, ends[number + 1]):
            if line[at + i - begin] != texts[i]:
                break
        else:
            return number
    return -1


@njit(cache=True)
def _number(line: UInt8s, at: int) -> tuple[int, int]:
    """Parse the unsigned integer at ``line[at]``; return it and the index just past it.

    The index is -1 if no valid integer starts there.
    """
    value, begin = 0, at
    while 48 <= line[at] <= 57:
        value = value * 10 + (line[at] - 48)
        at += 1
    if not 0 < at - begin <= _DIGITS_MAX or (line[begin] == 48 and at - begin > 1):
        return 0, -1
    return value, at


@njit(cache=True)
def _string_end(line: UInt8s, at: int) -> int:
    """Return the index just past the JSON string at ``line[at]``, or -1 if none starts there."""
    if line[at] != 34:
        return -1
    at += 1
    while line[at] != 34:
        if line[at] < 32:
            return -1
        at += 2 if line[at] == 92 and line[at + 1] >= 32 else 1
    return at + 1


@njit(cache=True)
def _scalar_end(line: UInt8s, at: int) -> int:
    """Return the index just past the JSON scalar at ``line[at]``, or -1 if none starts there."""
    first = line[at]
    if first == 34:
        return _string_end(line, at)
    if first == 45 or 48 <= first <= 57:
        at += 1
        while 48 <= line[at] <= 57 or line[at] in (43, 45, 46, 69, 101):
            at += 1
        return at
    if _matches(line, at, _NULL) or _matches(line, at, _TRUE):
        return at + 4
    return at + 5 if _matches(line, at, _FALSE) else -1


@njit(cache=True)
def _value_end(line: UInt8s, at: int) -> int:
    """Return the index just past the JSON scalar or flat array at ``line[at]``, or -1 if none."""
    if line[at] != 91:
        return _scalar_end(line, at)
    at += 1
    if line[at] == 93:
        return at + 1
    while True:
        at = _scalar_end(line, at)
        if at < 0:
            return -1
        if line[at] == 93:
            return at + 1
        if line[at] != 44:
            return -1
        at += 1


@njit(cache=True)
def _slot(text: UInt8s, begin: int, end: int, slots: int) -> int:
    """Return the index for ``text[begin:end]`` in a hash table of size ``slots``, by FNV-1a.

    The size is a power of two, so only the low bits of the hash are used. The high bits are mixed
    into them first.
    """
    code = np.uint64(14695981039346656037)
    for i in range(begin, end):
        code = (code ^ np.uint64(text[i])) * np.uint64(1099511628211)
    code ^= code >> np.uint64(32)
    return int(np.int64(code & np.uint64(slots - 1)))


@njit(cache=True)
def intern_text(
    line: UInt8s,
    begin: int,
    end: int,
    state: Int64s,
    kept: UInt8s,
    ends: Int64s,
    slots: Int32s,
) -> int:
    """Return the number that identifies the text ``line[begin:end]``, storing it if it is new.

    Args:
        line: Holds the text.
        begin: The offset of the text's first byte.
        end: The offset after its last byte.
        state: ``state[TEXTS]`` and ``state[BYTES]`` count what is stored; both are updated.
        kept: All stored texts, concatenated, with a comma after each.
        ends: Text i and its comma are ``kept[ends[i] : ends[i + 1]]``.
        slots: A hash table with open addressing, its size a power of two; -1 marks a free place.
    """
    slot = _slot(line, begin, end, slots.size)
    while slots[slot] >= 0:
        known = slots[slot]
        at = ends[known]
        if ends[known + 1] - 1 - at == end - begin:
            for i in range(begin, end):
                if kept[at + i - begin] != line[i]:
                    break
            else:
                return int(known)
        slot = (slot + 1) & (slots.size - 1)
    number = state[TEXTS]
    slots[slot] = number
    at = state[BYTES]
    for i in range(begin, end):
        kept[at + i - begin] = line[i]
    kept[at + end - begin] = 44
    state[TEXTS] += 1
    state[BYTES] = at + end - begin + 1
    ends[number + 1] = state[BYTES]
    return int(number)


@njit(cache=True)
def fill_slots(state: Int64s, kept: UInt8s, ends: Int64s, slots: Int32s) -> None:
    """Add all JSON texts stored in ``kept`` to ``slots``, a new and larger hash table."""
    for number in range(state[TEXTS]):
        slot = _slot(kept, ends[number], ends[number + 1] - 1, slots.size)
        while slots[slot] >= 0:
            slot = (slot + 1) & (slots.size - 1)
        slots[slot] = number


@njit(cache=True)
def scan(
    lines: UInt8s,
    begin: int,
    end: int,
    state: Int64s,
    longs: Int64s,
    smalls: Int32s,
    bytes_: UInt8s,
    kept: UInt8s,
    ends: Int64s,
    slots: Int32s,
) -> tuple[int, int]:
    """Read the events of ``lines[begin:end]``, which ends in a newline.

    The caller must make all output arrays large enough for these lines.

    Args:
        lines: Whole lines of a journal.
        begin: The offset at which to begin.
        end: The offset at which to stop.
        state: Shape (5,), see ``ROWS``; updated in place.
        longs: Shape (5, capacity); receives times and processes (see ``INVOKED``).
        smalls: Shape (5, capacity); receives keys and values (see ``KEY``).
        bytes_: Shape (3, capacity); receives functions and outcomes (see ``FUNCTION``).
        kept: The distinct JSON texts of keys and values, see ``intern_text``.
        ends: The offsets of the texts in ``kept``.
        slots: The hash table of the texts.

    Returns:
        (offset, status). The status is 0 if the scan reached ``end``. Otherwise the offset is the
        start of a line that the kernel cannot parse (status ``STRANGE``), or that contradicts
        earlier lines (``UNLAWFUL``).
    """
    at = begin
    while at < end:
        if _matches(lines, at, _INVOKED_LINE):
            after = _invoked(lines, at, state, longs, smalls, bytes_, kept, ends, slots)
        elif _matches(lines, at, _COMPLETED_LINE):
            after = _completed(lines, at, state, longs, smalls, bytes_, kept, ends, slots)
        else:
            after = STRANGE
        if after < 0:
            return at, after
        state[EVENTS] += 1
        at = after
    return at, 0


@njit(cache=True)
def _event_head(lines: UInt8s, at: int) -> tuple[int, int, int, int]:
    """Parse the start of an event; return (time, op index, process, offset after them).

    The offset is -1 if the text does not parse.
    """
    time, at = _number(lines, at)
    if at < 0 or not _matches(lines, at, _OP):
        return 0, 0, 0, -1
    op, at = _number(lines, at + _OP.size)
    if at < 0 or not _matches(lines, at, _PROCESS):
        return 0, 0, 0, -1
    process, at = _number(lines, at + _PROCESS.size)
    return time, op, process, at


@njit(cache=True)
def _invoked(
    lines: UInt8s,
    at: int,
    state: Int64s,
    longs: Int64s,
    smalls: Int32s,
    bytes_: UInt8s,
    kept: UInt8s,
    ends: Int64s,
    slots: Int32s,
) -> int:
    time, op, process, at = _event_head(lines, at + _INVOKED_LINE.size)
    if at < 0 or not _matches(lines, at, _CALL):
        return STRANGE
    at += _CALL.size
    which = _one_of(lines, at, _HEADS[0], _HEADS[1])
    if which < 0:
        return STRANGE
    at += _HEADS[1][which + 1] - _HEADS[1][which]
    row = state[ROWS]
    for small in range(smalls.shape[0]):
        smalls[small, row] = NO_VALUE
    after = _string_end(lines, at)
    if after < 0:
        return STRANGE
    key_begin, key_end = at, after
    at = after
    # Check the whole line before keeping any of its texts, as the result may be STRANGE.
    for field in range(_FIRST_FIELD[which], _FIRST_FIELD[which + 1]):
        at = _field_end(lines, at, field)
        if at < 0:
            return STRANGE
    if not _matches(lines, at, _ENDING):
        return STRANGE
    if op != row or time < state[LATEST]:
        return UNLAWFUL
    smalls[KEY, row] = intern_text(lines, key_begin, key_end, state, kept, ends, slots)
    after = key_end
    for field in range(_FIRST_FIELD[which], _FIRST_FIELD[which + 1]):
        name = _NAMES[1][field + 1] - _NAMES[1][field]
        begin, after = after + name, _field_end(lines, after, field)
        smalls[_TARGETS[field], row] = intern_text(lines, begin, after, state, kept, ends, slots)
    bytes_[FUNCTION, row] = _NUMBERS[which]
    bytes_[OUTCOME, row] = _INFO
    bytes_[ANSWERS, row] = 0
    longs[INVOKED, row] = time
    longs[COMPLETED, row] = time
    longs[PROCESS, row] = process
    longs[CALLED_BY, row] = state[EVENTS]
    longs[ANSWERED_BY, row] = NO_VALUE
    state[ROWS] += 1
    state[LATEST] = time
    return at + _ENDING.size


@njit(cache=True)
def _field_end(lines: UInt8s, at: int, field: int) -> int:
    names, ends = _NAMES
    for i in range(ends[field], ends[field + 1]):
        if lines[at + i - ends[field]] != names[i]:
            return -1
    return _scalar_end(lines, at + ends[field + 1] - ends[field])


@njit(cache=True)
def _completed(
    lines: UInt8s,
    at: int,
    state: Int64s,
    longs: Int64s,
    smalls: Int32s,
    bytes_: UInt8s,
    kept: UInt8s,
    ends: Int64s,
    slots: Int32s,
) -> int:
    time, op, process, at = _event_head(lines, at + _COMPLETED_LINE.size)
    if at < 0 or not _matches(lines, at, _OUTCOME):
        return STRANGE
    at += _OUTCOME.size
    answers, text = 0, RESULT
    if _matches(lines, at, _OK_VALUES):
        outcome = _OK
        begin = end = at + _OK_VALUES.size
        if lines[begin] != 93:
            answers = 1
            end = _value_end(lines, begin)
        if end < 0 or lines[end] != 93:
            return STRANGE
        at = end + 1
    else:
        text = REASON
        if _matches(lines, at, _FAILED_REASON):
            outcome = _FAILED
            begin = at + _FAILED_REASON.size
        elif _matches(lines, at, _INFO_REASON):
            outcome = _INFO
            begin = at + _INFO_REASON.size
        else:
            return STRANGE
        end = _string_end(lines, begin)
        if end < 0:
            return STRANGE
        at = end
    if not _matches(lines, at, _ENDING):
        return STRANGE
    if (
        op >= state[ROWS]
        or longs[PROCESS, op] != process
        or longs[ANSWERED_BY, op] != NO_VALUE
        or time < state[LATEST]
    ):
        return UNLAWFUL
    if outcome == _OK and bytes_[FUNCTION, op] == _TXN:
        return STRANGE  # A transaction has several answers.
    if end > begin:
        smalls[text, op] = intern_text(lines, begin, end, state, kept, ends, slots)
    bytes_[OUTCOME, op] = outcome
    bytes_[ANSWERS, op] = answers
    longs[COMPLETED, op] = time
    longs[ANSWERED_BY, op] = state[EVENTS]
    state[LATEST] = time
    return at + _ENDING.size
