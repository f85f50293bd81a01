"""Every file and folder mentioned in the documentation exists."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from tests.docs.shell import PAGES
from tests.processes import ROOT
from tests.tidy.source_tree import PACKAGES

_PATH = re.compile(r"`(?P<path>(?:[\w-]+/)+(?:[\w-]+\.(?:py|js|html|txt|json|toml|md))?)`")
MADE_BY_RUNS = ("cluster-data", "runs")
MADE_BY_READERS = {"tests/zoo/transcripts/two-are-enough.txt"}
"""The files that the recipes of docs/changing.md tell the reader to write."""


@cache
def tree() -> tuple[str, ...]:
    """Return every file and folder below the source folders and docs; folders end in a slash."""
    return tuple(_below([ROOT / name for name in (*PACKAGES, "docs", "campaigns", "examples")]))


def _below(folders: list[Path]) -> Iterator[str]:
    for folder in folders:
        yield f"/{folder.relative_to(ROOT).as_posix()}/"
        inside = [path for path in folder.iterdir() if path.name != "node_modules"]
        yield from (f"/{path.relative_to(ROOT).as_posix()}" for path in inside if path.is_file())
        yield from _below([path for path in inside if path.is_dir() and not path.is_symlink()])


def unknown_paths(text: str) -> list[str]:
    """Return the paths named in ``text`` that do not exist; leading folders may be omitted."""
    named = {found["path"] for found in _PATH.finditer(text)} - MADE_BY_READERS
    return sorted(
        path
        for path in named
        if not path.startswith(MADE_BY_RUNS)
        and not any(there.endswith(f"/{path}") for there in tree())
    )


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_every_file_that_a_page_names_exists(page: Path) -> None:
    assert unknown_paths(page.read_text(encoding="utf-8")) == []


def test_a_file_that_moved_is_noticed() -> None:
    text = "See `core/rules.py`, `checker/linearizability/fast/` and `histories/formats/`."
    assert unknown_paths(text) == ["checker/linearizability/fast/"]
