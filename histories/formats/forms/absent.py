"""Parse histories in which a read of nil means "the key was absent", never "not recorded"."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.form import Form, Reading, Vocabulary


@dataclass(frozen=True, slots=True)
class NilIsAbsent:
    """A wrapper that makes a form always take a read of nil to mean that the key was absent."""

    form: Form

    @property
    def vocabulary(self) -> Vocabulary:
        """Return the calls that the wrapped form allows."""
        return self.form.vocabulary

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Form:
        del nil_is_absent
        return self.form.suited_to(entries, nil_is_absent=True)

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterable[Reading]:
        return self.form.read(asked, answered)
