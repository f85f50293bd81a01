"""Parse a history without knowing its workload, for commands that only display it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.histories.formats.codec import Codec, Reading, Unreadable, Vocabulary
from hearsay.histories.formats.codecs.banks import Banks
from hearsay.histories.formats.codecs.containers import Queues, Sets
from hearsay.histories.formats.codecs.counters import Counters, Identifiers, Locks
from hearsay.histories.formats.codecs.logs import Logs
from hearsay.histories.formats.codecs.registers import Registers, Texts
from hearsay.histories.formats.codecs.transactions import ANY_STORE
from hearsay.histories.formats.codecs.versions import Versions
from hearsay.histories.formats.entry import HistoryEntry

_CODECS: Final[tuple[Codec, ...]] = (
    *(ANY_STORE, Registers(), Texts(), Sets(), Counters(), Queues(), Locks(), Identifiers()),
    *(Banks(), Logs(), Versions()),
)


@dataclass(frozen=True, slots=True)
class AnyCodec:
    """A codec for histories of unknown kind; ``suited_to`` picks the first real codec that fits.

    That choice is a guess, so it is used only to display a history, never to judge it.
    """

    @property
    def vocabulary(self) -> Vocabulary:
        """Return every function and transaction step that some codec in ``_CODECS`` supports."""
        return Vocabulary(
            frozenset().union(*(codec.vocabulary.functions for codec in _CODECS)),
            steps=frozenset().union(*(codec.vocabulary.steps for codec in _CODECS)),
        )

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Codec:
        calls = [entry for entry in entries if entry.type == "invoke"] or entries
        suited = [codec.suited_to(entries, nil_is_absent=nil_is_absent) for codec in _CODECS]
        return next((codec for codec in suited if _can_read(codec, calls)), suited[1])

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterable[Reading]:
        raise AssertionError(
            "AnyCodec only chooses a codec; call read() on the result of suited_to()"
        )


def _can_read(codec: Codec, calls: Iterable[HistoryEntry]) -> bool:
    try:
        for call in calls:
            if call.f != "drain":
                list(codec.read(call, None))
    except Unreadable:
        return False
    return True
