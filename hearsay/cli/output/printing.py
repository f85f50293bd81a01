"""Print plain messages. Tables and live displays need ``terminal``, which is slow to import.

Histories, logs and users' programs contain untrusted text: an escape sequence in it could clear
the screen, and a carriage return or a direction mark could hide what was printed.
"""

from __future__ import annotations

import json
import os
import re
import sys
from typing import TextIO

import typer

from hearsay.base.printable import printable, printable_json
from hearsay.report.wrapping import wrap


def fit_text(text: str, width: int) -> str:
    """Return ``text`` with control characters escaped, and lines wrapped between words."""
    lines = map(printable, text.expandtabs().split("\n"))
    return "\n".join(row for line in lines for row in wrap(line, width))


def print_text(text: str = "") -> None:
    """Print a message to standard output."""
    print(fit_text(text, _width_of(sys.stdout)), flush=True)


def print_headline(text: str, colour: str) -> None:
    """Print a message to standard output; a terminal shows it in bold and in ``colour``."""
    text = fit_text(text, _width_of(sys.stdout))
    wants_style = sys.stdout.isatty() or os.environ.get("FORCE_COLOR")
    if wants_style and os.environ.get("TERM") != "dumb":
        text = typer.style(text, fg=None if os.environ.get("NO_COLOR") else colour, bold=True)
    print(text, flush=True)


def print_docstring(text: str) -> None:
    """Print text whose sentences were broken into lines for a source file."""
    print_text(re.sub(r"(?<![.:\n])\n(?=[\w(`])", " ", text).replace(".  ", ". "))


def print_json(value: object, *, indent: int | None = 2) -> None:
    """Print ``value`` as JSON; with an ``indent`` of ``None``, on one line."""
    text = printable_json(value, indent=indent)
    try:
        text.encode(sys.stdout.encoding or "utf-8")
    except UnicodeEncodeError:  # The stream would write an escape of Python, which is no JSON.
        text = json.dumps(value, indent=indent)
    print(text)


def print_error(line: str) -> None:
    """Print one message to standard error."""
    print(fit_text(printable(line), _width_of(sys.stderr)), file=sys.stderr, flush=True)


def _width_of(stream: TextIO) -> int:
    """Return the columns of ``stream``; a file or pipe keeps each message on one line, for grep."""
    if (columns := os.environ.get("COLUMNS", "")).isdecimal() and int(columns):
        return int(columns)
    if stream.isatty():
        return os.get_terminal_size(stream.fileno()).columns or sys.maxsize
    return sys.maxsize
