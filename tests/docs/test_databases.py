"""Each bundled database has a page in the docs, which quotes the verdict on a recorded run."""

from __future__ import annotations

import runpy

import pytest

from tests.hearsay.cli.hearsay import hearsay_here
from tests.processes import ROOT

PAGES = ROOT / "docs" / "databases"
BUNDLED = (ROOT / "hearsay/systems/bundled").glob("[a-z]*.py")
SYSTEMS = sorted({path.stem for path in BUNDLED} - {"maelstrom"})


@pytest.mark.parametrize("system", SYSTEMS)
def test_a_page_quotes_the_headline_and_diagnosis_of_its_recorded_run(system: str) -> None:
    page = " ".join((PAGES / f"{system}.md").read_text(encoding="utf-8").split())
    done = hearsay_here("check", str(PAGES / "histories" / f"{system}.jsonl.gz"))
    assert done.returncode == 1
    headline, *lines = map(str.strip, done.stdout.splitlines())
    assert headline in page
    if "Diagnosis:" in page:
        assert next(line for line in lines if line.startswith("Diagnosis:")) in page


@pytest.mark.deep
def test_the_site_shows_the_report_and_the_source() -> None:
    hook = runpy.run_path(str(ROOT / "docs" / "hooks" / "databases.py"))
    assert "split brain" in hook["report_of"](PAGES / "histories" / "redis.jsonl.gz")
    page = hook["on_page_markdown"]((PAGES / "redis.md").read_text(encoding="utf-8"))
    assert "(histories/redis.jsonl.gz.html)" in page
    assert "class RedisWithSentinel" in page
