"""Decide which files of the store the pages may show, and read parts of them.

Only the files of runs and campaigns are shown, never the nodes' data.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from hearsay.report.wording import shorten

LINES_MAX: Final = 400
"""The number of lines of a file that fit on one page."""

LINE_CHARACTERS_MAX: Final = 2_000

_ALLOWED_PATHS: Final = (
    re.compile(r"[^/]+/[^/]+/(run|schedule|verdict|shrunk)\.json"),
    re.compile(r"[^/]+/[^/]+/(journal\.jsonl|report\.html|test_shrunk\.py)"),
    re.compile(r"[^/]+/[^/]+/nodes/[^/]+/(trace\.jsonl|server\.log)"),
    re.compile(r"[^/]+/[^/]+/nodes/n\d+\.jsonl"),
    re.compile(r"campaigns/[^/]+/[^/]+/(summary|campaign)\.(html|json)"),
    re.compile(r"campaigns/[^/]+/[^/]+/(junit\.xml|records\.jsonl|summary\.md|tests/\w+\.py)"),
)


def resolve_allowed_file(root: Path, name: str) -> Path | None:
    """Return the file ``name`` below ``root``; ``None`` if there is none that may be shown.

    Links are resolved first, so that none leads out of the store.
    """
    try:
        base = root.resolve()
        path = (base / name).resolve(strict=True)
        relative = path.relative_to(base).as_posix()
    except (OSError, ValueError, RuntimeError):
        return None
    is_allowed = any(pattern.fullmatch(relative) for pattern in _ALLOWED_PATHS)
    return path if is_allowed and path.is_file() else None


def files_of(run: Path) -> tuple[str, ...]:
    """Return the names of a run's files that may be shown, the most useful first."""
    names = ["journal.jsonl", "verdict.json", "run.json", "schedule.json"]
    names += ["shrunk.json", "test_shrunk.py"]
    names += sorted(path.relative_to(run).as_posix() for path in run.glob("nodes/*/server.log"))
    names += sorted(path.relative_to(run).as_posix() for path in run.glob("nodes/*/trace.jsonl"))
    names += sorted(path.relative_to(run).as_posix() for path in run.glob("nodes/n*.jsonl"))
    return tuple(name for name in names if (run / name).is_file())


@dataclass(frozen=True, slots=True, kw_only=True)
class FilePage:
    """A part of a text file.

    Attributes:
        shown: Line numbers, counted from 1, and the lines.
        more: The line number at which the next page starts; ``None`` on the last page.
    """

    shown: tuple[tuple[int, str], ...]
    more: int | None


def lines_of(path: Path, first: int, text: str) -> FilePage:
    """Return up to ``LINES_MAX`` lines that contain ``text``; ``first`` is the line to start at."""
    shown: list[tuple[int, str]] = []
    for number, line in _decoded(path):
        if number < first or text not in line:
            continue
        if len(shown) == LINES_MAX:
            return FilePage(shown=tuple(shown), more=number)
        shown.append((number, shorten(line, LINE_CHARACTERS_MAX)))
    return FilePage(shown=tuple(shown), more=None)


def _decoded(path: Path) -> Iterator[tuple[int, str]]:
    with path.open("rb") as stream:
        for number, line in enumerate(stream, start=1):
            yield number, line.rstrip(b"\r\n").decode("utf-8", "backslashreplace")
