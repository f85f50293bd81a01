"""The notes by which a campaign knows its runs that are under way, and asks them to end.

A worker writes a *note* as soon as its run has a directory, and the campaign removes the note once
it has recorded that run.  So whatever kills either of them, the notes that are left name the runs
that still need a check.  They are files, because workers may be on other machines::

    runs/campaigns/<name>/<UTC time>/under-way/
      <workload>.<run>.json     a ``RunNote``
      go                        renamed to "stop" when the campaign ends
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Final

from msgspec import Struct

from hearsay.base.errors import BadInput
from hearsay.base.files import write_atomically
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    read_document,
)

CHECKING: Final = "checking"
"""The ``RunNote.stage`` of a run whose nodes have stopped."""


class RunNote(Struct, frozen=True, kw_only=True):
    """A stored run of a campaign that has no record yet.

    Attributes:
        task: The number of its task.
        run: Its path relative to the run store.
        sizes: Those of its ``RunJob``.
        stage: The name of the driver's ``Phase``, or ``CHECKING``; empty while the nodes start.
        deadlines: The Unix times at which that stage is to end, and at which it is cut off.
    """

    task: int
    run: str
    sizes: dict[str, float] = {}
    stage: str = ""
    deadlines: tuple[float, ...] = ()


class RunNotes:
    """The notes of the campaign in ``directory``.

    No method raises if the disk is full.  A run that lacks its note is not checked, but it stays.
    """

    def __init__(self, directory: Path) -> None:
        self._folder = directory / "under-way"
        self._go = self._folder / "go"
        self._stop = self._folder / "stop"

    def open(self) -> None:
        """Let runs begin."""
        with suppress(OSError):
            self._folder.mkdir(exist_ok=True)
            self._stop.unlink(missing_ok=True)
            write_atomically(self._go, b"")

    def request_stop(self) -> None:
        """Ask all live runs to end now."""
        with suppress(OSError):
            self._go.replace(self._stop)  # A full disk may have no room for a new file.

    @property
    def is_stop_requested(self) -> bool:
        return self._stop.exists()

    def close(self) -> None:
        """Remove the folder, unless a run still needs it."""
        with suppress(OSError):
            if list(self._folder.iterdir()) == [self._stop]:
                self._stop.unlink()
                self._folder.rmdir()

    def write(self, note: RunNote) -> None:
        with suppress(OSError):
            write_atomically(self._file_of(note.run), formats.RUN_NOTE.encode(note))

    def remove(self, run: str) -> None:
        with suppress(OSError):
            self._file_of(run).unlink()

    def read(self) -> list[RunNote]:
        notes = []
        for file in sorted(self._folder.glob("*.json")):
            with suppress(BadInput):  # Its worker may just have removed it.
                notes.append(read_document(file, formats.RUN_NOTE, RunNote))
        return notes

    def _file_of(self, run: str) -> Path:
        return self._folder / f"{run.replace('/', '.')}.json"
