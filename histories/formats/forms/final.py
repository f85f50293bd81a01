"""Parse histories of eventually consistent systems, dropping all reads but the final ones."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Final, Self

from hearsay.histories.call import Increment, Ok
from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.form import Exchange, Form, LeftOut, Reading, Vocabulary

EARLY: Final = LeftOut("non-final reads, which may be stale")


@dataclass(frozen=True, slots=True)
class FinalReads:
    """Wraps another form, and drops all reads except those marked ``:final? true``.

    Maelstrom writes that mark. If no entry of the file has it, all reads are kept.
    """

    form: Form
    marked: bool = False

    @property
    def vocabulary(self) -> Vocabulary:
        """Return the calls that the wrapped form allows."""
        return self.form.vocabulary

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Self:
        return replace(
            self,
            form=self.form.suited_to(entries, nil_is_absent=nil_is_absent),
            marked=any(entry.final for entry in entries),
        )

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterable[Reading]:
        final = not self.marked or asked.final or (answered is not None and answered.final)
        for reading in self.form.read(asked, answered):
            if final or not _has_answered(reading):
                yield reading
            elif isinstance(reading, Exchange) and isinstance(reading.call, Increment):
                # Keep the increment, but drop the sum that it returned, which may be stale.
                yield Exchange(reading.call, Ok())
            else:
                yield EARLY


def _has_answered(reading: Reading) -> bool:
    """Return whether the operation was answered with a value, even an empty collection."""
    return (
        isinstance(reading, Exchange)
        and isinstance(reading.outcome, Ok)
        and bool(reading.outcome.values)
    )
