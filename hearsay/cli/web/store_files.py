"""Decide which files of the store the pages may read, and which runs are still being written."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from hearsay.base.errors import BadInput
from hearsay.base.wall_clock import utc_now
from hearsay.store.store import RunDirectory

IDLE_TIMEOUT_S: Final = 60.0
"""A run counts as ended when its journal has not grown for this long."""

_ALLOWED_PATHS: Final = (
    re.compile(r"[^/]+/[^/]+/(run\.json|test_shrunk\.py)"),
    re.compile(r"campaigns/[^/]+/[^/]+/(summary\.json|tests/\w+\.py)"),
)


def resolve_allowed_file(root: Path, name: str) -> Path | None:
    """Return the file ``name`` below ``root``; ``None`` if there is none that may be shown.

    Links are resolved first, so that none leads out of the store.
    """
    try:
        base = root.resolve()
        path = (base / name).resolve(strict=True)
        relative = path.relative_to(base).as_posix()
    except OSError, ValueError, RuntimeError:
        return None
    is_allowed = any(pattern.fullmatch(relative) for pattern in _ALLOWED_PATHS)
    return path if is_allowed and path.is_file() else None


def is_in_progress(run: RunDirectory) -> bool:
    """Return whether a run seems to be going on: unchecked, and with a journal that still grows."""
    try:
        mtime_s = run.journal.stat().st_mtime
    except OSError, BadInput:
        return False
    return not run.verdict.exists() and utc_now().timestamp() - mtime_s < IDLE_TIMEOUT_S
