"""One entry of another tool's history, before it is interpreted."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, TypeAlias

from msgspec import Struct

from hearsay.histories.calls.values import freeze

Data: TypeAlias = "bool | int | float | str | list[Data] | dict[Data, Data] | None"
"""A value that EDN and JSON have in common.

Keywords, symbols, characters and strings become strings.  Vectors and lists become lists, and sets
become ``EdnSet``.  A map's key that is itself a list or a map is converted to a string.
"""


class EdnSet(list["Data"]):
    """The elements of an EDN set.  They are in the order of the file, which means nothing."""

    __slots__ = ()


PROCESS_MAX: Final = 2**62


class HistoryEntry(Struct, gc=False):
    """One record of another tool's history file: an invocation or a completion.

    Attributes:
        number: The index of the entry in the file, from 0.  It locates the entry in error messages.
        process: The logical client, 0 or more.  A client with a name is given a number.
        type: "invoke", "ok", "fail" or "info".
        f: The name of the function, "" if the file gives none.
        value: The argument or the answer.
        time: The time as the file gives it: a number in some unit, or a date.  See ``times_of``.
        index: The position in the history that the entry claims, as Jepsen's entries do.
        key: The key of the object, if the entry has a separate field for it.
        error: The reason why the call did not end "ok", in words; "" if the file does not say.
        node: The node that the call went to; "" if the file does not say.
        final: True if this is marked as a final read, made after all faults were healed.
        is_return_value: True if ``value`` is what the call returned, as in Porcupine's files. In
            Jepsen's, a completion repeats the value of its invocation, and may fill it in or
            correct it.
        unknown_fields: The names of the record's fields that mean nothing to us.
        record: The fields that a user's call may have, if the map has other names than Jepsen's.
        extra: The fields to show beside the operation, by name: the unknown ones, and those that
            exist only to be shown, such as Porcupine's ``Metadata``.
        missing: The roles that the record lacks (see ``fields``), where that may matter.
        result_field: The file's name for ``record[RESULT_FIELD]``; see ``results``.
    """

    number: int
    process: int
    type: str
    f: str
    value: Data = None
    time: Data = None
    index: Data = None
    key: Data = None
    error: str = ""
    node: str = ""
    final: bool = False
    is_return_value: bool = False
    unknown_fields: tuple[str, ...] = ()
    record: Any = None
    extra: Mapping[str, Data] | None = None
    missing: frozenset[str] = frozenset()
    result_field: str | None = None


class MalformedRecord(Exception):
    """A record of a history is not valid.  ``field`` is the bad field's name or role, or ""."""

    def __init__(self, problem: str, number: int, field: str = "") -> None:
        super().__init__(problem)
        self.problem = problem
        self.number = number
        self.field = field


class ClientNumbers:
    """Gives a temporary, negative number to each client without one; see ``assign_process_ids``."""

    def __init__(self) -> None:
        self.named: dict[str | tuple[int], int] = {}

    def of_name(self, name: Data, number: int) -> int:
        """Return the number of the client in the record ``number``.  Raises MalformedRecord."""
        match name:
            case bool() | list() | dict():
                raise MalformedRecord("is neither a whole number nor a name", number, "process")
            case float() if name.is_integer():  # A data frame turns a column into floats.
                return self.of_name(int(name), number)
            case float():
                raise MalformedRecord("is neither a whole number nor a name", number, "process")
            case int() if 0 <= name <= PROCESS_MAX:
                return name
            case str() if _DIGITS.fullmatch(name) and int(name) <= PROCESS_MAX:
                return int(name)
            case _:
                return self.named.setdefault(str(name), -1 - len(self.named))

    def of_lone_call(self, number: int) -> int:
        """Return the number of a client that makes only the call in the record ``number``."""
        return self.named.setdefault((number,), -1 - len(self.named))


_DIGITS: Final = re.compile(r"[0-9]{1,19}")


