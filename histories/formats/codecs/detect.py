"""Choose a stock codec for a history whose workload does not name one."""

from __future__ import annotations

from collections.abc import Iterable, Sequence, Set
from dataclasses import dataclass
from typing import Final

from hearsay.histories.formats.codec import Codec, CodecError, Decoded, Vocabulary, with_nil_reads
from hearsay.histories.formats.codecs.banks import BankCodec
from hearsay.histories.formats.codecs.containers import QueueCodec, SetCodec
from hearsay.histories.formats.codecs.counters import CounterCodec, LockCodec, UniqueIdCodec
from hearsay.histories.formats.codecs.logs import KafkaCodec
from hearsay.histories.formats.codecs.registers import RegisterCodec, StringCodec
from hearsay.histories.formats.codecs.transactions import MIXED_TXNS, REGISTER_TXNS
from hearsay.histories.formats.codecs.versions import VersionedRegisterCodec
from hearsay.histories.formats.entry import HistoryEntry

_CODECS: Final[tuple[Codec, ...]] = (
    MIXED_TXNS,
    REGISTER_TXNS,
    RegisterCodec(),
    StringCodec(),
    SetCodec(),
    CounterCodec(),
    QueueCodec(),
    LockCodec(),
    UniqueIdCodec(),
    BankCodec(),
    KafkaCodec(),
    VersionedRegisterCodec(),
)
"""Of the codecs that fit a file equally well, the first is taken."""


STOCK_VOCABULARY: Final = Vocabulary(
    frozenset().union(*(codec.vocabulary.functions for codec in _CODECS)),
    steps=frozenset().union(*(codec.vocabulary.steps for codec in _CODECS)),
)
"""Every function and transaction step that some stock codec supports."""


def detect_codec(entries: Sequence[HistoryEntry], wanted: Set[str]) -> Codec | None:
    """Return a stock codec that can read the entries, suited to them, if there is one.

    Of several, those with more of the ``wanted`` functions come first: ``add`` may be a set's or a
    counter's.
    """
    calls = [entry for entry in entries if entry.type == "invoke"] or entries
    codecs = sorted(_CODECS, key=lambda codec: -len(wanted & codec.vocabulary.functions))
    adapted = (codec.adapt_to(entries) for codec in codecs)
    return next((codec for codec in adapted if _can_read(codec, calls)), None)


def _can_read(codec: Codec, calls: Iterable[HistoryEntry]) -> bool:
    try:
        for call in calls:
            if call.f != "drain":
                list(codec.read(call, None))
    except CodecError:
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

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Codec:
        return with_nil_reads(self.codec.adapt_to(entries))

    def read(self, invocation: HistoryEntry, completion: HistoryEntry | None) -> Iterable[Decoded]:
        return self.codec.read(invocation, completion)
