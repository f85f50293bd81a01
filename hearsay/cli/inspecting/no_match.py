"""Say which filter of a listing matched nothing."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final

from hearsay.base.shell_words import quote_word
from hearsay.cli.output.terminal import Terminal
from hearsay.histories.text.formatting import format_count

_UNSET: Final = (None, ())


def print_no_match(
    noun: str,
    selection: Any,
    options: Mapping[str, str],
    count: Callable[[Any], int],
    *,
    as_json: bool,
) -> None:
    """Name the filters that match nothing by themselves, or else all that were given.

    Args:
        noun: The thing that is listed, such as "run".
        selection: A dataclass of the options as typed; an unset filter is ``None`` or ``()``.
        options: The option, such as "--key", for each field of ``selection`` that is a filter.
        count: Returns how many things some options select.
        as_json: If true, print to standard error.
    """
    values = {field: getattr(selection, field) for field in options}
    given = {field: value for field, value in values.items() if value not in _UNSET}
    unset = {field: () if isinstance(value, tuple) else None for field, value in given.items()}
    unfiltered = replace(selection, **unset)

    def matches_alone(field: str) -> bool:
        return count(replace(unfiltered, **{field: given[field]})) > 0

    message = f"There are no {noun}s."
    if total := count(unfiltered):
        # Of "--key k9 --process 1", blame only the key if no operation has it at all.
        unmatched = [field for field in given if not matches_alone(field)]
        flags = [_format_flag(options[field], given[field]) for field in unmatched or given]
        joined = ", nor ".join(flags) if unmatched else f"{' and '.join(flags)} together"
        message = f"No {noun} matches {joined} (out of {format_count(total, noun)})."
    Terminal(stderr=as_json).print(message)


def _format_flag(option: str, value: object) -> str:
    values = value if isinstance(value, tuple) else (value,)
    args = (f"{item:g}" if isinstance(item, float) else quote_word(str(item)) for item in values)
    return " ".join(f"{option} {arg}" for arg in args)
