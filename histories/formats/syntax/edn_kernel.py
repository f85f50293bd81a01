"""A compiled kernel that translates EDN to JSON, byte by byte, for large files.

The kernel leaves rare input to the slower regular expressions of ``edn.values``: characters, tags,
ratios, strings with control characters, and all errors.  Only the outermost maps, which are the
entries of a history, keep their keys as JSON keys. An inner map becomes a wrapped list:

    {:type :ok, :value {7 8}}      {"type":"ok","value":{"":[7,8]}}

Bytes are compared by their ASCII codes: 34 is a quote, 35 #, 44 a comma, 58 a colon, 91 and 93 are
[ and ], 123 and 125 { and }.
"""

from __future__ import annotations

from functools import partial
from typing import Final

import numpy as np

from hearsay.base.compiler import inner_kernel, kernel
from hearsay.histories.columns import Int64s, UInt8s

STRANGE: Final = -1
"""The result for EDN that the kernel cannot turn into JSON; ``edn.values`` then does it slowly."""

GROWTH_MAX: Final = 5
"""One byte of EDN is translated to at most this many bytes of JSON: "{" becomes '{"":['."""

_DEPTH_MAX: Final = 64
_KEYS_MAX: Final = 32
_DIGITS_MAX: Final = 4000
_LIST, _MAP, _SET = range(3)

_BLANK, _QUOTE, _OPEN, _CLOSE, _STRANGE, _ATOM = range(6)


def _kinds() -> UInt8s:
    """Return a table that classifies the 256 byte values: blank, quote, bracket and so on.

    ``_ATOM`` marks the bytes that make up numbers, keywords and symbols.
    """
    kinds = np.full(256, _ATOM, dtype=np.uint8)
    kinds[:33] = _STRANGE
    for text, kind in ((" \t\r\n,", _BLANK), ('"', _QUOTE), ("[({", _OPEN), ("])}", _CLOSE)):
        kinds[np.frombuffer(text.encode(), np.uint8)] = kind
    kinds[[ord("\\"), ord(";"), 127]] = _STRANGE
    return kinds


_KINDS: Final = _kinds()
_MAP_BEGINS: Final = np.frombuffer(b'{"":[', np.uint8)
_SET_BEGINS: Final = np.frombuffer(b'{"#":[', np.uint8)
_NIL, _NULL, _TRUE, _FALSE = (
    np.frombuffer(word, np.uint8) for word in (b"nil", b"null", b"true", b"false")
)


def in_json(text: str) -> bytes | None:
    """Translate the EDN values in ``text`` to a JSON array; ``None`` if the kernel cannot."""
    read = np.frombuffer(text.encode(), np.uint8)
    written = np.empty(GROWTH_MAX * read.size + 8, np.uint8)
    length = to_json(read, written[1:])
    if length < 0:
        return None
    written[0], written[length + 1] = b"[]"
    return written[: length + 2].tobytes()


