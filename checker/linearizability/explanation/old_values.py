"""Explain reads that returned an overwritten value which no write can have restored.

Suppose that a register held A, then B, and a later read returns A.  Some write of A (a *source*)
must then have taken effect after B.  Each candidate is ruled out for one of three reasons: it had
completed before B, it is a compare-and-set whose expected value was gone, or another answer
requires it to have taken effect earlier.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.model import Model, ValueModel
from hearsay.checker.linearizability.answer import SearchCounterexample
from hearsay.checker.linearizability.engines import search_exactly
from hearsay.checker.linearizability.explanation.phrases import (
    OpDescriber,
    call_noun,
    describe_needed_value,
    describe_seen,
    unknown_outcome_suffix,
)
from hearsay.histories.calls.call import CompareAndSet, Failed, Ok
from hearsay.histories.op import Op, ProcessId, answer_of, precedes, replace_fields

_EVIDENCE_MAX: Final = 64
"""No such explanation is tried for evidence with more ops than this; a guess."""
_SOURCES_MAX: Final = 4
"""The largest number of writes that an explanation rules out one by one.

If a read returns the overwritten value 3, the explanation says of each write of 3 why it cannot
have brought 3 back. With more candidates than this, no such explanation is given. It is a guess.
"""


def explain_old_value(
    evidence: Sequence[Op], culprit: Op, model: ValueModel, describer: OpDescriber, budget: Budget
) -> str | None:
    """Explain that the op ``culprit`` saw an overwritten value that nothing can have restored.

    Return None unless each op that may have restored the value can be ruled out separately.

    Args:
        evidence: A non-linearizable subset of the ops, with every write that they may have read.
        model: Tells which value each operation writes or sees.
        describer: Describes operations.
        budget: Limits the search that rules out one write; each write gets its own search.
    """
    answer = answer_of(culprit)
    if answer is None or model.needs(culprit.call, answer) is None or len(evidence) > _EVIDENCE_MAX:
        return None
    return _OldValueExplainer(evidence, model, describer, budget, culprit).explain()


@dataclass(frozen=True, slots=True)
class _OldValueExplainer:
    """Builds the explanation that an op (``reader``) saw a value that was overwritten for good."""

    evidence: Sequence[Op]
    model: ValueModel
    describer: OpDescriber
    budget: Budget
    reader: Op

    def explain(self) -> str | None:
        overwrite = self._last_conflicting_op()
        sources = [
            op
            for op in self.evidence
            if op is not self.reader
            and op.invoked <= self.reader.completed
            and not isinstance(op.outcome, Failed)
            and self.model.installs(op.call, answer_of(op)) == self._value_read
        ]
        if overwrite is None or not sources:
            return None

        # The early sources are ruled out together. Each late one needs a reason of its own.
        early_sources = [op for op in sources if precedes(op, overwrite)]
        late_sources = [op for op in sources if not precedes(op, overwrite)]
        if not late_sources or len(late_sources) > _SOURCES_MAX:
            return None
        reasons = [self._rule_out(op, overwrite) for op in late_sources]
        if None in reasons:
            return None
        if early_sources:
            last = max(early_sources, key=lambda op: op.completed)
            what = (
                self.describer.noun_phrase(last)
                if len(early_sources) == 1
                else "every other write of that value"
            )
            reasons.insert(0, f"{what} had finished by {self.describer.clock(last.completed)}")

        return (
            f"{self.describer.timed_action(self.reader)},"
            f" although {self.describer.noun_phrase(overwrite)} had finished at "
            f"{self.describer.clock(overwrite.completed)},"
            f" before the {call_noun(self.reader.call)} began, and "
            f"no write can have restored {describe_seen(self.reader)}: "
            f"{'; '.join(filter(None, reasons))}"
        )

    @property
    def _value_read(self) -> object:
        return self.model.needs(self.reader.call, answer_of(self.reader))

    def _last_conflicting_op(self) -> Op | None:
        """Return the latest op that shows that the value seen by ``self.reader`` was gone, or None.

        Such an op saw or wrote another value, and ended before ``self.reader`` began.
        """
        before = [
            op
            for op in self.evidence
            if isinstance(op.outcome, Ok)
            and precedes(op, self.reader)
            and self._value_after(op) not in (None, self._value_read)
        ]
        return max(before, key=lambda op: (op.invoked, op.index), default=None)

    def _value_after(self, op: Op) -> object:
        """Return the value that ``op`` left in the register, whether it wrote or only saw it."""
        installed = self.model.installs(op.call, answer_of(op))
        return self.model.needs(op.call, answer_of(op)) if installed is None else installed

    def _contradiction_if_delayed(self, source: Op, overwrite: Op) -> Op | None:
        """Return the op that is impossible if ``source`` takes effect after ``overwrite`` began.

        That may be ``source`` itself.  Return None if the search finds no such op.
        """
        delayed = replace_fields(
            source,
            invoked=max(source.invoked, overwrite.invoked),
            completed=min(source.completed, self.reader.completed),
            outcome=_successful_outcome(source),
        )
        ops = [delayed if op is source else op for op in self.evidence if op is not self.reader]
        ops.sort(key=lambda op: op.invoked)
        # Give every op its own process: ``delayed`` may overlap the next op of its process.
        renumbered = [
            replace_fields(op, index=index, process=ProcessId(index))
            for index, op in enumerate(ops)
        ]
        model: Model[object] = self.model  # type: ignore[assignment]  # every value model is one
        found = search_exactly(renumbered, model, self.budget)
        if not isinstance(found, SearchCounterexample):
            return None
        impossible = ops[found.op.index]
        return source if impossible is delayed else impossible

    def _rule_out(self, source: Op, overwrite: Op) -> str | None:
        """Say why ``source`` cannot have taken effect after ``overwrite``; None if unsure."""
        impossible = self._contradiction_if_delayed(source, overwrite)
        if impossible is None:
            return None

        which = f"{self.describer.noun_phrase(source)}{unknown_outcome_suffix(source)}"
        if impossible is source:
            needed = describe_needed_value(source)
            return f"{which} needed the value {needed}, which was overwritten by then"
        what = (
            f"{self.describer.action(impossible)} at {self.describer.clock(impossible.completed)}"
        )
        if self.model.needs(impossible.call, answer_of(impossible)) == self._value_read:
            return f"{which} must have taken effect earlier, to explain why {what}"
        return f"{which} cannot have restored the value, or it would be impossible that {what}"


def _successful_outcome(op: Op) -> Ok:
    """Return the outcome that a write or compare-and-set has if it installed its value."""
    if isinstance(op.outcome, Ok):
        return op.outcome
    return Ok(op.call.expected) if isinstance(op.call, CompareAndSet) else Ok()
