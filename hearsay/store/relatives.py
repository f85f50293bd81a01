"""Find the runs and the campaign to which a run is related.

Only the shrunk run records a relation: the ``arguments`` in its ``run.json`` are "shrink" and the
name of the original.  So a run that is deleted leaves no stale entry in any other.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from hearsay.base.errors import BadInput
from hearsay.store.store import CAMPAIGNS, RunDirectory

_SHRINK: Final = "shrink"


def record_original(shrunk: RunDirectory, original: RunDirectory) -> None:
    """Note in ``shrunk`` which run it was shrunk from; raise ``OSError`` or ``BadInput``."""
    # This is "register/20261128T021700Z-7", unless the original is in another store.
    name = os.path.relpath(original.path.resolve(), store_of(shrunk))
    shrunk.write_record(replace(shrunk.read_record(), arguments=(_SHRINK, name)))


def original_of(run: RunDirectory) -> RunDirectory | None:
    """Return the run from which ``run`` was shrunk, if there is one and it still exists."""
    with suppress(BadInput, OSError, ValueError):
        match run.read_record().arguments:
            case (command, name) if command == _SHRINK:
                original = RunDirectory((store_of(run) / name).resolve())
                # Earlier versions stored the name as it was typed, and "latest" has moved since.
                if "/" in name and original.record.is_file():
                    return original
            case _:
                pass
    return None


def shrunk_runs_of(run: RunDirectory) -> list[RunDirectory]:
    """Return the runs of the same store that were shrunk from ``run``, the oldest first."""
    # Names begin with the time, and a shrunk run is the later one.  So nearly all of a campaign's
    # thousands of runs can be skipped without opening a file.
    path = run.path.resolve()
    started = path.name.partition("-")[0]
    later = sorted(name for name in os.listdir(path.parent) if name >= started)  # noqa: PTH208  Paths are slow.
    # Only shrunk runs have a test.
    shrunk = (
        RunDirectory(path.parent / name)
        for name in later
        if (path.parent / name / "test_shrunk.py").is_file()
    )
    return [other for other in shrunk if original_of(other) == RunDirectory(path)]


def campaign_of(run: RunDirectory) -> Path | None:
    """Return the folder of the campaign that made ``run``, if there is one and it still exists."""
    with suppress(BadInput, OSError, ValueError):
        if campaign := run.read_record().campaign:
            folder = (store_of(run) / CAMPAIGNS / campaign).resolve()
            return folder if folder.is_dir() else None
    return None


def store_of(run: RunDirectory) -> Path:
    return run.path.resolve().parent.parent
