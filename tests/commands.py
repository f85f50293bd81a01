"""Run the ``hearsay`` command as a user does: in a separate process, or directly in this one."""

from __future__ import annotations

import io
import shutil
import subprocess
import sys
from contextlib import chdir, redirect_stderr, redirect_stdout
from functools import cache
from pathlib import Path
from unittest.mock import patch

import pytest
import typer.main

from hearsay.base.exit_codes import ExitCode
from hearsay.cli import main
from hearsay.cli.signals import restoring_handlers
from tests.processes import ROOT, TIMEOUT_S

_built_once = cache(typer.main.get_command)
"""Caches Typer's tree of commands: building it takes longer than running most commands."""


def hearsay(*arguments: str | Path, cwd: Path | None = None) -> subprocess.CompletedProcess[str]:
    """Run a command in a process of its own."""
    return subprocess.run(
        command(*arguments),
        cwd=cwd or ROOT,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )


def hearsay_here(
    *arguments: str | Path, cwd: Path | None = None
) -> subprocess.CompletedProcess[str]:
    """Run a command in this process, which saves more than a second.

    Use it unless the command gets signals, forks workers or runs code that may never return.
    """
    typed = ["hearsay", *map(str, arguments)]
    with (
        chdir(cwd or ROOT),
        restoring_handlers(),
        patch.object(sys, "argv", typed),
        patch.object(main, "_exit", sys.exit),  # The real ``_exit`` would kill pytest's process.
        patch.object(typer.main, "get_command", _built_once),
        redirect_stdout(io.StringIO()) as stdout,
        redirect_stderr(io.StringIO()) as stderr,
        pytest.raises(SystemExit) as ended,
    ):
        main.main()
    assert isinstance(ended.value.code, int)
    return subprocess.CompletedProcess(
        typed, ended.value.code, stdout.getvalue(), stderr.getvalue()
    )


def caught_live(store: Path, *options: str) -> subprocess.CompletedProcess[str]:
    """Make a live run that must be invalid; try again if its timing hid the bug."""
    for _ in range(3):
        done = hearsay_here("run", *options, "--store", store)
        if done.returncode == ExitCode.INVALID:
            return done
        assert done.returncode in {ExitCode.VALID, ExitCode.INCONCLUSIVE}, done
        shutil.rmtree(store)
    pytest.fail(f"three runs missed the bug: {options}")


def command(*arguments: str | Path) -> list[str]:
    start = (
        f"import sys; sys.path.insert(0, {str(ROOT)!r}); from hearsay.cli.main import main; main()"
    )
    return [sys.executable, "-c", start, *map(str, arguments)]
