"""The links in the documentation lead somewhere, and it names every command."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.commands import hearsay_here
from tests.docs.shell import PAGES
from tests.processes import ROOT

_LINK = re.compile(r"\]\((?P<to>[^)\s]+)\)")
_GENERATED = re.compile(r"^::: (?P<name>\S+)$", re.MULTILINE)
_HEADING = re.compile(r"^#+ (?P<title>.*)$", re.MULTILINE)


def anchor_of(title: str) -> str:
    return re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-")


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_no_link_is_dead(page: Path) -> None:
    for found in _LINK.finditer(page.read_text(encoding="utf-8")):
        to, _, anchor = found["to"].partition("#")
        if to.startswith(("http://", "https://")):
            continue
        target = page.parent / to if to else page
        assert target.exists(), f"{page.name} points to {to}"
        if anchor:
            text = target.read_text(encoding="utf-8")
            anchors = [*map(anchor_of, _HEADING.findall(text)), *_GENERATED.findall(text)]
            assert anchor in anchors, f"{page.name} points to {found['to']}"


def test_the_index_leads_to_every_page() -> None:
    docs = ROOT / "docs"
    overviews = (docs / "index.md", docs / "databases" / "index.md", docs / "track-record.md")
    linked = {
        (page.parent / to.partition("#")[0]).resolve()
        for page in overviews
        for to in _LINK.findall(page.read_text(encoding="utf-8"))
    }
    assert {page.resolve() for page in {*docs.rglob("*.md")} - {overviews[0]}} <= linked


def test_every_command_is_in_the_page_of_commands() -> None:
    page = (ROOT / "docs" / "commands.md").read_text(encoding="utf-8")
    commands = re.findall(r"^  (\w+)  ", hearsay_here("--help").stdout, re.MULTILINE)
    assert len(commands) > 10
    assert [name for name in commands if f"hearsay {name}" not in page] == []
