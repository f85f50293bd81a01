"""The calls that clients make, and their outcomes.

Workloads choose calls, models check them and reports print them, all in this vocabulary.  The stock
calls are structs, which are quick to build and to decode; users' calls are dataclasses.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable, Iterator, Mapping
from enum import Enum
from functools import cache, partial
from inspect import Parameter, Signature
from typing import TYPE_CHECKING, Any, Final, TypeAlias, get_args

from msgspec import UNSET, Struct, StructMeta, UnsetType

Scalar: TypeAlias = bool | int | float | str | None
Value: TypeAlias = Scalar | tuple[Scalar, ...]
"""The usual values, which msgspec decodes by itself.

Any result of ``values.freeze`` may stand in their place; ``values`` decodes those.
"""

UNREPORTED: Final[Value] = ("untold",)
"""Stands for an answer that a file does not give; see ``CompareAndSet`` and ``Remove``.

Both calls otherwise answer with scalars, so no real answer equals it.
"""


class _InstanceDefault:
    """A default that instances see, but the class does not.

    With a plain ``key = ""`` in ``Call``, a user's field ``key: str`` would get "" as its default.
    """

    def __init__(self, value: object) -> None:
        self._value = value

    def __get__(self, call: object, kind: type) -> object:
        if call is None:  # It is asked of the class.
            raise AttributeError(kind.__name__)
        return self._value


class Call:
    """The base class of all calls: what a client is asked to do.

    Your own call is a frozen dataclass that inherits from it, with any fields or none::

        @dataclass(frozen=True)
        class Rename(Call):
            old: str
            new: str
            read_only = False

    A call that a run makes must declare ``read_only``: true if it never changes anything.  Hearsay
    needs that to see that a system serves reads but no writes, and to know which calls it may add.
    Set ``only_adds = True`` if a call never overwrites or removes anything.  It cannot hide a loss
    then, so Hearsay need not hold it back until the key has been read after a fault.

    Hearsay shows it as ``rename a b``; ``ListNames()`` is ``list-names``.  A field holds ``None``,
    a bool, a number, a text, bytes, or a list, set or dict of these, and so does an answer.  Your
    client, model and checkers get them frozen: a list as a tuple, a set as a frozenset, a dict as
    a dict that cannot change.  ``1``, ``1.0`` and ``True`` are three different values.

    A client answers with ``Ok(answer)``, or with ``Ok()`` if there is nothing to say.  A history
    is valid only if some answer shows something: it is not ``None``, ``False`` or empty.

    A field named ``key`` says which object the call is about: reports group by it, and a model with
    ``independent_keys`` is checked key by key.  If it is a text, your client gets it with
    ``Node.prefix`` in front, like the key of a stock call.
    """

    __slots__ = ()

    only_adds = False

    if TYPE_CHECKING:

        @property
        def key(self) -> Any: ...

        @property
        def read_only(self) -> bool: ...

    else:
        key, read_only = _InstanceDefault(""), _InstanceDefault(False)


class StoredCall(Struct, Call, frozen=True):
    """A user's call as a file holds it: its function, such as "rename", and its fields by name.

    It can be shown and exported without the user's code; see ``user_calls.restore_calls``.
    """

    f: str
    fields: Mapping[str, Value]
    read_only: bool = False

    @property
    def key(self) -> Value:
        """Return the field ``key``, or "" if there is none."""
        return self.fields.get("key", "")


class Read(Struct, Call, frozen=True, gc=False, tag_field="f", tag="read"):
    """A call that returns the value of ``key``; ``None`` means that the key is absent."""

    key: str
    read_only = True


class Write(Struct, Call, frozen=True, gc=False, tag_field="f", tag="write"):
    """A call that sets ``key`` to ``value``, whatever it held.  It returns no value.

    A write of ``None`` deletes the key.
    """

    key: str
    value: Scalar


class CompareAndSet(Struct, Call, frozen=True, gc=False, tag_field="f", tag="cas"):
    """A call that sets ``key`` to ``replacement`` if it holds ``expected``.

    It returns the value that ``key`` held at that instant, so it succeeded exactly if that value
    equals ``expected``.  A mismatch is therefore ``Ok`` too, and can be checked like a read. If
    the client learned only that the values differed, the answer is ``UNREPORTED``.
    """

    key: str
    expected: Scalar
    replacement: Scalar


class Put(Struct, Call, frozen=True, gc=False, tag_field="f", tag="put"):
    """A call that sets ``key`` to ``value`` if the key's current version is ``version``.

    A successful put increments the version; an absent key has version 0. A ``Read`` of such a key
    returns its value and its version.

    The call returns whether the versions matched. An ``Ok`` without a value means that the put is
    over, but the client does not know if they matched. Unlike an indeterminate put, it cannot take
    effect later.
    """

    key: str
    value: Scalar
    version: int


class Append(Struct, Call, frozen=True, gc=False, tag_field="f", tag="append"):
    """A call that appends ``element`` to the list at ``key``.  A ``Read`` gets the whole list."""

    key: str
    element: Scalar
    only_adds = True


class Add(Struct, Call, frozen=True, gc=False, tag_field="f", tag="add"):
    """A call that adds ``element`` to the set at ``key``.

    A ``Read`` returns all elements, in any order.
    """

    key: str
    element: Scalar
    only_adds = True


class Remove(Struct, Call, frozen=True, gc=False, tag_field="f", tag="remove"):
    """A call that takes ``element`` out of the set at ``key`` and returns whether it was there.

    If the client did not learn that, the answer is ``UNREPORTED``.
    """

    key: str
    element: Scalar


class Contains(Struct, Call, frozen=True, gc=False, tag_field="f", tag="contains"):
    """A call that returns whether ``element`` is in the set at ``key``."""

    key: str
    element: Scalar
    read_only = True


class Enqueue(Struct, Call, frozen=True, gc=False, tag_field="f", tag="enqueue"):
    """A call that puts ``element`` into the queue, stack or heap at ``key``."""

    key: str
    element: Scalar


class Dequeue(Struct, Call, frozen=True, gc=False, tag_field="f", tag="dequeue"):
    """A call that takes one element out of the queue, stack or heap at ``key``.

    The model says which element.  The call returns it, or no value if the object was empty.
    """

    key: str


class Increment(Struct, Call, frozen=True, gc=False, tag_field="f", tag="increment"):
    """A call that adds ``by`` to the counter at ``key``.  It may return the new total."""

    key: str
    by: int


class Acquire(Struct, Call, frozen=True, gc=False, tag_field="f", tag="acquire"):
    """A call by which ``owner`` takes the lock at ``key``, or some of a semaphore's permits.

    It returns no value, or one fencing token.
    """

    key: str
    owner: Scalar
    permits: int = 1


class Release(Struct, Call, frozen=True, gc=False, tag_field="f", tag="release"):
    """A call that gives back ``permits`` that ``owner`` acquired."""

    key: str
    owner: Scalar
    permits: int = 1


class GenerateId(Struct, Call, frozen=True, gc=False, tag_field="f", tag="generate-id"):
    """A call that returns an identifier that no other call ever gets."""

    key: str


class Transfer(Struct, Call, frozen=True, gc=False, tag_field="f", tag="transfer"):
    """A call that moves ``amount`` between two accounts of the bank ``key``, or fails."""

    key: str
    source: str
    target: str
    amount: int


class Send(Struct, Call, frozen=True, gc=False, tag_field="f", tag="send"):
    """A step of a transaction that adds ``element`` to the end of the log ``key``.

    It returns the offset of the element, or ``None`` if the client was not told.
    """

    key: str
    element: Scalar
    only_adds = True


class Poll(Struct, Call, frozen=True, gc=False, tag_field="f", tag="poll"):
    """A step of a transaction that reads the log at ``key``, from offset ``start`` on.

    If ``start`` is ``None``, the poll may begin at any offset.  It returns one flat tuple: an
    offset, its element, the next offset, its element ...
    """

    key: str
    start: int | None = None
    read_only = True


class Commit(Struct, Call, frozen=True, gc=False, tag_field="f", tag="commit"):
    """A step that records that the log ``key`` is processed up to and including ``offset``.

    It returns no value.
    """

    key: str
    offset: int


class ListCommitted(Struct, Call, frozen=True, gc=False, tag_field="f", tag="list-committed"):
    """A step that returns the committed offset of the log ``key``, or ``None`` if it has none."""

    key: str
    read_only = True


class Scan(Struct, Call, frozen=True, gc=False, omit_defaults=True, tag_field="f", tag="scan"):
    """A step that returns the rows (keys with values) from ``key`` up to, but without, ``end``.

    Keys are compared as texts, and an ``end`` of ``None`` sets no limit.  The step returns one flat
    tuple: a key, its value, the next key, its value ...  The order of the rows does not matter.

    ``where`` is a predicate on values, which only other tools' files have.  ``("=", 3)`` selects
    the rows that hold 3, and ``("mod", 2, 1)`` those whose value leaves 1 when divided by 2.
    """

    key: str
    end: str | None
    where: tuple[Scalar, ...] = ()
    read_only = True

    def covers(self, key: str) -> bool:
        """Return whether ``key`` lies in the range."""
        return self.key <= key and (self.end is None or key < self.end)

    def selects(self, value: Value) -> bool | None:
        """Return whether ``where`` selects a row with ``value``; ``None`` if that is not known."""
        match self.where:
            case _ if value is None:
                return False
            case ():
                return True
            case ("=", wanted):
                return type(value) is type(wanted) and value == wanted
            case ("mod", int(modulus), remainder) if modulus and type(value) is int:
                return value % modulus == remainder
            case _:
                return None


def rows_of(answer: Value) -> list[tuple[str, Value]]:
    """Return the answer to a ``Scan`` as (key, value) pairs."""
    flat = answer if isinstance(answer, tuple) else ()
    return [(str(key), value) for key, value in zip(flat[::2], flat[1::2], strict=False)]


MicroOp: TypeAlias = Read | Write | Append | Scan | Send | Poll | Commit | ListCommitted
"""One step of a transaction.  Each step names its own key."""


ABORT_KEY: Final = "abort"
"""A special key: appending to it makes the store refuse the whole transaction."""


class Txn(Struct, Call, frozen=True, gc=False, tag_field="f", tag="txn"):
    """A call that executes several steps atomically and in order.

    ``micro`` lists the steps, such as "read x, write y". The call returns one value for each
    ``Read``, ``Scan``, ``Send``, ``Poll`` and ``ListCommitted``, in order. ``Txn.key`` is just a
    label for the whole store.
    """

    key: str
    micro: tuple[MicroOp, ...]

    @property
    def read_only(self) -> bool:
        return all(step.read_only for step in self.micro)


StockCall: TypeAlias = (
    Read
    | Write
    | CompareAndSet
    | Put
    | Append
    | Add
    | Remove
    | Contains
    | Enqueue
    | Dequeue
    | Increment
    | Acquire
    | Release
    | GenerateId
    | Transfer
    | Txn
)

VALUE_FIELDS: Final = frozenset({"value", "expected", "replacement", "element", "owner"})
"""The fields of stock calls that may hold any value."""

WRITTEN_FIELDS: Final[Mapping[type, str]] = {
    **dict.fromkeys((Write, Put), "value"),
    **dict.fromkeys((Append, Add, Enqueue, Send), "element"),
    CompareAndSet: "replacement",
    Acquire: "owner",
}
"""The field of each call that has the value which the call writes."""


def written_value(call: Call) -> Value:
    """Return the value or the element that a call writes; it must be in ``WRITTEN_FIELDS``."""
    value: Value = getattr(call, WRITTEN_FIELDS[type(call)])
    return value


# These are tables, because they are used for every operation and ``match`` is slow on structs.
STEPS_WITH_ANSWER: Final = frozenset({Read, Scan, Send, Poll, ListCommitted})
_ANSWER_COUNTS: Final[Mapping[type[Call], tuple[int, ...]]] = {
    **dict.fromkeys((Read, CompareAndSet, Remove, Contains, GenerateId), (1,)),
    **dict.fromkeys((Write, Append, Add, Enqueue, Release, Transfer), (0,)),
    **dict.fromkeys((Dequeue, Increment, Acquire, Put), (0, 1)),
}


def is_valid_answer_count(call: Call, count: int) -> bool:
    """Return whether ``count`` is a valid number of values for an ``Ok`` outcome of ``call``."""
    if type(call) is Txn:
        return count == len([step for step in call.micro if type(step) in STEPS_WITH_ANSWER])
    counts = _ANSWER_COUNTS.get(type(call))
    return counts is None or count in counts


def as_txn(call: Call) -> Call:
    """Wrap a read, a write or another possible step in a transaction; leave other calls alone."""
    return Txn("", (call,)) if isinstance(call, MicroOp) else call


def simpler_calls(call: StockCall) -> Iterator[StockCall]:
    """Yield simpler versions of ``call``: a plain write for a CAS, or shorter transactions."""
    if isinstance(call, CompareAndSet):
        yield Write(call.key, call.replacement)
    elif isinstance(call, Txn) and len(micro := call.micro) > 1:
        for number in reversed(range(len(micro))):
            yield Txn(call.key, (*micro[:number], *micro[number + 1 :]))


def answered_steps(call: Call, outcome: Outcome) -> Iterator[tuple[MicroOp, Value]]:
    """Yield each step of a transaction with its answer or ``None``; nothing for other calls."""
    if type(call) is Txn:
        answers = iter(outcome.values if type(outcome) is Ok else ())
        for step in call.micro:
            yield step, next(answers, None) if type(step) in STEPS_WITH_ANSWER else None


def item_steps(call: Call, outcome: Outcome) -> Iterator[tuple[Call | MicroOp, Value]]:
    """Yield the steps of any call with their answers; a scan becomes a read of each row it found.

    A call that is no transaction is its own only step.  The answer is ``None`` if there is none.
    """
    if type(call) is not Txn:
        answers = outcome.values if type(outcome) is Ok else ()
        yield call, answers[0] if answers else None
        return

    for step, answer in answered_steps(call, outcome):
        if type(step) is Scan:
            yield from ((Read(key), value) for key, value in rows_of(answer))
        else:
            yield step, answer


def observes(call: Call, outcome: Outcome) -> bool:
    """Return whether the outcome is an *observation*: whether it reveals something about the state.

    The verdict *valid* needs observations.  A read, by itself or within a transaction, is an
    observation if it saw a value.  Nil and empty collections do not count, because a client that
    reads the wrong object gets them too.  An acknowledged write observes nothing.  A user's call
    counts like ``Contains``: false is what the wrong object would answer.
    """
    if not isinstance(outcome, Ok):
        return False
    match call:
        case CompareAndSet() | Acquire():  # These show the state even without a value.
            return True
        case _ if not outcome.values:
            return False
        case Read() | Txn() | Dequeue() | Increment() | GenerateId():
            return any(map(_is_nonempty, outcome.values))
        case Contains() | Remove():
            uninformative = (*EMPTY_VALUES, UNREPORTED)
            return any(
                value is not False and value not in uninformative for value in outcome.values
            )
        case Put():  # It has said whether the versions matched.
            return True
        case Write() | Append() | Add() | Enqueue() | Release() | Transfer():
            return False
        case _:
            return any(value is not False and _is_nonempty(value) for value in outcome.values)


def _is_nonempty(value: Value) -> bool:
    """Return whether ``value`` is neither nil nor empty."""
    # The number 0 is a value, although Python takes it for false.
    return bool(value) or value == 0


EMPTY_VALUES: Final[tuple[Value, ...]] = (None, (), "")
"""The values that a read returns if the object holds nothing."""


def function_of(call: Call | MicroOp) -> str:
    """Return the function of a call, as a journal names it: "read", "write" ..."""
    if (stock := STOCK_FUNCTIONS.get(type(call))) is not None:
        return stock
    return call.f if isinstance(call, StoredCall) else function_name(type(call))


def function_name(kind: type[Call]) -> str:
    """Return the function of a class of calls: "list-names" for ``ListNames``."""
    # Only the stock calls are structs, and their tags are their functions.
    if issubclass(kind, Struct):
        return str(kind.__struct_config__.tag)
    return _hyphenate(kind.__name__)


STOCK_FUNCTIONS: Final = {kind: function_name(kind) for kind in get_args(StockCall | MicroOp)}


@cache
def _hyphenate(name: str) -> str:
    return re.sub(r"(?<=[a-z\d])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", "-", name).lower()


def key_of(call: Call) -> str:
    """Return the key of any call as a text; a user's call may have any value there, or none."""
    key = call.key
    return key if isinstance(key, str) else repr(key)


