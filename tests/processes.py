"""Run Python in a process of its own, and wait for processes to end."""

from __future__ import annotations

import os
import select
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[1]
TIMEOUT_S = 120


def python(*arguments: str | Path, cwd: Path = ROOT, **variables: str) -> str:
    """Run Python, assert that it succeeds, and return its stdout.

    ``variables`` are added to its environment.
    """
    done = subprocess.run(
        [sys.executable, *arguments],
        cwd=cwd,
        env={**os.environ, "PYTHONPATH": str(ROOT), **variables},
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert done.returncode == 0, done
    return done.stdout


def wait_until_dead(*pids: int) -> None:
    for pid in pids:
        try:
            descriptor = os.pidfd_open(pid)
        except ProcessLookupError:
            continue
        readable, _, _ = select.select([descriptor], [], [], TIMEOUT_S)
        os.close(descriptor)
        assert readable, f"process {pid} lives on"
