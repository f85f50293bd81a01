"""Options that users set by name: ``--option reads-percent=90``, ``--set sync=no``.

An option is an attribute that a workload's or a system's class declares with a type and a value.
The attribute ``ops_per_key`` is the option ``ops-per-key``.
"""

from __future__ import annotations

import copy
import re
import typing
from annotationlib import Format, get_annotations
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from enum import Enum
from functools import cache
from typing import (
    Any,
    ClassVar,
    Final,
    Literal,
    TypeAlias,
    TypeAliasType,
    cast,
    get_args,
    get_origin,
)

import msgspec

from hearsay.base.durations import parse_nanos
from hearsay.base.spelling import did_you_mean, not_one_of, suggest_choices
from hearsay.workloads.errors import BadSetting

Setting: TypeAlias = int | str
"""The value of an option as it is stored: a whole number, or the text that the user typed."""


NUMBER_MAX: Final = 1_000_000
"""The largest number that ``option`` allows by default: some options determine memory use."""

_NS_BY_UNIT_PATTERN: Final = {r"[_ ]ms\b|milliseconds": 10**6, r"_s\b|seconds": 10**9}
"""Patterns that show the unit of an option in its name or description, with its nanoseconds."""
_BOOLEANS: Final = {
    "yes": True,
    "on": True,
    "true": True,
    "no": False,
    "off": False,
    "false": False,
}


def option[T](default: T, meaning: str, *, least: int = 0, most: int = NUMBER_MAX) -> T:
    """Declare an option of a ``Workload`` or a ``System`` that has a description and a range.

    A type and a value alone make an option, too::

        class Jobs(Workload):
            queues: int = 3
            takes_percent: int = option(40, "percentage of calls that take a job", most=100)

    ``self.takes_percent`` is then 40, or what ``--option takes-percent=90`` says.  A subclass
    changes the default with ``takes_percent = 10``.

    Args:
        default: The value if nobody sets one.
        meaning: A few words, which ``hearsay list workloads NAME`` prints.
        least: The smallest value, if it is a number.
        most: The largest value, if it is a number.
    """
    declaration = _Declaration(cast("Any", default))
    declaration.description = meaning
    declaration.bounds = (least, most)
    return cast("T", declaration)


class _Declaration(staticmethod):  # type: ignore[type-arg]
    """What ``option`` leaves in a class.

    ``workload.keys_active`` gives the default, and ``vars(cls)["keys_active"]`` gives this object.
    ``staticmethod`` does that for any value, and is fast, which matters because generators read
    options often.
    """

    # ``option`` sets these afterwards, since ``staticmethod`` takes only one argument.
    description: str
    bounds: tuple[int, int]


@dataclass(frozen=True, slots=True, kw_only=True)
class Option:
    """One option that users can set.

    Attributes:
        attribute: The name of the attribute that holds it.
        kind: Its declared type.
        description: A short description, or "".
        default: Its value if nobody sets one, as one would type it.
        bounds: The smallest and the largest value, if it is a number that has a range.
    """

    attribute: str
    kind: Any
    description: str = ""
    default: Setting = ""
    bounds: tuple[int, int] | None = None

    @property
    def name(self) -> str:
        """Return the name that users type."""
        return self.attribute.replace("_", "-")

    @property
    def choices(self) -> tuple[str, ...]:
        """Return the possible values, if the type lists them."""
        if isinstance(self.kind, type) and issubclass(self.kind, Enum):
            return tuple(str(member.value) for member in self.kind)
        return tuple(map(str, get_args(self.kind))) if get_origin(self.kind) is Literal else ()

    @property
    def range(self) -> str:
        """Describe the allowed values: "1 to 1000", "uniform, zipf, hot", "float"."""
        if self.bounds is not None:
            return "{} to {}".format(*self.bounds)
        is_class = isinstance(self.kind, type)
        return ", ".join(self.choices) or (self.kind.__name__ if is_class else str(self.kind))

    def parse(self, setting: Setting) -> Any:
        """Return ``setting`` as a value of the option's type.  Raises BadSetting if it is none."""
        text = str(setting)
        normalized = (
            _BOOLEANS.get(text.lower(), text) if self.kind is bool else self._convert_duration(text)
        )
        try:
            value = msgspec.convert(
                normalized, self.kind, strict=False, dec_hook=lambda kind, raw: kind(raw)
            )
        except (msgspec.ValidationError, ValueError, TypeError) as error:
            if self.choices:
                raise BadSetting(self.name, not_one_of(text, self.choices)) from error
            wanted = f"of the type {self.range}"
            if self.bounds is not None:
                wanted = "a whole number" if self.kind is int else "a number"
            raise BadSetting(self.name, f"{text!r} is not {wanted}") from error

        if self.bounds is not None and not self.bounds[0] <= value <= self.bounds[1]:
            raise BadSetting(self.name, f"{value} is not in the range {self.range}")
        return value

    def _convert_duration(self, text: str) -> str | float:
        """Convert a duration, "2s", to a number, if the option's name or description has a unit."""
        if self.kind not in (int, float) or (time_ns := parse_nanos(text)) is None:
            return text
        for label in (self.attribute, self.description):  # The name decides first.
            for pattern, unit_ns in _NS_BY_UNIT_PATTERN.items():
                if re.search(pattern, label):
                    return float(time_ns / unit_ns)
        return text


