"""Find the classes of users' calls, and restore such calls from their stored form."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from types import FunctionType
from typing import Any, get_args

from msgspec import Struct

from hearsay.histories.calls.call import (
    Call,
    StockCall,
    StoredCall,
    Value,
    function_name,
)
from hearsay.histories.calls.values import call_class_error, freeze_call, set_fields
from hearsay.histories.errors import MalformedHistory, UnsupportedValue
from hearsay.histories.history import History
from hearsay.histories.op import replace_fields


def restore_calls(history: History, *sources: object) -> History:
    """Return ``history`` with each ``StoredCall`` replaced by an instance of the user's class.

    Load the user's file, and call this before a model or a checker of the user's sees a history
    that was read from a file.  It imports nothing, and a history without stored calls is returned
    as it is.

    Args:
        history: The history, as it was read.
        sources: The workload, model or checker functions that will see the calls.  Of several
            classes with one name, the one that their code can see is taken.

    Raises:
        MalformedHistory: No class has the name and the fields of some call.
    """
    if not any(type(op.call) is StoredCall for op in history.ops):
        return history

    restorer = CallRestorer(*sources)
    ops = list(history.ops)
    for at, op in enumerate(ops):
        if isinstance(op.call, StoredCall):
            try:
                ops[at] = replace_fields(op, call=restorer.restore(op.call))
            except UnsupportedValue as error:
                raise MalformedHistory(f"op {op.index}: {error}", op=op.index) from error
    return dataclasses.replace(history, ops=tuple(ops))


class CallRestorer:
    """Turns stored calls into instances of the classes that are loaded; it imports nothing.

    Of several classes with one name, it takes the one that the code of ``sources`` can see.
    """

    def __init__(self, *sources: object) -> None:
        # Only the stock calls are structs. The users' classes that ``sources`` can see come first.
        visible = call_classes_visible_to(sources)
        self._known = [kind for kind in visible if not issubclass(kind, Struct)]
        self._known += user_call_classes()
        self._classes: dict[tuple[str, ...], type[Call] | None] = {}

    def restore(self, call: Call) -> Call:
        """Return the user's own call for a ``StoredCall``, and any other call as it is.

        Raises:
            UnsupportedValue: No class has the name and the fields of the call.
        """
        if not isinstance(call, StoredCall):
            return call
        shape = (call.f, *call.fields)
        if shape not in self._classes:
            matching = (kind for kind in self._known if _matches(kind, call))
            self._classes[shape] = next(matching, None)
        return _restore(call, self._classes[shape])


def build_call(kind: type[Call], fields: Mapping[str, Value]) -> Call:
    """Return ``kind(**fields)``, frozen.  Raises UnsupportedValue if the class refuses them."""
    try:
        return freeze_call(kind(**fields))
    except Exception as error:  # The class is the user's, and may check its fields.
        raise UnsupportedValue(
            f"{kind.__name__} does not take {dict(fields)!r:.80}: {error}"
        ) from error


def call_classes_visible_to(sources: Iterable[object]) -> tuple[type[Call], ...]:
    """Return the classes of calls that the code of these objects or functions can name."""
    seen: list[object] = []
    for source in sources:
        # Our own base classes name stock calls that the user may never use.
        bases = (
            base for base in type(source).__mro__ if not base.__module__.startswith("hearsay.")
        )
        members = [source, *(member for base in bases for member in vars(base).values())]
        seen += members

        functions = [member for member in members if isinstance(member, FunctionType)]
        for function in functions:
            with suppress(ValueError):  # A variable of the closure has no value yet.
                seen += (cell.cell_contents for cell in function.__closure__ or ())
            seen += function.__globals__.values()

    usable = {*user_call_classes(), *get_args(StockCall)}
    return tuple(dict.fromkeys(kind for kind in seen if isinstance(kind, type) and kind in usable))


def user_call_classes(base: type[Call] = Call) -> Iterator[type[Call]]:
    """Yield every class of calls that users have defined in this process, the newest first."""
    for kind in reversed(base.__subclasses__()):
        yield from user_call_classes(kind)
        # The structs among the subclasses are Hearsay's own calls.
        if not issubclass(kind, Struct) and not call_class_error(kind):
            yield kind


def declared_fields(kind: Any) -> tuple[dataclasses.Field[Any], ...]:
    """Return the fields that the constructor of a user's call takes."""
    return tuple(field for field in dataclasses.fields(kind) if field.init)


def _matches(kind: Any, stored: StoredCall) -> bool:
    names = {field.name for field in dataclasses.fields(kind)}
    return function_name(kind) == stored.f and names.issuperset(stored.fields)


def _restore(stored: StoredCall, kind: type[Call] | None) -> Call:
    if kind is None:
        raise UnsupportedValue(
            f"the code that checks this history defines no call {stored.f!r} with the fields"
            f" ({', '.join(stored.fields)})"
        )
    init_names = (field.name for field in declared_fields(kind) if field.name in stored.fields)
    call = build_call(kind, {name: stored.fields[name] for name in init_names})
    # ``__post_init__`` may have changed a field once more; what was recorded counts.
    return set_fields(call, stored.fields)
