"""Ask the operating system what it offers.  Live runs need Linux; all else runs on macOS, too."""

from __future__ import annotations

import os
import sys

from hearsay.errors import EnvironmentFailure


def cores() -> int:
    """Return the number of cores that this process may use."""
    if hasattr(os, "sched_getaffinity"):
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1


def require_linux() -> None:
    """Raise ``EnvironmentFailure`` unless this is Linux; call it before starting real nodes."""
    if sys.platform != "linux":
        raise EnvironmentFailure(
            "real nodes need Linux (a container or virtual machine will do), but 'hearsay simulate'"
            " and 'hearsay check' work here"
        )
