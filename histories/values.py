"""The values in calls and answers: how they are made hashable, and when two are the same.

Python says ``True == 1 == 1.0``, but a register that was given ``1`` and answers ``True`` is
broken.
"""

from __future__ import annotations

import copy
import dataclasses
import math
from collections.abc import Hashable, Iterable, Mapping, Set
from operator import is_
from typing import Any, Final, NoReturn, get_args

import msgspec
from msgspec import Struct, structs

from hearsay.histories.call import (
    VALUE_FIELDS,
    Call,
    Ok,
    StockCall,
    StoredCall,
    Txn,
    Value,
    answers_with,
    fields_of,
    function_of,
)
from hearsay.histories.errors import NotAValue

_ATOMS: Final = frozenset({int, str, bool, bytes, type(None)})
_INT: Final = frozenset({int})
_DEPTH_MAX: Final = 64
_HOW: Final = "a call is an instance of a @dataclass(frozen=True) that inherits from hearsay.Call"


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
        except NotAValue:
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
        NotAValue: It is no call, or a field holds something that cannot be recorded.
    """
    if not isinstance(call, Call):
        raise NotAValue(f"{call!r:.60} is not a call: {_HOW}")
    is_stock = isinstance(call, Struct)
    if isinstance(call, Txn):
        steps: Any = tuple(map(freeze_call, call.micro))
        return Txn(call.key, steps)
    if isinstance(call, Struct) and _ATOMS.issuperset(map(type, structs.astuple(call))):
        return call
    if not is_stock and (problem := flaw_of(type(call))):
        raise NotAValue(f"{type(call).__name__} {problem}: {_HOW}")
    changed: dict[str, Value] = {}
    for name, value in fields_of(call).items():
        if is_stock and name not in VALUE_FIELDS:
            continue
        try:
            frozen = freeze(value)
        except NotAValue as error:
            raise NotAValue(f"{type(call).__name__}.{name}: {error}") from error
        if frozen is not value:
            changed[name] = frozen
    if not changed or isinstance(call, StoredCall):
        return call
    if isinstance(call, Struct):
        return structs.replace(call, **changed)
    return set_fields(copy.copy(call), changed)


def freeze_outcome(outcome: Ok) -> Ok:
    """Return ``outcome`` with its answers frozen.  Raises NotAValue."""
    if _ATOMS.issuperset(map(type, outcome.values)):
        return outcome
    values = freeze(outcome.values)
    return outcome if values is outcome.values else Ok(*values)


def unwrap(call: Call, outcome: Ok) -> Ok | None:
    """Return ``Ok(a, b)`` for the frozen ``Ok((a, b))``, if ``call`` has that many answers."""
    match outcome.values:
        case (tuple() as values,) if answers_with(call, len(values)):
            return Ok(*values)
        case _:
            return None


def respelling(meant: Ok) -> str:
    """Return the advice for someone who has put the values of ``meant`` into one tuple."""
    return f"Ok takes one argument for each answered step: write {meant!r:.200}"


def flaw_of(kind: type[Call]) -> str | None:
    """Return what keeps ``kind`` from being a user's call, if anything."""
    # A subclass inherits the mark of a dataclass, but its own fields need the decorator.
    is_undecorated = "__dataclass_params__" not in vars(kind) and kind.__annotations__
    if is_undecorated or not dataclasses.is_dataclass(kind):
        return "is not a dataclass"
    return None if kind.__dataclass_params__.frozen else "is not frozen"


def set_fields(call: Call, fields: Mapping[str, Value]) -> Call:
    """Overwrite fields of a user's call that nobody else holds yet, and return it."""
    for name, value in fields.items():
        object.__setattr__(call, name, value)
    return call


def _freeze(value: Any, depth: int) -> Any:
    if type(value) in _ATOMS:
        return value
    if not depth:
        raise NotAValue(f"a value must not be nested more than {_DEPTH_MAX} deep")
    depth -= 1
    match value:
        case tuple() | list():
            if _ATOMS.issuperset(map(type, value)):
                return tuple(value)
            return tuple(_freeze(part, depth) for part in value)
        case float() if not math.isnan(value):
            return float(value)
        case int():
            return int(value)
        case str():
            return str.__str__(value)  # For a member of an enum, ``str`` may give its name.
        case bytes() | bytearray() | memoryview():
            return bytes(value)
        case Mapping():
            return FrozenDict((_freeze(k, depth), _freeze(v, depth)) for k, v in value.items())
        case Set():
            return frozenset(_freeze(part, depth) for part in value)
        case _ if type(value).__module__ == "numpy" and hasattr(value, "tolist"):
            return _freeze(value.tolist(), depth)
        case _:
            raise NotAValue(
                f"{value!r:.60} cannot be recorded: use None, a bool, a number, a text, bytes,"
                " or a list, set or dict of these"
            )


def identity(value: object) -> Hashable:
    """Return a key that two frozen values share exactly when they are equal and of one type."""
    if (kind := type(value)) in _ATOMS:
        return kind, value
    if isinstance(value, tuple):
        return tuple(map(identity, value))
    if isinstance(value, frozenset):
        return frozenset, frozenset(map(identity, value))
    if isinstance(value, dict):
        return dict, frozenset(map(identity, value.items()))
    return kind, value


def quick_identity(value: Any) -> Hashable:
    """Return a key that tells values apart as ``identity`` does, but is not for ``value_of``.

    Most values are ints or tuples of ints. These stand for themselves, as no ``identity`` does.
    """
    kind = type(value)
    return value if kind is int or (kind is tuple and are_ints(value)) else identity(value)


def are_ints(values: Iterable[object]) -> bool:
    """Return whether all are plain ints; a bool is not one."""
    return _INT.issuperset(map(type, values))


