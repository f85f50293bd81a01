"""Explain a wrong read of a long list or set by the one or two elements that are wrong.

A minimal sub-history keeps the addition of every element that its reads show. For a read of two
hundred elements, that buries the two or three operations that contradict each other.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from msgspec import Struct

from hearsay.checker import symptoms
from hearsay.checker.linearizability.explanation.elements import (
    explain_duplicate,
    explain_missing,
)
from hearsay.checker.linearizability.explanation.phrases import (
    Explanation,
    Proof,
)
from hearsay.histories.calls.call import Add, Append, Failed, Ok, Read, Remove
from hearsay.histories.op import Op
from hearsay.histories.text.abridging import UNABRIDGED_MAX
from hearsay.histories.text.notation import describe_value, time_formatter_for


class _Read(NamedTuple):
    """A read, and the printed elements that it returned."""

    op: Op
    seen: list[str]


class _Appended(Struct, gc=False):
    element: str
    op: Op


def explain_long_read(ops: Sequence[Op], *, is_list: bool, may_repeat: bool) -> Proof | None:
    """Explain the first read with a plain flaw among the ``ops`` of one list or set, if it is long.

    ``may_repeat`` is true if a read of the set may list an element twice.  Cost: O(n log n + size
    of the answers), plus the number of elements for each read of a set with removals.
    """
    index = _ElementIndex(ops)
    longest: _Read | None = None
    for read in sorted(ops, key=lambda op: op.completed):
        match read:
            case Op(call=Read(), outcome=Ok(values=(tuple() as value,))):
                seen = list(map(describe_value, value))
            case _:
                continue

        proof = index.first_flaw(read, seen, is_list=is_list, may_repeat=may_repeat)
        if not proof and is_list and longest:
            proof = _incompatible_order_proof(longest, read, seen)
        if proof:
            # A short read is left to the usual explanation, which prints it in full.
            return proof if len(seen) > UNABRIDGED_MAX else None
        if longest is None or len(seen) > len(longest.seen):
            longest = _Read(read, seen)
    return None


class _ElementIndex:
    """The calls that add or remove each element, by the printed element."""

    def __init__(self, ops: Sequence[Op]) -> None:
        self._added: dict[str, list[Op]] = {}
        self._failed_adds: dict[str, list[Op]] = {}
        self._removed: dict[str, list[Op]] = {}
        for op in ops:
            has_failed = isinstance(op.outcome, Failed)
            if isinstance(op.call, Add | Append):
                table = self._failed_adds if has_failed else self._added
            elif isinstance(op.call, Remove) and not has_failed:
                table = self._removed
            else:
                continue
            table.setdefault(describe_value(op.call.element), []).append(op)

    def first_flaw(
        self, read: Op, seen: Sequence[str], *, is_list: bool, may_repeat: bool
    ) -> Proof | None:
        """Return a proof that ``read`` is wrong, whatever other reads returned."""
        if proof := self._impossible_element(read, seen) or self._missing_element(read, seen):
            return proof
        # From here on, every element of the read has an addition.
        if not may_repeat and (proof := self._wrong_count(read, seen, is_list=is_list)):
            return proof
        return self._wrong_order(read, seen) if is_list else None

    def _impossible_element(self, read: Op, seen: Sequence[str]) -> Proof | None:
        """Return a proof that ``read`` shows an element that was not yet added, or was removed."""
        for element in seen:
            begun = [add for add in self._added.get(element, ()) if add.invoked <= read.completed]
            if not begun:
                return self._not_yet_added(read, element)
            for removal in self._removed.get(element, ()):
                follows_all_adds = all(add.completed < removal.invoked for add in begun)
                precedes_read = isinstance(removal.outcome, Ok) and removal.completed < read.invoked
                if follows_all_adds and precedes_read:
                    return _removed_element_proof(read, element, begun, removal)
        return None

    def _missing_element(self, read: Op, seen: Sequence[str]) -> Proof | None:
        if not self._removed:
            return None  # Without removals, ``explain_lost_element`` has done this already.
        shown = frozenset(seen)
        for element, (add, *_) in self._added.items():
            if element not in shown and element not in self._removed:
                lost = explain_missing(read, add, time_formatter_for((add, read)))
                if lost and isinstance(add.outcome, Ok):
                    return Proof(lost, (add, read))
        return None

    def _not_yet_added(self, read: Op, element: str) -> Proof:
        if adds := self._added.get(element):
            first = adds[0]
            at = time_formatter_for((read, first))(first.invoked)
            reason = f"{first.who} began to add it only at {at}, after the read"
            return _wrong_element_proof(
                symptoms.FROM_THE_FUTURE, "Element from the future", read, element, reason, first
            )
        if failed_adds := self._failed_adds.get(element):
            reason = "every attempt to add it was reported as failed"
            return _wrong_element_proof(
                symptoms.FAILED_WRITE,
                "Failed write took effect",
                read,
                element,
                reason,
                *failed_adds,
            )
        return _wrong_element_proof(
            symptoms.FROM_NOWHERE,
            "Unexpected element",
            read,
            element,
            "nobody ever tried to store it",
        )

    def _wrong_count(self, read: Op, seen: Sequence[str], *, is_list: bool) -> Proof | None:
        """Return a proof that ``read`` shows an element more often than it can be there."""
        for element, times in Counter(seen).items():
            adds = self._added[element]
            times_max = len(adds) if is_list else 1
            if times > times_max and (duplicate := explain_duplicate(adds, read)):
                return Proof(duplicate.explanation, (*adds, read))
        return None

    def _wrong_order(self, read: Op, seen: Sequence[str]) -> Proof | None:
        """Return a proof that the list has an element before one whose append had ended earlier."""
        newest: _Appended | None = None  # The element so far whose append began last.
        for element in seen:
            add, *others = self._added[element]
            if others:
                continue  # It is unknown which of the appends put the element here.
            if newest and add.completed < newest.op.invoked and isinstance(add.outcome, Ok):
                clock = time_formatter_for((add, newest.op, read))
                brief = f"{read.who} read a list with {newest.element} before {element}"
                description = (
                    f"{brief}, although the append of {element} had ended at"
                    f" {clock(add.completed)}, before that of {newest.element} began at"
                    f" {clock(newest.op.invoked)}"
                )
                explanation = Explanation(symptoms.WRONG_ORDER, description, "Wrong order", brief)
                return Proof(explanation, (add, newest.op, read))
            if newest is None or add.invoked > newest.op.invoked:
                newest = _Appended(element, add)
        return None


def _removed_element_proof(read: Op, element: str, adds: Sequence[Op], removal: Op) -> Proof:
    at = time_formatter_for((removal, read))(removal.completed)
    reason = f"{removal.who} had removed it at {at}, before the read began"
    return _wrong_element_proof(
        symptoms.STALE_READ, "Removed element", read, element, reason, *adds, removal
    )


def _wrong_element_proof(
    symptom: str, title: str, read: Op, element: str, reason: str, *others: Op
) -> Proof:
    brief = f"{read.who}'s read shows {element}"
    description = f"{brief} at {time_formatter_for((*others, read))(read.completed)}, but {reason}"
    explanation = Explanation(symptom, description, title, brief, elements=(element,))
    return Proof(explanation, (*others, read))


def _incompatible_order_proof(earlier: _Read, read: Op, seen: Sequence[str]) -> Proof | None:
    """Return a proof that neither of two lists is a prefix of the other."""
    for position, (one, other) in enumerate(zip(earlier.seen, seen, strict=False), start=1):
        if one != other:
            brief = (
                f"{read.who} read {other} at position {position}, where process"
                f" {earlier.op.process} had read {one}"
            )
            description = f"{brief}, but appends never change an element's position"
            explanation = Explanation(
                symptoms.WRONG_ORDER,
                description,
                "Incompatible orders",
                brief,
                elements=(one, other),
            )
            return Proof(explanation, (earlier.op, read))
    return None
