"""Render the templates of the pages."""

from __future__ import annotations

from functools import cache
from typing import Final

from jinja2 import Environment

from hearsay.histories.text.formatting import describe_elapsed
from hearsay.report.html import templating

STYLE: Final = "hearsay.css"


def render(template: str, **values: object) -> str:
    """Return the page that ``template`` and ``values`` make, ready to be written as UTF-8."""
    return _environment().get_template(template).render(**values)


def read_static(name: str) -> str:
    """Return a file of the folder ``static``."""
    return templating.read_static("hearsay.cli.web", name)


@cache
def _environment() -> Environment:
    env = templating.jinja_environment("hearsay.cli.web", seconds=describe_elapsed)
    env.globals["style"] = read_static(STYLE)
    return env
