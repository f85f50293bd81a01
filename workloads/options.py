"""The options of a workload, which users set by name: ``--option reads-percent=90``.

They are the fields of a frozen dataclass, each made by ``option``.  The field ``ops_per_key`` is
the option ``ops-per-key``.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping
from dataclasses import dataclass, field, fields, replace
from enum import Enum
from functools import lru_cache
from typing import Any, Final, TypeAlias, TypeVar

from hearsay.workloads.errors import BadOption

Setting: TypeAlias = int | str
"""The value of an option as users type it: an integer, or one of the option's allowed words."""

Options = TypeVar("Options")

NUMBER_MAX: Final = 1_000_000
"""The largest number that any option may have: some options determine memory use."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Option:
    """One option that users can set.

    Attributes:
        name: The name that users type.
        meaning: A short description, for the help text.
        default: The value if nobody sets one.
        words: The possible values, if they are words.
        least, most: The smallest and the largest value, if it is a number.
    """

    name: str
    meaning: str
    default: Setting
    words: tuple[str, ...] = ()
    least: int = 0
    most: int = NUMBER_MAX

    @property
    def range(self) -> str:
        """Describe the allowed values, for example "1 to 1000" or "uniform, zipf, hot"."""
        if self.words:
            return ", ".join(self.words)
        return f"{self.least} to {self.most}"


def option(default: Any, meaning: str, *, least: int = 0, most: int = NUMBER_MAX) -> Any:
    """Make a dataclass field for an option; ``default`` is a whole number or an enum's member."""
    return field(default=default, metadata={"meaning": meaning, "least": least, "most": most})


@lru_cache
def options_of(value: Hashable) -> tuple[Option, ...]:
    """Return an ``Option`` for each field of a dataclass; the field's value becomes its default."""
    return tuple(
        Option(
            name=_name(one.name),
            default=_plain(getattr(value, one.name)),
            words=_words(getattr(value, one.name)),
            **one.metadata,
        )
        for one in fields(value)  # type: ignore[arg-type]  # A dataclass, by contract.
    )


def with_settings(value: Options, settings: Mapping[str, Setting]) -> Options:
    """Return ``value`` with ``settings`` applied to its fields.

    Raises:
        BadOption: A setting is out of range.
    """
    changes: dict[str, Any] = {}
    for one in options_of(value):
        if one.name in settings:
            attribute = one.name.replace("-", "_")
            kind = type(getattr(value, attribute))
            changes[attribute] = kind(check_setting(one, settings[one.name]))
    return replace(value, **changes)  # type: ignore[type-var]  # A dataclass, by contract.


def check_setting(one: Option, setting: Setting) -> Setting:
    """Return ``setting``, as an integer if the option is numeric. Raises BadOption if invalid."""
    if one.words:
        if setting in one.words:
            return setting
        raise BadOption(one.name, f"{setting!r} is not one of {one.range}")
    try:
        number = int(setting)
    except ValueError:
        raise BadOption(one.name, f"{setting!r} is not a whole number") from None
    if not one.least <= number <= one.most:
        raise BadOption(one.name, f"{number} is not in the range {one.range}")
    return number


def settings_of(texts: Iterable[str], known: Iterable[Option], what: str) -> dict[str, Setting]:
    """Parse ``texts`` such as "keys-active=3"; ``what`` names the workload in error messages.

    Raises:
        BadOption: A text is not NAME=VALUE, names an unknown or repeated option, or its value is
            out of range.
    """
    by_name = {one.name: one for one in known}
    settings: dict[str, Setting] = {}
    for text in texts:
        name, equals, value = text.partition("=")
        if not equals:
            raise BadOption(name, "has no value; write NAME=VALUE")
        if name not in by_name:
            raise BadOption(name, f"unknown option; {what} has {', '.join(by_name)}")
        if name in settings:
            raise BadOption(name, "is given twice; give it once")
        settings[name] = check_setting(by_name[name], value)
    return settings


def _name(attribute: str) -> str:
    return attribute.replace("_", "-")


def _plain(value: int | Enum) -> Setting:
    return str(value.value) if isinstance(value, Enum) else value


def _words(value: int | Enum) -> tuple[str, ...]:
    return tuple(str(member.value) for member in type(value)) if isinstance(value, Enum) else ()
