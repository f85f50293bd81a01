"""The example report on the documentation's site shows a failing run."""

from __future__ import annotations

import runpy

import pytest

from tests.processes import ROOT


@pytest.mark.deep
def test_the_picture_leads_to_the_report_of_a_failing_run() -> None:
    hook = runpy.run_path(str(ROOT / "docs" / "hooks" / "example.py"))
    assert '<span class="badge">INVALID</span>' in hook["example_report"]()
    page = (ROOT / "docs" / "report.md").read_text(encoding="utf-8")
    assert f"]({hook['PAGE']})" in hook["on_page_markdown"](page)
