"""Compare what a test makes with a stored file, or rewrite the file: ``pytest --rewrite TEST``."""

from __future__ import annotations

from dataclasses import dataclass
from difflib import unified_diff
from pathlib import Path

import pytest

CONTEXT_LINES = 5


@dataclass(frozen=True, slots=True)
class GoldenFiles:
    """The stored files that a test compares with.

    Attributes:
        rewrites: If true, store what the test makes instead of comparing it.
        test: The path of the test, for the command that a failure suggests to update a stored file.
    """

    rewrites: bool
    test: str

    def check(self, path: Path, text: str) -> None:
        """Fail if ``path`` does not hold ``text``; say what differs and how to rewrite the file."""
        if self.rewrites:
            path.write_text(text, encoding="utf-8")
            return
        stored = path.read_text(encoding="utf-8") if path.exists() else ""
        if stored == text:
            return
        lines = unified_diff(
            stored.splitlines(), text.splitlines(), "stored", "now", n=CONTEXT_LINES, lineterm=""
        )
        difference = "\n".join(lines)
        pytest.fail(
            f"{path} differs from what the test makes now:\n{difference}\n"
            f"If the new text is right, store it: pytest --rewrite {self.test}\n"
            "After a change to the built-in cluster, renew all such files: nox -s zoo -- --renew\n"
            "Then read the change: git diff",
            pytrace=False,
        )
