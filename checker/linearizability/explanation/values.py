"""Explain why a value that an operation found cannot have been there.

An op *sees* (or *needs*) the value that it finds in the register, and *installs* the one that it
writes; a successful compare-and-set does both. The *sources* of an op are the writes that may have
installed the value that it saw. The *evidence* is the few ops to which the violation was shrunk.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import dataclass
from heapq import nlargest
from typing import Final

from hearsay.base.contrast import WHOLE_CHARS_MAX, contrast, first_difference
from hearsay.base.units import Nanos
from hearsay.checker import symptoms
from hearsay.checker.interface.model import ValueModel
from hearsay.checker.linearizability.explanation.dependencies import SourceIndex
from hearsay.checker.linearizability.explanation.phrases import (
    Explanation,
    OpDescriber,
    call_noun,
    describe_needed_value,
    describe_seen,
    describe_value_after,
    describe_written,
    explain_failed,
    unknown_outcome_suffix,
)
from hearsay.checker.linearizability.explanation.zones import Zone, conflicting_zones
from hearsay.checker.verdicts.severity import Severity
from hearsay.histories.calls.call import Failed, Ok, Read
from hearsay.histories.op import FOREVER, Op, answer_of, precedes
from hearsay.histories.text.formatting import format_times
from hearsay.histories.text.notation import TimeFormatter, time_formatter_for

_SOURCES_SHOWN: Final = 4
_COMPARED_MAX: Final = 20
"""A value from nowhere is compared with this many writes; a guess."""


def explain_value(
    ops: Sequence[Op], evidence: Sequence[Op], culprit: Op, model: ValueModel, clock: TimeFormatter
) -> Explanation | None:
    """Explain why the register cannot have held the value that ``culprit`` saw, or return None.

    Args:
        ops: All ops of the object, used to look up who wrote a value.
        evidence: The ops that the explanation may name.  They have no linearization by themselves.
        model: Tells which value each operation writes or sees.
        clock: Formats moments.
    """
    index = _ValueIndex(ops, model)
    swaps = [op for op in evidence if index.is_swap(op)]
    explainer = _ValueExplainer(evidence, swaps, index, OpDescriber(clock), clock)
    explainers: tuple[Callable[[Op], Explanation | None], ...] = (
        explainer.explain_garbled,
        explainer.explain_unwritten,
        explainer.explain_failed_write,
        explainer.explain_future_read,
        explainer.explain_overwritten,
        explainer.explain_replaced,
        explainer.explain_lost_update,
    )
    if index.value_seen(culprit) is not None:
        for explain in explainers:
            if explanation := explain(culprit):
                return explanation
    zones = conflicting_zones(ops, evidence, model)
    return None if zones is None else explainer.explain_zone_conflict(*zones, model)


def explain_unwritten_values(
    ops: Sequence[Op], model: ValueModel
) -> Iterator[tuple[Op, Explanation]]:
    """Yield each of ``ops`` that saw a value which nobody wrote, or only calls that failed."""
    index = _ValueIndex(ops, model)
    for op in ops:
        if index.value_seen(op) is not None and not index.saw_written_value(op):
            clock = time_formatter_for((op,))
            explainer = _ValueExplainer((op,), (), index, OpDescriber(clock), clock)
            if explanation := explainer.explain_unwritten(op) or explainer.explain_failed_write(op):
                yield op, explanation


def describe_sources(ops: Sequence[Op], op: Op, model: ValueModel, clock: TimeFormatter) -> str:
    """Name the ops that may have written the value that ``op`` saw; return "" if none did.

    The result is a clause to append to an explanation: "; 7 can only have come from process 2's
    write of 7, but ...".
    """
    index = _ValueIndex(ops, model)
    describer = OpDescriber(clock)
    if index.value_seen(op) is None:
        return ""
    sources = [
        describer.noun_phrase(source) + unknown_outcome_suffix(source)
        for source in index.possible_sources(op)
    ]
    if index.saw_initial_value(op):
        sources.insert(0, "the start")
    if not sources:
        return ""
    more = len(sources) - _SOURCES_SHOWN
    if more > 0:
        sources[_SOURCES_SHOWN:] = [f"{more} others"]
    return (
        f"; {describe_seen(op)} can only have come from {' or '.join(sources)}, but no order that "
        f"explains the other answers leaves that value in place for this operation"
    )


@dataclass(frozen=True, slots=True)
class _ValueExplainer:
    """Builds the explanations for ``explain_value``, which tries them until one applies.

    Each method takes an op and tries one reason why its answer is impossible. It returns None if
    that reason does not apply. ``swaps`` are the compare-and-sets in the evidence that certainly
    changed the value.
    """

    evidence: Sequence[Op]
    swaps: Sequence[Op]
    index: _ValueIndex
    describer: OpDescriber
    clock: TimeFormatter

    def explain_unwritten(self, op: Op) -> Explanation | None:
        if (
            self.index.saw_initial_value(op)
            or self.index.writers_of_seen(op)
            or self.index.failed_writers_of_seen(op)
        ):
            return None
        return Explanation(
            symptoms.FROM_NOWHERE,
            f"{self.describer.timed_action(op)}, but nobody had tried to write that value",
            "Value from nowhere",
            f"{self.describer.brief_action(op)}, which nobody ever wrote",
        )

    def explain_garbled(self, op: Op) -> Explanation | None:
        """Show where a long value that nobody wrote departs from the write that is most like it."""
        seen = describe_seen(op)
        if len(seen) <= WHOLE_CHARS_MAX or not self.explain_unwritten(op):
            return None

        def common_ends(write: Op) -> int:
            written = describe_written(write.call)
            return first_difference(seen, written) + first_difference(seen[::-1], written[::-1])

        writes = self.index.latest_writes(before=op)
        nearest = max(writes, key=common_ends, default=None)
        if nearest is None or 2 * common_ends(nearest) < len(seen):
            return None
        garbled, written = contrast(seen, describe_written(nearest.call))
        found = "read" if isinstance(op.call, Read) else "found"
        return Explanation(
            symptoms.FROM_NOWHERE,
            f"{op.who} {found} {garbled} at {self.clock(op.completed)}, but nobody had tried to"
            f" write that value; the most similar is {written}, which {nearest.who} wrote",
            "Value from nowhere",
            f"{op.who} {found} {garbled}, although {written} had been written",
        )

    def explain_failed_write(self, op: Op) -> Explanation | None:
        failed = self.index.failed_writers_of_seen(op)
        if self.index.saw_initial_value(op) or self.index.writers_of_seen(op) or not failed:
            return None
        return explain_failed(
            self.describer.timed_action(op), self.describer.brief_action(op), failed, self.describer
        )

    def explain_future_read(self, op: Op) -> Explanation | None:
        sources = self.index.writers_of_seen(op)
        if self.index.saw_initial_value(op) or not sources:
            return None
        first = min(sources, key=lambda source: source.invoked)
        if first.invoked <= op.completed:
            return None
        has_failed = bool(self.index.failed_writers_of_seen(op))
        aside = ", except in a write that was reported as failed" if has_failed else ""
        return Explanation(
            symptoms.FROM_THE_FUTURE,
            f"{self.describer.timed_action(op)}, before anyone wrote that value{aside}:"
            f" {self.describer.noun_phrase(first)} "
            f"began only at {self.clock(first.invoked)}",
            "Read from the future",
            f"{self.describer.brief_action(op)} before anyone wrote it{aside}",
        )

    def explain_overwritten(self, op: Op) -> Explanation | None:
        """Explain a stale read: the value that ``op`` saw was overwritten before ``op`` began."""
        value = describe_seen(op)
        for overwrite in sorted(self.evidence, key=lambda cited: cited.invoked):
            if not self.index.shows_overwritten(op, overwrite):
                continue
            sources = self.index.writers_of_seen(op)
            again = f"nothing wrote {value} again" if sources else f"nothing ever wrote {value}"
            if any(source.invoked > op.completed for source in sources):
                again += " until later"
            finished = (
                f"{self.describer.timed_action(op)},"
                f" although {self.describer.noun_phrase(overwrite)} had finished at "
                f"{self.clock(overwrite.completed)}, before the {call_noun(op.call)} began,"
                f" and {again}"
            )
            return self._old_value(op, overwrite, finished)
        return None

    def explain_replaced(self, op: Op) -> Explanation | None:
        """Explain a stale read: a compare-and-set had already replaced the value ``op`` saw.

        This applies only if ``op`` and the compare-and-set provably saw the same write.
        """
        if self.index.saw_initial_value(op):
            return None
        seen = self.index.value_seen(op)
        for other in self.swaps:
            if not precedes(other, op) or self.index.value_seen(other) != seen:
                continue
            sources = self.index.possible_sources(op)
            if len(sources) == 1 and self.index.possible_sources(other) == sources:
                return self._old_value(
                    op,
                    other,
                    f"{self.describer.timed_action(op)},"
                    f" although {self.describer.noun_phrase(other)} had finished at "
                    f"{self.clock(other.completed)}, before the {call_noun(op.call)} began: "
                    "the value can only have come from"
                    f" {self.describer.noun_phrase(sources[0])}, and "
                    f"{other.who} had already replaced it",
                )
        return None

    def _old_value(self, op: Op, other: Op, description: str) -> Explanation:
        """Explain that ``op`` missed ``other``, and say whether the newer value was still there.

        The symptom is a lost write even so.  ``violations.py`` changes it to a stale read if the
        misses of all keys show that.
        """
        answers = self.index.answers_since(op, missed=other)
        # An answer that overlaps ``op`` may have seen the newer value just before it was lost.
        later = [answer for answer in answers if precedes(op, answer)] or answers
        if {*map(self.index.value_seen, later)} == {self.index.value_seen(op)}:
            severity, ending = Severity.LOSS, "is missing from all later answers, too"
        elif self.index.is_seen_again(op, missed=other):
            severity, ending = Severity.STALE_READ, "was still there"
        elif self.index.is_seen_again(op, missed=self.index.last_missed(op, since=other)):
            severity, ending = Severity.STALE_READ, "had been replaced by one that was still there"
        else:
            severity, ending = None, "was never seen again, so it may be lost"
        found = "read" if isinstance(op.call, Read) else "found"
        old, newer = contrast(describe_seen(op), describe_value_after(other))
        return Explanation(
            symptoms.LOST_WRITE,
            f"{description}; the newer value {ending}",
            "Stale read" if severity is Severity.STALE_READ else "Missed write",
            f"{op.who} {found} the old value {old}"
            f" after {self.describer.past_action(other, newer)}",
            severity=severity,
        )

    def explain_lost_update(self, op: Op) -> Explanation | None:
        """Explain that more compare-and-sets replaced a value than there were writes of it."""
        if not self.index.is_swap(op):
            return None
        conflicting = [
            swap for swap in self.swaps if self.index.value_seen(swap) == self.index.value_seen(op)
        ]
        times = self.index.count_origins(op, self.index.writers_of_seen(op))
        if len(conflicting) <= times:
            return None

        claims = " and ".join(
            f"{self.describer.noun_phrase(swap)} (answered at {self.clock(swap.completed)})"
            for swap in conflicting
        )
        both = "both" if len(conflicting) == 2 else "all"
        often = f"only {format_times(times)}"
        processes = " and ".join(swap.who for swap in conflicting)
        return Explanation(
            symptoms.LOST_UPDATE,
            f"{claims} {both} succeeded, although {describe_seen(op)} appeared "
            f"in the register {often}, and each of them replaced that value",
            "Lost update",
            f"{processes} {both} replaced {describe_seen(op)}, which appeared {often}",
        )

    def explain_zone_conflict(self, one: Zone, other: Zone, model: ValueModel) -> Explanation:
        """Explain that the register would have had to hold two values at the same time.

        Each ``Zone`` is an interval in which the register must have held a value (or a chain of
        values linked by compare-and-sets). The second zone fits neither before nor after the first.
        """
        one_values, other_values = self._values_of(one, model), self._values_of(other, model)
        held_from = (
            "the start"
            if one.first is None
            else f"{self.clock(one.latest_start)},"
            f" when {self.describer.noun_phrase(one.first)} had finished,"
        )
        held_until = (
            f"{self.clock(one.earliest_end)}, when {self.describer.noun_phrase(one.last)} began"
        )
        why_not_before = (
            f"{self.describer.noun_phrase(other.last)} began at {self.clock(other.earliest_end)}"
        )
        why_not_after = (
            f"the register began with {other_values}"
            if other.first is None
            else f"{self.describer.noun_phrase(other.first)} had finished"
            f" at {self.clock(other.latest_start)}"
        )
        return Explanation(
            symptoms.LOST_WRITE,
            f"the register must have held {one_values} from {held_from}"
            f" to {held_until}. That leaves no time for "
            f"{other_values}: {why_not_before}, and {why_not_after}"
            " (each value was written only once)",
            "Two values at the same time",
            f"the register held {other_values} at a time when it must have held {one_values}",
        )

    def _values_of(self, zone: Zone, model: ValueModel) -> str:
        """Name the register's values in the period ``zone``, such as "3" or "2 and then 5"."""
        names: dict[Hashable, str] = {}
        for op in self.evidence:
            if (written := model.installs(op.call, answer_of(op))) is not None:
                names[written] = describe_written(op.call)
            if (needed := model.needs(op.call, answer_of(op))) is not None:
                names[needed] = describe_needed_value(op)
        return " and then ".join(names[value] for value in zone.values if value in names)


