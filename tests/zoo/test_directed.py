"""Every bug of the zoo has a directed schedule that reveals this bug and no other."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.directed.checking import CheckedEnv, check_schedule
from tests.directed.transcript import replay
from tests.golden_files import GoldenFiles
from tests.tiers import deep_after
from tests.zoo.catalogue import CATALOGUE
from tests.zoo.command import TRANSCRIPTS


def script(name: str) -> Path:
    return TRANSCRIPTS / f"{name}.txt"


@pytest.mark.parametrize("name", CATALOGUE)
def test_the_schedule_of_a_bug_comes_out_as_written(name: str, golden: GoldenFiles) -> None:
    golden.check(script(name), replay(script(name).read_text(), CheckedEnv(bugs=CATALOGUE).handle))


@pytest.mark.parametrize("name", deep_after(10, CATALOGUE))
def test_the_schedule_reveals_the_bug_and_is_quiet_without_it(name: str) -> None:
    assert check_schedule(script(name).read_text(), CATALOGUE) == (CATALOGUE[name].revealed_by, ())


def test_no_schedule_is_left_over() -> None:
    assert {path.stem for path in TRANSCRIPTS.glob("*.txt")} == set(CATALOGUE)
