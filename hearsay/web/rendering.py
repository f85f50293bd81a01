"""Render the templates of the pages."""

from __future__ import annotations

from functools import cache
from typing import Final

from jinja2 import Environment

from hearsay.histories.formatting import describe_duration
from hearsay.report import templating

STYLE: Final = "hearsay.css"


def render(template: str, **values: object) -> str:
    """Return the page that ``template`` and ``values`` make, ready to be written as UTF-8."""
    return _environment().get_template(template).render(**values)


def read_static(name: str) -> str:
    """Return a file of the folder ``static``."""
    return templating.read_static("hearsay.web", name)


@cache
def _environment() -> Environment:
    env = templating.jinja_environment("hearsay.web", seconds=_format_seconds)
    env.globals["style"] = read_static(STYLE)
    return env


def _format_seconds(seconds: float) -> str:
    """Return a duration in words: "42.0 s", "12 min", "3 h 20 min"."""
    if seconds < 120:
        return describe_duration(round(seconds * 1e9))
    minutes = round(seconds / 60)
    return f"{minutes} min" if minutes < 120 else f"{minutes // 60} h {minutes % 60} min"
