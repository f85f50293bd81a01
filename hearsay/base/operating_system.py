"""Ask the operating system what it offers.  Live runs need Linux; all else runs on macOS, too."""

from __future__ import annotations

import math
import os
import sys
from pathlib import Path

from hearsay.base.cgroups import cpu_quotas
from hearsay.base.errors import EnvironmentFailure


def cpu_count() -> int:
    """Return the number of cores that this process may use; a cgroup's quota is rounded up."""
    if hasattr(os, "sched_getaffinity"):
        return min(
            [len(os.sched_getaffinity(0)), *(math.ceil(quota.cores) for quota in cpu_quotas())]
        )
    return os.cpu_count() or 1


def user_cache_dir() -> Path:
    """Return Hearsay's folder in the user's cache; it may not exist yet."""
    # ``Path.home`` would raise an error for a user without a home.
    return Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "hearsay")  # noqa: PTH111


def require_linux() -> None:
    """Raise ``EnvironmentFailure`` unless this is Linux; call it before starting real nodes."""
    if sys.platform != "linux":
        raise EnvironmentFailure(
            "live runs need Linux (a container or virtual machine will do); on this system only"
            " 'hearsay simulate' and 'hearsay check' work"
        )


def idle_seconds() -> float:
    """Return the time for which the cores of this process have been idle, summed.  Needs Linux."""
    cpus = {f"cpu{number}" for number in os.sched_getaffinity(0)}
    # A row is "cpu0 USER NICE SYSTEM IDLE ...", in clock ticks.
    rows = (line.split() for line in Path("/proc/stat").read_text().splitlines())
    return sum(int(row[4]) for row in rows if row[0] in cpus) / os.sysconf("SC_CLK_TCK")


def throttled_seconds() -> float:
    """Return the length of all periods in which a cgroup of this process has used up its quota."""
    return sum(quota.throttled_s for quota in cpu_quotas())