class _ValueIndex:
    """An index of a key's whole history: which ops wrote each value, and when it was first seen."""

    def __init__(self, ops: Sequence[Op], model: ValueModel) -> None:
        self._ops = ops
        self._model = model
        self._sources: SourceIndex | None = None
        self._writers: dict[Hashable, list[Op]] = {}
        self._failed: dict[Hashable, list[Op]] = {}
        self._seen_first: dict[Hashable, Nanos] = {}
        for op in ops:
            installed = model.installs(op.call, answer_of(op))
            if installed is not None:
                table = self._failed if isinstance(op.outcome, Failed) else self._writers
                table.setdefault(installed, []).append(op)
            # A compare-and-set that did not swap counts as a failed write of its replacement.
            elif (refused := model.installs(op.call, None)) is not None:
                self._failed.setdefault(refused, []).append(op)
            seen = self.value_seen(op)
            if seen is not None:
                first = self._seen_first.get(seen, FOREVER)
                self._seen_first[seen] = min(first, op.completed)

    def value_seen(self, op: Op) -> Hashable | None:
        """Return the value that ``op`` saw, or None if it was not answered or saw no value."""
        return self._model.needs(op.call, op.outcome) if isinstance(op.outcome, Ok) else None

    def is_swap(self, op: Op) -> bool:
        """Return whether ``op`` is a successful compare-and-set that changed the value."""
        installed = self._model.installs(op.call, answer_of(op))
        return installed is not None and self.value_seen(op) not in (None, installed)

    def saw_initial_value(self, op: Op) -> bool:
        return self.value_seen(op) == self._model.initial

    def saw_written_value(self, op: Op) -> bool:
        return self.value_seen(op) in self._writers

    def writers_of_seen(self, op: Op) -> list[Op]:
        """Return the other ops that may have written the value that ``op`` saw."""
        return [writer for writer in self._writers.get(self.value_seen(op), []) if writer is not op]

    def latest_writes(self, before: Op) -> list[Op]:
        """Return the last few writes that ``before`` may have seen, the latest first."""
        writes = (write for writers in self._writers.values() for write in writers)
        begun = (write for write in writes if write is not before and not precedes(before, write))
        return nlargest(_COMPARED_MAX, begun, key=lambda write: write.index)

    def count_origins(self, op: Op, writers: Sequence[Op]) -> int:
        """Count ``writers``, and also the initial state if ``op`` saw the initial value."""
        return len(writers) + 1 if self.saw_initial_value(op) else len(writers)

    def possible_sources(self, op: Op) -> list[Op]:
        """Return the writes that ``op`` may have read from, given their values and timing.

        If ``op`` read 3 but no write can explain that, the result may still hold one overwritten or
        failed write of 3, for the explanation to name.
        """
        if self._sources is None:
            self._sources = SourceIndex(self._ops, self._model)
        return [self._ops[position] for position in self._sources.of(op)]

    def failed_writers_of_seen(self, op: Op) -> list[Op]:
        """Return the failed or refused calls that had tried to write what ``op`` saw."""
        failed = self._failed.get(self.value_seen(op), [])
        return [writer for writer in failed if writer is not op and not precedes(op, writer)]

    def value_after(self, op: Op) -> Hashable | None:
        """Return the value that ``op`` wrote, or else the one it saw; None unless ``op`` is ok."""
        if not isinstance(op.outcome, Ok):
            return None
        installed = self._model.installs(op.call, op.outcome)
        return self.value_seen(op) if installed is None else installed

    def last_missed(self, op: Op, since: Op) -> Op:
        """Return the last call that ``op`` has missed; it has at least missed ``since``."""
        between = (other for other in reversed(self._ops) if since.index < other.index < op.index)
        return next((other for other in between if self.shows_overwritten(op, other)), since)

    def is_seen_again(self, op: Op, missed: Op) -> bool:
        """Return whether the value that ``op`` has ``missed`` is seen from then on."""
        return self.value_after(missed) in map(self.value_seen, self.answers_since(op, missed))

    def answers_since(self, op: Op, missed: Op) -> list[Op]:
        """Return the other calls that saw a value from the stale answer ``op`` on.

        If ``op`` has ``missed`` a write of 7, stop when somebody begins to write 7 again.
        """
        writers = self._writers.get(self.value_after(missed), ())
        rewrites = (writer for writer in writers if writer.index > missed.index)
        rewritten_ns = min((rewrite.invoked for rewrite in rewrites), default=FOREVER)

        return [
            other
            for other in self._ops
            if not (other is op or precedes(other, op) or other.completed >= rewritten_ns)
            and self.value_seen(other) is not None
        ]

    def shows_overwritten(self, op: Op, other: Op) -> bool:
        """Return whether ``other`` shows another value between ``op`` and the write that it saw."""
        if not precedes(other, op) or self.value_after(other) in (None, self.value_seen(op)):
            return False
        return self._is_written_before(op, other)

    def _is_written_before(self, op: Op, other: Op) -> bool:
        """Return whether the value that ``op`` saw was certainly written before ``other`` began.

        That holds if all writes of the value had completed by then. It also holds if the value has
        a single origin (one write, or the initial state), and some op had seen it by then. Writes
        that began after ``op`` ended do not count.
        """
        sources = self._writers_invoked_in_time(op)
        if all(precedes(source, other) for source in sources):
            return True
        seen_first = self._seen_first.get(self.value_seen(op), FOREVER)
        return self.count_origins(op, sources) == 1 and seen_first < other.invoked

    def _writers_invoked_in_time(self, op: Op) -> list[Op]:
        return [writer for writer in self.writers_of_seen(op) if writer.invoked <= op.completed]