def fields_of(call: Any) -> Mapping[str, Any]:
    """Return the fields of any call by name, in the order of their declaration."""
    if isinstance(call, StoredCall):
        return call.fields
    if isinstance(call, Struct):
        return {name: getattr(call, name) for name in call.__struct_fields__}
    return {field.name: getattr(call, field.name) for field in dataclasses.fields(call)}


def functions_of(call: Call) -> tuple[str, ...]:
    """Return the call's function and each function that its steps use: ("txn", "read", "write")."""
    steps = {function_of(step) for step in call.micro} if isinstance(call, Txn) else set[str]()
    return function_of(call), *sorted(steps)


class _VariadicMeta(StructMeta):
    """Makes ``Ok(*values)`` possible: msgspec allows a struct no ``__init__`` of its own.

    Decoders and ``structs.replace`` do not come through here.
    """

    # Otherwise ``case Ok(value)`` would silently bind the tuple of all values.
    if not TYPE_CHECKING:
        __match_args__ = property(lambda _: ())

    def __call__(self, *values: object, **fields: object) -> Any:
        if not fields:
            return _construct(self, values)
        if fields.get("version") is None:
            fields["version"] = UNSET  # Journals leave that out, but would write ``None``.
        if values:  # Otherwise they may be among the keywords, as ``to_json`` passes them.
            fields["values"] = values
        return _construct(self, **fields)

    @property
    def __signature__(self) -> Signature:
        version = Parameter("version", Parameter.KEYWORD_ONLY, default=None)
        return Signature([Parameter("values", Parameter.VAR_POSITIONAL), version])


