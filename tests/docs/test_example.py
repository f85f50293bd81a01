"""The example report on the documentation's site shows a failing run."""

from __future__ import annotations

import html
import runpy

import pytest

from tests.processes import ROOT


@pytest.mark.deep
def test_the_picture_shows_and_leads_to_the_run_that_the_page_explains() -> None:
    hook = runpy.run_path(str(ROOT / "docs" / "hooks" / "example.py"))
    report = hook["example_report"]()
    page = (ROOT / "docs" / "report.md").read_text(encoding="utf-8")
    assert '<span class="badge">INVALID</span>' in report
    assert f"]({hook['PAGE']})" in hook["on_page_markdown"](page)
    headline = hook["HEADLINE"].read_text(encoding="utf-8").strip(".\n")
    assert headline in html.unescape(report), "Run: python docs/hooks/example.py"
    assert f"Invalid: {headline}" in " ".join(page.split())
