"""Lay out a page of Markdown for a terminal, without cutting anything off."""

from __future__ import annotations

import re
from typing import Final

from rich.console import Console, ConsoleOptions, RenderResult
from rich.markdown import Markdown, TableElement
from rich.table import Table

_LINK: Final = re.compile(r"\[([^\[\]]+)\]\((?:\.\./)*([\w/-]+\.\w+|(?=#))(?:#[^)]*)?\)")
"""Captures the text and the file of [text](../faults.md#kill); the file is "" in [text](#kill)."""
_UNEXPANDED_LINKS: Final = ("", "glossary.md", "reference.md")
"""Links to these pages, or within a page, are too many to spell out."""


class _FoldingTable(TableElement):
    """A table that folds a word which is wider than its column; rich would drop its end."""

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        for table in super().__rich_console__(console, options):
            if isinstance(table, Table):
                for column in table.columns:
                    column.overflow = "fold"
            yield table


class MarkdownPage(Markdown):
    """A page in the terminal's own colours, with the targets of its links spelled out."""

    elements = Markdown.elements | {"table_open": _FoldingTable}

    def __init__(self, text: str) -> None:
        super().__init__(_LINK.sub(_expand_link, text), code_theme="ansi_dark", hyperlinks=False)


def _expand_link(link: re.Match[str]) -> str:
    text, file = link.groups()
    if file in _UNEXPANDED_LINKS or file in text:
        return text
    if not file.endswith(".md"):
        return f"{text} ({file})"
    return f"{text} (`hearsay docs {file.removesuffix('.md')}`)"