def options_of(owner: object, base: type = object) -> tuple[Option, ...]:
    """Return the options of ``owner``, each with the value that it has there as its default.

    The attributes of ``base``, which is ``Workload`` or ``System``, are no options.

    Raises:
        BadSetting: A type annotation cannot be resolved.
    """
    return tuple(
        replace(declared, default=_as_setting(getattr(owner, declared.attribute)))
        for declared in declared_options(owner, base)
    )


def declared_options(owner: object, base: type = object) -> list[Option]:
    """Return the options of ``owner`` without their defaults, which is much faster.

    Raises:
        BadSetting: A type annotation cannot be resolved.
    """
    kind: Any = type(owner)
    return [
        declared for declared in _class_options(kind, base) if hasattr(owner, declared.attribute)
    ]


def with_settings[T](
    owner: T,
    settings: Mapping[str, Setting],
    base: type = object,
    make_copy: Callable[[T], T] = copy.copy,
) -> T:
    """Return a copy of ``owner`` with those of ``settings`` applied that name its options.

    Without any settings, return ``owner`` itself.

    Raises:
        BadSetting: An option cannot have that value.
    """
    if not settings:
        return owner
    changed = make_copy(owner)
    for declared in declared_options(owner, base):
        for name in sorted(settings.keys() & {declared.name, declared.attribute}):
            # The owner may be a frozen dataclass.
            object.__setattr__(changed, declared.attribute, declared.parse(settings[name]))
    return changed


def parse_settings(texts: Iterable[str], known: Iterable[Option], what: str) -> dict[str, Setting]:
    """Parse ``texts`` such as "keys-active=3"; ``what`` names the workload in error messages.

    Raises:
        BadSetting: A text is not NAME=VALUE, names an unknown or repeated option, or its value is
            out of range.
    """
    by_name = {declared.name: declared for declared in known}
    settings: dict[str, Setting] = {}
    for text in texts:
        typed, equals, value = text.partition("=")
        name = typed.replace("_", "-")
        if not equals:
            raise BadSetting(typed, "has no value; write NAME=VALUE")
        if name not in by_name:
            hint = suggest_options(typed, what, by_name)
            raise BadSetting(typed, f"unknown option; {hint} (--set sets those of the system)")
        if name in settings:
            raise BadSetting(typed, "is given twice; give it once")
        parsed = by_name[name].parse(value)
        settings[name] = parsed if type(parsed) is int else value
    return settings


@cache
def _class_options(owner_class: type, base: type) -> tuple[Option, ...]:
    found: dict[str, Option] = {}
    for ancestor in reversed(owner_class.__mro__):
        # A private attribute may have a type that is imported only for the type checker.
        declared = get_annotations(ancestor, format=Format.FORWARDREF)
        for name, annotation in declared.items():
            if name.startswith("_") or hasattr(base, name):
                continue
            if get_origin(annotation) is ClassVar:
                continue
            try:
                option_type = _resolve(ancestor, name, annotation)
            except BadSetting:
                if hasattr(owner_class, name):
                    raise
                continue  # It is only declared, like ``connection: Connection``.
            if get_origin(option_type) is ClassVar:  # The annotation was a string.
                continue

            # A subclass that declares the option again without ``option`` keeps its description.
            inherited = found.get(name) or Option(attribute=name, kind=option_type)
            found[name] = replace(inherited, kind=option_type)
            if isinstance(declaration := vars(ancestor).get(name), _Declaration):
                bounds = declaration.bounds if option_type in (int, float) else None
                found[name] = replace(
                    found[name], description=declaration.description, bounds=bounds
                )
    return tuple(found.values())


def _resolve(ancestor: type, name: str, annotation: object) -> Any:
    """Resolve one annotation alone, since the class's others may name what is not imported."""
    holder = type("Alone", (), {"__annotations__": {name: annotation}})
    holder.__module__ = ancestor.__module__
    try:
        resolved = typing.get_type_hints(holder)[name]
        while isinstance(resolved, TypeAliasType):
            resolved = resolved.__value__
    except (NameError, TypeError, SyntaxError) as error:
        problem = f"a type annotation of {ancestor.__name__} is wrong: {error}"
        raise BadSetting(name, problem) from error
    return resolved


def _as_setting(value: object) -> Setting:
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, Enum):
        return str(value.value)
    return value if type(value) is int else str(value)


def suggest_options(typed: str, owner: str, known: Collection[str]) -> str:
    """Return the advice for an option that ``owner`` lacks: a close name, then all its options."""
    if did_you_mean(typed, known):
        return suggest_choices(typed, known)
    return f"{owner} has {', '.join(known) or 'none'}"
