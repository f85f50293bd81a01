"""A campaign that cuts a run short says what that run has tested, and no more."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from hearsay.histories.cluster.event import cut_short_after_ns
from hearsay.histories.journal.journal import read_journal
from tests.commands import hearsay
from tests.processes import ROOT

pytestmark = [pytest.mark.live, pytest.mark.deep]

STORE = ROOT / "docs" / "store" / "system.py"
CAMPAIGN = ("campaign", STORE, "--workload", "register", "--budget", "1s", "--seed", "1")
PAUSE = '[[fault]]\nat = {}\nlasts = {}\nkind = "pause"\ntarget = ["n0"]\n'


def test_a_correct_system_passes_a_run_that_is_cut_short_and_so_does_its_replay(
    tmp_path: Path,
) -> None:
    slow = ("--time", "3000", "--rate", "20", "--faults", "pause", "--keep")
    done = hearsay(*CAMPAIGN, *slow, cwd=tmp_path)
    assert done.returncode == 0, done
    assert "the run was cut short" in done.stdout

    replay = hearsay("replay", "latest", cwd=tmp_path)
    assert replay.returncode == 0, replay
    journals = tmp_path.glob("runs/register/2*/journal.jsonl")
    lengths_ns = [cut_short_after_ns(read_journal(journal).events) for journal in journals]
    assert len(lengths_ns) == 2
    assert None not in lengths_ns


@pytest.mark.parametrize(("at_s", "lasts_s", "code"), [(3, 0.2, 0), (100, 0.2, 3), (8, 100, 3)])
def test_a_schedule_must_get_through_its_last_fault(
    tmp_path: Path, at_s: int, lasts_s: float, code: int
) -> None:
    (tmp_path / "two.toml").write_text(PAUSE.format(1, 0.2) + PAUSE.format(at_s, lasts_s))
    done = hearsay(*CAMPAIGN, "--schedule", "two.toml", "--time", "200", cwd=tmp_path)
    assert done.returncode == code, done
    assert ("no run tested all faults of two.toml" in done.stdout) == (code == 3)


def test_each_named_kind_of_fault_must_be_reached(tmp_path: Path) -> None:
    long_faults = ("--faults", "pause,kill", "--fault-time", "11s", "--time", "200")
    done = hearsay(*CAMPAIGN, *long_faults, "--rate", "20", "--budget", "12s", cwd=tmp_path)
    assert done.returncode == 3, done
    assert re.search("no run tested (pause|kill) faults", done.stdout)
