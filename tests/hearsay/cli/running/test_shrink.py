"""``hearsay shrink`` on a user's system, from the failed run to its test."""

from __future__ import annotations

import re
import runpy
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from unittest.mock import MagicMock

import pytest

from hearsay.store.store import RunStore
from tests.commands import hearsay
from tests.processes import ROOT, TIMEOUT_S

SYSTEM = """
from run import Client, Store
from hearsay import Ok, Read

class Liar(Client):
    def call(self, call):
        return Ok(-7) if isinstance(call, Read) else super().call(call)

class Mine(Store):
    def connect(self, node):
        return Liar(node)

system = Mine()
"""


@pytest.mark.full
@pytest.mark.live
def test_a_failure_that_needs_no_fault_loses_them_all(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("run.py", "client.py", "server.py"):
        shutil.copy(ROOT / "examples" / name, tmp_path)
    (tmp_path / "mine.py").write_text(SYSTEM)
    (tmp_path / "pause.toml").write_text('[[fault]]\nat = 0\nkind = "pause"\ntarget = "all"\n')
    options = ("--schedule", "pause.toml", "--time", "1", "--rate", "25", "--seed", "1")
    failed = hearsay("run", "--system", "mine.py", *options, cwd=tmp_path)
    (named,) = re.findall("^shrink  hearsay (.*)", failed.stdout, re.MULTILINE)
    original = RunStore(tmp_path / "runs").find("latest-failed")

    done = hearsay(*shlex.split(named), "--runs", "4", "--jobs", "2", cwd=tmp_path)
    assert done.returncode == 1, done
    assert "4 trials to 0 faults, 1 s" in done.stdout
    assert "It fails in 2 of 2 runs." in done.stdout

    result = RunStore(tmp_path / "runs").find("latest-failed")
    assert f'href="../{original.path.name}/report.html"' in result.report.read_text()
    assert f'href="../{result.path.name}/report.html"' in original.report.read_text()

    test = re.sub(r"RUNS = \d+", "RUNS = 1", result.regression_test.read_text())
    (tmp_path / result.regression_test.name).write_text(test)
    assert "1 failed" in pytest_in(tmp_path)
    (tmp_path / "mine.py").write_text(SYSTEM.replace("return Liar", "return Client"))
    # The shrunk run has too few calls to be valid, so the test must lengthen it.
    assert "1 passed" in pytest_in(tmp_path)

    # One valid run does not make up for three inconclusive ones.
    runs = [MagicMock(anomalies=(), __bool__=lambda _, n=n: n == 0) for n in range(7)]
    (tmp_path / "twice.py").write_text(test.replace("RUNS = 1", "RUNS = 2"))
    *_, saved_test = runpy.run_path(str(tmp_path / "twice.py")).values()
    with pytest.raises(pytest.fail.Exception, match="too few runs were valid"):
        saved_test(MagicMock(judge=MagicMock(side_effect=runs)), tmp_path, monkeypatch)


def pytest_in(folder: Path) -> str:
    command = [sys.executable, "-m", "pytest", "-q"]
    return subprocess.run(
        command, cwd=folder, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    ).stdout
