"""The values in calls and answers: how they are made hashable, and when two are the same.

Python says ``True == 1 == 1.0``, but a register that was given ``1`` and answers ``True`` is
broken.
"""

from __future__ import annotations

import copy
import dataclasses
import math
from annotationlib import Format, get_annotations
from collections.abc import Hashable, Iterable, Mapping, Set
from typing import Any, Final, NoReturn

from msgspec import UNSET, Struct, structs

from hearsay.histories.calls.call import (
    VALUE_FIELDS,
    Call,
    Ok,
    StoredCall,
    Txn,
    Value,
    fields_of,
    is_valid_answer_count,
)
from hearsay.histories.errors import UnsupportedValue

_ATOMS: Final = frozenset({int, str, bool, bytes, type(None)})
_INT: Final = frozenset({int})
_DEPTH_MAX: Final = 64
"""A value that is nested deeper is refused, since it probably holds itself; a guess."""
_CALL_HINT: Final = (
    "a call is an instance of a @dataclass(frozen=True) that inherits from hearsay.Call"
)


class FrozenDict(dict[Value, Value]):
    """A dict that cannot change, and so can be hashed.  ``freeze`` makes it.

    It equals the dict that it was made from, and ``json.dumps`` takes it.
    """

    __slots__ = ()

    def __hash__(self) -> int:  # type: ignore[override]  # A dict has none.
        return hash(frozenset(self.items()))

    def __eq__(self, other: object) -> bool:
        try:
            return isinstance(other, Mapping) and dict.__eq__(self, freeze(other))
        except UnsupportedValue:
            return False

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __reduce__(self) -> tuple[Any, ...]:
        return FrozenDict, (dict(self),)

    def _refuse(self, *_: object, **__: object) -> NoReturn:
        raise TypeError("a dict in a call, an answer or a state cannot change: copy it with dict()")

    __setitem__ = __delitem__ = __ior__ = _refuse
    clear = pop = popitem = setdefault = update = _refuse


def freeze(value: object) -> Any:
    """Return ``value`` as it is recorded: immutable and hashable, at every depth.

    A value is ``None``, a bool, a number, a text, bytes, or a list, set or dict of values.  Lists
    become tuples, sets become frozensets, and dicts become dicts that cannot change.  Hearsay does
    this to the fields of every call and to every answer.

    Raises:
        TypeError: Some part of ``value`` is none of these, or is NaN, which equals nothing.
    """
    return _freeze(value, _DEPTH_MAX)


def freeze_call(call: object) -> Call:
    """Return ``call`` with the value of each field frozen (see ``freeze``).

    Raises:
        UnsupportedValue: It is no call, or a field holds something that cannot be recorded.
    """
    if not isinstance(call, Call):
        raise UnsupportedValue(f"{call!r:.60} is not a call: {_CALL_HINT}")
    if isinstance(call, Txn):
        steps: Any = tuple(map(freeze_call, call.micro))
        return Txn(call.key, steps)
    if isinstance(call, Struct) and _ATOMS.issuperset(map(type, structs.astuple(call))):
        return call  # This is the usual case: a stock call with nothing to freeze.
    return _freeze_fields(call)


def _freeze_fields(call: Call) -> Call:
    is_stock = isinstance(call, Struct)
    if not is_stock and (problem := call_class_error(type(call))):
        raise UnsupportedValue(f"{type(call).__name__} {problem}: {_CALL_HINT}")

    changed: dict[str, Value] = {}
    for name, value in fields_of(call).items():
        if is_stock and name not in VALUE_FIELDS:
            continue
        try:
            frozen = freeze(value)
        except UnsupportedValue as error:
            raise UnsupportedValue(f"{type(call).__name__}.{name}: {error}") from error
        if frozen is not value:
            changed[name] = frozen

    if not changed or isinstance(call, StoredCall):
        return call
    if isinstance(call, Struct):
        return structs.replace(call, **changed)
    return set_fields(copy.copy(call), changed)


def freeze_outcome(outcome: Ok) -> Ok:
    """Return ``outcome`` with its answers frozen.  Raises UnsupportedValue."""
    if outcome.version is not UNSET and type(outcome.version) is not int:
        raise UnsupportedValue(f"the version must be an integer, not {outcome.version!r:.60}")
    if _ATOMS.issuperset(map(type, outcome.values)):
        return outcome
    values = freeze(outcome.values)
    return outcome if values is outcome.values else structs.replace(outcome, values=values)


