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

    ``number`` is that of its invocation. ``answer`` is ``None`` unless the completion ``ok`` says
    more than "done". ``ok`` is ``None`` if the outcome is unknown.
    """

    number: int
    key: str
    value: Data
    answer: Data = None
    ok: HistoryEntry | None = None

    @property
    def is_filled_in(self) -> bool:
        """Return whether the completion only supplies what the invocation left nil."""
        return (
            self.ok is not None
            and not self.ok.is_return_value
            and fills_in(self.answer, self.value)
        )


class ObservedValue(NamedTuple):
    """A value that a register held by the time of the entry ``number``."""

    number: int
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
    filled = {w.number: w.answer for w in writes if w.answer is not None and w.is_filled_in}
    with_answer = [w for w in writes if w.answer is not None and w.number not in filled]
    found: list[tuple[int, Interpretation]] = []

    def add(
        known: dict[int, Data], fits: Callable[[Data, Data], bool], *, has_versions: bool
    ) -> None:
        stored = filled | known
        unexplained = _infer_indeterminate_writes(stored, writes, reads, swapped, fits)
        found.append((unexplained, Interpretation(stored, has_versions)))

    has_gaps = any(w.number in filled and w.value is not None for w in writes)
    add({}, fills_in if filled else lambda _read, _sent: False, has_versions=has_gaps)
    answers = {w.number: w.answer for w in with_answer}
    positions = dict.fromkeys(position for read in reads for position in _parts(read.value))
    if with_answer and positions and all(_contains(w.answer, w.value) for w in with_answer):
        add(answers, _contains, has_versions=True)
    elif not {_lookup_key(w.key, w.answer) for w in with_answer}.isdisjoint(
        _lookup_key(*r[1:]) for r in reads
    ):
        add(answers, lambda _read, _sent: True, has_versions=False)
    elif with_answer:
        for position in positions:
            if joined := dict(_match_writes_to_reads(with_answer, reads, position)):
                add(joined, _contains, has_versions=True)
    return [each for _, each in sorted(found, key=lambda pair: pair[0])]


def writes_return_old_values(writes: Sequence[WriteAttempt]) -> bool:
    """Return whether most answers of ``writes`` are values that other writes have sent before."""
    first = {_lookup_key(w.key, w.value): w.number for w in reversed(writes)}
    are_old = [
        first.get(_lookup_key(w.key, w.answer), w.ok.number) < w.ok.number
        for w in writes
        if w.ok is not None and w.answer is not None and not w.is_filled_in
    ]
    return 2 * sum(are_old) > len(are_old)


def _infer_indeterminate_writes(
    stored: dict[int, Data],
    writes: Sequence[WriteAttempt],
    reads: Sequence[ObservedValue],
    swapped: Sequence[ObservedValue],
    fits: Callable[[Data, Data], bool],
) -> int:
    """Add to ``stored`` the writes of unknown outcome; return how many values stay unexplained.

    Each value that is read, though no call stored it, goes to the earliest such write that fits.
    """
    explained = {_lookup_key(w.key, stored.get(w.number, w.value)) for w in writes}
    explained.update(_lookup_key(each.key, each.value) for each in swapped)
    unanswered: dict[str, list[WriteAttempt]] = {}
    for write in writes:
        if write.ok is None:
            unanswered.setdefault(write.key, []).append(write)
    unexplained = 0
    for number, key, value in reads:
        if _lookup_key(key, value) not in explained:
            explained.add(_lookup_key(key, value))
            free = (w for w in unanswered.get(key, ()) if w.number not in stored)
            if candidate := next(
                (w for w in free if w.number < number and fits(value, w.value)), None
            ):
                stored[candidate.number] = value
            else:
                unexplained += 1
    return unexplained


def _match_writes_to_reads(
    with_answer: Sequence[WriteAttempt], reads: Sequence[ObservedValue], position: Data
) -> Iterator[tuple[int, Data]]:
    """Yield each write with a read with its value at ``position``, and its receipt elsewhere."""
    reads_by_pair: dict[Hashable, Data] = {}
    for _, key, value in reads:
        parts = _parts(value)
        if position in parts:
            sent = parts.pop(position)
            reads_by_pair.update((_lookup_key(key, [sent, part]), value) for part in parts.values())
    for write in with_answer:
        for receipt in _parts(write.answer).values() or [write.answer]:
            if (name := _lookup_key(write.key, [write.value, receipt])) in reads_by_pair:
                yield write.number, reads_by_pair[name]


def _contains(whole: Data, part: Data) -> bool:
    return to_edn(part) in map(to_edn, _parts(whole).values())


def _parts(value: Data) -> dict[Data, Data]:
    """Return the parts of a list or a map by index or key; a single value has none."""
    if isinstance(value, list):
        return dict(enumerate(value))
    return dict(value) if isinstance(value, dict) else {}


def _lookup_key(key: str, value: Data) -> Hashable:
    return key, to_edn(value)
