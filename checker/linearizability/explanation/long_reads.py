"""Explain a wrong read of a long list or set by the one or two elements that are wrong.

A minimal sub-history keeps the addition of every element that its reads show. For a read of two
hundred elements, that buries the two or three operations that contradict each other.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import TypeAlias

from hearsay.checker import symptoms
from hearsay.checker.linearizability.explanation.elements import (
    explain_duplicate,
    explain_missing,
)
from hearsay.checker.linearizability.explanation.phrases import (
    Explanation,
)
from hearsay.histories.calls.call import Add, Append, Failed, Ok, Read, Remove
from hearsay.histories.op import Op
from hearsay.histories.text.abridging import UNABRIDGED_MAX
from hearsay.histories.text.notation import describe_value, time_formatter_for

Proof: TypeAlias = tuple[Explanation, Sequence[Op]]
"""An explanation, and the ops that prove it; the last of them is the wrong read."""


def explain_long_read(ops: Sequence[Op], *, is_list: bool, may_repeat: bool) -> Proof | None:
    """Explain the first read with a plain flaw among the ``ops`` of one list or set, if it is long.

    ``may_repeat`` is true if a read of the set may list an element twice.  Cost: O(n log n + size
    of the answers), plus the number of elements for each read of a set with removals.
    """
    index = _ElementIndex(ops)
    longest: tuple[Op, list[str]] | None = None
    for read in sorted(ops, key=lambda op: op.completed):
        match read:
            case Op(call=Read(), outcome=Ok(values=(tuple() as value,))):
                seen = list(map(describe_value, value))
            case _:
                continue

        proof = next(index.wrong_elements(read, seen), None)
        if not proof and not may_repeat:
            proof = index.wrong_count(read, seen, is_list=is_list)
        if not proof and is_list:
            proof = index.wrong_order(read, seen)
            if not proof and longest:
                proof = _incompatible_order_proof(*longest, read, seen)
        if proof:
            # A short read is left to the usual explanation, which prints it in full.
            return proof if len(seen) > UNABRIDGED_MAX else None
        if longest is None or len(seen) > len(longest[1]):
            longest = read, seen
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

    def wrong_elements(self, read: Op, seen: Sequence[str]) -> Iterator[Proof]:
        """Yield proofs that ``read`` shows an element that cannot be there, or lacks one."""
        for element in seen:
            adds = self._added.get(element, ())
            begun = [add for add in adds if add.invoked <= read.completed]
            if not begun:
                yield self._not_yet_added(read, element)
            for removal in self._removed.get(element, ()):
                is_last = all(add.completed < removal.invoked for add in begun)
                if is_last and removal.completed < read.invoked and isinstance(removal.outcome, Ok):
                    at = time_formatter_for((removal, read))(removal.completed)
                    reason = (
                        f"process {removal.process} had removed it at {at}, before the read began"
                    )
                    yield _wrong_element_proof(
                        symptoms.STALE_READ,
                        "Removed element",
                        read,
                        element,
                        reason,
                        *begun,
                        removal,
                    )

        if not self._removed:  # ``explain_lost_element`` has looked for missing elements.
            return
        shown = frozenset(seen)
        for element, (add, *_) in self._added.items():
            if element not in shown and element not in self._removed:
                lost = explain_missing((read, add), time_formatter_for((add, read)))
                if lost and isinstance(add.outcome, Ok):
                    yield lost, (add, read)

    def _not_yet_added(self, read: Op, element: str) -> Proof:
        if late := self._added.get(element, [])[:1]:
            at = time_formatter_for((read, *late))(late[0].invoked)
            reason = f"process {late[0].process} began to add it only at {at}, after the read"
            return _wrong_element_proof(
                symptoms.FROM_THE_FUTURE, "Element from the future", read, element, reason, *late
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

    def wrong_count(self, read: Op, seen: Sequence[str], *, is_list: bool) -> Proof | None:
        """Return a proof that ``read`` shows an element more often than it can be there."""
        for element, times in Counter(seen).items():
            adds = self._added[element]
            times_max = len(adds) if is_list else 1
            if times > times_max and (duplicate := explain_duplicate(adds, read)):
                explanation, _ = duplicate
                return explanation, (*adds, read)
        return None

    def wrong_order(self, read: Op, seen: Sequence[str]) -> Proof | None:
        """Return a proof that the list has an element before one whose append had ended earlier."""
        newest: tuple[str, Op] | None = None  # The element so far whose append began last.
        for element in seen:
            add, *others = self._added[element]
            if others:
                continue  # It is unknown which of the appends put the element here.
            if newest and add.completed < newest[1].invoked and isinstance(add.outcome, Ok):
                first, later = newest
                clock = time_formatter_for((add, later, read))
                brief = f"process {read.process} read a list with {first} before {element}"
                description = (
                    f"{brief}, although the append of {element} had ended at"
                    f" {clock(add.completed)}, before that of {first} began at"
                    f" {clock(later.invoked)}"
                )
                explanation = Explanation(symptoms.WRONG_ORDER, description, "Wrong order", brief)
                return explanation, (add, later, read)
            if newest is None or add.invoked > newest[1].invoked:
                newest = element, add
        return None


def _wrong_element_proof(
    symptom: str, title: str, read: Op, element: str, reason: str, *others: Op
) -> Proof:
    brief = f"process {read.process}'s read shows {element}"
    description = f"{brief} at {time_formatter_for((*others, read))(read.completed)}, but {reason}"
    return Explanation(symptom, description, title, brief, elements=(element,)), (*others, read)


def _incompatible_order_proof(
    earlier: Op, before: Sequence[str], read: Op, seen: Sequence[str]
) -> Proof | None:
    """Return a proof that neither of two lists is a prefix of the other."""
    for position, (one, other) in enumerate(zip(before, seen, strict=False), start=1):
        if one != other:
            brief = (
                f"process {read.process} read {other} at position {position}, where process"
                f" {earlier.process} had read {one}"
            )
            description = f"{brief}, but appends never change an element's position"
            explanation = Explanation(
                symptoms.WRONG_ORDER,
                description,
                "Incompatible orders",
                brief,
                elements=(one, other),
            )
            return explanation, (earlier, read)
    return None
