"""The codecs of counters, locks and identifiers."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import ClassVar, Final

from hearsay.histories.calls.call import (
    Acquire,
    Call,
    GenerateId,
    Increment,
    Ok,
    Read,
    Release,
    Txn,
)
from hearsay.histories.formats.codec import CodecError, Decoded, DecodedOp, LeftOut, Vocabulary
from hearsay.histories.formats.codecs.base import (
    NIL_READ,
    ObjectCodec,
    decoded_ok,
    is_integer,
    normalize_number,
    report_unused_argument,
    report_unused_fields,
    require_int,
    to_scalar,
    to_text,
)
from hearsay.histories.formats.entry import Data, HistoryEntry

_MAY_RETURN_SUMS: Final = frozenset({"", "read", "get", "increment", "inc", "txn"})
"""If one of these functions answers with a map, that holds the sums of several counters."""
NON_NUMERIC_READ: Final = LeftOut("reads whose answer is not a number")
_DIGITS: Final = re.compile(r"-?[0-9]{1,18}")
_TOKEN_FIELDS: Final = ("fence", "token", "fencing-token")


class CounterCodec(ObjectCodec):
    """The codec of counters: ``:add 3``, ``:increment``, ``:decrement``, and ``:read`` of the sum.

    A read may return the sums of several counters at once, ``{:x 1, :y 0}``.
    """

    vocabulary: ClassVar = Vocabulary(
        frozenset({"read", "increment", "txn"}), steps=frozenset({"read"})
    )
    default_key: ClassVar = "counter"
    completion_fills_args: ClassVar = False

    def read(self, invocation: HistoryEntry, completion: HistoryEntry | None) -> Iterator[Decoded]:
        returns_sums = invocation.f in _MAY_RETURN_SUMS or (
            invocation.f == "add" and invocation.value is None
        )
        match completion:
            case HistoryEntry(type="ok", value=dict() as sums) if returns_sums:
                reads = tuple(Read(to_text(key)) for key in sums)
                answers = map(to_scalar, map(normalize_number, sums.values()))
                yield DecodedOp(Txn("", reads), Ok(*answers))

                # The invocation may list the counters to read. Report it if it says anything else.
                argument = invocation.value
                named = argument if isinstance(argument, list | dict) else [argument]
                if not {read.key for read in reads}.issuperset(map(to_text, named)):
                    yield from report_unused_argument(invocation.value, invocation)
            case _:
                yield from super().read(invocation, completion)

    def decode_call(self, key: str, value: Data, invocation: HistoryEntry) -> Call:
        match invocation.f:
            case "read" | "get":
                return Read(key)
            case "add" | "increment" | "inc":
                return Increment(key, 1 if value is None else require_int(value, invocation))
            case "decrement" | "dec":
                return Increment(key, -1 if value is None else -require_int(value, invocation))
            case _:
                raise self.unknown_function(invocation)

    def decode_answer(
        self, call: Call, argument: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Decoded]:
        if isinstance(call, Read):
            return self._decode_read(call, output, entry)

        # If an increment has an amount, the answer normally repeats it: it is not the sum.
        if argument is None and _is_number(output):
            return decoded_ok(call, to_scalar(normalize_number(output)))
        return super().decode_answer(
            call, normalize_number(argument), normalize_number(output), entry
        )

    def _decode_read(self, call: Read, output: Data, entry: HistoryEntry) -> Iterable[Decoded]:
        if isinstance(output, str) and _DIGITS.fullmatch(output):
            output = int(output)  # Stores such as Redis answer with a text.
        if _is_number(output):
            return decoded_ok(call, to_scalar(normalize_number(output)))
        if output is not None:
            return (NON_NUMERIC_READ,)
        # To leave out a final read of nil would hide that the whole counter is gone.
        return decoded_ok(call, None) if self.nil_is_absent or entry.final else (NIL_READ,)


def _is_number(value: Data) -> bool:
    return is_integer(value) or isinstance(value, float)


class LockCodec(ObjectCodec):
    """The codec of lock tests: a process calls ``:acquire``, owns the lock, calls ``:release``.

    If the invocation's value is a positive integer, it is the number of permits. An acquisition may
    return a fencing token, by itself or as ``:fence`` in a map.
    """

    vocabulary: ClassVar = Vocabulary(frozenset({"acquire", "release"}))
    default_key: ClassVar = "lock"
    completion_fills_args: ClassVar = False

    def decode_call(self, key: str, value: Data, invocation: HistoryEntry) -> Call:
        permits = value if is_integer(value) and value > 0 else 1
        match invocation.f:
            case "acquire" | "lock":
                return Acquire(key, invocation.process, permits)
            case "release" | "unlock":
                return Release(key, invocation.process, permits)
            case _:
                raise self.unknown_function(invocation)

    def decode_answer(
        self, call: Call, argument: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Decoded]:
        assert isinstance(call, Acquire | Release), "a lock has only these calls"
        match output:
            case dict() if isinstance(call, Acquire):
                field = next((name for name in _TOKEN_FIELDS if is_integer(output.get(name))), None)
                if field is None:
                    yield from decoded_ok(call)
                    yield from report_unused_fields(output)
                else:
                    yield from decoded_ok(call, to_scalar(output[field]))
                    yield from report_unused_fields(output, field)
            case _ if isinstance(call, Acquire) and argument is None and is_integer(output):
                yield from decoded_ok(call, output)
            case _:
                yield from super().decode_answer(call, argument, output, entry)
        # An argument that did not become the number of permits is reported as unused.
        if argument != call.permits:
            yield from report_unused_argument(argument, entry)


class UniqueIdCodec(ObjectCodec):
    """The codec of unique-ID tests, in which each ``:generate`` call returns a new identifier."""

    vocabulary: ClassVar = Vocabulary(frozenset({"generate-id"}))
    default_key: ClassVar = "ids"

    def decode_call(self, key: str, value: Data, invocation: HistoryEntry) -> Call:
        if invocation.f not in ("generate", "generate-id"):
            raise self.unknown_function(invocation)
        return GenerateId(key)

    def decode_answer(
        self, call: Call, argument: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Decoded]:
        if output is None or output is False:
            raise CodecError("a generate call must return the new identifier", entry)
        return decoded_ok(call, to_scalar(output))
