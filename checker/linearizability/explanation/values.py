"""Explain why a value that an operation found cannot have been there.

An op *sees* (or *needs*) the value that it finds in the register, and *installs* the one that it
writes; a successful compare-and-set does both. The *sources* of an op are the writes that may have
installed the value that it saw. The *evidence* is the few ops to which the violation was shrunk.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.base.units import Nanos
from hearsay.checker import symptoms
from hearsay.checker.interface.model import ValueModel
from hearsay.checker.linearizability.explanation.dependencies import SourceIndex
from hearsay.checker.linearizability.explanation.phrases import (
    Explanation,
    OpDescriber,
    call_noun,
    describe_found,
    describe_seen,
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
    swaps = [op for op in evidence if index.replaces(op)]
    explainer = _ValueExplainer(evidence, swaps, index, OpDescriber(clock), clock)
    explainers: tuple[Callable[[Op], Explanation | None], ...] = (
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
        if index.value_seen(op) is not None and not index.is_written(op):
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
    if index.is_initial(op):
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
        if self.index.is_initial(op) or self.index.writers(op) or self.index.failed_writers(op):
            return None
        return Explanation(
            symptoms.FROM_NOWHERE,
            f"{self.describer.timed_action(op)}, but nobody had tried to write that value",
            "Value from nowhere",
            f"{self.describer.brief_action(op)}, which nobody ever wrote",
        )

    def explain_failed_write(self, op: Op) -> Explanation | None:
        failed = self.index.failed_writers(op)
        if self.index.is_initial(op) or self.index.writers(op) or not failed:
            return None
        return explain_failed(
            self.describer.timed_action(op), self.describer.brief_action(op), failed, self.describer
        )

    def explain_future_read(self, op: Op) -> Explanation | None:
        sources = self.index.writers(op)
        if self.index.is_initial(op) or not sources:
            return None
        first = min(sources, key=lambda source: source.invoked)
        if first.invoked <= op.completed:
            return None
        return Explanation(
            symptoms.FROM_THE_FUTURE,
            f"{self.describer.timed_action(op)}, before anyone wrote that value:"
            f" {self.describer.noun_phrase(first)} "
            f"began only at {self.clock(first.invoked)}",
            "Read from the future",
            f"{self.describer.brief_action(op)} before anyone wrote it",
        )

    def explain_overwritten(self, op: Op) -> Explanation | None:
        """Explain a stale read: the value that ``op`` saw was overwritten before ``op`` began."""
        value = describe_seen(op)
        sources_end = self.index.sources_completed_at(op)
        for other in sorted(self.evidence, key=lambda cited: cited.invoked):
            if other.invoked < sources_end or not precedes(other, op):
                continue
            held = self.index.value_after(other)
            if held is None or held == self.index.value_seen(op):
                continue
            if not self.index.is_written_before(op, other):
                continue

            # ``other`` shows a different value, after the write of the old one and before ``op``.
            sources = self.index.writers(op)
            again = f"nothing wrote {value} again" if sources else f"nothing ever wrote {value}"
            if any(source.invoked > op.completed for source in sources):
                again += " until later"
            finished = (
                f"{self.describer.timed_action(op)},"
                f" although {self.describer.noun_phrase(other)} had finished at "
                f"{self.clock(other.completed)}, before the {call_noun(op.call)} began, and {again}"
            )
            return self._old_value(op, other, finished)
        return None

    def explain_replaced(self, op: Op) -> Explanation | None:
        """Explain a stale read: a compare-and-set had already replaced the value ``op`` saw.

        This applies only if ``op`` and the compare-and-set provably saw the same write.
        """
        if self.index.is_initial(op):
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
                    f"process {other.process} had already replaced it",
                )
        return None

    def _old_value(self, op: Op, other: Op, description: str) -> Explanation:
        """Explain that ``op`` missed ``other``; that is a stale read if the new value came back."""
        later = self.index.seen_after(other, op)
        severity, ending = None, "was never seen again, so it may be lost"
        if self.index.value_after(other) in later:
            severity, ending = Severity.STALE_READ, "came back"
        elif set(later) == {self.index.value_seen(op)}:
            severity, ending = Severity.LOSS, "is missing from all later answers, too"
        found = "read" if isinstance(op.call, Read) else "found"
        return Explanation(
            symptoms.LOST_WRITE,
            f"{description}; the newer value {ending}",
            "Stale read" if severity is Severity.STALE_READ else "Missed write",
            f"process {op.process} {found} the old value {describe_seen(op)}"
            f" after {self.describer.past_action(other)}",
            severity=severity,
        )

    def explain_lost_update(self, op: Op) -> Explanation | None:
        """Explain that more compare-and-sets replaced a value than there were writes of it."""
        if not self.index.replaces(op):
            return None
        conflicting = [
            swap for swap in self.swaps if self.index.value_seen(swap) == self.index.value_seen(op)
        ]
        times = self.index.count_origins(op, self.index.writers(op))
        if len(conflicting) <= times:
            return None

        claims = " and ".join(
            f"{self.describer.noun_phrase(swap)} (answered at {self.clock(swap.completed)})"
            for swap in conflicting
        )
        both = "both" if len(conflicting) == 2 else "all"
        often = f"only {format_times(times)}"
        processes = " and ".join(f"process {swap.process}" for swap in conflicting)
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
        begun = (
            "the start"
            if one.first is None
            else f"{self.clock(one.latest_start)},"
            f" when {self.describer.noun_phrase(one.first)} had finished,"
        )
        until = f"{self.clock(one.earliest_end)}, when {self.describer.noun_phrase(one.last)} began"
        after = (
            f"{self.describer.noun_phrase(other.last)} began at {self.clock(other.earliest_end)}"
        )
        before = (
            f"the register began with {other_values}"
            if other.first is None
            else f"{self.describer.noun_phrase(other.first)} had finished"
            f" at {self.clock(other.latest_start)}"
        )
        return Explanation(
            symptoms.LOST_WRITE,
            f"the register must have held {one_values} from {begun}"
            f" to {until}. That leaves no time for "
            f"{other_values}: {after}, and {before} (each value was written only once)",
            "Two values at the same time",
            f"the register held {other_values} at a time when it must have held {one_values}",
        )

    def _values_of(self, zone: Zone, model: ValueModel) -> str:
        """Name the register's values in the period ``zone``, such as "3" or "2 and then 5"."""
        names: dict[Hashable, str] = {}
        for op in self.evidence:
            names[model.installs(op.call, answer_of(op))] = describe_written(op.call)
            names[model.needs(op.call, answer_of(op))] = describe_found(op)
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

    def replaces(self, op: Op) -> bool:
        """Return whether ``op`` is a successful compare-and-set that changed the value."""
        installed = self._model.installs(op.call, answer_of(op))
        return installed is not None and self.value_seen(op) not in (None, installed)

    def is_initial(self, op: Op) -> bool:
        return self.value_seen(op) == self._model.initial

    def is_written(self, op: Op) -> bool:
        return self.value_seen(op) in self._writers

    def writers(self, op: Op) -> list[Op]:
        """Return the other ops that may have written the value that ``op`` saw."""
        return [writer for writer in self._writers.get(self.value_seen(op), []) if writer is not op]

    def count_origins(self, op: Op, writers: Sequence[Op]) -> int:
        """Count ``writers``, and also the initial state if ``op`` saw the initial value."""
        return len(writers) + 1 if self.is_initial(op) else len(writers)

    def possible_sources(self, op: Op) -> list[Op]:
        """Return the writes that ``op`` may have read from, given their values and timing.

        If ``op`` read 3 but no write can explain that, the result may still hold one overwritten or
        failed write of 3, for the explanation to name.
        """
        if self._sources is None:
            self._sources = SourceIndex(self._ops, self._model)
        return [self._ops[position] for position in self._sources.of(op)]

    def failed_writers(self, op: Op) -> list[Op]:
        """Return the failed or refused calls that had tried to write what ``op`` saw."""
        failed = self._failed.get(self.value_seen(op), [])
        return [writer for writer in failed if writer is not op and not precedes(op, writer)]

    def value_after(self, op: Op) -> Hashable | None:
        """Return the value that ``op`` wrote, or else the one it saw; None unless ``op`` is ok."""
        if not isinstance(op.outcome, Ok):
            return None
        installed = self._model.installs(op.call, op.outcome)
        return self.value_seen(op) if installed is None else installed

    def seen_after(self, newer: Op, op: Op) -> list[Hashable]:
        """Return the values that were seen by the other calls that did not precede ``op``.

        Calls that may have got the value of ``newer`` from a later write do not count.
        """
        writers = self._writers.get(self.value_after(newer), ())
        rewrites = (writer for writer in writers if writer.index > newer.index)
        rewritten_ns = min((rewrite.invoked for rewrite in rewrites), default=FOREVER)

        values = []
        for other in self._ops:
            if other is op or precedes(other, op) or other.completed >= rewritten_ns:
                continue
            if (seen := self.value_seen(other)) is not None:
                values.append(seen)
        return values

    def sources_completed_at(self, op: Op) -> Nanos:
        """Return the time from which to look for an op that overwrote the value that ``op`` saw.

        Say that ``op`` read 3. If several writes may have supplied the 3, return the time at which
        the last of them completed. If 3 has only one origin (a write or the initial state), return
        0, to search the whole history. Any earlier read of 3 then proves that this one write had
        taken effect, even if it had not completed yet.
        """
        sources = self._writers_invoked_in_time(op)
        if self.count_origins(op, sources) == 1:
            return Nanos(0)
        return max((source.completed for source in sources), default=Nanos(0))

    def is_written_before(self, op: Op, other: Op) -> bool:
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
        return [writer for writer in self.writers(op) if writer.invoked <= op.completed]
