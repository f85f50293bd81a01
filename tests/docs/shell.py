"""Find the shell commands of a page, and decide which of them a test runs and compares.

A command is a line of a ``sh`` block, or a line of any block that begins with ``$``. The lines
after a ``$`` command show its output, which must be all that the command prints. ``...`` stands for
omitted words or lines, and it does not matter where lines break. A test runs these commands in full
and without the other commands of the page, so they may depend only on files and on each other.

A comment on the line before a block may say::

    <!-- exit 1 0 -->           the exit code of each command, or one for all; the default is 0
    <!-- varies: REASON -->     the output is only an example, so it is not compared
    <!-- exit 1; varies: REASON -->
    <!-- not run: REASON -->    the commands cannot run in a test
    <!-- file: NAME -->         the block is a file that later commands need
    <!-- edit: PATH -->         the block is a diff of a file of Hearsay; ``@@`` separates its hunks

A block that shows a verdict without its command needs ``varies`` too, since nothing can compare it.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final, TypeAlias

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
_NOTE: Final = re.compile(
    r"(exit (?P<codes>\d( \d)*)(; |$))?(varies: (?P<varies>.+)|not run: (?P<not_run>.+))?"
)
_VERDICT: Final = re.compile(r"^(Valid|Invalid|Inconclusive): ", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class ShellCommand:
    """A command, its expected exit code, and the reason why it is not run, if there is one."""

    argv: tuple[str, ...]
    code: int = 0
    exemption: str = ""
    output: str = ""
    """The output that the page shows, or "" if there is none to compare."""


@dataclass(frozen=True, slots=True)
class ShownFile:
    """A file that the page tells its reader to save."""

    name: str
    text: str


@dataclass(frozen=True, slots=True)
class ShownEdit:
    """A change that the page tells its reader to make in a file of Hearsay."""

    name: str
    diff: str

    def applied_to(self, text: str) -> str:
        """Return ``text`` with the change. Each hunk must fit in exactly one place."""
        for hunk in self.diff.split("@@\n"):
            lines = hunk.splitlines(keepends=True)
            old, new = ("".join(line[1:] for line in lines if line[0] != sign) for sign in "+-")
            assert text.count(f"\n{old}") == 1, f"{self.name} does not have this once:\n{old}"
            text = text.replace(f"\n{old}", f"\n{new}")
        return text


Step: TypeAlias = ShellCommand | ShownFile | ShownEdit


def steps_of(page: str) -> Iterator[Step]:
    """Yield the commands, files and edits of a page in their order."""
    for block in _BLOCK.finditer(page):
        if name := re.fullmatch(r"(file|edit): (\S+)", block["note"] or ""):
            yield (ShownFile if name[1] == "file" else ShownEdit)(name[2], block["text"])
            continue
        commands = list(_commands_in(block["text"], block["language"]))
        if not commands and not _VERDICT.search(block["text"]):
            continue
        note = _NOTE.fullmatch(block["note"] or "")
        assert note, f"{block['note']!r} is not 'exit N', 'varies: REASON' or 'not run: REASON'"
        assert commands or note["varies"], f"Show the command, or 'varies: REASON':\n{block[0]}"
        codes = [int(code) for code in (note["codes"] or "0").split()]
        codes *= len(commands) if len(codes) == 1 else 1
        for (args, output), code in zip(commands, codes, strict=True):
            exemption = note["not_run"] or _look_up(args, EXEMPT)
            yield ShellCommand(args, code, exemption, "" if exemption or note["varies"] else output)


def shows(shown: str, printed: str) -> bool:
    """Return whether a page's output is the printed one, apart from omissions and line breaks."""

    def spaced(text: str) -> str:
        # Each word has spaces of its own, so that "..." can also stand for nothing.
        return "".join(f" {word} " for word in text.split())

    pieces = re.split(r" \.\.\. |\.\.\.", spaced(shown))
    return re.fullmatch(".*".join(map(re.escape, pieces)), spaced(printed)) is not None


def shortened(args: tuple[str, ...]) -> tuple[str, ...]:
    """Append the command's ``LIMITS``; the last value of an option wins."""
    limits = _look_up(args, LIMITS).split()
    divider = ["--"] if limits and args[0] == "nox" and "--" not in args else []
    return (*args, *divider, *limits)


def _commands_in(text: str, language: str) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yield each command with its output. Of commands that ``&&`` joins, the last one gets it."""
    prompt = r"^(?:\$ )?" if language == "sh" else r"^\$ "
    for entry in re.split(prompt, text.replace("\\\n", ""), flags=re.MULTILINE)[1:]:
        line, _, output = entry.partition("\n")
        parts = line.split(" && ")
        for position, part in enumerate(parts, 1):
            if args := shlex.split(part.removeprefix(".venv/bin/"), comments=True):
                yield tuple(args), output.strip() if position == len(parts) else ""


def _look_up(args: tuple[str, ...], table: dict[str, str]) -> str:
    """Return the value of the first pattern in ``table`` that matches the command, or ""."""
    line = f"{' '.join(args)} "
    return next((value for pattern, value in table.items() if re.match(pattern, line)), "")
