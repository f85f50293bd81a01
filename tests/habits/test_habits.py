"""However its habits combine, a correct store is never invalid, and a flawed one never valid."""

from __future__ import annotations

from contextlib import chdir
from pathlib import Path

import pytest

from hearsay.base.exit_codes import ExitCode
from tests.habits.storage import APPENDING, REPLACING, Storage
from tests.habits.trials import FLAWS, Trial, can_write, correct_trial, flawed_trial
from tests.skips import require_supervisor
from tests.tiers import soak_after


@pytest.mark.parametrize("writes", [*APPENDING, *REPLACING])
def test_the_store_reads_what_it_has_written(tmp_path: Path, writes: str) -> None:
    storage = Storage(writes if can_write(writes) else "fsync", probes=True, syncs=True)
    with chdir(tmp_path):
        storage.recover()
        storage.add({("a", 1)})
        storage.add({("a", 1), ("b", 2)})
        storage.recover()
        assert storage.load()[0] == {("a", 1), ("b", 2)}


@pytest.mark.live
@pytest.mark.full
def test_with_plain_habits_the_store_is_valid(tmp_path: Path) -> None:
    """Otherwise the other tests would pass if every run were inconclusive."""
    done = Trial(1, {}, ("--faults=kill,pause", "--failover-time=4s"), is_busy=False).run(tmp_path)
    assert done.returncode == ExitCode.VALID, done.stdout


@pytest.mark.live
@pytest.mark.full
@pytest.mark.parametrize("seed", soak_after(len(FLAWS), range(4 * len(FLAWS))))
@pytest.mark.parametrize("is_flawed", [False, True])
def test_no_combination_gets_a_wrong_verdict(tmp_path: Path, seed: int, *, is_flawed: bool) -> None:
    require_supervisor()
    trial = flawed_trial(seed) if is_flawed else correct_trial(seed)
    done = trial.run(tmp_path)
    assert trial.allows(done.returncode), f"{trial}\n{done.stdout}{done.stderr}"
