"""Parse histories of objects that hold a single value: registers, and strings with appends."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar, Final, Self, TypeGuard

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
    outcome_without_answer,
    repeats,
    scalar,
    unused_answer,
)
from hearsay.histories.formats.codecs.write_inference import (
    HeldValue,
    Interpretation,
    Sent,
    are_old_values,
    interpretations,
)
from hearsay.histories.formats.entry import Data, HistoryEntry

CORRECTED: Final = LeftOut("values of writes whose :ok names another value, which was used instead")
GUESSED: Final = LeftOut("values of writes of unknown outcome, which were taken from a later read")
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
        interpretations: What the writes may have stored; this codec goes by the first.
    """

    written: frozenset[tuple[str, Scalar]] = frozenset()
    interpretations: Sequence[Interpretation] = (Interpretation(),)

    vocabulary: ClassVar = Vocabulary(frozenset({"read", "write", "cas"}))
    only_key: ClassVar = "register"
    absent: ClassVar[Scalar] = None
    """The value that the object holds after a delete."""

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Self:
        deletes = any(entry.f in DELETES for entry in entries)
        codec = super(Registers, self).suited_to(entries, nil_is_absent=nil_is_absent or deletes)
        writes = [entry for entry in entries if entry.f in _WRITES and entry.type == "invoke"]
        written = frozenset((key, scalar(value)) for key, value in map(codec.split, writes))
        codec = replace(codec, written=written)
        sent = list(codec.sent(entries))
        if all(write.answer is None for write in sent):
            return codec
        if are_old_values(sent):
            entry = next(write.ok for write in sent if write.ok and write.answer is not None)
            raise Unreadable(
                "most writes answer with the value of another write; if writes return the old"
                f" value, use --rename {entry.f}=swap",
                entry,
            )
        seen = [(entry, HeldValue(entry.number, *codec.split(entry))) for entry in entries]
        reads = [s for e, s in seen if e.f in _READS and e.type == "ok" and s.value is not None]
        swapped = [
            each._replace(value=each.value[-1])
            for entry, each in seen
            if entry.f == "cas" and type(each.value) is list and each.value
        ]
        return replace(codec, interpretations=interpretations(sent, reads, swapped))

    def sent(self, entries: Sequence[HistoryEntry]) -> Iterator[Sent]:
        """Yield the writes that did not fail, in the order of their invocations."""
        ends: dict[int, HistoryEntry] = {}
        calls: list[tuple[HistoryEntry, HistoryEntry | None]] = []
        for entry in reversed(entries):
            if entry.type != "invoke":
                ends[entry.process] = entry
            else:
                calls.append((entry, ends.pop(entry.process, None)))
        for asked, end in reversed(calls):
            if asked.f not in _WRITES:
                continue
            key, given = self.split(asked)
            if end is None or end.type == "info":
                yield Sent(asked.number, key, given)
            elif end.type == "ok":
                key, output = self.split_answer(key, end)
                says_more = any(unused_answer(given, output, end)) and not (
                    output is False or _is_previous(output)
                )
                yield Sent(asked.number, key, given, output if says_more else None, end)

    def alternatives(self) -> Iterator[Self]:
        """Yield a codec for each other interpretation of the writes' completions."""
        return (replace(self, interpretations=(each,)) for each in self.interpretations[1:])

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterable[Reading]:
        stored, has_versions = self.interpretations[0]
        if has_versions and asked.f == "cas" and not _has_whole_values(self.split(asked)[1]):
            raise Unreadable(
                "the register holds values with their versions, but this compare-and-set has bare"
                " values; leave out the versions, or use a model of your own",
                asked,
            )
        if asked.number not in stored:
            return super(Registers, self).read(asked, answered)
        key, given = self.split(asked)
        value = stored[asked.number]
        if answered is None or answered.type != "ok":
            return Exchange(self.call(key, value, asked), outcome_without_answer(answered)), GUESSED
        write = Exchange(self.call(self.split_answer(key, answered)[0], value, asked), Ok())
        return (write,) if repeats(value, given) else (write, CORRECTED)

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
            if self.interpretations[0].has_versions and type(output) is list and None in output:
                output = None  # An absent key may have a version, as in [0 nil].
            said = entry.error if output is None else scalar(output)
            if said == _NOT_FOUND and (call.key, said) not in self.written:
                return answered_with(call, None)
            is_blank = output is None and not self.nil_is_absent
            return (NIL,) if is_blank else answered_with(call, scalar(output))
        if _is_previous(output) and not is_same(output, given):
            return self.replacing(call, scalar(output[PREVIOUS]))
        match call:
            case Write() if entry.f in _SWAPS:
                return self.replacing(call, scalar(output))
            case CompareAndSet():
                return _compared(call, given, output, entry)
            case Write() if entry.f in DELETES:
                return self._deleted(call, given, output, entry)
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
            yield Exchange(Read(call.key), Ok(None))
            return
        yield Exchange(call, Ok())
        if output is True and entry.returned:
            yield WAS_THERE
            if self.absent is None:  # A text may be there, and yet be empty.
                yield Exchange(CompareAndSet(call.key, None, None), Ok(UNTOLD))
        yield from unused_answer(given, output, entry)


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


def _is_previous(output: Data) -> TypeGuard[dict[Data, Data]]:
    return isinstance(output, dict) and list(output) == [PREVIOUS]


def _has_whole_values(given: Data) -> bool:
    """Return whether both values of a compare-and-set are lists or maps."""
    return isinstance(given, list) and all(isinstance(each, list | dict) for each in given)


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
