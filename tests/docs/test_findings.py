"""The write-ups of new bugs can be sent to maintainers who have nothing else of ours."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

from tests.processes import ROOT, TIMEOUT_S

FINDINGS = ROOT / "docs" / "findings"


@pytest.mark.parametrize("name", ["nats_slow_catchup", "pysyncobj", "valkey", "zookeeper"])
def test_a_write_up_has_no_relative_link_and_its_attachments_exist(name: str) -> None:
    page = (FINDINGS / f"{name}.md").read_text(encoding="utf-8")
    assert re.findall(r"\]\((?!https://)[^)]*\)", page) == []
    for script in re.findall(r"attached script `([^`]+)`", page):
        assert (FINDINGS / script).is_file()


@pytest.mark.parametrize("script", ["pysyncobj_stale_commit.py", "pysyncobj_restart.py"])
def test_a_script_prints_what_its_write_up_shows(script: str) -> None:
    done = subprocess.run(
        [sys.executable, FINDINGS / script],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert (done.returncode, done.stderr) == (1, "")
    assert f"```text\n{done.stdout}```" in (FINDINGS / "pysyncobj.md").read_text(encoding="utf-8")
