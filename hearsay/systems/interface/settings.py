"""The options of a user's system, which ``--set NAME=VALUE`` changes.

They are the attributes that the class of the system declares with a type and a value.
"""

from __future__ import annotations

import copy
import inspect
import typing
from collections.abc import Mapping
from enum import Enum
from typing import Any, ClassVar, Final, Literal, get_args, get_origin

import msgspec

from hearsay.errors import BadInput
from hearsay.systems.interface.system import System

_WORDS: Final = {"yes": True, "on": True, "true": True, "no": False, "off": False, "false": False}


def options_of(system: System) -> dict[str, Any]:
    """Return the type of each option of ``system`` by its name.

    Raises:
        BadInput: A type annotation in the system's class cannot be resolved.
    """
    found: dict[str, Any] = {}
    for kind in reversed(type(system).__mro__):
        if not issubclass(kind, System) or kind is System:
            continue
        try:
            types = typing.get_type_hints(kind)
        except (NameError, TypeError) as error:
            raise BadInput(
                f"--system: a type annotation of {kind.__name__} is wrong: {error}"
            ) from error
        for name in inspect.get_annotations(kind):
            is_own = not name.startswith("_") and not hasattr(System, name)
            if is_own and hasattr(system, name) and get_origin(types[name]) is not ClassVar:
                found[name] = types[name]
    return found


def with_settings(system: System, settings: Mapping[str, str]) -> System:
    """Return a copy of ``system`` with ``settings`` applied to its options.

    Raises:
        BadInput: It has no such option, or the option cannot have that value.
    """
    if not settings:
        return system
    known = options_of(system)
    changed = copy.copy(system)
    for name, text in settings.items():
        attribute = name.replace("-", "_")
        if attribute not in known:
            there = f"it has {', '.join(known)}" if known else "it has none"
            raise BadInput(f"--set {name}: {type(system).__name__} has no such option; {there}")
        try:
            setattr(changed, attribute, _value(text, known[attribute]))
        except (msgspec.ValidationError, ValueError) as error:
            wanted = _described(known[attribute])
            raise BadInput(f"--set {name}: {text!r} is not {wanted}") from error
    return changed


def _value(text: str, kind: Any) -> Any:
    """Parse ``text`` as a value of the type ``kind``."""
    known = _WORDS.get(text.lower(), text) if kind is bool else text
    return msgspec.convert(known, kind, strict=False, dec_hook=lambda made, value: made(value))


def _described(kind: Any) -> str:
    """Return the values that an option can have, in words."""
    if get_origin(kind) is Literal:
        return f"one of {', '.join(map(str, get_args(kind)))}"
    if isinstance(kind, type) and issubclass(kind, Enum):
        return f"one of {', '.join(str(member.value) for member in kind)}"
    return f"of the type {kind.__name__ if isinstance(kind, type) else kind}"
