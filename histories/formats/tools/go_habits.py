"""Settle what only a whole file shows about the Go program that wrote it.

For example, ``Output: {}`` says nothing by itself. But if the other compare-and-sets of the file
answer ``{"Ok": true}`` and none ``{"Ok": false}``, the field has the tag ``omitempty``, with which
Go leaves out each zero value. So this one did not swap.
"""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.histories.formats.entry import Data
from hearsay.histories.formats.tools.go_structs import FETCHES, WRITES, GoCall


def settle_answers(calls: Sequence[GoCall]) -> None:
    """Change the calls of a file so that each says what it means in that file."""
    fetches = [call for call in calls if call.f in FETCHES and call.type == "ok"]
    updates = [call for call in calls if call.f not in FETCHES]
    _settle_flags([call for call in updates if call.type == "ok"])

    # A get may return a revision beside its value, which no put has named.
    if not any(call.has_version for call in updates):
        for call in fetches:
            if call.has_version and isinstance(call.output, list):
                call.output = call.output[0]
    if any(call.lacks_value for call in calls):
        _restore_zeros(fetches, updates)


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
    """Put back the values 0 and "" that Go has left out, unless they may stand for "absent"."""
    written = [call.input for call in updates if call.f in WRITES and not call.lacks_value]
    zero = _zero_like([*written, *(call.output for call in fetches)])

    # A get that answers {} may have found nothing. It has found a zero if a flag says that it has
    # found something; or, in a file without such flags, if some put has written a zero.
    has_flags = any(call.flag for call in fetches)
    if not has_flags and zero not in written:
        return
    for call in fetches:
        if call.lacks_value and (call.flag or not has_flags):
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
        case None if call.f in WRITES:
            return zero
        case _:
            return call.input
