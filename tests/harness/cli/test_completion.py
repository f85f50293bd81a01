"""The shell completes names that Hearsay knows."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from hearsay.harness.run.options import RunOptions
from tests.checker.verdicts import valid
from tests.harness.cli.hearsay import TIMEOUT_S, command
from tests.harness.run.test_index import stored


@pytest.mark.parametrize(
    ("typed", "completed"),
    [
        ("hearsay repl", ["replay"]),
        ("hearsay run --workload cas", ["cas-register"]),
        ("hearsay simulate --faults kill,parti", ["kill,partition"]),
        ("hearsay run --bug stale-r", ["stale-read"]),
        ("hearsay run --system m", ["maelstrom", "mariadb", "mine.py"]),
        ("hearsay check file --model q", ["queue"]),
        ("hearsay show --store runs 2026", ["20260102T030405Z-7"]),
        ("hearsay show --store runs latest", ["latest", "latest-failed"]),
    ],
)
def test_a_name_is_completed(tmp_path: Path, typed: str, completed: list[str]) -> None:
    (tmp_path / "mine.py").touch()
    stored(tmp_path / "runs", RunOptions(seed=7), valid())
    asked = {
        "_HEARSAY_COMPLETE": "complete_bash",
        "COMP_WORDS": typed,
        "COMP_CWORD": str(typed.count(" ")),
    }
    done = subprocess.run(
        command(),
        cwd=tmp_path,
        env={**os.environ, **asked},
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=True,
    )
    assert done.stdout.split() == completed
