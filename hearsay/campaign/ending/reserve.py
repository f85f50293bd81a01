"""Set disk space aside when a campaign begins, so that a full disk cannot cost it its summary."""

from __future__ import annotations

import errno
import os
from contextlib import suppress
from pathlib import Path
from typing import Final, Self

from hearsay.base.errors import EnvironmentFailure
from hearsay.base.files import wrap_os_errors, write_atomically
from hearsay.store.full_disk import describe_full_disk

SPARE_FILES: Final = 8
"""Four summaries and the kept failures need one each.  The others make room for the rest."""
SPARE_BYTES: Final = 1 << 20
"""A summary usually has less than a tenth of this size."""


class Reserve:
    """Spare files in a campaign's directory.  Leaving the context deletes those that are left."""

    def __init__(self, directory: Path) -> None:
        """Make the spare files, as far as there is space for them."""
        self._spares = [directory / f".reserve-{number}" for number in range(SPARE_FILES)]
        for spare in self._spares:
            with suppress(OSError):
                _allocate(spare)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.release(keep=0)

    def write(self, path: Path, data: bytes) -> None:
        """Write a file of the store atomically; raise ``EnvironmentFailure`` if that fails."""
        with wrap_os_errors(path):
            try:
                write_atomically(path, data)
            except OSError as error:
                if error.errno not in (errno.ENOSPC, errno.EDQUOT) or not self._spares:
                    raise
                self._write_over_spare(path, data)

    def release(self, *, keep: int) -> None:
        """Give back the space of all but ``keep`` spare files."""
        while len(self._spares) > keep:
            with suppress(OSError):
                self._spares.pop().unlink()

    def _write_over_spare(self, path: Path, data: bytes) -> None:
        # Deleting the spare file would not do: the program that has filled the disk may still be
        # running, and would take that space, too.
        spare = self._spares.pop(0)
        try:
            with open(spare, "r+b", opener=_open_no_link) as file:
                file.write(data)
                file.truncate()
            spare.replace(path)
        finally:
            spare.unlink(missing_ok=True)


def full_disk_error(store: Path) -> EnvironmentFailure | None:
    """Return the error that ends the campaign, if the disk has no room for another run."""
    problem = describe_full_disk(store)
    return EnvironmentFailure(problem) if problem else None


def _allocate(spare: Path) -> None:
    """Create ``spare``; one that a killed campaign has left keeps its space."""
    with open(spare, "r+b", opener=_open_no_link) as file:
        # A file system that compresses would need no space for zeros.
        file.write(os.urandom(SPARE_BYTES))


def _open_no_link(name: str, flags: int) -> int:
    return os.open(name, flags | os.O_CREAT | os.O_NOFOLLOW, 0o666)
