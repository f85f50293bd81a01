"""An mkdocs hook that adds a recorded report and the test's source code to each database's page."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from mkdocs.structure.files import File

PAGES = Path(__file__).parents[1] / "databases"
RECORD = Path(__file__).parents[2] / "tests" / "databases" / "track_record.toml"
_SOURCE = re.compile(r"^\[(?P<title>The source of [^\]]+)\]\((?P<path>[^)]+)\)$", re.MULTILINE)


def report_of(history: Path) -> str:
    """Check a recorded history as a user would, and return its report."""
    command = [Path(sys.executable).with_name("hearsay"), "check", history.name, "--report"]
    for finding in tomllib.loads(RECORD.read_text(encoding="utf-8"))["finding"]:
        if finding.get("history") == history.name and "workload" in finding:
            command += "--workload", finding["workload"]
    with TemporaryDirectory() as folder:
        shutil.copy(history, folder)
        subprocess.run(command, cwd=folder, stdout=subprocess.DEVNULL, check=False)  # noqa: S603
        return Path(folder, f"{history.name}.report.html").read_text(encoding="utf-8")


def on_files(files: Any, config: Any) -> Any:
    """Add an HTML report for each recorded database history to the files of the site."""
    for history in sorted(PAGES.glob("histories/*.jsonl.gz")):
        page = f"{history.relative_to(PAGES.parent)}.html"
        files.append(File.generated(config, page, content=report_of(history)))
    return files


def on_page_markdown(markdown: str, **_: Any) -> str:
    """Rewrite two kinds of links in a page of the documentation.

    A link to a recorded history is pointed at its HTML report. A link "The source of ..." is
    replaced by a section with the code itself.
    """
    return _SOURCE.sub(_section, markdown.replace(".jsonl.gz)", ".jsonl.gz.html)"))


def on_page_context(context: Any, page: Any, **_: Any) -> Any:
    """Give the track record the whole width, so that each finding fits on one line."""
    if page.file.src_uri == "track-record.md":
        page.meta["hide"] = ["navigation", "toc"]
    return context


def _section(link: re.Match[str]) -> str:
    code = (PAGES / link["path"]).read_text(encoding="utf-8")
    return f"## {link['title']}\n\n```python\n{code}```"
