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
from typing import Any, Final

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


def usage_of(context: Any) -> str:
    """Return the line "Usage: ..." of the command in ``context``."""
    command = context.command
    terms = [_term(each) for each in command.params if each.param_type_name == "argument"]
    terms += ["COMMAND ..."] if hasattr(command, "commands") else []
    return " ".join(("Usage:", context.command_path, "[OPTIONS]", *terms))


def help_of(context: Any) -> str:
    """Return the whole help of the command in ``context``."""
    command = context.command
    width = max(_WIDTH_MIN, min(shutil.get_terminal_size().columns, _WIDTH_MAX)) - 1
    parts = [usage_of(context)]
    parts += (_fill(each, width) for each in inspect.cleandoc(command.help).split("\n\n"))
    commands = [
        (each.rich_help_panel or "Commands", name, each.help.partition("\n")[0])
        for name, each in getattr(command, "commands", {}).items()
    ]
    options = [(_heading(one), _term(one), _help_text(one)) for one in command.get_params(context)]
    parts += (*_sections(commands, width), *_sections(options, width))
    notes = [_DURATION_NOTE] if any(each.metavar == DURATION for each in command.params) else []
    parts += (_fill(note, width) for note in (*notes, command.epilog) if note)
    return "\n\n".join(parts)


def _heading(parameter: Any) -> str:
    is_argument = parameter.param_type_name == "argument"
    return parameter.rich_help_panel or ("Arguments" if is_argument else "Options")


def _term(parameter: Any) -> str:
    """Return a parameter as it is typed: "--nodes N", "[RUN]"; the default metavar is its name."""
    metavar: str = parameter.metavar or parameter.opts[0].lstrip("-").upper()
    if parameter.param_type_name == "argument":
        metavar += "" if parameter.nargs == 1 else " ..."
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


def _sections(rows: Sequence[tuple[str, str, str]], width: int) -> Iterator[str]:
    """Yield a section for each heading among ``rows`` of (heading, term, meaning)."""
    column = 4 + max((len(term) for _, term, _ in rows if len(term) <= _TERM_WIDTH_MAX), default=0)
    for heading in sorted({row[0] for row in rows}, key=_HEADINGS.index):
        lines = [f"{heading}:"]
        for _, term, description in (row for row in rows if row[0] == heading):
            text = _fill(description, width, column)
            is_long = len(term) > _TERM_WIDTH_MAX
            lines.append(f"  {term}\n{text}" if is_long else f"  {term}{text[len(term) + 2 :]}")
        yield "\n".join(lines)


def _fill(text: str, width: int, indent: int = 0) -> str:
    """Wrap a paragraph at spaces only."""
    glued = _NO_BREAK_PHRASES.sub(
        lambda phrase: phrase[0].replace(" ", "\0"), " ".join(text.split())
    )
    lines = textwrap.wrap(glued, width - indent, break_long_words=False, break_on_hyphens=False)
    return "\n".join(" " * indent + line.replace("\0", " ") for line in lines)
