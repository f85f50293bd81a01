"""The published reproduction of the bug in PySyncObj works with the version that we pin."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.processes import ROOT, TIMEOUT_S


@pytest.mark.deep
def test_the_reproduction_shows_an_acknowledged_write_that_no_node_holds() -> None:
    script = ROOT / "docs" / "findings" / "pysyncobj_stale_commit.py"
    done = subprocess.run(
        [sys.executable, script], capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )
    assert done.stdout.splitlines() == [
        "answers to append('stale'): ['SUCCESS']",
        *(f"{name} holds [0, 1, 2]" for name in "abc"),
    ]
    assert done.returncode == 1
