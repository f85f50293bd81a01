"""The commands in the documentation work, and its links lead somewhere."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.commands import hearsay, hearsay_here
from tests.processes import ROOT

STARTING = frozenset({"campaign", "replay", "run", "shrink", "simulate"})
"""The commands that the test runs in a subprocess, because they start processes themselves.

All other commands run inside the test's own process, which is quicker.
"""
PAGES = (*sorted(ROOT.glob("*.md")), *sorted((ROOT / "docs").rglob("*.md")))
TESTED = tuple(
    ROOT / "docs" / f"{name}.md" for name in ("tutorial", "commands", "your-own-system", "cluster")
)
_BLOCK = re.compile(
    r"^(<!-- (?P<how>not tested|exit \d) -->\n)?```sh\n(?P<text>.*?)^```$", re.MULTILINE | re.DOTALL
)
_LINK = re.compile(r"\]\((?P<to>[^)\s]+)\)")
_GENERATED = re.compile(r"^::: (?P<name>\S+)$", re.MULTILINE)
_HEADING = re.compile(r"^#+ (?P<title>.*)$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Block:
    """A block of shell commands in the docs, and the exit code that its last command must have.

    A comment before the block may say ``exit N`` or ``not tested``.
    """

    lines: tuple[str, ...]
    code: int


def blocks_of(page: Path) -> Iterator[Block]:
    for found in _BLOCK.finditer(page.read_text(encoding="utf-8")):
        how = found["how"] or "exit 0"
        if how == "not tested":
            continue
        lines = tuple(line for line in found["text"].splitlines() if line.strip())
        yield Block(lines, int(how.removeprefix("exit ")))


def anchor_of(title: str) -> str:
    return re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-")


@pytest.mark.deep
@pytest.mark.live
@pytest.mark.parametrize("page", TESTED, ids=lambda page: page.stem)
def test_commands_on_a_page_do_what_it_says(page: Path, tmp_path: Path) -> None:
    for name in ("docs", "campaigns"):
        (tmp_path / name).symlink_to(ROOT / name)
    blocks = list(blocks_of(page))
    assert blocks
    for block in blocks:
        for number, line in enumerate(block.lines, start=1):
            typed, _, output = line.partition(" > ")
            command, *arguments = shlex.split(typed, comments=True)
            assert command == "hearsay", line
            execute = hearsay if arguments[0] in STARTING else hearsay_here
            done = execute(*arguments, cwd=tmp_path)
            if output:
                (tmp_path / output).write_text(done.stdout, encoding="utf-8")
            if number == len(block.lines):
                assert done.returncode == block.code, (line, done)
            else:
                assert done.returncode in {0, block.code}, (line, done)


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


def test_every_command_is_in_the_page_of_commands() -> None:
    page = (ROOT / "docs" / "commands.md").read_text(encoding="utf-8")
    commands = re.findall(r"^  (\w+)  ", hearsay_here("--help").stdout, re.MULTILINE)
    assert len(commands) > 10
    assert [name for name in commands if f"hearsay {name}" not in page] == []
