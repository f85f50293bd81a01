"""Parse histories of objects that hold a single value: registers, and strings with appends."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cache, partial
from typing import ClassVar, Final, Self, TypeGuard

from hearsay.histories.calls.call import (
    UNREPORTED,
    Append,
    Call,
    CompareAndSet,
    Ok,
    Read,
    Scalar,
    Write,
)
from hearsay.histories.formats.codec import CodecError, Decoded, DecodedOp, LeftOut, Vocabulary
from hearsay.histories.formats.codecs.base import (
    DELETES,
    NIL_READ,
    READS,
    ObjectCodec,
    decoded_ok,
    fills_in,
    is_blank,
    is_same,
    outcome_without_answer,
    report_unused_answer,
    to_edn,
    to_scalar,
)
from hearsay.histories.formats.codecs.write_inference import (
    Interpretation,
    ObservedValue,
    WriteAttempt,
    rank_interpretations,
    writes_return_old_values,
)
from hearsay.histories.formats.entry import Data, HistoryEntry, calls_of

CORRECTED_WRITE: Final = LeftOut(
    "values of writes whose :ok names another value, which was used instead"
)
INFERRED_WRITE: Final = LeftOut(
    "values of writes of unknown outcome, which were taken from a later read"
)
DELETE_FOUND_KEY: Final = LeftOut("answers that a delete found its key, whose order is not checked")

PREVIOUS: Final = "previous"
"""The answer ``{:previous 3}`` says that the object held 3 just before the call."""

_NOT_FOUND: Final = "not-found"
_READS: Final = (*READS, "read-init")
_WRITES: Final = ("write", "put", "set")
_SWAPS: Final = ("swap", "get-and-set", "getset")
_INSERTS: Final = ("insert", "create", "insert-if-absent", "put-if-absent")


@dataclass(frozen=True, slots=True)
class RegisterCodec(ObjectCodec):
    """A register codec: ``:read``, ``:write 3``, ``:cas [old new]``, ``:swap 3``, ``:delete``.

    A delete writes nil, so in a file with deletes a read of nil means that the key was absent. A
    call that returns the old value, such as a swap, is a compare-and-set of exactly that value. An
    ``:insert 3`` succeeds only if the key is absent, so it is a compare-and-set from nil.

    If ``:write 40`` is completed with 101, that may be a mere receipt, or what the write really
    stored. Each way to read all such writes of a file is an *interpretation*.

    Attributes:
        keys_holding_not_found: Returns the keys to which somebody wrote the text "not-found".
        interpretations: What the writes may have stored; this codec goes by the first.
        inserts_are_cas: False if ``:insert`` adds an element to a collection in this file.
    """

    keys_holding_not_found: Callable[[], frozenset[str]] = frozenset
    interpretations: Sequence[Interpretation] = (Interpretation(),)
    inserts_are_cas: bool = True

    vocabulary: ClassVar = Vocabulary(frozenset({"read", "write", "cas"}))
    default_key: ClassVar = "register"
    absent: ClassVar[Scalar] = None
    """The value that the object holds after a delete."""

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Self:
        functions = {entry.f for entry in entries}
        codec = super(RegisterCodec, self).adapt_to(entries)
        if not functions.isdisjoint((*DELETES, *_INSERTS)):
            codec = codec.with_nil_reads()
        if not functions.isdisjoint(_INSERTS):
            codec = replace(codec, inserts_are_cas=codec.inserts_create_keys(entries))

        return replace(
            codec,
            keys_holding_not_found=cache(partial(codec.keys_written_with, _NOT_FOUND, entries)),
            interpretations=codec.interpret_writes(entries),
        )

    def keys_written_with(self, value: Data, entries: Sequence[HistoryEntry]) -> frozenset[str]:
        writes = (entry for entry in entries if entry.f in _WRITES and entry.type == "invoke")
        return frozenset(key for key, written in map(self.split_key, writes) if written == value)

    def interpret_writes(self, entries: Sequence[HistoryEntry]) -> Sequence[Interpretation]:
        """Return the interpretations of the writes, the likeliest first.

        If all writes only answer "done", there is just one.
        """
        if not _has_answering_write(entries):
            return self.interpretations
        writes = list(self.write_attempts(entries))
        answered = [write for write in writes if write.answer is not None]
        if not answered:
            return self.interpretations
        # If "write 2" answers 1 after "write 1", it is probably a swap, and 1 is no receipt.
        if writes_return_old_values(writes):
            entry = answered[0].completion
            assert entry is not None
            raise CodecError(
                "most writes answer with the value of another write; if writes return the old"
                f" value, use --rename {entry.f}=swap",
                entry,
            )

        reads, swapped = [], []
        for position, entry in enumerate(entries):
            key, value = self.split_key(entry)
            if entry.f in _READS and entry.type == "ok" and value is not None:
                reads.append(ObservedValue(position, key, value))
            elif entry.f == "cas" and type(value) is list and value:
                swapped.append(ObservedValue(position, key, value[-1]))
        return rank_interpretations(writes, reads, swapped)

    def inserts_create_keys(self, entries: Sequence[HistoryEntry]) -> bool:
        """Return whether ``:insert 3`` creates a register; if a read has [3 4], it fills a set."""
        inserted = [self.split_key(entry)[1] for entry in entries if entry.f in _INSERTS]
        # If lists are inserted, then a read of a list may well return a register's one value.
        if any(isinstance(value, list) for value in inserted):
            return True
        return not any(
            isinstance(self.split_key(entry)[1], list) for entry in entries if entry.f in _READS
        )

    def write_attempts(self, entries: Sequence[HistoryEntry]) -> Iterator[WriteAttempt]:
        """Yield the writes that did not fail, in the order of their invocations."""
        positions = {id(entry): position for position, entry in enumerate(entries)}
        for invocation, completion in calls_of(entries):
            if invocation.f not in _WRITES or invocation.type != "invoke":
                continue
            key, argument = self.split_key(invocation)
            began = positions[id(invocation)]
            if completion is None or completion.type == "info":
                yield WriteAttempt(invocation.number, began, key, argument)
            elif completion.type == "ok":
                key, output = self.split_answer(key, completion)
                is_understood = output is False or _is_previous(output)  # See ``decode_answer``.
                if is_understood or not _says_more_than_done(argument, output, completion):
                    output = None
                ended = positions[id(completion)]
                yield WriteAttempt(
                    invocation.number, began, key, argument, output, completion, ended
                )

    def alternatives(self) -> Iterator[Self]:
        """Yield a codec for each other interpretation of the writes' completions."""
        return (replace(self, interpretations=(other,)) for other in self.interpretations[1:])

    def read(self, invocation: HistoryEntry, completion: HistoryEntry | None) -> Iterable[Decoded]:
        stored, has_versions = self.interpretations[0]
        if (
            has_versions
            and invocation.f == "cas"
            and not _has_compound_values(self.split_key(invocation)[1])
        ):
            raise CodecError(
                "the register holds values with their versions, but this compare-and-set has bare"
                " values; leave out the versions, or use a model of your own",
                invocation,
            )
        if invocation.number not in stored:
            return ObjectCodec.read(self, invocation, completion)

        # This write stored something other than what it sent.
        key, argument = self.split_key(invocation)
        value = stored[invocation.number]
        if completion is None or completion.type != "ok":
            call = self.decode_call(key, value, invocation)
            return DecodedOp(call, outcome_without_answer(completion)), INFERRED_WRITE
        key, _ = self.split_answer(key, completion)
        write = DecodedOp(self.decode_call(key, value, invocation), Ok())
        return (write,) if fills_in(value, argument) else (write, CORRECTED_WRITE)

    def decode_call(self, key: str, value: Data, invocation: HistoryEntry) -> Call:
        if invocation.f in _READS:
            return Read(key)
        if invocation.f in _WRITES or invocation.f in _SWAPS:
            return Write(key, to_scalar(value))
        if invocation.f in DELETES:
            return Write(key, self.absent)
        if invocation.f in _INSERTS and self.inserts_are_cas:
            return CompareAndSet(key, self.absent, to_scalar(value))
        if invocation.f != "cas":
            raise self.unknown_function(invocation)

        match value:
            case [expected, replacement]:
                return CompareAndSet(key, to_scalar(expected), to_scalar(replacement))
            case _:
                problem = "a compare-and-set needs two values, [expected replacement]"
                raise CodecError(problem, invocation)

    def decode_answer(
        self, call: Call, argument: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Decoded]:
        if type(call) is Read:
            return self._decode_read(call, output, entry)
        if type(output) is dict and _is_previous(output) and not is_same(output, argument):
            return self.as_cas(call, to_scalar(output[PREVIOUS]))
        if type(call) is CompareAndSet:
            return _decode_cas(call, argument, output, entry)
        if type(call) is Write and entry.f in _SWAPS:
            return self.as_cas(call, to_scalar(output))
        if type(call) is Write and entry.f in DELETES:
            return self._decode_delete(call, argument, output, entry)
        return ObjectCodec.decode_answer(self, call, argument, output, entry)

    def as_cas(self, call: Call, old: Scalar) -> Iterable[Decoded]:
        """Return the operation for an update that found the value ``old``."""
        if isinstance(call, Write):
            call = CompareAndSet(call.key, old, call.value)
        return decoded_ok(call, old)

    def _decode_read(self, call: Read, output: Data, entry: HistoryEntry) -> Iterable[Decoded]:
        if type(output) is list and self.interpretations[0].has_versions and None in output:
            output = None  # An absent key may have a version, as in [0 nil].

        says_not_found = (entry.error if output is None else output) == _NOT_FOUND
        if says_not_found and call.key not in self.keys_holding_not_found():
            return decoded_ok(call, None)
        if output is None and not self.nil_is_absent:
            return (NIL_READ,)
        return decoded_ok(call, to_scalar(output))

    def _decode_delete(
        self, call: Write, argument: Data, output: Data, entry: HistoryEntry
    ) -> Iterator[Decoded]:
        """Yield the operations of a delete, which may answer whether the key was there."""
        if output is False:
            # The key was not there, so the delete amounts to a read of nil.
            yield DecodedOp(Read(call.key), Ok(None))
            return
        yield DecodedOp(call, Ok())
        if output is True and entry.is_return_value:
            yield DELETE_FOUND_KEY
            # This holds only for registers. In ``StringCodec``, an absent key counts as "", which a
            # key that is there may hold, too.
            if self.absent is None:
                # A compare-and-set from nil that fails says just this: the key held something.
                yield DecodedOp(CompareAndSet(call.key, None, None), Ok(UNREPORTED))
        yield from report_unused_answer(argument, output, entry)


