"""The final output of a failing command fits on one screen that is 80 columns wide."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from tests.commands import hearsay_here
from tests.hearsay.stored import store_run

WIDTH = 80


def test_check_leaves_a_long_explanation_to_verbose(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    calls = [
        call
        for key in range(12)
        for call in (f"write k{key} 1: ok", f"write k{key} 2: ok", f"read k{key} -> 1")
    ]
    lines = (f"0: {call} [{2 * n}, {2 * n + 1}]\n" for n, call in enumerate(calls))
    (tmp_path / "h.txt").write_text("".join(lines))
    for name, value in {"TTY_COMPATIBLE": "1", "COLUMNS": str(WIDTH), "TERM": "dumb"}.items():
        monkeypatch.setenv(name, value)
    short = hearsay_here("check", "h.txt", cwd=tmp_path).stdout.splitlines()
    assert len(short) <= 15
    assert max(map(len, short)) <= WIDTH
    assert short[-1] == "more    hearsay check h.txt --verbose"
    whole = hearsay_here("check", "h.txt", "--verbose", cwd=tmp_path).stdout
    assert all(f"Missed write on k{key}:" in whole for key in range(10))


@pytest.mark.deep
def test_a_stack_trace_is_mentioned_beside_the_proof(tmp_path: Path) -> None:
    run = store_run(tmp_path, simulate(sample_plan(0, {"bug": "stale-read", "time_s": 2.0})))
    (run.nodes / "n0").mkdir(parents=True, exist_ok=True)
    (run.nodes / "n0" / "server.log").write_text(
        'Traceback (most recent call last):\n  File "log.py", line 3, in f\nKeyError: 7\n'
    )
    screen = hearsay_here("check", run.path).stdout
    assert screen.splitlines()[1].startswith("Invalid")
    assert "warning: n0 logged a stack trace: KeyError: 7" in screen


@pytest.mark.deep
def test_a_suggested_command_finds_its_run_in_any_store(tmp_path: Path) -> None:
    plan = sample_plan(0, {"bug": "stale-read", "time_s": 5.0})
    run = store_run(store := tmp_path / "it's my store", simulate(plan))
    done = hearsay_here("check", "latest", "--store", store)
    _, _, args = done.stdout.partition(" hearsay replay ")
    assert shlex.split(args.partition("\n")[0].removesuffix(" --pdb")) == [str(run.path)], done
