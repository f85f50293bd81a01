"""Tests of ``hearsay zoo --live``, with stubs in place of live runs."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from hearsay.cli.running.run import MadeRun
from hearsay.cli.terminal import Terminal
from hearsay.exit_codes import ExitCode
from hearsay.lab.cli import zoo_live
from hearsay.lab.cli.zoo_live import hunt_live
from hearsay.runs.options import RunOptions
from tests.hearsay.runs.test_index import INVALID, stored

BUG = "stale-read"


def hunted(store: Path, monkeypatch: pytest.MonkeyPatch, *, is_cut_short: bool) -> tuple[str, ...]:
    """Hunt a bug while another process makes runs in the same store; return what was found."""

    def make(options: RunOptions, *_: Any, **__: Any) -> MadeRun:
        run = stored(store, options, INVALID)
        stored(store, RunOptions(seed=9), None)
        return MadeRun(run=run, code=ExitCode.INVALID, is_cut_short=is_cut_short)

    monkeypatch.setattr(zoo_live, "run_one", make)
    (row,), _ = hunt_live([BUG], 2, store, Terminal(quiet=True))
    return row.found


def test_other_runs_in_the_same_store_do_not_matter(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert hunted(tmp_path, monkeypatch, is_cut_short=False) == ("checker: lost update",)


def test_interrupting_a_run_ends_the_hunt(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(KeyboardInterrupt):
        hunted(tmp_path, monkeypatch, is_cut_short=True)
