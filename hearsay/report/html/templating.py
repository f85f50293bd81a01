"""Render pages from the templates of a package.

All texts are escaped and made printable, so that a page can be written as UTF-8.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from importlib.resources import files
from typing import Any

from jinja2 import Environment, PackageLoader, StrictUndefined

from hearsay.base.printable import printable
from hearsay.histories.text.formatting import describe_duration, format_count, list_names
from hearsay.report.wording import as_sentence, shorten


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
    env.filters.update(names=list_names, as_sentence=as_sentence)
    return env


@cache
def read_static(package: str, name: str) -> str:
    """Return the text of a file in the folder ``static`` of ``package``."""
    return (files(package) / "static" / name).read_text(encoding="utf-8")


def _finalize(value: object) -> object:
    return printable(value) if type(value) is str else value
