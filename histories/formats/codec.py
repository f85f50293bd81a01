"""A *codec* says how other tools write the histories of one kind of test, entry by entry.

Each workload and each model names the codec of its histories; nothing is guessed from the names of
functions.  The same ``add`` adds an element to a set or a number to a counter, and ``[1 2]`` may be
a key with its value or a single value.  The codec decides which.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple, Protocol, TypeAlias, runtime_checkable

from msgspec import Struct

from hearsay.histories.call import Call, Outcome, StockCall, functions_of
from hearsay.histories.values import freeze


class Exchange(NamedTuple):
    """A call and its outcome."""

    call: Call
    outcome: Outcome


class LeftOut(NamedTuple):
    """Something in a file that the checkers do not get: an operation, an answer or a field.

    Everything in a file is used, or named by one of these, or refused (``Unreadable``). The reason
    is a plural noun phrase, such as "reads that answered nil". The verdict counts them by reason.
    """

    reason: str


class Unreadable(Exception):
    """An entry does not fit the codec.  ``field`` names the offending field ("value", "f")."""

    def __init__(self, problem: str, entry: HistoryEntry, field: str = "value") -> None:
        super().__init__(problem)
        self.problem = problem
        self.entry = entry
        self.field = field


Reading: TypeAlias = Exchange | LeftOut


def unknown_field(name: str) -> LeftOut:
    """Return the placeholder for one occurrence of a field that no reader understands."""
    return LeftOut(f"values of the unknown field {name[:40]!r}")


@dataclass(frozen=True, slots=True)
class Vocabulary:
    """The calls that are allowed in one kind of history.

    Attributes:
        functions: The names of the calls: "read", "txn" ...
        steps: The names of the steps that a transaction may contain.
        has_user_calls: True if any call of a user's is allowed.
        fields: The unusual fields of entries that the codec itself reads, or names as left out.
    """

    functions: frozenset[str]
    steps: frozenset[str] = frozenset()
    has_user_calls: bool = False
    fields: frozenset[str] = frozenset()

    def knows(self, call: Call) -> bool:
        """Return whether this vocabulary has the function of ``call``, and those of its steps."""
        if not isinstance(call, StockCall):  # Its function may have the name of a stock call.
            return self.has_user_calls
        function, *steps = functions_of(call)
        return function in self.functions and self.steps.issuperset(steps)

    def __str__(self) -> str:
        """List the allowed calls, such as "read, txn of read and write"."""
        steps = f"txn of {' and '.join(sorted(self.steps))}"
        return ", ".join(steps if f == "txn" else f for f in sorted(self.functions))


class Codec(Protocol):
    """A translation of entries into calls and outcomes.  Every codec is an immutable value."""

    @property
    def vocabulary(self) -> Vocabulary:
        """Return the calls that this codec produces."""

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Codec:
        """Return this codec, adapted to a file after looking at all its entries.

        For example, only the whole file shows whether all values are ``[key value]`` pairs.

        Args:
            entries: All entries of the file.
            nil_is_absent: True if a read of nil means that the key was absent. Otherwise nil means
                an unknown value, as in Knossos, and the read is left out.
        """

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterable[Reading]:
        """Return the operations for a call: usually one, but many for the ``:drain`` of a queue.

        Whatever the two values say beyond these operations follows them, as ``LeftOut``.

        Args:
            asked: The invocation.
            answered: Its completion; ``None`` if there is none.

        Raises:
            Unreadable: The invocation or the completion does not fit this codec.
        """


@runtime_checkable
class Ambiguous(Protocol):
    """A codec that may find more than one sensible way to read a file."""

    def alternatives(self) -> Iterable[Codec]:
        """Return a codec for each of the other ways; call this after ``suited_to``."""


# --------------------------------------------------------------------------------------
# One entry of another tool's history, before it is interpreted.

Data: TypeAlias = "bool | int | float | str | list[Data] | dict[Data, Data] | None"
"""A value that EDN and JSON have in common.

Keywords, symbols, characters and strings become strings.  Vectors and lists become lists, and sets
become ``Members``.  A map's key that is itself a list or a map is converted to a string.
"""


class Members(list["Data"]):
    """The elements of an EDN set.  They are in the order of the file, which means nothing."""

    __slots__ = ()


PROCESS_MAX: Final = 2**62


class HistoryEntry(Struct, frozen=True, kw_only=True, gc=False):
    """One record of another tool's history file: an invocation or a completion.

    Attributes:
        number: The index of the entry in the file, from 0.  It locates the entry in error messages.
        process: The logical client, 0 or more.  A client with a name is given a number.
        type: "invoke", "ok", "fail" or "info".
        f: The name of the function, "" if the file gives none.
        value: The argument or the answer.
        key: The key of the object, if the entry has a separate field for it.
        error: The reason why the call did not end "ok", in words; "" if the file does not say.
        time: The time as the file gives it: a number in some unit, or a date.  See ``times_of``.
        node: The node that the call went to; "" if the file does not say.
        final: True if this is marked as a final read, made after all faults were healed.
        returned: True if ``value`` is what the call returned, as in Porcupine's files. In Jepsen's,
            a completion repeats the value of its invocation, and may fill it in or correct it.
        unused: The names of the record's fields that mean nothing to us.
        record: The whole map, if it has ``unused`` fields: a user's call may have these.
    """

    number: int
    process: int
    type: str
    f: str
    value: Data = None
    key: Data = None
    error: str = ""
    time: Data = None
    node: str = ""
    final: bool = False
    returned: bool = False
    unused: tuple[str, ...] = ()
    record: Any = None


def freeze_data(data: Any) -> Any:
    """Return ``Data`` as the value of a call or an answer.  Raises NotAValue."""
    match data:
        case Members():
            return frozenset(map(freeze_data, data))
        case list():
            return tuple(map(freeze_data, data))
        case dict():
            return freeze({key: freeze_data(part) for key, part in data.items()})
        case _:
            return freeze(data)
