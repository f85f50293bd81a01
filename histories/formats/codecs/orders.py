"""Parse the histories of tests that check in which order writes become visible."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import ClassVar, Final, Self

from hearsay.histories.calls.call import Call, Read, Txn, Write
from hearsay.histories.formats.codec import CodecError, Decoded, LeftOut, Vocabulary
from hearsay.histories.formats.codecs.base import KeyNames, ObjectCodec, decoded_ok, to_scalar
from hearsay.histories.formats.codecs.transactions import REGISTER_TXNS
from hearsay.histories.formats.entry import Data, HistoryEntry

_ODD_SUBKEY: Final = LeftOut("values of subkeys that are not their names, taken as present")
_PLACEHOLDER_READ: Final = Txn("", ())
"""A read of subkeys before its answer says which they are."""


class SnapshotCodec(ObjectCodec):
    """The base class for parsing histories in which one read returns many registers.

    Entries with ``:f :txn`` are accepted too, as ordinary transactions on registers.
    """

    vocabulary: ClassVar = Vocabulary(
        frozenset({"write", "txn"}), steps=frozenset({"read", "write"})
    )
    default_key: ClassVar = ""

    def read(self, invocation: HistoryEntry, completion: HistoryEntry | None) -> Iterable[Decoded]:
        if invocation.f == "txn":
            return replace(REGISTER_TXNS, keys=self.keys).read(invocation, completion)
        return super().read(invocation, completion)

    def register_name(self, key: str, value: Data) -> str:
        """Return the name of the register for ``value`` at ``key``."""
        return f"{key}.{self.keys.of(value)}" if key else self.keys.of(value)


@dataclass(frozen=True, slots=True)
class PresenceCodec(SnapshotCodec):
    """Parses histories where ``:write 3`` inserts a unique value, and ``:read`` returns them all.

    Each value becomes a register of its own, which holds 1 once the value is inserted, and nil
    before. A read becomes a snapshot of all these registers.
    """

    written: dict[str, dict[str, None]] = field(default_factory=dict)
    """The names of each key's registers, one per value: the register for 3 at key k is "k.3".

    The inner dicts serve as sets that keep the order of first appearance.
    """

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Self:
        codec = super(PresenceCodec, self).adapt_to(entries)
        written: dict[str, dict[str, None]] = {}
        for entry in entries:
            key, value = codec.split_key(entry)
            if entry.f in ("write", "insert", "add") and value is not None:
                written.setdefault(key, {})[codec.register_name(key, value)] = None
            elif entry.f in ("read", "get") and isinstance(value, list):
                # Keep values that nobody wrote, too, so that the checker can report them.
                seen = (codec.register_name(key, element) for element in value)
                written.setdefault(key, {}).update(dict.fromkeys(seen))
        return replace(codec, written=written)

    def decode_call(self, key: str, value: Data, invocation: HistoryEntry) -> Call:
        match invocation.f:
            case "write" | "insert" | "add":
                return Write(self.register_name(key, value), 1)
            case "read" | "get":
                return Txn(key, tuple(map(Read, self.written.get(key, ()))))
            case _:
                raise self.unknown_function(invocation)

    def decode_answer(
        self, call: Call, argument: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Decoded]:
        match call, output:
            case Write(), _:
                return super(PresenceCodec, self).decode_answer(call, argument, output, entry)
            case _, list() | None:
                present = {self.register_name(call.key, value) for value in output or ()}
                known = self.written.get(call.key, {})
                return decoded_ok(call, *(1 if register in present else None for register in known))
            case _:
                return (LeftOut("reads whose answer is not a collection"),)


@dataclass(frozen=True, slots=True)
class SubkeyCodec(SnapshotCodec):
    """The codec in which ``:write k`` writes several subkeys of k in turn, and ``:read`` gets them.

    A read returns ``[k [...]]``.  The list has the name of each subkey ("k_0"), in reverse order
    of writing, and nil for an absent subkey. In elle-cli's form, ``:add [k "k_0"]`` writes one.

    Each subkey becomes a register that holds 1 once it is written. So ``[k [nil "k_0"]]`` is a
    transaction that reads nil from "k.1", and then 1 from "k.0".

    Attributes:
        widths: The number of subkeys of each key, as far as reads show it.
        has_names: True if any read shows the name of a subkey. Then nobody wrote any other value.
    """

    widths: dict[str, int] = field(default_factory=dict)
    has_names: bool = False

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Self:
        keys = KeyNames()
        widths = dict[str, int]()
        has_names = False
        for entry in entries:
            match entry:
                case HistoryEntry(type="ok", f="read" | "get", value=[key, list() as seen]):
                    widths[keys.of(key)] = max(len(seen), widths.get(keys.of(key), 0))
                    has_names = has_names or f"{keys.of(key)}_0" in seen
                case _:
                    pass
        return replace(self, keys=keys, widths=widths, has_names=has_names)

    def echoes_argument(self, argument: Data, output: Data) -> bool:
        names_key = (
            isinstance(output, list) and bool(output) and argument in (output[0], [output[0], None])
        )
        return argument == output or names_key

    def decode_answer(
        self, call: Call, argument: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Decoded]:
        match call, output:
            case _ if call != _PLACEHOLDER_READ:
                return super(SubkeyCodec, self).decode_answer(call, argument, output, entry)
            case _, [key, list() as seen]:
                name = self.keys.of(key)
                reads = tuple(Read(f"{name}.{index}") for index in reversed(range(len(seen))))
                answers, left_out = self._subkey_values(name, seen)
                return *decoded_ok(Txn("", reads), *answers), *left_out
            case _:
                return (LeftOut("reads whose answer is not [key [subkeys]]"),)

    def decode_call(self, key: str, value: Data, invocation: HistoryEntry) -> Call:
        match invocation.f:
            case "write" | "insert" | "add" if isinstance(value, list):
                return Txn("", (self._write_of_subkey(value, invocation),))
            case "write" | "insert" | "add":
                name = self.keys.of(value)
                indices = range(self.widths.get(name) or 1)
                return Txn("", tuple(Write(f"{name}.{index}", 1) for index in indices))
            case "read" | "get":
                return _PLACEHOLDER_READ
            case _:
                raise self.unknown_function(invocation)

    def _write_of_subkey(self, value: list[Data], invocation: HistoryEntry) -> Write:
        match value:
            case [key, str() as subkey]:
                name = self.keys.of(key)
                prefix, _, index = subkey.rpartition("_")
                if prefix == name and index.isdecimal():
                    return Write(f"{name}.{index}", 1)
            case _:
                pass
        raise CodecError('a write needs a key, or a key and its subkey: [6 "6_0"]', invocation)

    def _subkey_values(
        self, name: str, seen: Sequence[Data]
    ) -> tuple[list[int | str | None], list[LeftOut]]:
        """Return what each subkey's register held: 1 if it was present, and nil if not."""
        subkey_names = {f"{name}_{index}" for index in range(len(seen))}
        answers: list[int | str | None] = []
        left_out = []
        for value in map(to_scalar, seen):
            if value is None:
                answers.append(None)
            elif value in subkey_names:
                answers.append(1)
            elif self.has_names:
                answers.append(str(value))  # Nobody wrote this, and the checker will report it.
            else:
                answers.append(1)
                left_out.append(_ODD_SUBKEY)
        return answers, left_out
