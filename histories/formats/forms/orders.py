"""Parse the histories of tests that check in which order writes become visible."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import ClassVar, Self

from hearsay.histories.call import Call, Ok, Read, Txn, Write
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.form import Exchange, LeftOut, Reading, Vocabulary
from hearsay.histories.formats.forms.base import NIL, Objects, in_words
from hearsay.histories.formats.forms.transactions import REGISTERS


@dataclass(frozen=True, slots=True)
class Snapshots(Objects):
    """The base class for parsing histories in which one read returns many registers.

    Entries with ``:f :txn`` are accepted too, as ordinary transactions on registers.
    """

    vocabulary: ClassVar = Vocabulary(
        frozenset({"write", "txn"}), steps=frozenset({"read", "write"})
    )
    only_key: ClassVar = ""

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterable[Reading]:
        if asked.f == "txn":
            return REGISTERS.read(asked, answered)
        return super(Snapshots, self).read(asked, answered)


@dataclass(frozen=True, slots=True)
class Presence(Snapshots):
    """Parses histories where ``:write 3`` inserts a unique value, and ``:read`` returns them all.

    Each value becomes a register of its own, which holds 1 once the value is inserted, and nil
    before. A read becomes a snapshot of all these registers.
    """

    written: dict[str, dict[str, None]] = field(default_factory=dict)
    """The names of each key's registers, one per value: the register for 3 at key k is "k.3".

    The inner dicts serve as sets that keep the order of first appearance.
    """

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Self:
        form = super(Presence, self).suited_to(entries, nil_is_absent=nil_is_absent)
        written: dict[str, dict[str, None]] = {}
        for entry in entries:
            key, value = form.split(entry)
            if entry.f in ("write", "insert", "add") and value is not None:
                written.setdefault(key, {})[_register(key, value)] = None
            elif entry.f in ("read", "get") and isinstance(value, list):
                # Keep values that nobody wrote, too, so that the checker can report them.
                written.setdefault(key, {}).update((_register(key, each), None) for each in value)
        return replace(form, written=written)

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        match asked.f:
            case "write" | "insert" | "add":
                return Write(_register(key, value), 1)
            case "read" | "get":
                return Txn(key, tuple(map(Read, self.written.get(key, ()))))
            case _:
                raise self.unknown(asked)

    def answer(self, call: Call, asked: Data, told: Data, answered: HistoryEntry) -> Ok | LeftOut:
        match call, told:
            case Write(), _:
                return Ok()
            case _, list():
                there = {_register(self.split(answered)[0], value) for value in told}
                known = self.written.get(call.key, {})
                return Ok(tuple(1 if register in there else None for register in known))
            case _, None:
                return NIL
            case _:
                return LeftOut("reads whose answer is not a collection")


@dataclass(frozen=True, slots=True)
class Subkeys(Snapshots):
    """The form in which ``:write k`` writes several subkeys of k in turn, and ``:read`` gets them.

    A read returns ``[k [...]]``.  The list has the value of each subkey, in reverse order of
    writing, and nil for an absent subkey.
    """

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Self:
        del entries, nil_is_absent
        return self

    def exchange(self, call: Call, asked: Data, answered: HistoryEntry | None) -> Reading:
        match answered:
            case HistoryEntry(type="ok", value=[key, list() as seen]) if isinstance(call, Txn):
                last = len(seen) - 1
                reads = tuple(Read(_register(in_words(key), last - at)) for at in range(len(seen)))
                return Exchange(
                    Txn("", reads), Ok(tuple(None if value is None else 1 for value in seen))
                )
            case HistoryEntry(type="ok") if isinstance(call, Txn):
                return LeftOut("reads whose answer is not [key [subkeys]]")
            case _:
                return super(Subkeys, self).exchange(call, asked, answered)

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        match asked.f:
            case "write" | "insert":
                return Write(in_words(value), 1)
            case "read" | "get":
                return Txn("", ())
            case _:
                raise self.unknown(asked)


def _register(key: str, value: Data) -> str:
    return f"{key}.{in_words(value)}" if key else in_words(value)
