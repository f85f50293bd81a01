"""Lay out ``--help``, with commands and options under headings.

A declaration names its heading as ``rich_help_panel``.  Typer itself shows such headings only
through rich, which is slow to import, and its plain help breaks flags at their hyphens.
"""

from __future__ import annotations

import inspect
import re
import shutil
import textwrap
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from hearsay.options.options import CHECKING, CLIENTS, DURATION, FAULTS, ONLY_BUILT_IN, RUN, SYSTEM

YOUR_SYSTEM: Final = "Your system"
HISTORIES: Final = "Histories and stored runs"
BUILT_IN_CLUSTER: Final = "The built-in cluster"
READING: Final = "Reading the file"
TRANSACTIONS: Final = "Checking transactions"
SELECTING: Final = "Selecting"
OPERATIONS: Final = "Selecting operations"
DELETING: Final = "Deleting"
CAMPAIGN: Final = "The campaign"
WORKERS: Final = "Workers"
OUTPUT: Final = "Output"

_HEADINGS: Final = (
    YOUR_SYSTEM,
    HISTORIES,
    BUILT_IN_CLUSTER,
    "Commands",
    "Arguments",
    CAMPAIGN,
    WORKERS,
    SYSTEM,
    RUN,
    CLIENTS,
    FAULTS,
    CHECKING,
    TRANSACTIONS,
    READING,
    SELECTING,
    OPERATIONS,
    DELETING,
    "Options",
    OUTPUT,
    ONLY_BUILT_IN,
)
"""All headings, in the order in which they are shown."""

_WIDTH_MIN: Final = 50
_WIDTH_MAX: Final = 80
_TERM_WIDTH_MAX: Final = 22
"""A longer term, such as a flag with its metavar, gets a line of its own."""

_DURATION_NOTE: Final = (
    f"A {DURATION} is written like 30s, 5m, 1h30m or 250ms. A bare number means seconds, unless the"
    " option needs a unit."
)
_NO_BREAK_PHRASES: Final = re.compile(r"'hearsay [^']{1,30}'|\[default: \S+|(?<=[:,] )\d \w+")
"""Phrases that stay on one line: a command, the start of a default, an exit code."""


class _Row(NamedTuple):
    """A command, argument or option in the help; ``term`` is what a user types."""

    heading: str
    term: str
    meaning: str


def usage_of(context: Any) -> str:
    """Return the line "Usage: ..." of the command in ``context``."""
    command = context.command
    terms = [_term(param) for param in command.params if param.param_type_name == "argument"]
    if hasattr(command, "commands"):
        terms.append("COMMAND ...")
    return " ".join(("Usage:", context.command_path, "[OPTIONS]", *terms))


def help_of(context: Any) -> str:
    """Return the whole help of the command in ``context``."""
    command = context.command
    width = max(_WIDTH_MIN, min(shutil.get_terminal_size().columns, _WIDTH_MAX)) - 1
    parts = [usage_of(context)]
    parts += (_fill(paragraph, width) for paragraph in inspect.cleandoc(command.help).split("\n\n"))

    commands = [
        _Row(subcommand.rich_help_panel or "Commands", name, subcommand.help.partition("\n")[0])
        for name, subcommand in getattr(command, "commands", {}).items()
    ]
    options = [
        _Row(_heading(parameter), _term(parameter), _help_text(parameter))
        for parameter in command.get_params(context)
    ]
    parts += (*_sections(commands, width), *_sections(options, width))

    if any(parameter.metavar == DURATION for parameter in command.params):
        parts.append(_fill(_DURATION_NOTE, width))
    if command.epilog:
        parts.append(_fill(command.epilog, width))
    return "\n\n".join(parts)


def _heading(parameter: Any) -> str:
    is_argument = parameter.param_type_name == "argument"
    return parameter.rich_help_panel or ("Arguments" if is_argument else "Options")


def _term(parameter: Any) -> str:
    """Return a parameter as it is typed: "--nodes N", "[RUN]"; the default metavar is its name."""
    metavar: str = parameter.metavar or parameter.opts[0].lstrip("-").upper()
    if parameter.param_type_name == "argument":
        if parameter.nargs != 1:
            metavar += " ..."
        return metavar if parameter.required else f"[{metavar}]"
    flags = ", ".join(sorted(parameter.opts, key=len))
    return flags if parameter.is_flag else f"{flags} {metavar}"


def _help_text(parameter: Any) -> str:
    default = parameter.default
    if default is None or isinstance(default, bool):
        return str(parameter.help)
    if parameter.metavar == DURATION:
        default = f"{default:g}s"
    return f"{parameter.help} [default: {default}]"


def _sections(rows: Sequence[_Row], width: int) -> Iterator[str]:
    """Yield a section for each heading among ``rows``; their meanings begin in one column."""
    short_terms = [row.term for row in rows if len(row.term) <= _TERM_WIDTH_MAX]
    column = 4 + max(map(len, short_terms), default=0)
    for heading in sorted({row.heading for row in rows}, key=_HEADINGS.index):
        lines = (_format_row(row, width, column) for row in rows if row.heading == heading)
        yield "\n".join((f"{heading}:", *lines))


def _format_row(row: _Row, width: int, column: int) -> str:
    term, meaning = f"  {row.term}", _fill(row.meaning, width, indent=column)
    if len(row.term) > _TERM_WIDTH_MAX:
        return f"{term}\n{meaning}"
    return term + meaning[len(term) :]  # The term takes the place of the first line's indentation.


def _fill(text: str, width: int, indent: int = 0) -> str:
    """Wrap a paragraph at spaces only."""
    # While the text is wrapped, a NUL stands for each space at which no line may break.
    glued = _NO_BREAK_PHRASES.sub(
        lambda phrase: phrase[0].replace(" ", "\0"), " ".join(text.split())
    )
    lines = textwrap.wrap(glued, width - indent, break_long_words=False, break_on_hyphens=False)
    return "\n".join(" " * indent + line.replace("\0", " ") for line in lines)
