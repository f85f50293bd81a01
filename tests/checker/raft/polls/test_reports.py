"""The whole report of each different violation that ``test_polls.py`` has polls for."""

from __future__ import annotations

from pathlib import Path

from tests.checker.raft.polls.test_polls import BROKEN
from tests.checker.raft.reports import describe
from tests.golden_files import GoldenFiles


def test_reports(golden: GoldenFiles) -> None:
    reports: dict[str, str] = {}
    for name, (polls, _) in BROKEN.items():
        lines = list(describe(polls.verdict()))
        reports.setdefault(lines[0], "\n".join([f"# {name}", *lines, ""]))
    golden.check(Path(__file__).with_name("reports.txt"), "\n".join(reports.values()))