class StringCodec(RegisterCodec):
    """The codec of strings, as in Porcupine's key-value tests: registers with ``:append``.

    A ``:get-and-append`` returns the old string.
    """

    vocabulary: ClassVar = Vocabulary(frozenset({"read", "write", "append", "cas"}))
    default_key: ClassVar = "text"
    absent: ClassVar[Scalar] = ""

    def decode_call(self, key: str, value: Data, invocation: HistoryEntry) -> Call:
        if invocation.f in ("append", "get-and-append"):
            return Append(key, to_scalar(value))
        return super().decode_call(key, value, invocation)

    def decode_answer(
        self, call: Call, argument: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Decoded]:
        if entry.f == "get-and-append" and not isinstance(output, dict):
            return self.as_cas(call, to_scalar(output))
        return super().decode_answer(call, argument, output, entry)

    def as_cas(self, call: Call, old: Scalar) -> Iterable[Decoded]:
        if isinstance(call, Append):
            call = Write(call.key, f"{old or ''}{call.element}")
        return super().as_cas(call, old)


def _has_answering_write(entries: Sequence[HistoryEntry]) -> bool:
    """Return whether some write ends with a value other than nothing, or than it began with."""
    sent: dict[int, Data] = {}
    for entry in entries:
        if entry.f and entry.f not in _WRITES:
            continue
        if entry.type == "invoke":
            sent[entry.process] = entry.value
        elif entry.value != sent.get(entry.process) and not is_blank(entry.value, entry):
            return True
    return False


def _says_more_than_done(argument: Data, output: Data, entry: HistoryEntry) -> bool:
    return bool(list(report_unused_answer(argument, output, entry)))


def _is_previous(output: Data) -> TypeGuard[dict[Data, Data]]:
    return isinstance(output, dict) and list(output) == [PREVIOUS]


def _has_compound_values(argument: Data) -> bool:
    """Return whether both values of a compare-and-set are lists or maps."""
    return isinstance(argument, list) and all(isinstance(value, list | dict) for value in argument)


def _decode_cas(
    call: CompareAndSet, argument: Data, output: Data, entry: HistoryEntry
) -> Iterable[Decoded]:
    """Return a compare-and-set that ended "ok", which means "swapped" unless it answered false."""
    if output is False:
        return decoded_ok(call, UNREPORTED)
    if output is True or output == argument:
        return decoded_ok(call, call.expected)
    is_new_value = is_same(to_scalar(output), call.replacement)
    if _says_more_than_done(argument, output, entry) and not is_new_value:
        raise CodecError(
            f"a compare-and-set answers {to_edn(output)[:40]},"
            " which does not say whether it swapped;"
            " it must answer true or false, or repeat [expected replacement]",
            entry,
        )
    return decoded_ok(call, call.expected)
