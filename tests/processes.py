"""Run Python in a process of its own, and wait for what other processes do."""

from __future__ import annotations

import os
import select
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from hearsay.base.wall_clock import deadline_after
from hearsay.system_under_test.programs.processes.linux import pidfd_open

ROOT = Path(__file__).parents[1]
TIMEOUT_S = 300
"""The deadline for hangs. Half a minute of CPU time can take two minutes beside other tests."""
_POLL_INTERVAL_S = 0.002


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


def eventually(holds: Callable[[], bool]) -> None:
    """Call ``holds`` until it returns true; fail the test if that takes more than ``TIMEOUT_S``.

    The limit is a time, because a fast machine uses up any number of calls too early.
    """
    over = deadline_after(TIMEOUT_S)
    while not holds():
        assert not over(), f"the condition is still false after {TIMEOUT_S} s"
        select.select([], [], [], _POLL_INTERVAL_S)  # Leave the core to the process that we await.


def wait_until_dead(*pids: int) -> None:
    for pid in pids:
        try:
            descriptor = pidfd_open(pid)
        except ProcessLookupError:
            continue
        readable, _, _ = select.select([descriptor], [], [], TIMEOUT_S)
        os.close(descriptor)
        assert readable, f"process {pid} lives on"
