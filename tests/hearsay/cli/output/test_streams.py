"""A reader that leaves changes neither the exit code nor the work of a command."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from tests.commands import command
from tests.processes import TIMEOUT_S

STALE = "0: write x 1: ok [0, 1]\n0: write x 2: ok [2, 3]\n0: read x -> 1 [4, 5]\n"


def unread(cwd: Path, *arguments: str, redirect: str = "") -> tuple[int, bytes]:
    """Run a command into a pipe without a reader; return its exit code and standard error."""
    (cwd / "stale.txt").write_text(STALE)
    reader, writer = os.pipe()
    os.close(reader)
    with os.fdopen(writer, "w") as pipe:
        done = subprocess.run(
            ["/bin/sh", "-c", f'"$@" {redirect}', "sh", *command(*arguments)],
            cwd=cwd,
            stdout=pipe,
            stderr=subprocess.PIPE,
            timeout=TIMEOUT_S,
            check=False,
        )
    return done.returncode, done.stderr


@pytest.mark.deep
def test_an_invalid_history_stays_invalid(tmp_path: Path) -> None:
    assert unread(tmp_path, "check", "stale.txt", redirect="2>&1") == (1, b"")


@pytest.mark.deep
@pytest.mark.parametrize(
    ("arguments", "redirect", "code"),
    [
        ("--help", "", 0),
        ("log stale.txt", ">&-", 0),
        ("export stale.txt --to csv --out -", "", 0),
        ("check missing.edn", "2>&1", 2),
        ("check --no-such-option", "2>&-", 2),
        ("check stale.txt --json", ">/dev/full 2>&1", 4),
    ],
)
def test_exit_code_does_not_depend_on_the_reader(
    tmp_path: Path, arguments: str, redirect: str, code: int
) -> None:
    assert unread(tmp_path, *arguments.split(), redirect=redirect) == (code, b"")


@pytest.mark.full
def test_a_simulation_goes_on_and_stores_its_failure(tmp_path: Path) -> None:
    assert unread(tmp_path, "simulate", "--seeds", "1..1", "--bug", "minority-commit")[0] == 1
    assert list(tmp_path.glob("runs/*/*/verdict.json"))
