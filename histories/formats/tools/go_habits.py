"""Settle what only a whole file shows about the Go program that wrote it.

For example, ``Output: {}`` says nothing by itself. But if the other compare-and-sets of the file
answer ``{"Ok": true}`` and none ``{"Ok": false}``, the field has the tag ``omitempty``, with which
Go leaves out each zero value. So this one did not swap.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from hearsay.histories.formats.codecs.base import is_same
from hearsay.histories.formats.entry import Data
from hearsay.histories.formats.tools.go_structs import FETCHES, WRITES, GoCall

_STORING: Final = frozenset({*WRITES, "enqueue", "push", "offer"})
_COUNTING: Final = frozenset({"add", "increment", "inc", "decrement", "dec"})


def settle_answers(calls: Sequence[GoCall], left_out: Counter[str]) -> None:
    """Change the calls of a file so that each says what it means in that file."""
    fetches = [call for call in calls if call.f in FETCHES and call.type == "ok"]
    updates = [call for call in calls if call.f not in FETCHES]
    answered_updates = [call for call in updates if call.type == "ok"]
    _settle_flags(answered_updates)
    _drop_receipts(answered_updates)

    # A get may return a revision beside its value, which no put has named.
    if not any(call.has_version for call in updates):
        for call in fetches:
            if call.has_version and isinstance(call.output, list):
                call.output = call.output[0]
                left_out["versions that only reads have"] += 1
    if any(call.flag for call in fetches) and any(call.lacks_value for call in calls):
        _restore_zeros(fetches, updates)


def _drop_receipts(updates: Sequence[GoCall]) -> None:
    """Drop the answer of a function if it is always the same, and so tells nothing.

    Each put may answer 1, the number of rows. Each increment may leave the field for values at 0.
    """
    for f in {call.f for call in updates} & (WRITES | _COUNTING):
        calls = [call for call in updates if call.f == f]
        answer = calls[0].output
        if isinstance(answer, bool) or not all(is_same(call.output, answer) for call in calls):
            continue
        # A text or a sum that never changes may be just the bug, so only these count.
        if answer in (0, "OK", "ok") or (answer == 1 and f in WRITES and len(calls) > 1):
            for call in calls:
                call.output = None


def _settle_flags(updates: Sequence[GoCall]) -> None:
    """Take a flag for false if it is missing or false, but true in other calls of that function."""
    flags = {(call.f, call.flag) for call in updates}
    for call in updates:
        if call.flag or (call.f, True) not in flags:
            continue
        is_omitted = call.output is None and (call.f, False) not in flags
        if call.flag is False or is_omitted:
            call.output = False


def _restore_zeros(fetches: Sequence[GoCall], updates: Sequence[GoCall]) -> None:
    """Put back the values 0 and "" that Go has left out, in a file whose gets have a flag.

    A get that answers {"Found": true} has read a zero. Without flags, {} may also mean "absent".
    """
    written = [call.input for call in updates if call.f in _STORING]
    zero = _zero_like([*written, *(call.output for call in fetches)])
    for call in fetches:
        if call.lacks_value and call.flag:
            call.output = zero
    for call in updates:
        if call.lacks_value:
            call.input = _argument_with(zero, call)


def _zero_like(values: Sequence[Data]) -> Data:
    return "" if any(isinstance(value, str) for value in values) else 0


def _argument_with(zero: Data, call: GoCall) -> Data:
    """Return the argument of an update, with ``zero`` as the value that it stores."""
    match call.input:
        case [expected, None] if call.f == "cas":
            return [expected, zero]
        case [None, version] if call.f in WRITES:
            return [zero, version]
        case None if call.f in _STORING:
            return zero
        case _:
            return call.input