_construct: Final = StructMeta.__call__


class Ok(
    Struct, metaclass=_VariadicMeta, frozen=True, eq=False, gc=False, tag_field="type", tag="ok"
):
    """The outcome of an operation that took effect exactly once.

    It takes one argument for each answered step: ``Ok(5)`` for a read of a register, ``Ok([1, 2])``
    for one of a list, ``Ok()`` for a write, ``Ok(5, 7)`` for a transaction with two reads.
    ``values`` is the tuple of these; a pattern must name it: ``case Ok(values=(value,))``.

    ``Ok(5, version=1234)`` also reports the version of the *whole store* at which the call took
    effect, such as etcd's revision.  If the system is checked for linearizability, no call may get
    a lower version than one that ended before it began, whatever their keys are.  The version is no
    part of the answer, so two outcomes that differ only in it are equal.
    """

    values: tuple[Value, ...] = ()
    version: int | UnsetType = UNSET

    if TYPE_CHECKING:
        __match_args__ = ()

        def __init__(self, *values: object, version: int | UnsetType | None = None) -> None: ...

    def __eq__(self, other: object) -> bool:
        return type(other) is Ok and self.values == other.values

    def __ne__(self, other: object) -> bool:
        return not self == other  # Struct has a `__ne__` of its own, which compares identity.

    def __hash__(self) -> int:
        return hash(self.values)

    def __repr__(self) -> str:
        version = [] if self.version is UNSET else [f"version={self.version!r}"]
        return f"Ok({', '.join([*map(repr, self.values), *version])})"

    def __reduce__(self) -> tuple[Any, ...]:
        if self.version is UNSET:
            return Ok, self.values
        return partial(Ok, version=self.version), self.values


