"""The base class of codecs for single objects, and helpers to convert keys, outcomes and values.

A codec reads one call of another tool's file in three steps. Take ``:write ["x" 3]``:

1. ``split_key`` separates the key "x" from the *argument* 3.
2. ``decode_call`` makes ``Write("x", 3)`` of these.
3. If the call ended "ok", ``decode_answer`` interprets the completion's value, its *output*.

Nothing is dropped in silence: a codec yields a ``LeftOut`` for whatever it cannot use, and the
verdict counts those.  A completion *fills in* its invocation if it has values where that has nil.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, ClassVar, Final, Self, TypeGuard, cast

from msgspec import structs

from hearsay.base.printable import printable_json
from hearsay.histories.calls.call import (
    Call,
    Dequeue,
    Failed,
    GenerateId,
    Indeterminate,
    Ok,
    Read,
    Scalar,
    Value,
    Write,
    ok_with,
)
from hearsay.histories.errors import UnsupportedValue
from hearsay.histories.formats.codec import (
    CodecError,
    Decoded,
    DecodedOp,
    LeftOut,
    Vocabulary,
    unknown_field,
)
from hearsay.histories.formats.entry import Data, EdnSet, HistoryEntry, freeze_data

DONE: Final = Ok()
UNFINISHED: Final = Indeterminate("no completion was recorded")
NIL_READ: Final = LeftOut("reads that answered nil")
NO_KEY_READ: Final = LeftOut("errors of reads that say that the key does not exist")
ANSWERED_FALSE: Final = LeftOut("calls that answered false, taken as failed")

READS: Final = ("read", "get")
DELETES: Final = ("delete", "del")
_CALLS_WITHOUT_ARGUMENT: Final[frozenset[type]] = frozenset({Read, Dequeue, GenerateId})

_CLAUSE: Final = r"(^|[:=] ?|[0-9] |\berr(or)? |^not found )"
_ABSENT: Final = "(does ?not ?exist|not ?found)"
_NO_KEY_IN_WORDS: Final = re.compile(
    # A clause begins by saying so of the key, and not of a "signing key": "store: key not found".
    rf"{_CLAUSE}((the )?(specified )?key ?{_ABSENT}|no ?such ?key)\b"
    # The error ends with the key: "not found: key", but not "not found: key server".
    rf"|{_CLAUSE}{_ABSENT}:?( for)?( key)+$"
    # It names nothing, unlike "not found leader" or "leader: not found".
    rf"|^(err |404 |20 )?({_ABSENT}|no ?key)( error| 404|:)?$"
)
"""Matches the errors that say that a key is absent, in the form of ``_plain_words``."""
_NO_KEY_CODE: Final = re.compile(
    r"(^|= )no[_-]?node($| (for )?/)"  # ZooKeeper's; but "no node available" is about routing.
    r"|^20$|^(type=error )?code=20($| (text|type|in_reply_to)=)",  # Maelstrom's.
    re.IGNORECASE,
)


class KeyNames:
    """Gives each key of one file a name of its own: its text, unless another key has that name.

    So 1 is named "1", and the text "1", if it comes later, is named "1 (str)".
    """

    def __init__(self) -> None:
        self._names: dict[Hashable, str] = {}
        self._taken: set[str] = set()

    def of(self, key: Data) -> str:
        """Return the name of ``key``, which is the same at every call."""
        # Python takes 1, 1.0 and true for the same key, and cannot hash a list.
        exact = key if type(key) is int or type(key) is str else (to_edn(key),)
        try:
            return self._names[exact]
        except KeyError:
            name = to_text(key)
        while name in self._taken:
            name += f" ({type(key).__name__})"
        self._taken.add(name)
        self._names[exact] = name
        return name


@dataclass(frozen=True, slots=True)
class ObjectCodec:
    """The base class of codecs in which each call acts on one object, identified by a key.

    A subclass says what the calls are (``decode_call``), and which answers it understands
    (``decode_answer``). It passes every other answer on to this class, which reports what it
    cannot use.

    Subclasses call ``super`` with two arguments: ``dataclass(slots=True)`` recreates the class,
    which breaks a bare ``super()``.

    Attributes:
        keyed: True if each entry's value is a ``[key value]`` pair (Jepsen's independent keys).
        nil_is_absent: True if a read of nil means that the key was absent.
    """

    keyed: bool = False
    nil_is_absent: bool = False
    keys: KeyNames = field(default_factory=KeyNames, compare=False, repr=False)

    vocabulary: ClassVar[Vocabulary]
    default_key: ClassVar[str]
    """The default key, for entries that do not name one."""
    completion_fills_args: ClassVar[bool] = True
    """True if a completion may supply an argument where its invocation has nil."""

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Self:
        return replace(self, keyed=are_keyed(entries), keys=KeyNames())

    def with_nil_reads(self) -> Self:
        return replace(self, nil_is_absent=True)

    def read(self, invocation: HistoryEntry, completion: HistoryEntry | None) -> Iterable[Decoded]:
        key, argument = self.split_key(invocation)
        if completion is None or completion.type != "ok":
            return self._read_unanswered(key, argument, invocation, completion)

        key, output = self.split_answer(key, completion)
        f = invocation.f
        is_plain_read = argument is None and f in READS
        if (
            not is_plain_read
            and output != argument
            and self._fills_in(completion, argument, output)
        ):
            argument = output
        call = self.decode_call(key, argument, invocation)
        decoded = self.decode_answer(call, argument, output, completion)
        if argument is None:
            return decoded

        # Report an argument that the call had no use for.  But some tools copy the answer of a read
        # into its invocation, and that is no argument.
        is_delete = f in DELETES and type(call) is Write
        takes_no_argument = f in READS or type(call) in _CALLS_WITHOUT_ARGUMENT
        if is_delete or (takes_no_argument and not self.echoes_argument(argument, output)):
            return *decoded, *report_unused_argument(argument, invocation)
        return decoded

    def _fills_in(self, completion: HistoryEntry, argument: Data, output: Data) -> bool:
        """Return whether a completion fills in its invocation, as 3 does in ``:write nil``."""
        # A return value, as in Porcupine's files, never does, and a delete has no argument.
        if completion.is_return_value or completion.f in DELETES or not self.completion_fills_args:
            return False
        return not is_status(output) and fills_in(output, argument)

    def _read_unanswered(
        self, key: str, argument: Data, invocation: HistoryEntry, completion: HistoryEntry | None
    ) -> Iterable[Decoded]:
        call = self.decode_call(key, argument, invocation)
        unanswered = DecodedOp(call, outcome_without_answer(completion))
        if completion is None or invocation.f not in READS or not finds_no_key(completion, key):
            return (unanswered,)

        # A read that fails with "key not found" has really answered.  If nil means absent, it is a
        # read of nil.  Otherwise it stays a failure and is counted, so that the file is read again.
        if self.nil_is_absent:
            return ObjectCodec.read(
                self, invocation, structs.replace(completion, type="ok", value=None)
            )
        return NO_KEY_READ, unanswered

    def decode_call(self, key: str, value: Data, invocation: HistoryEntry) -> Call:
        """Return the call that ``invocation`` stands for.  Raises CodecError."""
        raise NotImplementedError

    def decode_answer(
        self, call: Call, argument: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Decoded]:
        """Return what a call that ended "ok" stands for; here, a call that returns nothing.

        ``argument`` and ``output`` are the values of the invocation and of the completion
        ``entry``, without their keys.

        Raises:
            CodecError: The answer has the wrong shape for this kind of call.
        """
        if output is argument or output is None:
            return (DecodedOp(call, DONE),)
        # An answer of false is a refusal, unless it only repeats a false that was written.
        if output is False:
            return DecodedOp(call, Failed("answered false")), ANSWERED_FALSE
        return DecodedOp(call, DONE), *report_unused_answer(argument, output, entry)

    def echoes_argument(self, argument: Data, output: Data) -> bool:
        """Return whether the answer of a read says again what its invocation says."""
        return argument == output

    def split_key(self, entry: HistoryEntry) -> tuple[str, Data]:
        """Return the key of an entry, and its value without the key."""
        if self.keyed and (pair := _key_value_pair(entry)) is not None:
            return self.keys.of(pair[0]), pair[1]
        return self.default_key if entry.key is None else self.keys.of(entry.key), entry.value

    def split_answer(self, key: str, completion: HistoryEntry) -> tuple[str, Data]:
        """Split the completion of a call on ``key``; either of the two may lack the key.

        Raises:
            CodecError: They have different keys.
        """
        other, output = self.split_key(completion)
        if key in (other, self.default_key):  # The invocation may have named no key.
            return other, output
        if other != self.default_key:
            raise CodecError(
                f"has the key {other!r}, but the call that it completes has the key {key!r}",
                completion,
                "value" if completion.key is None else "key",
            )
        return key, output

    def unknown_function(self, invocation: HistoryEntry) -> CodecError:
        """Return the error for a function that this codec does not have."""
        if not invocation.f:
            problem = f"is missing: it names the call, and this test has {self.vocabulary}"
            return CodecError(problem, invocation, "f")
        return CodecError(
            f"{invocation.f!r:.60} is not an operation of this test,"
            f" which has {self.vocabulary}; if it "
            f"is another name for one of these, use --rename {invocation.f:.60}=NAME",
            invocation,
            "f",
        )


def finds_no_key(completion: HistoryEntry, key: str) -> bool:
    """Return whether a call did not end "ok", with an error that says that ``key`` is absent."""
    error = completion.error
    if completion.type == "ok" or not error:
        return False
    return bool(_NO_KEY_CODE.search(error) or _NO_KEY_IN_WORDS.search(_plain_words(error, key)))


def _plain_words(error: str, key: str) -> str:
    """Return ``error`` in lower-case words, and with the word "key" in place of ``key``."""
    # Elsewhere the same text may name something else, as in "shard 7 not found" for the key 7.
    if key:
        error = error.replace('"', "").replace("'", "")
        error = error.replace(f"key {key} ", "key ").replace(f"Key {key} ", "Key ")
        front, _, last_word = error.rpartition(" ")
        if key in (last_word, last_word.rpartition("/")[2]):
            error = f"{front} key"

    words = re.sub("(?<=[a-z])(?=[A-Z])", " ", error).lower()
    return re.sub("[^a-z0-9:=]+", " ", words).strip()


def decoded_ok(call: Call, *values: Value) -> tuple[Decoded]:
    """Return the one operation in which ``call`` returned ``values``."""
    return (DecodedOp(call, ok_with(values)),)


def report_unused_answer(argument: Data, output: Data, entry: HistoryEntry) -> Iterator[LeftOut]:
    """Report the answer ``output``, unless it only says "done" or repeats ``argument``."""
    is_done = is_blank(output, entry) or (is_status(output) and output is not False)
    if not is_done and not is_same(output, argument):
        yield LeftOut(f"answers to {entry.f or 'a call'} that Hearsay cannot interpret")


def report_unused_argument(argument: Data, entry: HistoryEntry) -> Iterator[LeftOut]:
    """Report the argument of a call that takes none."""
    if not is_blank(argument, entry):
        yield LeftOut(f"arguments of {entry.f or 'a call'} that Hearsay cannot interpret")


def is_blank(value: Data, entry: HistoryEntry) -> bool:
    """Return whether a value is nil, or the zero value that Go writes in its place."""
    return not value if entry.is_return_value else value is None


def report_unused_fields(value: Data, *known: str) -> Iterator[LeftOut]:
    """Report the fields of ``value``, if it is a map, that are not ``known`` in lower case."""
    if isinstance(value, dict):
        yield from (unknown_field(str(name)) for name in value if str(name).lower() not in known)


def is_status(output: Data) -> bool:
    """Return whether an answer may be just "done" or "not done"."""
    return isinstance(output, bool) or output in ("ok", "OK")


def is_same(left: Data, right: Data) -> bool:
    """Return whether two values are equal and of the same type; sets have no order."""
    if isinstance(left, list | dict):
        return left is right or to_edn(left) == to_edn(right)
    return type(left) is type(right) and left == right


def fills_in(output: Data, argument: Data) -> bool:
    """Return whether ``output`` is ``argument``, with any values in the place of its nils."""
    if type(argument) is type(output) is list:
        return len(output) == len(argument) and all(map(fills_in, output, argument, strict=True))
    if isinstance(argument, dict) and isinstance(output, dict):
        return all(fills_in(output.get(name), item) for name, item in argument.items())
    return argument is None or is_same(output, argument)


def outcome_without_answer(completion: HistoryEntry | None) -> Failed | Indeterminate:
    """Return the outcome of a call that did not end "ok", or has no completion."""
    if completion is None:
        return UNFINISHED
    if completion.type == "fail":
        return Failed(completion.error or "failed")
    return Indeterminate(completion.error or "no reason given")


def are_keyed(entries: Sequence[HistoryEntry]) -> bool:
    """Return whether every call has a key in its value, and at least one a ``[key value]`` pair.

    An answer may lack the key, unless it is a list: then nobody could tell it from a pair.

    For example, ``:write [1 3]`` and ``:read [1 nil]`` are calls on the key 1. But if the file also
    has a bare ``:write 3``, then ``[1 3]`` is just a value. So it is if an entry has another
    key in a field of its own.
    """
    has_invocations = any(entry.type == "invoke" for entry in entries)
    has_pair = False
    for entry in entries:
        is_list = isinstance(entry.value, list)
        if entry.type == "ok":
            # The completion of a cas is a list without a key if it repeats [expected replacement].
            needs_key = not has_invocations or (is_list and entry.f != "cas")
        else:
            needs_key = entry.type == "invoke"
        if not needs_key:
            continue
        pair = _key_value_pair(entry)
        if pair is None or (entry.key is not None and entry.key != pair[0]):
            return False
        has_pair = has_pair or is_list
    return has_pair


def _key_value_pair(entry: HistoryEntry) -> Sequence[Data] | None:
    """Return (key, value) if the entry's value can be read as that.

    A compare-and-set must look like ``[key [3 4]]`` or ``[key 3 4]``, because ``[3 4]`` alone has
    no key. A delete, and the invocation of a read, may give just the key.
    """
    pair = entry.value
    if type(pair) is list and len(pair) == 2 and pair[0] is not None:
        if entry.f != "cas" or isinstance(pair[1], list):
            return pair
        # Only a completion can be a key with the answer true or false.
        is_answer = entry.type == "ok" and (pair[1] is None or is_status(pair[1]))
        return pair if is_answer else None

    match entry.value:
        case EdnSet() | [None, *_] | bool():  # Neither nil nor a boolean is ever a key.
            return None
        case [key, expected, replacement] if entry.f == "cas":
            return key, [expected, replacement]
        case [key, value, version] if entry.type == "ok":  # A value with its version.
            return key, [value, version]
        case int() | str() as key if entry.f in DELETES and not is_status(key):
            return key, None
        case int() | str() as key if entry.f in READS and entry.type == "invoke":
            return key, None
        case _:
            return None


def to_scalar(value: Data) -> Scalar:
    """Return ``value`` as one value: a list, set or map is frozen, and not taken apart."""
    if type(value) in _SCALARS:
        return value  # type: ignore[return-value]  # A table is faster than ``isinstance``.
    try:
        return cast("Scalar", freeze_data(value))
    except UnsupportedValue:  # It holds NaN, or is very deep; its text can still be compared.
        return to_edn(value)


def to_elements(value: Data) -> Value:
    """Return a collection as a tuple, and a single value as it is."""
    if isinstance(value, list):
        return _as_tuple(value)
    if isinstance(value, dict):
        return tuple(to_edn([key, item]) for key, item in value.items())
    return value


def _as_tuple(items: list[Data]) -> tuple[Any, ...]:
    elements = tuple(items)
    try:
        hash(elements)  # This is the fastest way to see that no element is a collection.
    except TypeError:
        return tuple(map(to_scalar, items))
    return elements


def to_ordered_elements(value: Data, entry: HistoryEntry) -> Value:
    """Return what a read of a list saw; nil is the empty list.  Raises CodecError."""
    if type(value) is list:
        return _as_tuple(value)
    if isinstance(value, EdnSet) and len(value) > 1:
        raise CodecError("a read of a list returns a set, which has no order", entry)
    if not isinstance(value, list | dict | None):
        raise CodecError(f"a read of a list must return a list, not {to_edn(value)[:40]}", entry)
    return () if value is None else to_elements(value)


_SCALARS: Final = frozenset({int, str, float, bool, type(None)})


def is_integer(value: Data) -> TypeGuard[int]:
    """Return whether this is an integer; booleans do not count."""
    return isinstance(value, int) and not isinstance(value, bool)


def normalize_number(value: Data) -> Data:
    """Return a whole number as an integer, so that 7.0 is 7; else ``value``."""
    return int(value) if isinstance(value, float) and value.is_integer() else value


def require_int(value: Data, entry: HistoryEntry) -> int:
    """Return ``value``, which must be a whole number.  Raises CodecError."""
    if is_integer(whole := normalize_number(value)):
        return whole
    raise CodecError(f"{to_text(value) or 'nil'!r} is not a whole number", entry)


def to_text(value: Data) -> str:
    """Return a value from a history file as plain text: ``[:timeout 3]`` becomes "timeout 3"."""
    match value:
        case None:
            return ""
        case list():
            return " ".join(filter(None, map(to_text, value)))
        case dict():
            return " ".join(f"{to_text(key)}={to_text(item)}" for key, item in value.items())
        case _:
            return str(value)


def to_edn(value: Data, quote: Callable[[str], str] = printable_json) -> str:
    """Return a value as EDN text.  Sets and maps are sorted, so equal values give equal text."""
    match value:
        case None:
            return "nil"
        case bool():
            return "true" if value else "false"
        case EdnSet():
            return f"#{{{' '.join(sorted(to_edn(item, quote) for item in value))}}}"
        case list():
            return f"[{' '.join(to_edn(item, quote) for item in value)}]"
        case dict():
            pairs = sorted(
                f"{to_edn(key, quote)} {to_edn(item, quote)}" for key, item in value.items()
            )
            return f"{{{', '.join(pairs)}}}"
        case str():
            return quote(value)
        case _:
            return repr(value)
