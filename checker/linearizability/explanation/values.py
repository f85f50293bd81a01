"""Explain why a value that an operation found cannot have been there."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.base.names import Nanos
from hearsay.checker.linearizability.explanation import symptoms
from hearsay.checker.linearizability.explanation.dependencies import Sources
from hearsay.checker.linearizability.explanation.phrases import (
    Acts,
    Explanation,
    describe_found,
    describe_installed,
    describe_seen,
    explain_failed,
    noun,
    of_unknown_outcome,
)
from hearsay.checker.linearizability.explanation.zones import Zone, conflict
from hearsay.checker.model import ValueModel
from hearsay.histories.call import Failed, Ok, Read
from hearsay.histories.notation import Clock, clock_for
from hearsay.histories.op import FOREVER, Op, answer_of, precedes
from hearsay.histories.quantities import how_often

_SOURCES_SHOWN: Final = 4


def tell_of_values(
    ops: Sequence[Op], evidence: Sequence[Op], accused: Op, model: ValueModel, clock: Clock
) -> Explanation | None:
    """Explain why the register cannot have held the value that ``accused`` saw, or return None.

    Args:
        ops: All ops of the object, used to look up who wrote a value.
        evidence: The ops that the explanation may name.  They have no linearization by themselves.
        model: Tells which value each operation writes or sees.
        clock: Formats moments.
    """
    facts = _Facts(ops, model)
    changes = [op for op in evidence if facts.replaces(op)]
    tale = _Tale(evidence, changes, facts, Acts(clock), clock)
    templates: tuple[Callable[[Op], Explanation | None], ...] = (
        tale.phantom,
        tale.from_failed,
        tale.from_the_future,
        tale.overwritten,
        tale.explain_replaced,
        tale.claimed_twice,
    )
    if facts.value_seen(accused) is not None:
        for template in templates:
            if explanation := template(accused):
                return explanation
    zones = conflict(ops, evidence, model)
    return None if zones is None else tale.both_at_once(*zones, model)


def tell_of_origins(ops: Sequence[Op], model: ValueModel) -> Iterator[tuple[Op, Explanation]]:
    """Yield each of ``ops`` that saw a value which nobody wrote, or only calls that failed."""
    facts = _Facts(ops, model)
    for op in ops:
        if facts.value_seen(op) is not None and not facts.is_written(op):
            clock = clock_for((op,))
            tale = _Tale((op,), (), facts, Acts(clock), clock)
            if explanation := tale.phantom(op) or tale.from_failed(op):
                yield op, explanation


def tell_of_sources(ops: Sequence[Op], op: Op, model: ValueModel, clock: Clock) -> str:
    """Name the ops that may have written the value that ``op`` saw; return "" if none did.

    The result is a clause to append to an explanation: "; 7 can only have come from process 2's
    write of 7, but ...".
    """
    facts = _Facts(ops, model)
    acts = Acts(clock)
    if facts.value_seen(op) is None:
        return ""
    sources = [acts.attempt(each) + of_unknown_outcome(each) for each in facts.serving(op)]
    if facts.is_initial(op):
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
class _Tale:
    """Builds the explanations for ``tell_of_values``, which tries them until one applies.

    Each method takes an op and tries one reason why its answer is impossible. It returns None if
    that reason does not apply. ``changes`` are the compare-and-sets in the evidence that certainly
    changed the value.
    """

    evidence: Sequence[Op]
    changes: Sequence[Op]
    facts: _Facts
    acts: Acts
    clock: Clock

    def phantom(self, op: Op) -> Explanation | None:
        if self.facts.is_initial(op) or self.facts.installers(op) or self.facts.failed_writers(op):
            return None
        return Explanation(
            symptoms.FROM_NOWHERE,
            f"{self.acts.saw(op)}, but nobody ever tried to write that value",
            "Value from nowhere",
            f"{self.acts.briefly(op)}, which nobody ever wrote",
        )

    def from_failed(self, op: Op) -> Explanation | None:
        failed = self.facts.failed_writers(op)
        if self.facts.is_initial(op) or self.facts.installers(op) or not failed:
            return None
        return explain_failed(self.acts.saw(op), self.acts.briefly(op), failed, self.acts)

    def from_the_future(self, op: Op) -> Explanation | None:
        sources = self.facts.installers(op)
        if self.facts.is_initial(op) or not sources:
            return None
        first = min(sources, key=lambda source: source.invoked)
        if first.invoked <= op.completed:
            return None
        return Explanation(
            symptoms.FROM_THE_FUTURE,
            f"{self.acts.saw(op)}, before anyone wrote that value: {self.acts.attempt(first)} "
            f"began only at {self.clock(first.invoked)}",
            "Read from the future",
            f"{self.acts.briefly(op)} before anyone wrote it",
        )

    def overwritten(self, op: Op) -> Explanation | None:
        """Explain a stale read: the value that ``op`` saw was overwritten before ``op`` began."""
        value = describe_seen(op)
        over = self.facts.sources_over(op)
        for other in sorted(self.evidence, key=lambda each: each.invoked):
            if other.invoked < over or not precedes(other, op):
                continue
            there = self.facts.value_certainly_there(other)
            if there is None or there == self.facts.value_seen(op):
                continue
            if not self.facts.all_before(op, other):
                continue
            sources = self.facts.installers(op)
            again = f"nothing wrote {value} again" if sources else f"nothing ever wrote {value}"
            if any(source.invoked > op.completed for source in sources):
                again += " until later"
            finished = (
                f"{self.acts.saw(op)}, although {self.acts.attempt(other)} had finished at "
                f"{self.clock(other.completed)}, before the {noun(op.call)} began, and {again}"
            )
            name = "Stale read"
            brief = self._stale(op, other)
            if self.facts.is_lost(other):
                lost = describe_installed(other.call)
                why = f"nobody ever saw {lost}, so that write may have been lost"
                return Explanation(symptoms.LOST_WRITE, f"{finished}; {why}", name, brief)
            return Explanation(symptoms.LOST_WRITE, f"{finished}: a stale value", name, brief)
        return None

    def explain_replaced(self, op: Op) -> Explanation | None:
        """Explain a stale read: a compare-and-set had already replaced the value ``op`` saw.

        This applies only if ``op`` and the compare-and-set provably saw the same write.
        """
        for other in self.changes:
            if (
                precedes(other, op)
                and self.facts.value_seen(other) == self.facts.value_seen(op)
                and not self.facts.is_initial(op)
                and len(sources := self.facts.serving(op)) == 1
                and self.facts.serving(other) == sources
            ):
                return Explanation(
                    symptoms.LOST_WRITE,
                    f"{self.acts.saw(op)}, although {self.acts.attempt(other)} had finished at "
                    f"{self.clock(other.completed)}, before the {noun(op.call)} began: "
                    f"the value can only have come from {self.acts.attempt(sources[0])}, and "
                    f"process {other.process} had already replaced it",
                    "Stale read",
                    self._stale(op, other),
                )
        return None

    def _stale(self, op: Op, other: Op) -> str:
        found = "read" if isinstance(op.call, Read) else "found"
        old = f"process {op.process} {found} the old value {describe_seen(op)}"
        return f"{old} after {self.acts.done(other)}"

    def claimed_twice(self, op: Op) -> Explanation | None:
        """Explain that more compare-and-sets replaced a value than there were writes of it."""
        if not self.facts.replaces(op):
            return None
        rivals = [
            each
            for each in self.changes
            if self.facts.value_seen(each) == self.facts.value_seen(op)
        ]
        times = len(self.facts.installers(op)) + self.facts.is_initial(op)
        if len(rivals) <= times:
            return None
        claims = " and ".join(
            f"{self.acts.attempt(each)} (answered at {self.clock(each.completed)})"
            for each in rivals
        )
        both = "both" if len(rivals) == 2 else "all"
        often = f"only {how_often(times)}"
        changers = " and ".join(f"process {each.process}" for each in rivals)
        return Explanation(
            symptoms.LOST_UPDATE,
            f"{claims} {both} succeeded, although {describe_seen(op)} appeared "
            f"in the register {often}, and each of them replaced that value",
            "Lost update",
            f"{changers} {both} replaced {describe_seen(op)}, which appeared {often}",
        )

    def both_at_once(self, one: Zone, other: Zone, model: ValueModel) -> Explanation:
        """Explain that the register would have had to hold two values at the same time.

        Each ``Zone`` is an interval in which the register must have held a value (or a chain of
        values linked by compare-and-sets). The second zone fits neither before nor after the first.
        """
        one_values, other_values = self._values_of(one, model), self._values_of(other, model)
        begun = (
            "the start"
            if one.first is None
            else f"{self.clock(one.begun_by)}, when {self.acts.attempt(one.first)} had finished,"
        )
        until = f"{self.clock(one.not_ended_at)}, when {self.acts.attempt(one.last)} began"
        after = f"{self.acts.attempt(other.last)} began at {self.clock(other.not_ended_at)}"
        before = (
            f"the register began with {other_values}"
            if other.first is None
            else f"{self.acts.attempt(other.first)} had finished at {self.clock(other.begun_by)}"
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
        names = {
            value: text
            for op in self.evidence
            for value, text in (
                (model.installs(op.call, answer_of(op)), describe_installed(op.call)),
                (model.needs(op.call, answer_of(op)), describe_found(op)),
            )
        }
        return " and then ".join(names[value] for value in zone.values if value in names)


class _Facts:
    """An index of a key's whole history: which ops wrote each value, and when it was first seen."""

    def __init__(self, ops: Sequence[Op], model: ValueModel) -> None:
        self._ops = ops
        self._model = model
        self._sources: Sources | None = None
        self._installers: dict[Hashable, list[Op]] = {}
        self._failed: dict[Hashable, list[Op]] = {}
        self._seen_first: dict[Hashable, Nanos] = {}
        for op in ops:
            installed = model.installs(op.call, answer_of(op))
            if installed is not None:
                side = self._failed if isinstance(op.outcome, Failed) else self._installers
                side.setdefault(installed, []).append(op)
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
        return self.value_seen(op) in self._installers

    def installers(self, op: Op) -> list[Op]:
        """Return the other ops that may have written the value that ``op`` saw."""
        return [each for each in self._installers.get(self.value_seen(op), []) if each is not op]

    def serving(self, op: Op) -> list[Op]:
        """Return the writes that ``op`` may have read from, given their values and timing.

        If ``op`` read 3 but no write can explain that, the result may still hold one overwritten or
        failed write of 3, for the explanation to name.
        """
        if self._sources is None:
            self._sources = Sources(self._ops, self._model)
        return [self._ops[position] for position in self._sources.of(op)]

    def failed_writers(self, op: Op) -> list[Op]:
        return self._failed.get(self.value_seen(op), [])

    def value_certainly_there(self, op: Op) -> Hashable | None:
        """Return the value that ``op`` wrote, or else the one it saw; None unless ``op`` is ok."""
        if not isinstance(op.outcome, Ok):
            return None
        installed = self._model.installs(op.call, op.outcome)
        return self.value_seen(op) if installed is None else installed

    def is_lost(self, op: Op) -> bool:
        """Return whether ``op`` is an acknowledged write whose value nobody ever saw."""
        installed = self._model.installs(op.call, answer_of(op))
        return installed is not None and installed not in self._seen_first

    def sources_over(self, op: Op) -> Nanos:
        """Return the time from which to look for an op that overwrote the value that ``op`` saw.

        Say that ``op`` read 3. If several writes may have supplied the 3, return the time at which
        the last of them completed. If 3 has only one origin (a write or the initial state), return
        0, to search the whole history. Any earlier read of 3 then proves that this one write had
        taken effect, even if it had not completed yet.
        """
        sources = self._sources_in_time(op)
        if len(sources) + self.is_initial(op) == 1:
            return Nanos(0)
        return max((each.completed for each in sources), default=Nanos(0))

    def all_before(self, op: Op, other: Op) -> bool:
        """Return whether the value that ``op`` saw was certainly written before ``other`` began.

        That holds if all writes of the value had completed by then. It also holds if the value has
        a single origin (one write, or the initial state), and some op had seen it by then. Writes
        that began after ``op`` ended do not count.
        """
        sources = self._sources_in_time(op)
        if all(precedes(each, other) for each in sources):
            return True
        seen_first = self._seen_first.get(self.value_seen(op), FOREVER)
        return len(sources) + self.is_initial(op) == 1 and seen_first < other.invoked

    def _sources_in_time(self, op: Op) -> list[Op]:
        return [each for each in self.installers(op) if each.invoked <= op.completed]