ok_with: Final[Callable[[tuple[Value, ...]], Ok]] = partial(_construct, Ok)
"""``ok_with(values)`` is ``Ok(*values)``, but several times as fast."""


class Code(Enum):
    """Why a call got no answer, where a verdict depends on that.  Only Hearsay sets these."""

    TIMED_OUT = "timed out"
    MALFORMED = "malformed"
    """An answer came, but broke the system's protocol."""
    CLIENT_STARTING = "client starting"
    """The client program was not ready yet, or still busy with a call that had timed out."""
    CLIENT_CRASHED = "client crashed"
    """The client program ended, or the client's code raised an error that looks like a bug."""
    CLIENT_GONE = "client gone"
    """The client program was replaced, or ended after another client had started it."""
    TOOK_EFFECT = "took effect"
    """No answer came, but others have read its effect, so it has committed.

    ``partial`` has the answers that can be deduced: an insert must have found its key absent.
    """


class _Unanswered(Struct, frozen=True, gc=False, omit_defaults=True, repr_omit_defaults=True):
    reason: str
    partial: tuple[Value, ...] = ()
    """What the steps of a transaction had returned before it ended, if another tool's file says."""
    code: Code | None = None


class Failed(_Unanswered, frozen=True, tag_field="type", tag="fail"):
    """The outcome of an operation that certainly took no effect and never will, for ``reason``."""


class Indeterminate(_Unanswered, frozen=True, tag_field="type", tag="info"):
    """The outcome of an operation that may have taken effect, or may yet, at most once.

    A call that was sent and timed out is always indeterminate, never ``Failed``: if a lost reply
    counted as a failure, checkers would report anomalies that did not happen.
    """


Outcome: TypeAlias = Ok | Failed | Indeterminate


def lacks_answer(outcome: Outcome) -> bool:
    """Return whether the outcome is unknown, or the call timed out before it could be sent."""
    if isinstance(outcome, Failed):
        return outcome.code in (Code.TIMED_OUT, Code.CLIENT_STARTING)
    return isinstance(outcome, Indeterminate)