def value_of(identified: Any) -> Any:
    """Return the value of which ``identified`` is the ``identity``."""
    if len(identified) != 2 or not isinstance(identified[0], type):
        return tuple(map(value_of, identified))
    kind, inner = identified
    if kind is frozenset:
        return frozenset(map(value_of, inner))
    return FrozenDict(map(value_of, inner)) if kind is dict else inner


def same(left: Value, right: Value) -> bool:
    """Return whether both are the same value of the same type."""
    return identity(left) == identity(right)


# --------------------------------------------------------------------------------------
# Calls and values as JSON, in a form from which they come back the same.
#
# A tuple is an array, and a dict with text keys an object.  What JSON lacks is an object with one
# field, whose name begins with a dollar sign:
#
#     {"$bytes": "00ff"}   {"$set": [1, 2]}   {"$dict": [[1, "one"]]}   {"$float": "inf"}
#
# A user's call is ``{"f": "rename", "fields": {"old": "a", "new": "b"}}``.  No stock call has
# ``fields``, so a user's ``Read`` is never taken for ours.

_PLAIN: Final = frozenset({int, str, bool, type(None)})
_STOCK: Final = frozenset(get_args(StockCall))


def to_json(value: Any) -> Any:
    """Return a value, a call, or a struct that holds such, in a form that msgspec encodes exactly.

    Raises:
        NotAValue: Some part of it cannot be recorded.
    """
    if (kind := type(value)) in _PLAIN:
        return value
    if kind is Ok and _PLAIN.issuperset(map(type, value.values)):
        return value
    if kind in _STOCK and _PLAIN.issuperset(map(type, structs.astuple(value))):
        return value
    if kind is tuple:
        return value if _PLAIN.issuperset(map(type, value)) else _each_to_json(value)
    match value:
        case Struct() if not isinstance(value, StoredCall):
            parts = structs.astuple(value)
            if (written := to_json(parts)) is parts:
                return value
            return type(value)(**dict(zip(value.__struct_fields__, written, strict=True)))
        case Call():
            fields = {name: to_json(part) for name, part in fields_of(value).items()}
            return {"f": function_of(value), "fields": fields}
        case _:
            return _tagged(freeze(value))


def from_json(data: Any) -> Value:
    """Return the frozen value that ``to_json`` wrote as ``data``.  Raises ValueError, TypeError."""
    return freeze(_untagged(data))  # type: ignore[no-any-return]


def convert(data: Any, kind: Any) -> Any:
    """Do as ``msgspec.convert``, but allow users' calls and all values.

    ``data`` is decoded JSON: a call, an outcome, or an event that holds one.  msgspec checks it
    with stand-ins for what its types cannot express; then these are exchanged for the real ones.

    Raises:
        msgspec.ValidationError: ``data`` is not a ``kind``.
    """
    checked = msgspec.convert(_with_stand_ins(data), kind)
    try:
        return _with_values(checked, data)
    except (ValueError, TypeError) as error:
        raise msgspec.ValidationError(f"a value is malformed: {error}") from error


def _each_to_json(parts: Any) -> Any:
    written = list(map(to_json, parts))
    return parts if all(map(is_, written, parts)) else written


def _tagged(value: Any) -> Any:
    match value:
        case bytes():
            return {"$bytes": value.hex()}
        case frozenset():
            return {"$set": sorted(map(to_json, value), key=repr)}
        case dict() if all(type(key) is str and not key.startswith("$") for key in value):
            return {key: to_json(part) for key, part in value.items()}
        case dict():
            return {"$dict": sorted(map(to_json, value.items()), key=repr)}
        case float() if math.isinf(value):
            return {"$float": str(value)}
        case tuple():  # It was a list.
            return to_json(value)
        case _:
            return value


def _untagged(data: Any) -> Any:
    match data:
        case list():
            return list(map(_untagged, data))
        case {"$bytes": text, **others} if not others:
            return bytes.fromhex(text)
        case {"$set": parts, **others} if not others:
            return frozenset(map(from_json, parts))
        case {"$dict": pairs, **others} if not others:
            return {from_json(key): _untagged(part) for key, part in pairs}
        case {"$float": text, **others} if not others:
            return float(text)
        case dict():
            return {key: _untagged(part) for key, part in data.items()}
        case _:
            return data


def _with_stand_ins(data: Any) -> Any:
    match data:
        case {"f": str(), "fields": dict()} if "key" not in data:
            return {"f": "read", "key": ""}
        case {"type": "ok", "values": list()}:
            return {"type": "ok"}
        case dict():
            return {k: None if k in VALUE_FIELDS else _with_stand_ins(v) for k, v in data.items()}
        case list():
            return list(map(_with_stand_ins, data))
        case _:
            return data


def _with_values(checked: Any, data: Any) -> Any:
    match checked:
        case Call() if "key" not in data:
            return StoredCall(
                data["f"], freeze({k: _untagged(v) for k, v in data["fields"].items()})
            )
        case Ok():
            return Ok(*map(from_json, data.get("values", ())))
        case Txn(key=key, micro=micro):
            if any("key" not in step for step in data["micro"]):
                raise ValueError("a step of a transaction must be a stock call")
            return Txn(key, tuple(map(_with_values, micro, data["micro"])))
        case tuple():
            return tuple(map(_with_values, checked, data))
        case Struct():
            names = (name for name in checked.__struct_fields__ if name in data)
            return structs.replace(checked, **{name: _field(checked, name, data) for name in names})
        case _:
            return checked


def _field(checked: Struct, name: str, data: Any) -> Any:
    if name in VALUE_FIELDS:
        return from_json(data[name])
    return _with_values(getattr(checked, name), data[name])
