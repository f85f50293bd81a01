"""A campaign that cuts a run short says what that run has tested, and no more."""

from __future__ import annotations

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
WAITING = 'when = {{event = "log", pattern = "never", within = {}}}\n'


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


@pytest.mark.parametrize(
    ("faults", "code"),
    [
        pytest.param(PAUSE.format(3, 0.2), 0, id="over"),
        pytest.param(PAUSE.format(100, 0.2), 3, id="not begun"),
        pytest.param(PAUSE.format(8, 100), 3, id="healed early", marks=pytest.mark.full),
        pytest.param(
            PAUSE.format(2, 0.2) + WAITING.format(1), 0, id="given up", marks=pytest.mark.full
        ),
        pytest.param(
            PAUSE.format(2, 0.2) + WAITING.format(99) + PAUSE.format(3, 0.2),
            3,
            id="due",
            marks=pytest.mark.full,
        ),
    ],
)
def test_a_schedule_must_get_through_all_its_faults(tmp_path: Path, faults: str, code: int) -> None:
    (tmp_path / "mine.toml").write_text(PAUSE.format(1, 0.2) + faults)
    done = hearsay(*CAMPAIGN, "--schedule", "mine.toml", "--time", "200", cwd=tmp_path)
    assert done.returncode == code, done
    assert ("no run tested all faults of mine.toml" in done.stdout) == (code == 3)


@pytest.mark.parametrize("faults", ["pause,kill", "kill:once,kill:terminate"])
def test_each_named_fault_must_be_reached(tmp_path: Path, faults: str) -> None:
    assert hearsay("init", cwd=tmp_path).returncode == 0  # Unlike STORE, that one survives a kill.
    # With this seed, kill:once comes before kill:terminate.
    campaign = ("campaign", "system.py", "--budget", "12s", "--seed", "2", "--rate", "20")
    long_faults = ("--faults", faults, "--fault-time", "11s", "--time", "200")
    done = hearsay(*campaign, *long_faults, cwd=tmp_path)
    assert done.returncode == 3, done
    assert any(f"no run tested {name} faults" in done.stdout for name in faults.split(","))
