"""Choose a stock codec for a history whose workload does not name one."""

from __future__ import annotations

from collections.abc import Iterable, Sequence, Set
from dataclasses import dataclass
from typing import Final

from hearsay.histories.formats.codec import Codec, Reading, Unreadable, Vocabulary
from hearsay.histories.formats.codecs.banks import Banks
from hearsay.histories.formats.codecs.containers import Queues, Sets
from hearsay.histories.formats.codecs.counters import Counters, Identifiers, Locks
from hearsay.histories.formats.codecs.logs import OffsetLogs
from hearsay.histories.formats.codecs.registers import Registers, Texts
from hearsay.histories.formats.codecs.transactions import ANY_STORE
from hearsay.histories.formats.codecs.versions import Versions
from hearsay.histories.formats.entry import HistoryEntry

_CODECS: Final[tuple[Codec, ...]] = (
    ANY_STORE,
    Registers(),
    Texts(),
    Sets(),
    Counters(),
    Queues(),
    Locks(),
    Identifiers(),
    Banks(),
    OffsetLogs(),
    Versions(),
)


STOCK: Final = Vocabulary(
    frozenset().union(*(codec.vocabulary.functions for codec in _CODECS)),
    steps=frozenset().union(*(codec.vocabulary.steps for codec in _CODECS)),
)
"""Every function and transaction step that some stock codec supports."""


def first_fitting(
    entries: Sequence[HistoryEntry], wanted: Set[str], *, nil_is_absent: bool
) -> Codec | None:
    """Return a stock codec that can read the entries, suited to them, if there is one.

    Of several, those with more of the ``wanted`` functions come first: ``add`` may be a set's or a
    counter's.
    """
    calls = [entry for entry in entries if entry.type == "invoke"] or entries
    codecs = sorted(_CODECS, key=lambda codec: -len(wanted & codec.vocabulary.functions))
    suited = (codec.suited_to(entries, nil_is_absent=nil_is_absent) for codec in codecs)
    return next((codec for codec in suited if _can_read(codec, calls)), None)


def _can_read(codec: Codec, calls: Iterable[HistoryEntry]) -> bool:
    try:
        for call in calls:
            if call.f != "drain":
                list(codec.read(call, None))
    except Unreadable:
        return False
    return True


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
