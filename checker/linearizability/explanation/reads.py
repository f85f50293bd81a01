"""Explain reads that returned to an old value, and reads that took long.

Suppose that a register held A, then B, and a later read returns A.  Some write of A (a *source*)
must then have taken effect after B.  Each candidate is ruled out for one of three reasons: it had
completed before B, it is a compare-and-set whose expected value was gone, or another answer
requires it to have taken effect earlier.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final, TypeAlias

from hearsay.checker.base import Budget, Model, ValueModel
from hearsay.checker.linearizability.engines import find
from hearsay.checker.linearizability.explanation import phrases
from hearsay.checker.linearizability.explanation.elements import (
    tell_of_missing,
    tell_of_repeated,
)
from hearsay.checker.linearizability.explanation.phrases import (
    Acts,
    Explanation,
    describe_found,
    describe_seen,
    noun,
    of_unknown_outcome,
)
from hearsay.checker.linearizability.search.search import SearchCounterexample
from hearsay.histories.abridging import WHOLE_MAX
from hearsay.histories.call import Add, Append, CompareAndSet, Failed, Ok, Read, Remove
from hearsay.histories.notation import clock_for, describe_value
from hearsay.histories.op import Op, ProcessId, answer_of, precedes, replace_fields

_EVIDENCE_MAX: Final = 64
_SOURCES_MAX: Final = 4
"""The largest number of writes that an explanation rules out one by one.