def unpack_answers(call: Call, outcome: Ok) -> Ok | None:
    """If a client wrote ``Ok((a, b))`` where ``call`` may need ``Ok(a, b)``, return the latter."""
    match outcome.values:
        case (tuple() as values,) if is_valid_answer_count(call, len(values)):
            return Ok(*values)
        case _:
            return None


def unpacking_hint(intended: Ok) -> str:
    """Return the advice for someone who has put the values of ``intended`` into one tuple."""
    return f"Ok takes one argument for each answered step: write {intended!r:.200}"


def call_class_error(kind: type[Call]) -> str | None:
    """Return what keeps ``kind`` from being a user's call, if anything."""
    # A subclass inherits the mark of a dataclass, but its own fields need the decorator.
    declares_fields = bool(get_annotations(kind, format=Format.FORWARDREF))
    is_decorated = "__dataclass_params__" in vars(kind)
    if (declares_fields and not is_decorated) or not dataclasses.is_dataclass(kind):
        return "is not a dataclass"
    return None if kind.__dataclass_params__.frozen else "is not frozen"


def set_fields(call: Call, fields: Mapping[str, Value]) -> Call:
    """Overwrite fields of a user's call that nobody else holds yet, and return it."""
    for name, value in fields.items():
        object.__setattr__(call, name, value)
    return call


def _freeze(value: Any, levels_left: int) -> Any:
    if type(value) in _ATOMS:
        return value
    if not levels_left:
        raise UnsupportedValue(f"a value must not be nested more than {_DEPTH_MAX} deep")
    levels_left -= 1
    match value:
        case tuple() | list():
            if _ATOMS.issuperset(map(type, value)):
                return tuple(value)
            return tuple(_freeze(part, levels_left) for part in value)
        case float() if not math.isnan(value):
            return float(value)
        case int() | str() | bytes() | bytearray() | memoryview():
            return _plain_scalar(value)
        case Mapping():
            return FrozenDict(
                (_freeze(k, levels_left), _freeze(v, levels_left)) for k, v in value.items()
            )
        case Set():
            return frozenset(_freeze(part, levels_left) for part in value)
        case _ if type(value).__module__ == "numpy" and hasattr(value, "tolist"):
            return _freeze(value.tolist(), levels_left)
        case _:
            raise UnsupportedValue(
                f"{value!r:.60} cannot be recorded: use None, a bool, a number, a string, bytes,"
                " or a list, set or dict of these"
            )


def _plain_scalar(value: int | str | bytes | bytearray | memoryview) -> int | str | bytes:
    """Return ``value`` as the built-in type, and not as a subclass of it."""
    if isinstance(value, int):
        return int(value)
    if isinstance(value, str):
        return str.__str__(value)  # For a member of an enum, ``str`` may give its name.
    return bytes(value)


def value_key(value: object) -> Hashable:
    """Return a key that two frozen values share exactly when they are equal and of one type.

    For example, 1 gives ``(int, 1)``, and ``(1, True)`` gives ``((int, 1), (bool, True))``.
    """
    if (kind := type(value)) in _ATOMS:
        return kind, value
    if isinstance(value, tuple):
        return tuple(map(value_key, value))
    if isinstance(value, frozenset):
        return frozenset, frozenset(map(value_key, value))
    if isinstance(value, dict):
        return dict, frozenset(map(value_key, value.items()))
    return kind, value


def fast_value_key(value: Any) -> Hashable:
    """Return a key that compares like ``value_key``, but cannot be turned back into a value.

    Most values are ints or tuples of ints. Such a value is its own key.  That is safe, because
    ``value_key`` never returns one of these.
    """
    kind = type(value)
    return value if kind is int or (kind is tuple and are_ints(value)) else value_key(value)


def are_ints(values: Iterable[object]) -> bool:
    """Return whether all are plain ints; a bool is not one."""
    return _INT.issuperset(map(type, values))


def value_from_key(key: Any) -> Any:
    """Return the value of which ``key`` is the ``value_key``."""
    if len(key) != 2 or not isinstance(key[0], type):  # Only a tuple's key is not (type, content).
        return tuple(map(value_from_key, key))
    kind, inner = key
    if kind is frozenset:
        return frozenset(map(value_from_key, inner))
    return FrozenDict(map(value_from_key, inner)) if kind is dict else inner


def strict_equal(left: Value, right: Value) -> bool:
    """Return whether both are the same value of the same type."""
    return value_key(left) == value_key(right)
