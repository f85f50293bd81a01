"""A *codec* says how other tools write the histories of one kind of test, entry by entry.

Each workload and each model names the codec of its histories; nothing is guessed from the names of
functions.  The same ``add`` adds an element to a set or a number to a counter, and ``[1 2]`` may be
a key with its value or a single value.  The codec decides which.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol, TypeAlias, runtime_checkable

from msgspec import Struct

from hearsay.histories.calls.call import Call, Outcome, StockCall, Txn, functions_of
from hearsay.histories.formats.entry import HistoryEntry


class DecodedOp(Struct, frozen=True, gc=False):
    """A call and its outcome."""

    call: Call
    outcome: Outcome


class LeftOut(NamedTuple):
    """Something in a file that the checkers do not get: an operation, an answer or a field.

    Everything in a file is used, or named by one of these, or refused (``CodecError``). The reason
    is a plural noun phrase, such as "reads that answered nil". The verdict counts them by reason.
    """

    reason: str


class InitialValues(NamedTuple):
    """The transaction that wrote the initial state, if the file itself gives that."""

    txn: Txn


class CodecError(Exception):
    """An entry does not fit the codec.  ``field`` names the offending field ("value", "f")."""

    def __init__(self, problem: str, entry: HistoryEntry, field: str = "value") -> None:
        super().__init__(problem)
        self.problem = problem
        self.entry = entry
        self.field = field


Decoded: TypeAlias = DecodedOp | LeftOut | InitialValues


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

    def allows(self, call: Call) -> bool:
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

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Codec:
        """Return this codec, adapted to a file after looking at all its entries.

        For example, only the whole file shows whether all values are ``[key value]`` pairs.
        """

    def read(self, invocation: HistoryEntry, completion: HistoryEntry | None) -> Iterable[Decoded]:
        """Return the operations for a call: usually one, but many for the ``:drain`` of a queue.

        Whatever the two values say beyond these operations follows them, as ``LeftOut``.

        Args:
            invocation: The invocation.
            completion: Its completion; ``None`` if there is none.

        Raises:
            CodecError: The invocation or the completion does not fit this codec.
        """


@runtime_checkable
class NilSkippingCodec(Protocol):
    """A codec that leaves out reads of nil, because nil may be an unknown value, as in Knossos."""

    def with_nil_reads(self) -> Codec:
        """Return this codec, except that a read of nil means that the key was absent."""


def with_nil_reads(codec: Codec) -> Codec:
    """Return the adapted ``codec``, so that a read of nil means that the key was absent."""
    return codec.with_nil_reads() if isinstance(codec, NilSkippingCodec) else codec


@runtime_checkable
class AmbiguousCodec(Protocol):
    """A codec that may find more than one sensible way to read a file."""

    def alternatives(self) -> Iterable[Codec]:
        """Return a codec for each of the other ways; call this after ``adapt_to``."""
