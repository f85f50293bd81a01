"""Make any state of a user's model hashable, and safe from the model's own changes."""

from __future__ import annotations

import dataclasses
from collections import OrderedDict, deque
from collections.abc import Hashable
from copy import deepcopy
from enum import Enum
from typing import Any, Final

from hearsay.histories.values import FrozenDict, identity

_ATOMS: Final = frozenset({int, str, bool, float, bytes, type(None), type})


class Snapshot:
    """A state that nobody can change. Two are equal if their contents and all their types are.

    Attributes:
        hides_order: True if equality ignores the order of some dict's entries.
    """

    __slots__ = ("_contents", "_hash", "_is_mutable", "_state", "hides_order")

    def __init__(self, state: object, *, ordered: bool) -> None:
        """Take over ``state``; the order of a dict's entries counts only if ``ordered``.

        Raises:
            TypeError: Some part of ``state`` cannot be compared.
        """
        walk = _Walk(ordered=ordered)
        self._contents = walk.contents(state)
        self._hash = hash(self._contents)
        self._is_mutable = walk.is_mutable
        self._state = state
        self.hides_order = bool(walk.dicts)

    def __hash__(self) -> int:
        return self._hash

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Snapshot) and self._contents == other._contents

    def copy(self) -> Any:
        """Return the state, for a model that may change it."""
        return deepcopy(self._state) if self._is_mutable else self._state

    def reversed_copy(self) -> Any:
        """Return an equal state whose dicts have their entries in the opposite order."""
        state, walk = self.copy(), _Walk(ordered=False)
        walk.contents(state)
        for each in walk.dicts.values():
            for key in reversed(list(each)):
                each[key] = each.pop(key)
        return state


@dataclasses.dataclass(slots=True, kw_only=True)
class _Walk:
    """One pass over a state; ``dicts`` collects, by ``id``, those whose order it ignored."""

    ordered: bool
    is_mutable: bool = False
    dicts: dict[int, dict[object, object]] = dataclasses.field(default_factory=dict)

    def contents(self, part: Any) -> Hashable:
        kind = type(part)
        if kind in _ATOMS or isinstance(part, Enum):
            return kind, part  # The type tells 1 from True.
        if kind is FrozenDict:
            return identity(part)
        if not isinstance(part, tuple | frozenset):
            self.is_mutable = True
        match part:
            case tuple() | list() | deque() | bytearray():
                return kind, *map(self.contents, part)
            case frozenset() | set():
                return kind, frozenset(map(self.contents, part))
            case dict() if self.ordered or isinstance(part, OrderedDict):
                return kind, *map(self.contents, part.items())
            case dict():
                if len(part) > 1:
                    self.dicts[id(part)] = part
                return kind, frozenset(map(self.contents, part.items()))
            case _ if dataclasses.is_dataclass(part):
                fields = dataclasses.fields(part)
                return kind, *(self.contents(getattr(part, field.name)) for field in fields)
            case _ if kind.__hash__ not in (None, object.__hash__):
                return kind, deepcopy(part)
            case _ if hasattr(part, "__dict__") and not callable(part):
                return kind, *map(self.contents, sorted(vars(part).items()))
            case _:
                raise TypeError(
                    f"a state cannot hold a {kind.__name__}: build it of numbers, texts, tuples,"
                    " lists, sets, dicts and dataclasses"
                )
