"""Parse histories of versioned registers, as in the key-value service of MIT's course 6.5840."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import ClassVar, Final, Self

from hearsay.histories.calls.call import Call, Ok, Put, Read
from hearsay.histories.formats.codec import CodecError, Decoded, DecodedOp, LeftOut, Vocabulary
from hearsay.histories.formats.codecs.base import (
    KeyNames,
    ObjectCodec,
    fills_in,
    finds_no_key,
    is_integer,
    outcome_without_answer,
    report_unused_answer,
    report_unused_argument,
    report_unused_fields,
    require_int,
    to_scalar,
    to_text,
)
from hearsay.histories.formats.entry import Data, HistoryEntry, error_name, is_err_maybe

READ_WITHOUT_VERSION: Final = LeftOut("reads whose answer is not a value with its version")


class VersionedRegisterCodec(ObjectCodec):
    """The codec of versioned registers: ``:put [value version]`` and ``:get``.

    A get returns ``[value version]``, or nil if the key is absent. In both calls the pair may also
    be a map, ``{:value "a" :version 3}``, and may be nested in ``[key pair]``. The key may also be
    inline, as in ``[key value version]`` or ``{:key ...}``. The invocation of a get may give just
    the key.

    Three error names have a special meaning: "ErrVersion" means that the version did not match,
    "ErrNoKey" that there was no key, "ErrMaybe" that the put may have taken effect, but only before
    the error was returned.  They appear in ``:error``, or as ``:err`` in the map.
    """

    vocabulary: ClassVar = Vocabulary(frozenset({"read", "put"}))
    default_key: ClassVar = "register"

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Self:
        keyed = any(map(_has_key, entries))
        return replace(self, keyed=keyed, keys=KeyNames())

    def split_key(self, entry: HistoryEntry) -> tuple[str, Data]:
        if entry.key is None:
            match entry.value:
                case [key, value, version]:
                    return self.keys.of(key), [value, version]
                case dict() as output if (key := _field(output, "key")) is not None:
                    return self.keys.of(key), output
                case str() | int() as key if entry.type == "invoke" and entry.f in _GETS:
                    return self.keys.of(key), None
                case _:
                    pass
        return super().split_key(entry)

    def read(self, invocation: HistoryEntry, completion: HistoryEntry | None) -> Iterator[Decoded]:
        key, argument = self.split_key(invocation)
        key, output = (key, None) if completion is None else self.split_answer(key, completion)
        call = self.decode_call(key, argument, invocation)
        if completion is None:
            yield DecodedOp(call, outcome_without_answer(completion))
        elif isinstance(call, Put):
            yield _decode_put(call, output, invocation, completion)
        else:
            yield _decode_get(call, output, completion)

        yield from report_unused_fields(argument, *_FIELDS)
        if completion is not None and completion.type == "ok":
            yield from _report_unused_parts(call, argument, output, invocation, completion)

    def decode_call(self, key: str, value: Data, invocation: HistoryEntry) -> Call:
        if invocation.f in _GETS:
            return Read(key)
        if invocation.f not in _PUTS:
            raise self.unknown_function(invocation)
        pair = _pair(value)
        if pair is None:
            raise CodecError("a put needs a value and the key's expected version", invocation)
        return Put(key, to_scalar(pair[0]), require_int(pair[1], invocation))


_FIELDS: Final = ("key", "value", "version", "err")
_MISMATCHES: Final = frozenset(
    {"version", "versionmismatch", "versionconflict", "wrongversion", "badversion"}
)
_PUTS: Final = frozenset({"put", "write"})
_GETS: Final = frozenset({"get", "read"})


def _report_unused_parts(
    call: Call, argument: Data, output: Data, invocation: HistoryEntry, completion: HistoryEntry
) -> Iterator[Decoded]:
    """Report what the entries of a call that ended "ok" say beyond its operation."""
    is_get_without_map = isinstance(call, Read) and not isinstance(argument, dict)
    if is_get_without_map and not fills_in(output, argument):
        yield from report_unused_argument(argument, invocation)

    if isinstance(output, dict):
        if output != argument:  # The fields of the argument have been reported.
            yield from report_unused_fields(output, *_FIELDS)
    elif isinstance(call, Put) and output is not False:
        yield from report_unused_answer(argument, output, completion)


def _decode_put(
    put: Put, output: Data, invocation: HistoryEntry, completion: HistoryEntry
) -> DecodedOp:
    """Decode a put: ``Ok(True)`` if it wrote, ``Ok(False)`` on a mismatch, ``Ok()`` if either."""
    error = _error_text(completion, output)
    # Porcupine's reader ends a call that never returned at the time of its invocation.
    ends_at_start = completion.time is not None and completion.time == invocation.time
    never_returned = completion.type == "info" and ends_at_start
    if is_err_maybe(error) and not never_returned:
        return DecodedOp(put, Ok())  # "ErrMaybe": it has ended, and may or may not have written.
    # The put expected an existing key (a version above 0), and found none. It has changed nothing,
    # so it amounts to a read of nil.
    name = error_name(error)
    if name == "nokey" and put.version:
        return DecodedOp(Read(put.key), Ok(None))

    if name in _MISMATCHES or name == "nokey":  # In both cases, the put has not written.
        return DecodedOp(put, Ok(False))
    if completion.type != "ok":
        return DecodedOp(put, outcome_without_answer(completion))
    if error.strip() not in ("", "ok"):
        raise CodecError(f"a put ends :ok, but with the error {error.strip()!r}", completion)
    return DecodedOp(put, Ok(output is not False))


def _decode_get(get: Call, output: Data, completion: HistoryEntry) -> Decoded:
    if error_name(_error_text(completion, output)) == "nokey" or finds_no_key(completion, get.key):
        return DecodedOp(get, Ok(None))
    if completion.type != "ok":
        return DecodedOp(get, outcome_without_answer(completion))
    if output is None:
        return DecodedOp(get, Ok(None))

    match _pair(output):
        case (value, version) if is_integer(version):  # Version 0 means that the key is absent.
            return DecodedOp(get, Ok((to_scalar(value), version) if version else None))
        case _:
            return READ_WITHOUT_VERSION


def _error_text(completion: HistoryEntry, output: Data) -> str:
    return (completion.error or to_text(_field(output, "err"))).lower()


def _has_key(entry: HistoryEntry) -> bool:
    """Return whether the value is ``[key pair]`` or ``[key nil]``, and not ``[value version]``."""
    match entry.value:
        case [str() | int(), None]:
            return entry.type == "invoke" and entry.f in _GETS
        case [_, list() | dict()]:
            return entry.type == "invoke" and entry.f in _PUTS
        case _:
            return False


def _pair(value: Data) -> tuple[Data, Data] | None:
    """Return (value, version) from a two-element list or a map; ``None`` for anything else."""
    match value:
        case [held, version]:
            return held, version
        case dict():
            return _field(value, "value"), _field(value, "version")
        case _:
            return None


def _field(value: Data, name: str) -> Data:
    """Return the field ``name`` of the map ``value``, ignoring case; ``None`` if there is none."""
    if not isinstance(value, dict):
        return None
    return next((item for key, item in value.items() if str(key).lower() == name), None)
