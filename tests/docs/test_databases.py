"""Each bundled database has a page in the docs, and each recorded run shows its finding."""

from __future__ import annotations

import re
import runpy

import pytest

from tests.commands import hearsay_here
from tests.databases import record
from tests.processes import ROOT

PAGES = ROOT / "docs" / "databases"
BUNDLED = (ROOT / "system_under_test/databases").glob("[a-z]*.py")
SYSTEMS = sorted({path.stem for path in BUNDLED} - {"maelstrom"})
RECORDED = [finding for finding in record.read().finding if finding.history]


@pytest.mark.parametrize("system", SYSTEMS)
def test_the_overview_leads_to_a_page_with_the_source_of_each_system(system: str) -> None:
    overview = (PAGES / "index.md").read_text(encoding="utf-8")
    (page,) = re.findall(
        rf"^\| \[.*?\]\((\w+\.md)\).*`{system}`.* \| .* \|$", overview, re.MULTILINE
    )
    assert f"/databases/{system}.py)" in (PAGES / page).read_text(encoding="utf-8")


@pytest.mark.deep
@pytest.mark.parametrize("finding", RECORDED, ids=lambda finding: finding.history)
def test_a_recorded_run_shows_its_finding(finding: record.Finding) -> None:
    own = ("--workload", finding.workload) if finding.workload else ()
    done = hearsay_here("check", "-v", PAGES / "histories" / finding.history, *own)
    assert done.returncode == 1
    assert re.search(finding.found, done.stdout)


@pytest.mark.deep
def test_the_site_shows_the_report_and_the_source() -> None:
    hook = runpy.run_path(str(ROOT / "docs" / "hooks" / "databases.py"))
    assert "overdue-lease" in hook["report_of"](PAGES / "histories" / "etcd_lease.jsonl.gz")
    assert hook["on_page_markdown"]("[run](redis.jsonl.gz)") == "[run](redis.jsonl.gz.html)"
    page = hook["on_page_markdown"]((PAGES / "redis.md").read_text(encoding="utf-8"))
    assert "class RedisWithSentinel" in page
