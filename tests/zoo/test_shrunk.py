"""Every mutant's shrunk run fails with the bug switched on, and passes with it off.

``nox -s zoo -- --renew`` writes these runs.
"""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.built_in_cluster.simulated.shrinking.regression import encode, read_regression
from hearsay.built_in_cluster.simulated.shrinking.shrink import describe_steps
from tests.golden_files import GoldenFiles
from tests.tiers import deep_after, full_after
from tests.zoo.renewal import SHRUNK, failing_plan

FILES = tuple(sorted(SHRUNK.glob("*.json"), key=lambda path: (path.stat().st_size, path)))
"""The shortest runs come first."""


def in_tiers(quick: int, deep: int) -> list[object]:
    """Return ``FILES`` as test parameters; so many are in these tiers, and the rest in ``full``."""
    return [*deep_after(quick, FILES[: quick + deep]), *full_after(0, FILES[quick + deep :])]


@pytest.mark.parametrize("path", in_tiers(4, 56), ids=[path.stem for path in FILES])
def test_a_shrunk_run_fails_with_its_bug(path: Path) -> None:
    regression = read_regression(path)
    assert regression.options.bug == path.stem
    failing_plan(path.stem)


@pytest.mark.parametrize("path", in_tiers(2, 28), ids=[path.stem for path in FILES])
def test_a_shrunk_run_passes_without_its_bug(path: Path, tmp_path: Path) -> None:
    # One seed is enough here, since campaigns test correct nodes with many. It cannot promise
    # every fault a leader, but the test above shows that the faults still reach the bug.
    replace(read_regression(path), seeds=1, leader_hits=()).assert_fixed(tmp_path)


@pytest.mark.parametrize("path", in_tiers(2, 28), ids=[path.stem for path in FILES])
def test_a_shrunk_run_is_reported_as_it_goes(
    path: Path, tmp_path: Path, golden: GoldenFiles
) -> None:
    regression = read_regression(path)
    story = describe_steps(regression.plan, simulate(regression.plan).history())
    if (redescribed := replace(regression, story=story)) != regression:
        golden.check(path, encode(redescribed).decode())
    again = tmp_path / path.name
    again.write_bytes(encode(regression))
    assert read_regression(again) == regression
