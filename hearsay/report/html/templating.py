"""Render pages from the templates of a package.

All texts are escaped and made printable, so that a page can be written as UTF-8.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from importlib.resources import files
from typing import Any, Final

from jinja2 import Environment, PackageLoader, StrictUndefined
from markupsafe import Markup

from hearsay.base.printable import printable
from hearsay.histories.text.formatting import describe_duration, format_count, list_names
from hearsay.report.wording import TEXT_MAX, as_sentence, shorten

EXPANDED_MAX: Final = 100_000
"""An expanded text has at most this many characters; a guess."""

# A checkbox and the style sheet do the work, because a campaign's page has no script.
_EXPANDABLE: Final = Markup(
    '<span class="long">{start}<span class="rest">{rest}</span><label><input type="checkbox">'
    '<span class="closed">… show all {length:,} characters</span>'
    '<span class="opened">show less</span></label></span>'
)


def jinja_environment(package: str, **filters: Callable[..., Any]) -> Environment:
    """Return a Jinja environment for the templates in ``package``, with extra ``filters``."""
    env = Environment(
        loader=PackageLoader(package),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        finalize=_finalize,
    )
    env.filters.update(counted=format_count, duration=describe_duration, short=shorten, **filters)
    env.filters.update(names=list_names, as_sentence=as_sentence, expandable=expandable)
    return env


def expandable(text: str, characters_max: int = TEXT_MAX) -> Markup:
    """Return HTML that shows the start of a long text, with a control that shows the rest."""
    if len(text) <= characters_max:
        return Markup.escape(printable(text))
    return _EXPANDABLE.format(
        start=printable(text[:characters_max]),
        rest=shorten(text[characters_max:], EXPANDED_MAX),
        length=len(text),
    )


@cache
def read_static(package: str, name: str) -> str:
    """Return the text of a file in the folder ``static`` of ``package``."""
    return (files(package) / "static" / name).read_text(encoding="utf-8")


def _finalize(value: object) -> object:
    return printable(value) if type(value) is str else value
