"""What the parser of any format makes of a file."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from msgspec import Struct, field

from hearsay.histories.formats.entry import HistoryEntry

NO_PROCESS_NOTE: Final = "Entries without a process are read as calls of one client each."


class Transcript(Struct, frozen=True):
    """The entries of a file, and the conventions of its format.

    Attributes:
        entries: Those of the clients, in the order of the file.
        nemesis: Those of the nemesis, which become faults.
        left_out: Counts what the parser has left out, by reason.
        notes: Sentences about how the file was parsed.
        has_results: True if calls may have their answers in a field of their own.
        nil_is_absent: True if a read of nil means that the key was absent.
        in_order: True if the entries are meant to be in the order in which they happened.
        is_timeless: True if the format cannot say when calls happened.
        is_porcupine: True if Porcupine's rules hold: even two calls of one client are concurrent
            if one returns at the very time at which the other begins.
        time_unit: The unit of times that are bare numbers; by default it is guessed.
    """

    entries: Sequence[HistoryEntry]
    nemesis: Sequence[HistoryEntry] = ()
    left_out: Counter[str] = field(default_factory=Counter)
    notes: tuple[str, ...] = ()
    has_results: bool = False
    nil_is_absent: bool = False
    in_order: bool = True
    is_timeless: bool = False
    is_porcupine: bool = False
    time_unit: str | None = None
