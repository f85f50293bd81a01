"""Parse histories of objects that hold a single value: registers, and strings with appends."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import ClassVar, Final, Self

from hearsay.histories.call import UNTOLD, Append, Call, CompareAndSet, Ok, Read, Scalar, Write
from hearsay.histories.formats.codec import Exchange, LeftOut, Reading, Unreadable, Vocabulary
from hearsay.histories.formats.codecs.base import (
    DELETES,
    NIL,
    READS,
    Objects,
    answered_with,
    in_edn,
    is_same,
    is_status,
    outcome_without_answer,
    repeats,
    scalar,
    unused_answer,
)
from hearsay.histories.formats.entry import Data, HistoryEntry

CORRECTED: Final = LeftOut("values of writes whose :ok names another value, which was used instead")
GUESSED: Final = LeftOut("nils in writes of unknown outcome, filled in from a later read")
WAS_THERE: Final = LeftOut("answers that a delete found its key, of which the order is not judged")

PREVIOUS: Final = "previous"
"""The answer ``{:previous 3}`` says that the object held 3 just before the call."""

_NOT_FOUND: Final = "not-found"
_READS: Final = (*READS, "read-init")
_WRITES: Final = ("write", "put", "set")
_SWAPS: Final = ("swap", "get-and-set", "getset")


@dataclass(frozen=True, slots=True)
class Registers(Objects):
    """A register codec: ``:read``, ``:write 3``, ``:cas [old new]``, ``:swap 3``, ``:delete``.

    A delete writes nil, so in a file with deletes a read of nil means that the key was absent. A
    call that returns the old value, such as a swap, is a compare-and-set of exactly that value.

    Attributes:
        written: The key and value of every invocation of a write.
        guessed: The values of unanswered writes that lack them, by the number of the invocation.
    """

    written: frozenset[tuple[str, Scalar]] = frozenset()
    guessed: Mapping[int, Data] = field(default_factory=dict)

    vocabulary: ClassVar = Vocabulary(frozenset({"read", "write", "cas"}))
    only_key: ClassVar = "register"
    absent: ClassVar[Scalar] = None
    """The value that the object holds after a delete."""

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Self:
        deletes = any(entry.f in DELETES for entry in entries)
        codec = super(Registers, self).suited_to(entries, nil_is_absent=nil_is_absent or deletes)
        writes = [entry for entry in entries if entry.f in _WRITES and entry.type == "invoke"]
        written = frozenset((key, scalar(value)) for key, value in map(codec.split, writes))
        has_gaps = any(value is None or "nil" in str(value) for _, value in written)
        return replace(codec, written=written, guessed=codec.guesses(entries) if has_gaps else {})

    def guesses(self, entries: Sequence[HistoryEntry]) -> dict[int, Data]:
        """Return a value for writes whose completion would have supplied it, but never came.

        Each value that is read, though no call wrote it, goes to the earliest such write that fits.
        """
        calling: dict[int, HistoryEntry] = {}
        unanswered_writes: dict[str, dict[int, Data]] = {}
        explained: set[tuple[str, Scalar]] = set()
        reads: list[tuple[int, str, Data]] = []
        is_filled_in = False
        for entry in entries:
            key, value = self.split(entry)
            if entry.f in _WRITES and entry.type == "invoke":
                calling[entry.process] = entry
                unanswered_writes.setdefault(key, {})[entry.number] = value
                explained.add((key, scalar(value)))
            elif (asked := calling.pop(entry.process, None)) and entry.type != "info":
                asked_key, given = self.split(asked)
                unanswered_writes[asked_key].pop(asked.number, None)
                if entry.type == "ok" and not entry.returned:
                    explained.add((asked_key, scalar(value)))
                    is_filled_in |= repeats(value, given) and not is_same(value, given)
            elif entry.f == "cas" and type(value) is list and value:
                explained.add((key, scalar(value[-1])))
            elif entry.f in _READS and entry.type == "ok" and value is not None:
                reads.append((entry.number, key, value))
        guessed: dict[int, Data] = {}
        for read, key, value in reads if is_filled_in else ():
            if (key, scalar(value)) not in explained:
                explained.add((key, scalar(value)))
                writes = unanswered_writes.get(key, {})
                fitting = (at for at, given in writes.items() if repeats(value, given))
                if (write := next(fitting, read)) < read:
                    guessed[write] = value
                    del writes[write]
        return guessed

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterable[Reading]:
        if asked.number in self.guessed:
            call = self.call(self.split(asked)[0], self.guessed[asked.number], asked)
            return Exchange(call, outcome_without_answer(answered)), GUESSED
        return super(Registers, self).read(asked, answered)

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        match value:
            case _ if asked.f in _READS:
                return Read(key)
            case _ if asked.f in _WRITES or asked.f in _SWAPS:
                return Write(key, scalar(value))
            case _ if asked.f in DELETES:
                return Write(key, self.absent)
            case [expected, replacement] if asked.f == "cas":
                return CompareAndSet(key, scalar(expected), scalar(replacement))
            case _ if asked.f == "cas":
                raise Unreadable(
                    "a compare-and-set needs two values, [expected replacement]", asked
                )
            case _:
                raise self.unknown(asked)

    def answer(
        self, call: Call, given: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Reading]:
        if isinstance(call, Read):
            said = entry.error if output is None else scalar(output)
            if said == _NOT_FOUND and (call.key, said) not in self.written:
                return answered_with(call, None)
            is_blank = output is None and not self.nil_is_absent
            return (NIL,) if is_blank else answered_with(call, scalar(output))
        if isinstance(output, dict) and list(output) == [PREVIOUS] and not is_same(output, given):
            return self.replacing(call, scalar(output[PREVIOUS]))
        match call:
            case Write() if entry.f in _SWAPS:
                return self.replacing(call, scalar(output))
            case CompareAndSet():
                return _compared(call, given, output, entry)
            case Write() if entry.f in DELETES:
                return self._deleted(call, given, output, entry)
            case Write() if not (output is None or is_status(output) or is_same(output, given)):
                return self._corrected(call, given, output, entry)
            case _:
                return super(Registers, self).answer(call, given, output, entry)

    def replacing(self, call: Call, old: Scalar) -> Iterable[Reading]:
        """Return the operation for an update that found the value ``old``."""
        if isinstance(call, Write):
            call = CompareAndSet(call.key, old, call.value)
        return answered_with(call, old)

    def _deleted(
        self, call: Write, given: Data, output: Data, entry: HistoryEntry
    ) -> Iterator[Reading]:
        """Yield the operations of a delete, which may answer whether the key was there."""
        if output is False:
            yield Exchange(Read(call.key), Ok((None,)))
            return
        yield Exchange(call, Ok())
        if output is True and entry.returned:
            yield WAS_THERE
            if self.absent is None:  # A text may be there, and yet be empty.
                yield Exchange(CompareAndSet(call.key, None, None), Ok((UNTOLD,)))
        yield from unused_answer(given, output, entry)

    def _corrected(
        self, call: Write, given: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Reading]:
        """Return a write whose completion has another value; as in Knossos, that one counts."""
        is_like = type(output) is type(given)
        if entry.returned or not is_like:
            return super(Registers, self).answer(call, given, output, entry)
        if (call.key, scalar(output)) in self.written:
            raise Unreadable(
                f"the write of {in_edn(given)[:40]} answers {in_edn(output)[:40]}, the value of "
                f"another write; if writes return the old value, use --rename {entry.f}=swap",
                entry,
            )
        return Exchange(Write(call.key, scalar(output)), Ok()), CORRECTED


@dataclass(frozen=True, slots=True)
class Texts(Registers):
    """The codec of strings, as in Porcupine's key-value tests: registers with ``:append``.

    A ``:get-and-append`` returns the old string.
    """

    vocabulary: ClassVar = Vocabulary(frozenset({"read", "write", "append", "cas"}))
    only_key: ClassVar = "text"
    absent: ClassVar[Scalar] = ""

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        if asked.f in ("append", "get-and-append"):
            return Append(key, scalar(value))
        return super(Texts, self).call(key, value, asked)

    def answer(
        self, call: Call, given: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Reading]:
        if entry.f == "get-and-append" and not isinstance(output, dict):
            return self.replacing(call, scalar(output))
        return super(Texts, self).answer(call, given, output, entry)

    def replacing(self, call: Call, old: Scalar) -> Iterable[Reading]:
        if isinstance(call, Append):
            call = Write(call.key, f"{old or ''}{call.element}")
        return super(Texts, self).replacing(call, old)


def _compared(
    call: CompareAndSet, given: Data, output: Data, entry: HistoryEntry
) -> Iterable[Reading]:
    """Return a compare-and-set that ended "ok", which means "swapped" unless it answered false."""
    if output is False:
        return answered_with(call, UNTOLD)
    if any(unused_answer(given, output, entry)) and not is_same(scalar(output), call.replacement):
        raise Unreadable(
            f"a compare-and-set answers {in_edn(output)[:40]},"
            " which does not say whether it swapped;"
            " it must answer true or false, or repeat [expected replacement]",
            entry,
        )
    return answered_with(call, call.expected)
