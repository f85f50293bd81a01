"""An mkdocs hook: a link to a file outside ``docs/`` would be dead, so it becomes plain text."""

import re
from typing import Any


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    up = re.escape("../" * (1 + page.file.src_uri.count("/")))
    return re.sub(rf"\[(?P<text>[^\]]*)\]\({up}(?P<path>[^)]+)\)", _named, markdown)


def _named(link: re.Match[str]) -> str:
    text, path = link["text"], link["path"]
    return f"`{path}`" if text == path else f"{text} (`{path}`)"
