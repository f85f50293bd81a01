"""The base class of forms for single objects, and helpers to convert keys, outcomes and values."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar, Final, Self, TypeGuard

from hearsay.histories.call import Call, Failed, Indeterminate, Ok, Outcome, Scalar, Value
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.form import Exchange, LeftOut, Reading, Unreadable, Vocabulary

UNFINISHED: Final = Indeterminate("no completion was recorded")
NIL: Final = LeftOut("reads that answered nil")


@dataclass(frozen=True, slots=True)
class Objects:
    """The base class of forms in which each call acts on one object, identified by a key.

    Attributes:
        keyed: True if each entry's value is a ``[key value]`` pair (Jepsen's independent keys).
        nil_is_absent: True if a read of nil means that the key was absent.
    """

    keyed: bool = False
    nil_is_absent: bool = False

    vocabulary: ClassVar[Vocabulary]
    only_key: ClassVar[str]
    """The default key, for entries that do not name one."""

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Self:
        return replace(self, keyed=are_keyed(entries), nil_is_absent=nil_is_absent)

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterable[Reading]:
        key, value = self.split(asked)
        call = self.call(key, value, asked)
        yield self.exchange(call, value, answered)

    def exchange(self, call: Call, asked: Data, answered: HistoryEntry | None) -> Reading:
        """Pair ``call`` with its outcome; return ``LeftOut`` if the operation cannot be used.

        ``asked`` is the invocation's value (of a ``[key value]`` pair, only the value).
        ``answered`` is the completion, or ``None`` if the file has none.
        """
        if answered is None or answered.type != "ok":
            return Exchange(call, unanswered(answered))
        told = self.answer(call, asked, self.split(answered)[1], answered)
        return told if isinstance(told, LeftOut) else Exchange(call, told)

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        """Return the call that the invocation ``asked`` stands for.  Raises Unreadable."""
        raise NotImplementedError

    def answer(self, call: Call, asked: Data, told: Data, answered: HistoryEntry) -> Ok | LeftOut:
        """Return the outcome of a call that ended "ok", or ``LeftOut`` if its answer is useless.

        The arguments ``asked`` and ``told`` are the values of the invocation and the completion.

        Raises:
            Unreadable: The answer has the wrong shape for this kind of call.
        """
        return Ok()

    def split(self, entry: HistoryEntry) -> tuple[str, Data]:
        """Return the key of an entry, and its value without the key."""
        match entry.value:
            case [key, value] if self.keyed:
                return in_words(key), value
            case value:
                return self.only_key if entry.key is None else entry.key, value

    def unknown(self, asked: HistoryEntry) -> Unreadable:
        """Return the error for a function that this form does not have."""
        return Unreadable(
            f"{asked.f!r} is not an operation of this test, which has {self.vocabulary}; if it "
            f"is another name for one of these, use --rename {asked.f or 'NAME'}=NAME",
            asked,
            "f",
        )


def unanswered(completion: HistoryEntry | None) -> Outcome:
    """Return the outcome of a call that did not end "ok", or has no completion."""
    if completion is None:
        return UNFINISHED
    if completion.type == "fail":
        return Failed(completion.error or "failed")
    return Indeterminate(completion.error or "unknown")


def are_keyed(entries: Sequence[HistoryEntry]) -> bool:
    """Return whether the value of every "invoke" and "ok" entry is a ``[key value]`` pair.

    A compare-and-set must look like ``[key [3 4]]``, because ``[3 4]`` alone has no key.
    """
    told = [entry for entry in entries if entry.type in ("invoke", "ok")]
    return bool(told) and all(
        entry.key is None
        and isinstance(entry.value, list)
        and len(entry.value) == 2
        and (entry.f != "cas" or (isinstance(entry.value[1], list) and len(entry.value[1]) == 2))
        for entry in told
    )


def scalar(value: Data) -> Scalar:
    """Return ``value`` itself if it is a scalar, or its EDN text if it is a list or map."""
    return in_edn(value) if isinstance(value, list | dict) else value


def elements(value: Data) -> Value:
    """Return a collection as a tuple, and a single value as it is."""
    match value:
        case list():
            if _SCALARS.issuperset(map(type, value)):
                return tuple(value)  # type: ignore[arg-type]  # Only scalars, as nearly always.
            return tuple(map(scalar, value))
        case dict():
            return tuple(in_edn([key, item]) for key, item in value.items())
        case _:
            return value


_SCALARS: Final = frozenset({int, str, float, bool, type(None)})


def is_integer(value: Data) -> TypeGuard[int]:
    """Return whether this is an integer; booleans do not count."""
    return isinstance(value, int) and not isinstance(value, bool)


def integer(value: Data, entry: HistoryEntry) -> int:
    """Return ``value``, which must be an integer.  Raises Unreadable."""
    if is_integer(value):
        return value
    raise Unreadable(f"{in_words(value) or 'nil'!r} is not a whole number", entry)


def in_words(value: Data) -> str:
    """Return a value from a history file as plain text: ``[:timeout 3]`` becomes "timeout 3"."""
    match value:
        case None:
            return ""
        case list():
            return " ".join(filter(None, map(in_words, value)))
        case dict():
            return " ".join(f"{in_words(key)}={in_words(item)}" for key, item in value.items())
        case _:
            return str(value)


def in_edn(value: Data) -> str:
    """Return a value as EDN text, with map entries sorted so that equal values give equal text."""
    match value:
        case None:
            return "nil"
        case bool():
            return "true" if value else "false"
        case list():
            return f"[{' '.join(map(in_edn, value))}]"
        case dict():
            pairs = sorted(f"{in_edn(key)} {in_edn(item)}" for key, item in value.items())
            return f"{{{', '.join(pairs)}}}"
        case str():
            return json.dumps(value)
        case _:
            return repr(value)
