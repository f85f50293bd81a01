"""Find the shell commands of a page, and decide which of them a test runs.

A command is a line of a ``sh`` block, or a line of any block that begins with ``$``. A comment on
the line before a block may say one of three things::

    <!-- exit 1 0 -->           the exit code of each command, or one for all; the default is 0
    <!-- not run: REASON -->    the commands cannot run in a test
    <!-- file: NAME -->         the block is a file that later commands need
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from tests.processes import ROOT

PAGES: Final = (*sorted(ROOT.glob("*.md")), *sorted((ROOT / "docs").rglob("*.md")))
_DATABASES: Final = "|".join(
    path.stem
    for path in (ROOT / "system_under_test" / "databases").glob("[a-z]*.py")
    if path.stem != "maelstrom"
)
EXEMPT: Final = {
    r"^(\./setup|export|pip|uv|micromamba|sudo) ": "it installs software or changes the machine",
    rf"^hearsay (run|campaign) .*--system ({_DATABASES}) ": "it needs a database server",
    r"^hearsay run .*--system examples/hashicorp_raft/": "it needs a node that Go has built",
    r"^hearsay run .*--system examples/duckdb/": "it needs DuckDB",
    r"^nox -s databases ": "it needs database servers",
    r"^nox -s (tests|deep|deterministic|lint|docs|browser|portable) ": "CI runs it, too",
    r"^pytest .*tests/": "it is part of this test suite",
    r"^nox -s bench ": "it measures, so it needs a quiet machine",
}
"""The commands that are never run, on whichever page, with the reason."""

LIMITS: Final = {
    r"^hearsay run (?!.*--schedule)": "--time 8",
    r"^hearsay campaign ": "--time 8 --budget 30 --seed 1",
    # Beside other tests, there is no room for two clusters of five nodes.
    r"^nox -s (?!zoo )": "--time 8 --budget 30 --seed 1 --nodes 3",
    r"^hearsay shrink ": "--runs 8",
    r"^hearsay simulate .*--schedule ": "--seeds 0",
}
"""The options that a test appends to long commands: runs last 8 s, and there are few of them."""

_BLOCK: Final = re.compile(
    r"^(<!-- (?P<note>[^\n]*) -->\n)?```(?P<language>\w*)\n(?P<text>.*?)^```$",
    re.MULTILINE | re.DOTALL,
)


@dataclass(frozen=True, slots=True)
class ShellCommand:
    """A command, its expected exit code, and the reason why it is not run, if there is one."""

    argv: tuple[str, ...]
    code: int = 0
    exemption: str = ""


@dataclass(frozen=True, slots=True)
class ShownFile:
    """A file that the page tells its reader to save."""

    name: str
    text: str


def steps_of(page: str) -> Iterator[ShellCommand | ShownFile]:
    """Yield the commands and files of a page in their order."""
    for block in _BLOCK.finditer(page):
        note, codes, reason = block["note"] or "exit 0", [0], ""
        if name := re.fullmatch(r"file: (\S+)", note):
            yield ShownFile(name[1], block["text"])
            continue
        if not (commands := list(_commands_in(block["text"], block["language"]))):
            continue
        if re.fullmatch(r"exit( \d)+", note):
            codes = [int(code) for code in note.split()[1:]]
        else:
            reason = note.partition("not run: ")[2]
            assert reason, f"{note!r} is neither 'exit N' nor 'not run: REASON'"
        codes *= len(commands) if len(codes) == 1 else 1
        for args, code in zip(commands, codes, strict=True):
            yield ShellCommand(args, code, reason or _look_up(args, EXEMPT))


def shortened(args: tuple[str, ...]) -> tuple[str, ...]:
    """Append the command's ``LIMITS``; the last value of an option wins."""
    limits = _look_up(args, LIMITS).split()
    divider = ["--"] if limits and args[0] == "nox" and "--" not in args else []
    return (*args, *divider, *limits)


def _commands_in(text: str, language: str) -> Iterator[tuple[str, ...]]:
    for line in text.replace("\\\n", "").splitlines():
        if language == "sh" or line.startswith("$ "):
            for part in line.removeprefix("$ ").split(" && "):
                if args := shlex.split(part.removeprefix(".venv/bin/"), comments=True):
                    yield tuple(args)


def _look_up(args: tuple[str, ...], table: dict[str, str]) -> str:
    """Return the value of the first pattern in ``table`` that matches the command, or ""."""
    line = f"{' '.join(args)} "
    return next((value for pattern, value in table.items() if re.match(pattern, line)), "")