If a read returns the overwritten value 3, the explanation says of each write of 3 why it cannot
have brought 3 back. With more candidates than this, no such explanation is given.
"""


def tell_of_returns(
    evidence: Sequence[Op], accused: Op, model: ValueModel, acts: Acts, budget: Budget
) -> str | None:
    """Explain that the op ``accused`` saw an overwritten value that nothing can have restored.

    Return None unless each op that may have restored the value can be ruled out separately.

    Args:
        evidence: A non-linearizable subset of the ops, with every write that they may have read.
        model: Tells which value each operation writes or sees.
        acts: Describes operations.
        budget: Limits the search that rules out one write; each write gets its own search.
    """
    answer = answer_of(accused)
    if answer is None or model.needs(accused.call, answer) is None or len(evidence) > _EVIDENCE_MAX:
        return None
    return _Return(evidence, model, acts, budget, accused).explain()


@dataclass(frozen=True, slots=True)
class _Return:
    """Builds the explanation that an op (``seer``) saw a value that was overwritten for good."""

    evidence: Sequence[Op]
    model: ValueModel
    acts: Acts
    budget: Budget
    seer: Op

    def explain(self) -> str | None:
        other = self._other()
        sources = [
            op
            for op in self.evidence
            if op is not self.seer
            and op.invoked <= self.seer.completed
            and not isinstance(op.outcome, Failed)
            and self.model.installs(op.call, answer_of(op)) == self._wanted
        ]
        if other is None or not sources:
            return None
        over = [op for op in sources if precedes(op, other)]
        late = [op for op in sources if not precedes(op, other)]
        if not late or len(late) > _SOURCES_MAX:
            return None
        reasons = [self._reason(op, other) for op in late]
        if None in reasons:
            return None
        if over:
            last = max(over, key=lambda op: op.completed)
            what = self.acts.attempt(last) if len(over) == 1 else "every other write of that value"
            reasons.insert(0, f"{what} had finished by {self.acts.clock(last.completed)}")
        return (
            f"{self.acts.saw(self.seer)}, although {self.acts.attempt(other)} had finished at "
            f"{self.acts.clock(other.completed)}, before the {noun(self.seer.call)} began, and "
            f"no write can have restored {describe_seen(self.seer)}: "
            f"{'; '.join(filter(None, reasons))}"
        )

    @property
    def _wanted(self) -> object:
        return self.model.needs(self.seer.call, answer_of(self.seer))

    def _other(self) -> Op | None:
        """Return the latest op that shows that the value seen by ``self.seer`` was gone, or None.

        Such an op saw or wrote another value, and ended before ``self.seer`` began.
        """
        before = [
            op
            for op in self.evidence
            if isinstance(op.outcome, Ok)
            and precedes(op, self.seer)
            and self._there(op) not in (None, self._wanted)
        ]
        return max(before, key=lambda op: (op.invoked, op.index), default=None)

    def _there(self, op: Op) -> object:
        """Return the value that ``op`` left in the register, whether it wrote or only saw it."""
        installed = self.model.installs(op.call, answer_of(op))
        return self.model.needs(op.call, answer_of(op)) if installed is None else installed

    def _reason(self, source: Op, other: Op) -> str | None:
        """Say why the write ``source`` cannot have taken effect after ``other``; None if unsure."""
        late = replace_fields(
            source,
            invoked=max(source.invoked, other.invoked),
            completed=min(source.completed, self.seer.completed),
            outcome=_certain(source),
        )
        rest = [late if op is source else op for op in self.evidence if op is not self.seer]
        rest.sort(key=lambda op: op.invoked)
        # Give every op its own process: ``late`` may overlap the next op of its process.
        moved = [
            replace_fields(op, index=index, process=ProcessId(index))
            for index, op in enumerate(rest)
        ]
        model: Model[object] = self.model  # type: ignore[assignment]  # every value model is one
        found, _ = find(moved, model, self.budget, looks_ahead=False)
        if not isinstance(found, SearchCounterexample):
            return None
        which = f"{self.acts.attempt(source)}{of_unknown_outcome(source)}"
        counterexample = rest[found.op.index]
        if counterexample is late:
            return (
                f"{which} needed the value {describe_found(source)}, which was overwritten by then"
            )
        what = f"{self.acts.did(counterexample)} at {self.acts.clock(counterexample.completed)}"
        if self.model.needs(counterexample.call, answer_of(counterexample)) == self._wanted:
            return f"{which} must have taken effect earlier, to explain why {what}"
        return f"{which} cannot have restored the value, or it would be impossible that {what}"


def _certain(op: Op) -> Ok:
    """Return the outcome that a write or compare-and-set has if it installed its value."""
    if isinstance(op.outcome, Ok):
        return op.outcome
    return Ok(op.call.expected) if isinstance(op.call, CompareAndSet) else Ok()


# --------------------------------------------------------------------------------------
# Explain a wrong read of a long list or set by the one or two elements that are wrong.
#
# A minimal sub-history keeps the addition of every element that its reads show. For a read of two
# hundred elements, that buries the two or three operations that contradict each other.

Proof: TypeAlias = tuple[Explanation, Sequence[Op]]
"""An explanation, and the ops that prove it; the last of them is the wrong read."""


def tell_of_long_read(ops: Sequence[Op], *, is_list: bool, may_repeat: bool) -> Proof | None:
    """Explain the first read with a plain flaw among the ``ops`` of one list or set, if it is long.

    ``may_repeat`` is true if a read of the set may list an element twice.  Cost: O(n log n + size
    of the answers), plus the number of elements for each read of a set with removals.
    """
    changes = _Changes(ops)
    longest: tuple[Op, list[str]] | None = None
    for read in sorted(ops, key=lambda op: op.completed):
        match read:
            case Op(call=Read(), outcome=Ok(values=(tuple() as value,))):
                seen = list(map(describe_value, value))
            case _:
                continue
        proof = next(changes.wrong_elements(read, seen), None)
        if not proof and not may_repeat:
            proof = changes.wrong_count(read, seen, is_list=is_list)
        if not proof and is_list:
            proof = changes.wrong_order(read, seen) or (longest and _fork(*longest, read, seen))
        if proof:
            return proof if len(seen) > WHOLE_MAX else None
        if longest is None or len(seen) > len(longest[1]):
            longest = read, seen
    return None


class _Changes:
    """The calls that add or remove each element, by the printed element."""

    def __init__(self, ops: Sequence[Op]) -> None:
        self._added: dict[str, list[Op]] = {}
        self._refused: dict[str, list[Op]] = {}
        self._removed: dict[str, list[Op]] = {}
        for op in ops:
            has_failed = isinstance(op.outcome, Failed)
            if isinstance(op.call, Add | Append):
                side = self._refused if has_failed else self._added
            elif isinstance(op.call, Remove) and not has_failed:
                side = self._removed
            else:
                continue
            side.setdefault(describe_value(op.call.element), []).append(op)

    def wrong_elements(self, read: Op, seen: Sequence[str]) -> Iterator[Proof]:
        """Yield proofs that ``read`` shows an element that cannot be there, or lacks one."""
        for element in seen:
            adds = self._added.get(element, ())
            begun = [add for add in adds if add.invoked <= read.completed]
            if not begun:
                yield self._unborn(read, element)
            for gone in self._removed.get(element, ()):
                is_last = all(add.completed < gone.invoked for add in begun)
                if is_last and gone.completed < read.invoked and isinstance(gone.outcome, Ok):
                    at = clock_for((gone, read))(gone.completed)
                    why = f"process {gone.process} had removed it at {at}, before the read began"
                    yield _shows(
                        phrases.STALE_READ, "Removed element", read, element, why, *begun, gone
                    )
        if not self._removed:  # ``tell_of_lost`` has looked for missing elements.
            return
        shown = frozenset(seen)
        for element, (add, *_) in self._added.items():
            if element not in shown and element not in self._removed:
                lost = tell_of_missing((read, add), clock_for((add, read)))
                if lost and isinstance(add.outcome, Ok):
                    yield lost, (add, read)

    def _unborn(self, read: Op, element: str) -> Proof:
        if late := self._added.get(element, [])[:1]:
            at = clock_for((read, *late))(late[0].invoked)
            why = f"process {late[0].process} began to add it only at {at}, after the read"
            return _shows(
                phrases.FROM_THE_FUTURE, "Element from the future", read, element, why, *late
            )
        if refused := self._refused.get(element):
            why = "every attempt to add it was reported as failed"
            return _shows(
                phrases.FAILED_WRITE, "Failed write took effect", read, element, why, *refused
            )
        return _shows(
            phrases.FROM_NOWHERE,
            "Unexpected element",
            read,
            element,
            "nobody ever tried to add it",
        )

    def wrong_count(self, read: Op, seen: Sequence[str], *, is_list: bool) -> Proof | None:
        """Return a proof that ``read`` shows an element more often than it can be there."""
        for element, times in Counter(seen).items():
            adds = self._added[element]
            if times > (len(adds) if is_list else 1) and (told := tell_of_repeated(adds, read)):
                return told[0], (*adds, read)
        return None

    def wrong_order(self, read: Op, seen: Sequence[str]) -> Proof | None:
        """Return a proof that the list has an element before one whose append had ended earlier."""
        newest: tuple[str, Op] | None = None
        for element in seen:
            add, *others = self._added[element]
            if others:
                continue
            if newest and add.completed < newest[1].invoked and isinstance(add.outcome, Ok):
                first, later = newest
                clock = clock_for((add, later, read))
                brief = f"process {read.process} read a list with {first} before {element}"
                sentence = (
                    f"{brief}, although the append of {element} had ended at"
                    f" {clock(add.completed)}, before that of {first} began at"
                    f" {clock(later.invoked)}"
                )
                return Explanation(phrases.WRONG_ORDER, sentence, "Wrong order", brief), (
                    add,
                    later,
                    read,
                )
            if newest is None or add.invoked > newest[1].invoked:
                newest = element, add
        return None


def _shows(symptom: str, name: str, read: Op, element: str, why: str, *others: Op) -> Proof:
    brief = f"process {read.process}'s read shows {element}"
    sentence = f"{brief} at {clock_for((*others, read))(read.completed)}, but {why}"
    return Explanation(symptom, sentence, name, brief, elements=(element,)), (*others, read)


def _fork(earlier: Op, before: Sequence[str], read: Op, seen: Sequence[str]) -> Proof | None:
    """Return a proof that neither of two lists is a prefix of the other."""
    for place, (one, other) in enumerate(zip(before, seen, strict=False), start=1):
        if one != other:
            brief = (
                f"process {read.process} read {other} at position {place}, where process"
                f" {earlier.process} had read {one}"
            )
            sentence = f"{brief}, but appends never change an element's position"
            told = Explanation(
                phrases.WRONG_ORDER, sentence, "Incompatible orders", brief, elements=(one, other)
            )
            return told, (earlier, read)
    return None
