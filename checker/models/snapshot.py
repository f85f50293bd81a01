"""Make any state of a user's model hashable, and safe from the model's own changes."""

from __future__ import annotations

import dataclasses
from collections import OrderedDict, deque
from collections.abc import Callable, Collection, Hashable, Iterable
from copy import copy, deepcopy
from enum import Enum
from typing import Any, Final, cast

from hearsay.histories.calls.values import FrozenDict, value_key

_ATOMS: Final = frozenset({int, str, bytes, type(None), type})
_CONTAINERS: Final = frozenset({tuple, list, frozenset, set, dict})


class Snapshot:
    """A state that nobody can change. Two are equal if their contents and all their types are.

    Attributes:
        ignores_dict_order: True if equality ignores the order of some dict's entries.
    """

    __slots__ = ("_contents", "_copy", "_hash", "_state", "ignores_dict_order")

    def __init__(self, state: Any, *, ordered: bool) -> None:
        """Take over ``state``; the order of a dict's entries counts only if ``ordered``.

        Raises:
            TypeError: Some part of ``state`` cannot be compared.
        """
        walk = _StateWalker(ordered=ordered)
        self._contents = walk.contents(state)
        self._hash = hash(self._contents)
        self._state = state
        self.ignores_dict_order = bool(walk.dicts)

        # Choose the cheapest way to copy the state that is still safe.
        self._copy: Callable[[Any], Any] | None
        if not walk.mutables:
            self._copy = None
        elif walk.mutables == 1 and type(state) in (dict, list, set):
            self._copy = copy
        elif walk.is_plain and len(walk.ids) == walk.mutables:  # No part occurs twice.
            self._copy = _copy_plain
        else:
            self._copy = deepcopy

    def __hash__(self) -> int:
        return self._hash

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Snapshot) and self._contents == other._contents

    def copy(self) -> Any:
        """Return the state, for a model that may change it."""
        return self._state if self._copy is None else self._copy(self._state)

    def reversed_copy(self) -> Any:
        """Return an equal state whose dicts have their entries in the opposite order."""
        if self._copy is copy:
            # The state has only one mutable part, so it is itself the dict to reverse.
            return dict(reversed(self._state.items()))
        state = self.copy()
        walk = _StateWalker(ordered=False)
        walk.contents(state)
        for mapping in walk.dicts.values():
            for key in reversed(list(mapping)):
                mapping[key] = mapping.pop(key)  # This moves the entry to the end.
        return state


def _copy_plain(part: Any) -> Any:
    """Do what ``deepcopy`` does, but faster, for a tree of built-in containers."""
    kind = type(part)
    if kind is dict:
        return {key: _copy_plain(value) for key, value in part.items()}
    if kind is list or kind is tuple:
        return kind([item if type(item) in _ATOMS else _copy_plain(item) for item in part])
    return set(part) if kind is set else part


@dataclasses.dataclass(slots=True, kw_only=True)
class _StateWalker:
    """One pass over a state, which notes how the state is built.

    Attributes:
        ordered: True if the order of a dict's entries counts.
        mutables: How often a mutable part was met; ``ids`` has the ``id`` of each.
        is_plain: True if all containers are built-in ones.
        dicts: The dicts whose order was ignored, by their ``id``.
    """

    ordered: bool
    mutables: int = 0
    ids: set[int] = dataclasses.field(default_factory=set)
    is_plain: bool = True
    dicts: dict[int, dict[object, object]] = dataclasses.field(default_factory=dict)

    def contents(self, part: Any) -> Hashable:
        """Return a hashable value that is equal for parts with equal contents and types."""
        kind: Any = type(part)
        if kind in _ATOMS:
            return cast("Hashable", part)
        if kind is FrozenDict:
            return kind, value_key(part)
        if kind is bool or kind is float or isinstance(part, Enum):
            return kind, part  # The type tells True from 1.

        self.is_plain = self.is_plain and kind in _CONTAINERS
        if not isinstance(part, (tuple, frozenset)):
            self.mutables += 1
            self.ids.add(id(part))

        match part:
            case tuple() | list() | deque() | bytearray():
                return kind, *self._each(part)
            case frozenset() | set():
                return kind, frozenset(self._each(part))
            case dict():
                keys, values = self._each(part), self._each(part.values())
                if self.ordered or isinstance(part, OrderedDict):
                    return kind, *keys, *values
                if len(part) > 1:
                    self.dicts[id(part)] = part
                return kind, frozenset(zip(keys, values, strict=True))
            case _:
                return self._object_contents(part)

    def _object_contents(self, part: Any) -> Hashable:
        kind: Any = type(part)
        if dataclasses.is_dataclass(part):
            fields = dataclasses.fields(part)
            return kind, *(self.contents(getattr(part, field.name)) for field in fields)

        has_own_hash = kind.__hash__ not in (None, object.__hash__)
        if has_own_hash:
            return kind, deepcopy(part)
        if hasattr(part, "__dict__") and not callable(part):
            return kind, *map(self.contents, sorted(vars(part).items()))
        raise TypeError(
            f"a state cannot hold a {kind.__name__}: build it of numbers, texts, tuples,"
            " lists, sets, dicts and dataclasses"
        )

    def _each(self, parts: Collection[Any]) -> Iterable[Hashable]:
        return parts if _ATOMS.issuperset(map(type, parts)) else map(self.contents, parts)
