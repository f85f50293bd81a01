"""The ranges and the parsers that the options of a run can declare."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec
from msgspec import Struct

from hearsay.base.durations import parse_duration, parse_whole_duration
from hearsay.base.errors import BadInput, BadOption

NODES_MAX: Final = 50
"""More nodes than this would hardly fit on one machine; a guess."""
DAY_S: Final = 24 * 3600
_SMALL_RANGE_MAX: Final = 50
"""A message names a range in full if it ends here or earlier, and else only the violated end."""


class AllowedRange(Struct, frozen=True):
    """The allowed range of a number: ``minimum`` to ``maximum``, both included.

    ``exclusive_min`` excludes ``minimum`` itself.  ``unit`` follows the number in messages.
    """

    minimum: float
    maximum: float
    unit: str = ""
    exclusive_min: bool = False

    def problem(self, value: int | float) -> str | None:
        """Return what is wrong with ``value``, or ``None``."""
        if not isinstance(value, int) and not math.isfinite(value):
            return f"{value} is not a finite number"
        is_excluded = self.exclusive_min and value == self.minimum
        if self.minimum <= value <= self.maximum and not is_excluded:
            return None

        shown = str(value) if isinstance(value, int) else f"{value:g}"
        if self.maximum <= _SMALL_RANGE_MAX:
            return f"{shown} is not between {self.minimum:g} and {self.maximum:g}"
        if value > self.minimum:
            return f"{shown} is more than {self.maximum:,}{self.unit}"
        rule = "more than" if self.exclusive_min else "at least"
        return f"{shown} is too small; it must be {rule} {self.minimum:g}{self.unit}"


class OptionParser(Struct, frozen=True):
    """Converts what users give for an option to the value of its field.

    Attributes:
        input_type: The type in which users give the option, such as ``str`` for a list of faults.
        parse: Takes the option's flag, its value, and the other given options by their fields.
            It raises ``BadInput``, naming the flag.
    """

    input_type: Any
    parse: Callable[[str, Any, Mapping[str, Any]], Any]


def convert_value(flag: str, value: object, field_type: Any) -> Any:
    """Return ``value`` as a ``field_type``; raise ``BadOption`` if it has another type."""
    try:
        return msgspec.convert(value, field_type)
    except msgspec.ValidationError as error:
        raise BadOption(flag, str(error)) from error


def _seconds(flag: str, value: object, _others: object) -> float:
    try:
        return parse_duration(value, "s")
    except BadInput as error:
        raise BadOption(flag, str(error)) from error


def _milliseconds(flag: str, value: object, _others: object) -> int:
    try:
        return parse_whole_duration(value, "ms")
    except BadInput as error:
        raise BadOption(flag, str(error)) from error


def _parse_concurrency(flag: str, value: object, others: Mapping[str, Any]) -> Any:
    """Parse a number of clients, "8", or a number for each of the nodes, "2n"."""
    if not isinstance(value, str):
        return convert_value(flag, value, int)
    if (found := re.fullmatch(r"(-?[0-9]{1,30})(n?)", value)) is None:
        raise BadOption(
            flag, f"{value!r} is neither a whole number nor a number per node, such as 2n"
        )

    count, per_node = int(found[1]), found[2]
    if not per_node:
        return count
    if not isinstance(nodes := others.get("nodes"), int):
        raise BadOption(flag, f"{value} needs the number of nodes; add --nodes")
    return count * nodes


def _parse_fault_kinds(flag: str, value: object, _others: object) -> Any:
    """Parse a comma-separated list of fault kinds; "none" gives an empty tuple.

    Empty text raises ``BadInput``: it probably comes from an unset shell variable, and would switch
    off all faults.
    """
    if not isinstance(value, str):
        return convert_value(flag, value, tuple[str, ...])
    kinds = [kind.replace("_", "-") for part in value.split(",") if (kind := part.strip())]
    if not kinds:
        raise BadOption(flag, "the list is empty; name kinds of faults, or say 'none'")
    if kinds == ["none"]:
        return ()
    if "none" in kinds:
        raise BadOption(flag, f"'none' cannot be combined with faults, as in {value!r}")
    return tuple(kinds)


def _as_assignment_texts(flag: str, value: Any, _others: object) -> list[str]:
    """Return a mapping, one text or several texts as a list of "NAME=VALUE" texts."""
    if isinstance(value, Mapping):
        return [f"{name}={setting}" for name, setting in value.items()]
    texts = list(value) if isinstance(value, list | tuple) else [value]
    if not all(isinstance(text, str) for text in texts):
        raise BadOption(flag, f"{value!r} is not of the form NAME=VALUE")
    return texts


def setting_key(text: str) -> str:
    """Return the name in "NAME=VALUE" with dashes, which mean the same as underscores."""
    return text.partition("=")[0].replace("_", "-")


def _as_assignment_dict(flag: str, value: object, others: object) -> dict[str, str]:
    """Parse the "NAME=VALUE" settings of a system or a machine, which checks them later."""
    settings: dict[str, str] = {}
    for text in _as_assignment_texts(flag, value, others):
        name, equals, setting = text.partition("=")
        if not equals:
            raise BadInput(f"{flag} {name}: it has no value; write NAME=VALUE")
        if setting_key(name) in map(setting_key, settings):
            raise BadInput(f"{flag} {name}: it is given twice")
        settings[name] = setting
    return settings


SECONDS: Final = OptionParser(float | str, _seconds)
MILLISECONDS: Final = OptionParser(float | str, _milliseconds)
CLIENT_COUNT: Final = OptionParser(int | str, _parse_concurrency)
FAULT_LIST: Final = OptionParser(str, _parse_fault_kinds)
ASSIGNMENT_TEXTS: Final = OptionParser(list[str], _as_assignment_texts)
ASSIGNMENT_DICT: Final = OptionParser(list[str], _as_assignment_dict)
