"""An mkdocs hook that turns links to files that are not on the site into their plain names."""

import re
from typing import Any


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    up = re.escape("../" * (1 + page.file.src_uri.count("/")))
    return re.sub(rf"\[(?P<text>[^\]]*)\]\({up}(?P<path>[^)]+)\)", _named, markdown)


def _named(link: re.Match[str]) -> str:
    text, path = link["text"], link["path"]
    return f"`{path}`" if text == path else f"{text} (`{path}`)"
