"""An mkdocs hook: docstrings open a block of code with "::", which readers see as one colon."""

from typing import Any


def on_page_content(html: str, **_: Any) -> str:
    return html.replace("::</p>", ":</p>")
