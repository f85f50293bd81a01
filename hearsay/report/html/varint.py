"""Pack columns of integers as delta-encoded text, about two characters per small delta."""

from __future__ import annotations

import base64

import numpy as np

from hearsay.histories.columns.columns import Int64s


def pack(column: Int64s) -> str:
    """Return the column as Base64 of LEB128 numbers; ``unpack`` in ``script/data.js`` reads it.

    The first number is the length.  Then comes the difference of each value to the one before, in
    zigzag coding: 0, -1, 1, -2 ... become 0, 1, 2, 3 ...  JavaScript must be able to hold every
    value and difference exactly in a double, which allows up to a hundred days in nanoseconds.
    """
    differences = np.diff(column, prepend=np.int64(0))
    zigzag = (differences << 1) ^ (differences >> 63)
    numbers = np.concatenate([[len(column)], zigzag]).astype(np.uint64)
    return base64.b64encode(_leb128(numbers)).decode("ascii")


def _leb128(numbers: np.ndarray[tuple[int], np.dtype[np.uint64]]) -> bytes:
    """Encode each number in bytes of seven bits, the lowest first.

    The top bit is set in all bytes but the last of a number.
    """
    lengths = np.ones(len(numbers), dtype=np.int64)
    rest = numbers >> np.uint64(7)
    while rest.any():
        lengths += rest > 0
        rest >>= np.uint64(7)
    ends = np.cumsum(lengths)
    out = np.zeros(int(ends[-1]), dtype=np.uint8)
    starts = ends - lengths
    for byte_index in range(int(lengths.max())):
        reached = lengths > byte_index
        part = (numbers[reached] >> np.uint64(7 * byte_index)) & np.uint64(127)
        more = (lengths[reached] > byte_index + 1).astype(np.uint64) << np.uint64(7)
        out[starts[reached] + byte_index] = (part | more).astype(np.uint8)
    return out.tobytes()
