"""Parse histories of versioned registers, as in the key-value service of MIT's course 6.5840."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar, Final, Self

from hearsay.histories.call import Call, Ok, Put, Read
from hearsay.histories.formats.codec import Exchange, LeftOut, Reading, Unreadable, Vocabulary
from hearsay.histories.formats.codecs.base import (
    KeyNames,
    Objects,
    in_words,
    integer,
    is_integer,
    outcome_without_answer,
    repeats,
    scalar,
    unused_answer,
    unused_argument,
    unused_fields,
)
from hearsay.histories.formats.entry import Data, HistoryEntry

NO_VERSION: Final = LeftOut("reads whose answer is not a value with its version")


@dataclass(frozen=True, slots=True)
class Versions(Objects):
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
    only_key: ClassVar = "register"

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Self:
        # A put without a key is a pair, too: only a pair within a pair shows that there are keys.
        puts = (entry.value for entry in entries if entry.type == "invoke" and entry.f in _PUTS)
        keyed = any(
            isinstance(value, list) and len(value) == 2 and isinstance(value[1], list | dict)
            for value in puts
        )
        return replace(self, keyed=keyed, nil_is_absent=nil_is_absent, keys=KeyNames())

    def split(self, entry: HistoryEntry) -> tuple[str, Data]:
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
        return super(Versions, self).split(entry)

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterator[Reading]:
        key, given = self.split(asked)
        key, output = (key, None) if answered is None else self.split_answer(key, answered)
        call = self.call(key, given, asked)
        yield self._exchange(call, output, answered)
        yield from unused_fields(given, *_FIELDS)
        if answered is None or answered.type != "ok":
            return
        if isinstance(call, Read) and not isinstance(given, dict) and not repeats(output, given):
            yield from unused_argument(given, asked)
        if isinstance(output, dict):
            yield from unused_fields(output if output != given else None, *_FIELDS)
        elif isinstance(call, Put) and output is not False:
            yield from unused_answer(given, output, answered)

    def _exchange(self, call: Call, output: Data, answered: HistoryEntry | None) -> Reading:
        if answered is None:
            return Exchange(call, outcome_without_answer(answered))
        error = f"{answered.error} {in_words(_field(output, 'err'))}".lower()
        if isinstance(call, Put):
            if "maybe" in error:
                return Exchange(call, Ok())
            mismatch = "errversion" if answered.type == "info" else "version"
            if mismatch in error or "nokey" in error:
                return Exchange(call, Ok(False))
            if answered.type != "ok":
                return Exchange(call, outcome_without_answer(answered))
            if error.strip() not in ("", "ok"):
                raise Unreadable(f"a put ends :ok, but with the error {error.strip()!r}", answered)
            return Exchange(call, Ok(output is not False))
        if "nokey" in error:
            return Exchange(call, Ok(None))
        if answered.type != "ok":
            return Exchange(call, outcome_without_answer(answered))
        match _pair(output):
            case None if output is None:
                return Exchange(call, Ok(None))
            case (value, version) if is_integer(version):
                return Exchange(call, Ok((scalar(value), version) if version else None))
            case _:
                return NO_VERSION

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        if asked.f in _GETS:
            return Read(key)
        if asked.f not in _PUTS:
            raise self.unknown(asked)
        pair = _pair(value)
        if pair is None:
            raise Unreadable("a put needs a value and the key's expected version", asked)
        return Put(key, scalar(pair[0]), integer(pair[1], asked))


_FIELDS: Final = ("key", "value", "version", "err")
_PUTS: Final = frozenset({"put", "write"})
_GETS: Final = frozenset({"get", "read"})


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
