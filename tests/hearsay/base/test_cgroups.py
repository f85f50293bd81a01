"""The number of cores follows the quota of a cgroup, however that is mounted."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from hearsay.base import cgroups
from hearsay.base.operating_system import cpu_count, throttled_seconds


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize(
    ("root", "own", "percents", "cores"),
    [
        pytest.param("/", "/a/b", {"a/b": None, "other": 100}, 8, id="no quota"),
        pytest.param("/", "/a/b", {"a": 150, "a/b": 400}, 2, id="ancestor"),
        pytest.param("/", "/", {"": 50}, 1, id="namespace"),
        pytest.param("/a", "/a/b", {"": None, "b": 300}, 3, id="part of the hierarchy"),
    ],
)
def test_the_lowest_quota_counts(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    *,
    version: int,
    root: str,
    own: str,
    percents: dict[str, int | None],
    cores: int,
) -> None:
    fstype, controllers = ("cgroup", "cpu,cpuacct") if version == 1 else ("cgroup2", "")
    (tmp_path / "mountinfo").write_text(f"2 1 0:3 {root} {tmp_path} rw shared:1 - {fstype} x rw")
    (tmp_path / "cgroup").write_text(f"2:cpuset:/other\n0:{controllers}:{own}\n")
    for name, percent in percents.items():
        (folder := tmp_path / name).mkdir(parents=True, exist_ok=True)
        (folder / "cpu.stat").write_text("nr_periods 9\nnr_throttled 5\n")
        if version == 1:
            (folder / "cpu.cfs_quota_us").write_text(f"{percent or -1}\n")
            (folder / "cpu.cfs_period_us").write_text("100\n")
        else:
            (folder / "cpu.max").write_text(f"{percent or 'max'} 100\n")
    monkeypatch.setattr(cgroups, "_PROC", tmp_path)
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: set(range(8)))
    assert cpu_count() == cores
    assert (throttled_seconds() > 0) == (cores < 8)