def assign_process_ids(entries: Sequence[HistoryEntry]) -> None:
    """Replace the temporary, negative numbers of clients by unused ones."""
    # The temporary numbers -1, -2 ... become ``first_free``, ``first_free`` + 1 ...
    first_free = max(-1, max((entry.process for entry in entries), default=0)) + 1
    for entry in entries:
        if entry.process < 0:
            entry.process = first_free - 1 - entry.process


def function_named(name: Data, renames: Mapping[str, str], number: int) -> str:
    """Return the function of the record ``number``, after ``renames``; "" if it names none.

    Raises:
        MalformedRecord: ``name`` is no name.
    """
    if name is None:
        return ""
    if not isinstance(name, str):
        raise MalformedRecord("must be the name of a call, such as read", number, "f")
    # "READ" and "Read" are "read", but "ListNames" may be shown as it is.
    word = name.removeprefix(":")
    plain = word.lower() if word.isupper() or word.istitle() else word
    return renames.get(name, "") or renames.get(plain, plain)


def freeze_data(data: Any) -> Any:
    """Return ``Data`` as the value of a call or an answer.  Raises UnsupportedValue."""
    match data:
        case EdnSet():
            return frozenset(map(freeze_data, data))
        case list():
            return tuple(map(freeze_data, data))
        case dict():
            return freeze({key: freeze_data(part) for key, part in data.items()})
        case _:
            return freeze(data)


RESULT_FIELD: Final = "result"
"""The field of a completion from which a user's call takes its answer, if it has that field."""


_KEY_ARGUMENT: Final = re.compile(r"""(?<=key )(".*?"|'.*?'|\w*[0-9]\w*)""")
"""Matches the key that an error quotes, as in 'key k7 not found'."""
_GO_ERROR: Final = re.compile(r"\W*(?:\w+\.)?(?P<name>err(?!ors?\b)[a-z]+)")
"""Matches the name of a Go error before its details, as in "rpc.ErrVersion: want 1, have 2"."""
_SUBJECT: Final = re.compile(r"key|queue|leader|group|connection|compare|precondition|\berr[a-z]")
"""Matches the words by which the cause of an error says what it is about."""
_EARLIER_ATTEMPT: Final = re.compile(r";|timeout|timed out|deadline")
"""Matches signs that an error is only that of the last of several attempts."""


def is_err_maybe(error: str) -> bool:
    """Return whether this is MIT's "ErrMaybe": the outcome is unknown, but the call has ended."""
    return error_name(error) == "maybe"


def error_name(error: str) -> str:
    """Return the bare name of an error: "nokey" for "ErrNoKey", "NO_KEY" or "get k7: no key".

    Callers compare the whole name.  A part would not do: "leader not found" says nothing about the
    key, and a call has not ended after "timeout, maybe applied".
    """
    text = _KEY_ARGUMENT.sub("", error.lower())
    last_cause = re.split("[:=]", text)[-1]
    if go_error := _GO_ERROR.match(text):
        name = go_error["name"]
    elif _SUBJECT.search(last_cause) and not _EARLIER_ATTEMPT.search(text):
        name = last_cause
    else:  # In "waiting for ack: failed", only the words before the last cause say what failed.
        name = text
    return re.sub("^err(or)?", "", re.sub("[^a-z]", "", name))


def calls_of(entries: Iterable[HistoryEntry]) -> list[tuple[HistoryEntry, HistoryEntry | None]]:
    """Return each invocation with its completion, if it has one, in the order of the invocations.

    A completion without an invocation stands for both.
    """
    calls: list[tuple[HistoryEntry, HistoryEntry | None]] = []
    pending: dict[int, int] = {}
    for entry in entries:
        if entry.type == "invoke":
            pending[entry.process] = len(calls)
            calls.append((entry, None))
        elif (position := pending.pop(entry.process, None)) is None:
            calls.append((entry, entry))
        else:
            calls[position] = calls[position][0], entry
    return calls
