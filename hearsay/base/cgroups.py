"""Read the CPU quotas that cgroups, of version 1 or 2, impose on this process."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from hearsay.base.mounts import parse_mounts

_PROC: Final = Path("/proc/self")


class CpuQuota(NamedTuple):
    """A cgroup may use ``cores``, and has run out of them in periods that last ``throttled_s``."""

    cores: float
    throttled_s: float


def cpu_quotas() -> Iterator[CpuQuota]:
    """Yield the quota of our cgroup, and of each one above it, if it has one."""
    for folder in _cpu_cgroups():
        with suppress(OSError):  # The controller is not enabled here.
            is_v2 = (folder / "cpu.max").exists()
            names = ("cpu.max",) if is_v2 else ("cpu.cfs_quota_us", "cpu.cfs_period_us")
            quota_us, period_us = " ".join((folder / name).read_text() for name in names).split()
            if quota_us not in ("max", "-1"):
                throttled_s = _throttled_periods(folder) * int(period_us) / 1e6
                yield CpuQuota(int(quota_us) / int(period_us), throttled_s)


def _throttled_periods(folder: Path) -> int:
    with suppress(OSError):
        counts = dict(line.split() for line in (folder / "cpu.stat").read_text().splitlines())
        return int(counts.get("nr_throttled", 0))
    return 0


def _cpu_cgroups() -> Iterator[Path]:
    """Yield the folders that may hold a quota for this process."""
    try:
        lines = (_PROC / "cgroup").read_text().splitlines()
        mounts = parse_mounts((_PROC / "mountinfo").read_bytes())
    except OSError:  # This system has no cgroups.
        return
    # A line is "1:cpu,cpuacct:/docker/1f" in version 1, and "0::/docker/1f" in version 2.
    for _, controllers, name in (line.split(":", 2) for line in lines):
        if controllers and "cpu" not in controllers.split(","):
            continue
        for mount in mounts:
            if mount.fstype == ("cgroup" if controllers else "cgroup2"):
                # A container mounts only its own part of the hierarchy.
                path = Path(name)
                own = path.relative_to(mount.root) if path.is_relative_to(mount.root) else Path()
                yield from (mount.point / group for group in (own, *own.parents))
