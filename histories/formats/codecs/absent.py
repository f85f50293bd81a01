"""Parse histories in which a read of nil means "the key was absent", never "not recorded"."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from hearsay.histories.formats.codec import Codec, Reading, Vocabulary
from hearsay.histories.formats.entry import HistoryEntry


@dataclass(frozen=True, slots=True)
class NilIsAbsent:
    """A wrapper that makes a codec always take a read of nil to mean that the key was absent."""

    codec: Codec

    @property
    def vocabulary(self) -> Vocabulary:
        """Return the calls that the wrapped codec allows."""
        return self.codec.vocabulary

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Codec:
        del nil_is_absent
        return self.codec.suited_to(entries, nil_is_absent=True)

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterable[Reading]:
        return self.codec.read(asked, answered)
