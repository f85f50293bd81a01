"""Take users' calls in: freeze them at the border, and restore them from their stored form."""

from __future__ import annotations

import copy
import dataclasses
from collections.abc import Iterable, Iterator, Mapping
from types import FunctionType
from typing import TYPE_CHECKING, Any, Final

from msgspec import Struct, structs

from hearsay.histories.call import (
    VALUE_FIELDS,
    Call,
    StoredCall,
    Txn,
    Value,
    fields_of,
    function_name,
)
from hearsay.histories.errors import MalformedHistory, NotAValue
from hearsay.histories.op import replace_fields
from hearsay.histories.values import freeze

if TYPE_CHECKING:
    from hearsay.histories.history import History

_HOW: Final = "a call is an instance of a @dataclass(frozen=True) that inherits from hearsay.Call"


def freeze_call(call: object) -> Call:
    """Return ``call`` with the value of each field frozen (see ``values.freeze``).

    Raises:
        NotAValue: It is no call, or a field holds something that cannot be recorded.
    """
    if not isinstance(call, Call):
        raise NotAValue(f"{call!r:.60} is not a call: {_HOW}")
    if isinstance(call, Txn):
        steps: Any = tuple(map(freeze_call, call.micro))
        return Txn(call.key, steps)
    is_stock = isinstance(call, Struct)
    if not is_stock and (problem := _flaw_of(type(call))):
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
    return _set_fields(copy.copy(call), changed)


def restore_calls(history: History, *users: object) -> History:
    """Return ``history`` with each ``StoredCall`` replaced by an instance of the user's class.

    Load the user's file, and call this before a model or a checker of the user's sees a history
    that was read from a file.  It imports nothing, and a history without stored calls is returned
    as it is.

    Args:
        history: The history, as it was read.
        users: The workload, model or checker functions that will see the calls.  Of several
            classes with one name, the one that their code can see is taken.

    Raises:
        MalformedHistory: No class has the name and the fields of some call.
    """
    if not any(isinstance(op.call, StoredCall) for op in history.ops):
        return history
    known = (*classes_seen_by(users), *all_classes())
    classes: dict[tuple[str, ...], type[Call] | None] = {}
    ops = list(history.ops)
    for at, op in enumerate(ops):
        if isinstance(stored := op.call, StoredCall):
            shape = (stored.f, *stored.fields)
            if shape not in classes:
                classes[shape] = next((kind for kind in known if _fits(kind, stored)), None)
            try:
                ops[at] = replace_fields(op, call=_restore(stored, classes[shape]))
            except NotAValue as error:
                raise MalformedHistory(f"op {op.index}: {error}", op=op.index) from error
    return dataclasses.replace(history, ops=tuple(ops))


def build_call(kind: type[Call], fields: Mapping[str, Value]) -> Call:
    """Return ``kind(**fields)``, frozen.  Raises NotAValue if the class refuses them."""
    try:
        return freeze_call(kind(**fields))
    except Exception as error:  # The class is the user's, and may check its fields.
        raise NotAValue(f"{kind.__name__} does not take {dict(fields)!r:.80}: {error}") from error


def classes_seen_by(users: Iterable[object]) -> tuple[type[Call], ...]:
    """Return the users' calls that the code of these objects or functions can name."""
    seen: list[object] = []
    for user in users:
        members = [user, *(each for base in type(user).__mro__ for each in vars(base).values())]
        for function in (each for each in members if isinstance(each, FunctionType)):
            seen += (cell.cell_contents for cell in function.__closure__ or ())
            seen += (*members, *function.__globals__.values())
    usable = set(all_classes())
    return tuple(dict.fromkeys(kind for kind in seen if isinstance(kind, type) and kind in usable))


def all_classes(base: type[Call] = Call) -> Iterator[type[Call]]:
    """Yield every class of calls that users have defined in this process, the newest first."""
    for kind in reversed(base.__subclasses__()):
        yield from all_classes(kind)
        if not issubclass(kind, Struct) and not _flaw_of(kind):
            yield kind


def declared_fields(kind: Any) -> tuple[dataclasses.Field[Any], ...]:
    """Return the fields that the constructor of a user's call takes."""
    return tuple(field for field in dataclasses.fields(kind) if field.init)


def _flaw_of(kind: type[Call]) -> str | None:
    """Return what keeps ``kind`` from being a user's call, if anything."""
    # A subclass inherits the mark of a dataclass, but its own fields need the decorator.
    is_undecorated = "__dataclass_params__" not in vars(kind) and kind.__annotations__
    if is_undecorated or not dataclasses.is_dataclass(kind):
        return "is not a dataclass"
    return None if kind.__dataclass_params__.frozen else "is not frozen"  # type: ignore[attr-defined]


def _fits(kind: Any, stored: StoredCall) -> bool:
    names = {field.name for field in dataclasses.fields(kind)}
    return function_name(kind) == stored.f and names.issuperset(stored.fields)


def _restore(stored: StoredCall, kind: type[Call] | None) -> Call:
    if kind is None:
        raise NotAValue(
            f"the code that judges this history defines no call {stored.f!r}"
            f" with the fields ({', '.join(stored.fields)})"
        )
    taken = (field.name for field in declared_fields(kind) if field.name in stored.fields)
    call = build_call(kind, {name: stored.fields[name] for name in taken})
    # ``__post_init__`` may have changed a field once more; what was recorded counts.
    return _set_fields(call, stored.fields)


def _set_fields(call: Call, fields: Mapping[str, Value]) -> Call:
    for name, value in fields.items():
        object.__setattr__(call, name, value)
    return call