@partial(kernel, is_hot=True)
def to_json(text: UInt8s, out: UInt8s) -> int:
    """Write the values of ``text`` as JSON, with commas between them.

    Args:
        text: Complete EDN or JSON values, one after another.
        out: The buffer for the JSON, a few bytes longer than ``GROWTH_MAX * len(text)``.

    Returns:
        The number of bytes of ``out`` that are filled.  ``STRANGE`` (-1) means that the text is
        malformed, or uses syntax that only the slower parser handles.
    """
    # ``opened`` and ``items`` hold the kind and the item count of the open collection at each
    # depth.  ``keys`` holds the positions in ``out`` of the current entry's keys.
    opened = np.zeros(_DEPTH_MAX + 1, dtype=np.int64)
    items = np.zeros(_DEPTH_MAX + 1, dtype=np.int64)
    keys = np.zeros((_KEYS_MAX, 2), dtype=np.int64)
    depth, at, to = 0, 0, 0
    while at < text.size:
        byte = text[at]
        kind = _KINDS[byte]
        if kind == _BLANK:
            at += 1
            continue
        if byte == 58 and _separates(text, at):
            at += 1
            continue
        if kind == _CLOSE:
            if depth == 0 or (byte == 125) != (opened[depth] != _LIST):
                return STRANGE
            is_entry = depth == 1 and opened[1] == _MAP
            if opened[depth] == _MAP and items[depth] % 2:
                return STRANGE
            if not is_entry:
                out[to] = 93
                to += 1
            if opened[depth] != _LIST:
                out[to] = 125
                to += 1
            depth -= 1
            at += 1
            continue
        is_value = depth == 1 and opened[1] == _MAP and items[1] % 2 == 1
        if items[depth]:
            out[to] = 58 if is_value else 44
            to += 1
        items[depth] += 1
        begin, is_key = to, depth == 1 and opened[1] == _MAP and not is_value
        if kind == _QUOTE:
            at, to = _copy_text(text, at, out, to)
        elif kind == _OPEN or (byte == 35 and at + 1 < text.size and text[at + 1] == 123):
            if depth == _DEPTH_MAX:
                return STRANGE
            depth += 1
            items[depth] = 0
            opened[depth] = _SET if byte == 35 else _MAP if byte == 123 else _LIST
            if opened[depth] == _LIST or (depth == 1 and byte == 123):
                out[to] = 91 if opened[depth] == _LIST else 123
                to += 1
            else:
                to = _copy(_MAP_BEGINS if byte == 123 else _SET_BEGINS, out, to)
            at += 2 if byte == 35 else 1
        elif kind == _ATOM:
            at, to = _copy_atom(text, at, out, to)
        else:
            return STRANGE
        if at < 0 or (is_key and not _is_new(out, begin, to, keys, items[1] // 2)):
            return STRANGE
    return STRANGE if depth else to


@inner_kernel
def _is_new(out: UInt8s, begin: int, end: int, keys: Int64s, number: int) -> bool:
    """Record the key ``out[begin:end]`` of a top-level JSON object; return whether it is allowed.

    ``keys[:number]`` holds the (begin, end) of the earlier keys, and this key goes into
    ``keys[number]``. A key must be a string, and not a duplicate. It must not be empty or begin
    with "#", because our JSON uses the key "" to encode a nested EDN map, and "#" for a set.
    """
    if number == _KEYS_MAX or out[begin] != 34 or out[begin + 1] in (34, 35):
        return False
    keys[number, 0], keys[number, 1] = begin, end
    for i in range(number):
        if _same(out[keys[i, 0] : keys[i, 1]], out[begin:end]):
            return False
    return True


@inner_kernel
def _separates(text: UInt8s, at: int) -> bool:
    """Return whether the colon at ``at`` is JSON's separator, not the start of an EDN keyword."""
    if at and text[at - 1] == 34:
        return True
    return at + 1 < text.size and _KINDS[text[at + 1]] in (_BLANK, _QUOTE, _OPEN)


@inner_kernel
def _copy(text: UInt8s, out: UInt8s, to: int) -> int:
    for byte in text:
        out[to] = byte
        to += 1
    return to


@inner_kernel
def _copy_text(text: UInt8s, at: int, out: UInt8s, to: int) -> tuple[int, int]:
    """Copy the string that starts at ``text[at]``, with its quotes, to ``out[to:]``.

    Return the index just past the string in ``text`` (-1 on failure) and in ``out``.
    """
    out[to] = 34
    at, to = at + 1, to + 1
    while at < text.size and text[at] >= 32:
        out[to] = text[at]
        to += 1
        if text[at] == 34:
            return at + 1, to
        if text[at] == 92:
            at += 1
            if at == text.size:
                break
            out[to] = text[at]
            to += 1
        at += 1
    return -1, to


@inner_kernel
def _copy_atom(text: UInt8s, at: int, out: UInt8s, to: int) -> tuple[int, int]:
    """Write the keyword, symbol or number that starts at ``text[at]`` to ``out[to:]`` as JSON.

    Return (its end in ``text``, its end in ``out``). The first is -1 on failure.
    """
    end = at
    while end < text.size and 48 <= text[end] <= 57:
        out[to + end - at] = text[end]
        end += 1
    if (
        0 < end - at <= _DIGITS_MAX
        and (text[at] != 48 or end == at + 1)
        and (end == text.size or _KINDS[text[end]] != _ATOM)
    ):
        return end, to + end - at  # Nearly all atoms of a long history are such integers.
    while end < text.size and _KINDS[text[end]] == _ATOM:
        end += 1
    atom = text[at:end]
    first = atom[0]
    if first == 35:
        return -1, to
    if first in (43, 45) or 48 <= first <= 57:
        return (end if _is_number(atom) else -1), _copy(atom, out, to)
    if _same(atom, _NIL) or _same(atom, _NULL):
        return end, _copy(_NULL, out, to)
    if _same(atom, _TRUE) or _same(atom, _FALSE):
        return end, _copy(atom, out, to)
    out[to] = 34
    to = _copy(atom[1:] if first == 58 else atom, out, to + 1)
    out[to] = 34
    return end, to + 1


@inner_kernel
def _same(text: UInt8s, other: UInt8s) -> bool:
    if text.size != other.size:
        return False
    for i in range(text.size):
        if text[i] != other[i]:
            return False
    return True


@inner_kernel
def _is_number(text: UInt8s) -> bool:
    """Return whether ``text`` is a valid JSON number without an exponent."""
    begin = 1 if text[0] == 45 else 0
    points = 0
    for i in range(begin, text.size):
        if text[i] == 46 and begin < i < text.size - 1:
            points += 1
        elif not 48 <= text[i] <= 57:
            return False
    if text.size - begin > _DIGITS_MAX or text.size == begin or points > 1:
        return False
    # In JSON only 0 itself and fractions below 1 begin with a 0.
    return text[begin] != 48 or text.size == begin + 1 or text[begin + 1] == 46
