"""Infer which value a write wrote, where a history's invocation and completion disagree.

The completion of ``write 40`` may be a receipt that no read returns, such as the revision 101. It
may be what reads return, such as ``[101 40]``. Or it is 101, and reads return ``[101 40]``. Each
of these is an *interpretation* of the whole file, and the file is invalid only if it is so in all.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from typing import NamedTuple

from hearsay.histories.formats.codecs.base import (
    fills_in,
    to_edn,
)
from hearsay.histories.formats.entry import Data, HistoryEntry


class WriteAttempt(NamedTuple):
    """A write that did not fail.

    Attributes:
        number: The entry number of its invocation.
        began: The position of its invocation among all entries, in order of time.
        sent: The value in its invocation.
        answer: The value in its completion, if that says more than "done"; otherwise ``None``.
        completion: Its ``:ok`` entry; ``None`` if the outcome is unknown.
        ended: The position of that entry.
    """

    number: int
    began: int
    key: str
    sent: Data
    answer: Data = None
    completion: HistoryEntry | None = None
    ended: int = 0

    @property
    def is_filled_in(self) -> bool:
        """Return whether the completion only supplies what the invocation left nil."""
        if self.completion is None or self.completion.is_return_value:
            return False
        return fills_in(self.answer, self.sent)


class ObservedValue(NamedTuple):
    """A value that a register held by the time of the entry at ``position``."""

    position: int
    key: str
    value: Data


class Interpretation(NamedTuple):
    """What writes stored, by the number of their invocation; the others stored what they sent.

    ``has_versions`` is true if the stored values hold more than was sent, such as a version.
    """

    stored: Mapping[int, Data] = {}
    has_versions: bool = False


def rank_interpretations(
    writes: Sequence[WriteAttempt], reads: Sequence[ObservedValue], swapped: Sequence[ObservedValue]
) -> list[Interpretation]:
    """Return the sensible interpretations; those that explain most of the ``reads`` come first.

    ``swapped`` has the values that calls of compare-and-set may have stored.
    """
    answered = [write for write in writes if write.answer is not None]
    # In every interpretation, ``write [nil 40]`` that ends as ``[101 40]`` stored the latter.
    filled_in = {write.number: write.answer for write in answered if write.is_filled_in}
    ambiguous = [write for write in answered if write.number not in filled_in]

    # The answers of the other writes may always be mere receipts.
    receipts = _Guess(
        stored={},
        # If completions fill in nils, a timed-out ``write [nil 40]`` may have stored any [n 40].
        # Otherwise it stored what it sent.
        could_have_stored=fills_in if filled_in else _never,
        # In ``write [nil 40]``, unlike in ``write nil``, the part that is filled in is a version.
        has_versions=any(write.is_filled_in and write.sent is not None for write in answered),
    )

    ranked: list[tuple[int, Interpretation]] = []
    for guess in (receipts, *_guesses_from_reads(ambiguous, reads)):
        stored, unexplained_count = _infer_indeterminate_writes(
            filled_in | guess.stored, writes, reads, swapped, guess.could_have_stored
        )
        ranked.append((unexplained_count, Interpretation(stored, guess.has_versions)))
    return [interpretation for _, interpretation in sorted(ranked, key=lambda pair: pair[0])]


def writes_return_old_values(writes: Sequence[WriteAttempt]) -> bool:
    """Return whether most answers of ``writes`` are values that other writes have sent before."""
    first_sent = {_lookup_key(write.key, write.sent): write.began for write in reversed(writes)}
    answer_count = old_count = 0
    for write in writes:
        if write.completion is None or write.answer is None or write.is_filled_in:
            continue
        answer_count += 1
        sent_at = first_sent.get(_lookup_key(write.key, write.answer))
        if sent_at is not None and sent_at < write.ended:
            old_count += 1
    return 2 * old_count > answer_count


class _Guess(NamedTuple):
    """An ``Interpretation`` of the answered writes only.

    ``could_have_stored(read, sent)`` says whether a timed-out write of ``sent`` may have stored the
    value ``read``.
    """

    stored: dict[int, Data]
    could_have_stored: Callable[[Data, Data], bool]
    has_versions: bool


def _guesses_from_reads(
    writes: Sequence[WriteAttempt], reads: Sequence[ObservedValue]
) -> Iterator[_Guess]:
    """Yield the ways in which the answers of ``writes`` may show up in the values of ``reads``."""
    if not writes:
        return
    answers = {write.number: write.answer for write in writes}
    # The indexes or keys of the values that were read, if those are lists or maps.
    positions = dict.fromkeys(position for read in reads for position in _parts(read.value))

    if positions and all(_contains(write.answer, write.sent) for write in writes):
        # ``write 40`` answers [101 40], and reads return such pairs.
        yield _Guess(answers, _contains, has_versions=True)
        return

    answered = {_lookup_key(write.key, write.answer) for write in writes}
    if any(_lookup_key(read.key, read.value) in answered for read in reads):
        # ``write 40`` answers 41, and a read returns 41.
        yield _Guess(answers, _always, has_versions=False)
        return

    # ``write 40`` answers 101, and reads return [101 40]. Try each position for the written value.
    for position in positions:
        joined = dict(_match_writes_to_reads(writes, reads, position))
        if joined:
            yield _Guess(joined, _contains, has_versions=True)


def _never(_read: Data, _sent: Data) -> bool:
    return False


def _always(_read: Data, _sent: Data) -> bool:
    return True


def _infer_indeterminate_writes(
    known: Mapping[int, Data],
    writes: Sequence[WriteAttempt],
    reads: Sequence[ObservedValue],
    swapped: Sequence[ObservedValue],
    could_have_stored: Callable[[Data, Data], bool],
) -> tuple[dict[int, Data], int]:
    """Return ``known`` plus what timed-out writes stored, and how many values stay unexplained.

    Each value that is read, though no call stored it, goes to the earliest such write that fits.

    Suppose that reads return [version value], that ``write 40`` has timed out, and that a later
    read returns [101 40]. Then that write is taken to have stored [101 40].
    """
    stored = dict(known)
    explained = {_lookup_key(write.key, stored.get(write.number, write.sent)) for write in writes}
    explained.update(_lookup_key(swap.key, swap.value) for swap in swapped)
    unanswered: dict[str, list[WriteAttempt]] = {}
    for write in writes:
        if write.completion is None:
            unanswered.setdefault(write.key, []).append(write)

    unexplained = 0
    for read in reads:
        if _lookup_key(read.key, read.value) in explained:
            continue
        explained.add(_lookup_key(read.key, read.value))
        for write in unanswered.get(read.key, ()):
            is_available = write.number not in stored and write.began < read.position
            if is_available and could_have_stored(read.value, write.sent):
                stored[write.number] = read.value
                break
        else:
            unexplained += 1
    return stored, unexplained


def _match_writes_to_reads(
    with_answer: Sequence[WriteAttempt], reads: Sequence[ObservedValue], position: Data
) -> Iterator[tuple[int, Data]]:
    """Yield the number of each write, with a value that was read and that belongs to it.

    Such a value has what the write sent at ``position``, and the write's receipt in another part.
    With position 1, the read [101 40] belongs to the ``write 40`` that answered 101.
    """
    by_sent_and_receipt: dict[Hashable, Data] = {}
    for _, key, value in reads:
        parts = _parts(value)
        if position in parts:
            sent = parts.pop(position)
            for receipt in parts.values():
                by_sent_and_receipt[_lookup_key(key, [sent, receipt])] = value

    for write in with_answer:
        receipts = list(_parts(write.answer).values()) or [write.answer]
        for receipt in receipts:
            pair = _lookup_key(write.key, [write.sent, receipt])
            if pair in by_sent_and_receipt:
                yield write.number, by_sent_and_receipt[pair]


def _contains(whole: Data, part: Data) -> bool:
    return to_edn(part) in map(to_edn, _parts(whole).values())


def _parts(value: Data) -> dict[Data, Data]:
    """Return the parts of a list or a map by index or key; a single value has none."""
    if isinstance(value, list):
        return dict(enumerate(value))
    return dict(value) if isinstance(value, dict) else {}


def _lookup_key(key: str, value: Data) -> Hashable:
    return key, to_edn(value)
