"""Keep the state that a user's checkers share with their workload, so that they can run again.

A workload may note in ``self.written`` what it has sent, for a checker to compare with the answers.
A later check gets a fresh workload, whose checker would find nothing wrong with anything.  So the
journal records the values that the checkers can reach, if the run has changed them.
"""

from __future__ import annotations

import ast
import hashlib
import inspect
import pickle
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Final

from hearsay.base.errors import BadInput
from hearsay.histories.cluster.event import Event, WorkloadState
from hearsay.workloads.base import Workload
from hearsay.workloads.catalogue import independent_copy, is_stock, options

_DIGEST: Final = "digest:"
_ATTRIBUTE: Final = "self."
_MISSING: Final = object()


def state_of(workload: Workload) -> dict[str, str]:
    """Return a literal, or else a digest, of each value that the workload's checkers can reach."""
    return {} if is_stock(workload) else dict(_describe(_reachable(workload)))


def changed_state(workload: Workload, before: Mapping[str, str]) -> dict[str, str]:
    """Return what a run has changed in ``before``, which is what ``state_of`` gave at its start."""
    # An earlier run with the same object may have left the very values that this one sets.
    own = {
        _ATTRIBUTE + it for it in vars(workload).keys() - {it.attribute for it in options(workload)}
    }
    return {
        name: text
        for name, text in state_of(workload).items()
        if text != before.get(name) or (name in own and not text.startswith(_DIGEST))
    }


def with_recorded_state(workload: Workload, events: Iterable[Event]) -> Workload:
    """Return ``workload`` with the state that it had at the end of the run with this journal.

    Raises:
        BadInput: It lacks a part of that state which the journal could not hold.
    """
    recorded = next((it.values for it in events if type(it) is WorkloadState), {})
    present = state_of(workload) if recorded else {}
    # A name that the checkers no longer use does not matter.
    lacking = {name: text for name, text in recorded.items() if present.get(name, text) != text}
    if not lacking:
        return workload
    workload = independent_copy(workload)
    for name, text in lacking.items():
        value = _parse(text)
        if value is _MISSING or not name.startswith(_ATTRIBUTE):
            raise BadInput(
                f"the checkers of the workload {workload.name} use {name}, which the run has"
                " changed, and which Hearsay cannot restore; keep such state in attributes of the"
                " workload, as numbers, texts, lists, sets and dicts, and repeat the run"
            )
        object.__setattr__(workload, name.removeprefix(_ATTRIBUTE), value)
    return workload


def _reachable(workload: Workload) -> dict[str, object]:
    """Follow the names in the user's code from the attributes that check the workload's history."""
    found: dict[str, object] = {}
    todo = list(_attributes(workload, ("checkers", "model", "metrics")))
    while todo:
        name, value = todo.pop()
        if name in found:
            continue
        found[name] = value
        for at, part in enumerate(_parts(value, workload)):
            if not isinstance(part, FunctionType):
                todo.append((f"{name}[{at}]", part))
            elif _is_users(part):
                names = sorted(_names_in(part.__code__))
                todo += _attributes(workload, names)
                todo += _globals(part.__globals__, names)
                todo += _closure(part, workload)
    return found


def _attributes(workload: Workload, names: Iterable[str]) -> Iterator[tuple[str, object]]:
    # An attribute that only the run creates has a place as well.
    return ((_ATTRIBUTE + name, inspect.getattr_static(workload, name, _MISSING)) for name in names)


def _globals(
    scope: Mapping[str, object], names: Sequence[str], prefix: str = ""
) -> Iterator[tuple[str, object]]:
    """Yield the values of ``names`` in ``scope``, and in the user's modules and classes there."""
    for name in filter(scope.__contains__, names):
        yield prefix + name, (value := scope[name])
        is_scope = isinstance(value, type | ModuleType) and _is_users(value)
        if is_scope and f".{name}." not in f".{prefix}":  # Modules may import each other.
            yield from _globals(vars(value), names, f"{prefix}{name}.")


def _is_users(code: object) -> bool:
    name = code.__name__ if isinstance(code, ModuleType) else getattr(code, "__module__", "")
    is_library = str(name).partition(".")[0] in (*sys.stdlib_module_names, "hearsay")
    return not is_library


def _closure(function: FunctionType, workload: Workload) -> Iterator[tuple[str, object]]:
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        with suppress(ValueError):  # The cell is empty.
            if cell.cell_contents is not workload:
                yield f"{name} in {function.__name__}()", cell.cell_contents


def _parts(value: object, workload: Workload) -> list[object]:
    """Return the functions in ``value``, and the objects that are bound to them."""
    match value:
        case FunctionType():
            return [value]
        case MethodType():
            parts = [value.__func__, value.__self__]
        case property():
            parts = [value.fget]
        case staticmethod() | classmethod():
            parts = [value.__func__]
        case partial():
            parts = [value.func, *value.args, *value.keywords.values()]
        case tuple() | list() if any(map(callable, value)):
            parts = list(value)
        case _:
            parts = []
    return [part for part in parts if part is not workload]


def _names_in(code: CodeType) -> set[str]:
    inner = (_names_in(it) for it in code.co_consts if isinstance(it, CodeType))
    return set(code.co_names).union(*inner)


def _describe(values: Mapping[str, object]) -> Iterator[tuple[str, str]]:
    for name, value in values.items():
        if isinstance(value, type | ModuleType | Workload) or _parts(value, Workload()):
            continue
        # A defaultdict or a Counter must not come back as a plain dict, so it gets a digest, too.
        with suppress(Exception):  # The user's ``repr`` and ``==`` may raise anything.
            if _parse(text := repr(value)) == value:
                yield name, text
                continue
        try:
            content = pickle.dumps(value)
        except Exception:  # noqa: BLE001  Likewise.
            content = repr(getattr(value, "__dict__", None) or value).encode()
        yield name, _DIGEST + hashlib.blake2b(content, digest_size=8).hexdigest()


def _parse(text: str) -> object:
    """Return the value of a Python literal, or ``_MISSING``.  This executes no code."""
    try:
        return ast.literal_eval(text)
    except (ValueError, TypeError, SyntaxError, RecursionError):
        return _MISSING
