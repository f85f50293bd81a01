"""Copy a user's checker, so that one check leaves nothing behind for the next."""

from __future__ import annotations

import copy
from collections.abc import MutableMapping, MutableSequence, MutableSet
from contextlib import suppress
from types import MemberDescriptorType
from typing import Any, Final

_STATEFUL_MEMBER_TYPES: Final = (MemberDescriptorType, MutableMapping, MutableSequence, MutableSet)
"""The members of a class in which its instances may keep state: slots, and containers."""


def fresh_copy[T](original: T) -> T:
    """Return a deep copy of ``original`` that shares only what cannot be copied, such as a lock.

    A list, set or dict in the body of its class counts as its own attribute.
    """
    fresh = object.__new__(type(original))
    copies: dict[int, Any] = {id(original): fresh}
    for name, value in _mutable_state(original).items():
        # An instance with ``__slots__`` cannot get its own copy of a list in its class's body, and
        # so keeps sharing it.
        with suppress(AttributeError):
            object.__setattr__(fresh, name, _copy_of(value, copies))
    return fresh


def _mutable_state(original: object) -> dict[str, Any]:
    """Return the slots, the class-level containers and the ``__dict__`` of ``original``."""
    found: dict[str, Any] = {}
    for kind in type(original).__mro__:
        for name, member in vars(kind).items():
            if isinstance(member, _STATEFUL_MEMBER_TYPES) and not name.startswith("__"):
                with suppress(AttributeError):  # A slot may be empty.
                    found[name] = getattr(original, name)
    return found | getattr(original, "__dict__", {})


def _copy_of(value: Any, copies: dict[int, Any]) -> Any:
    """Copy ``value`` as deeply as possible; ``copies`` has what is copied already, by its ID."""
    if type(value) is object:
        return value  # Such a marker has no state, and is compared by identity.

    attempt = dict(copies)  # A failure leaves half-made copies in it.
    try:
        copied = copy.deepcopy(value, attempt)
    except Exception:  # noqa: BLE001  Locks, files and connections each refuse in their own way.
        return _copy_by_parts(value, copies)
    copies.update(attempt)
    return copied


def _copy_by_parts(value: Any, copies: dict[int, Any]) -> Any:
    """Copy a container that holds something which cannot be copied; share anything else."""
    if type(value) is tuple:
        return tuple(_copy_of(item, copies) for item in value)
    if not isinstance(value, dict | list | set):
        return value

    # The elements of a set are hashable, so there the shallow copy is enough.
    copied = copies[id(value)] = copy.copy(value)
    if isinstance(copied, dict):
        copied.update({key: _copy_of(item, copies) for key, item in copied.items()})
    elif isinstance(copied, list):
        copied[:] = [_copy_of(item, copies) for item in copied]
    return copied
