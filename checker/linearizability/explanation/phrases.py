"""The phrases of which explanations are made."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from hearsay.checker.symptoms import FAILED_WRITE
from hearsay.checker.verdicts.severity import Severity
from hearsay.histories.calls.call import (
    UNREPORTED,
    Acquire,
    Add,
    Append,
    Call,
    CompareAndSet,
    Dequeue,
    Failed,
    Indeterminate,
    Ok,
    Read,
    Release,
    Txn,
    Value,
    Write,
    written_value,
)
from hearsay.histories.calls.op_classes import did_not_swap
from hearsay.histories.op import Op
from hearsay.histories.text.abridging import abridge
from hearsay.histories.text.notation import (
    TimeFormatter,
    describe_call,
    describe_outcome,
    describe_value,
)


class Explanation(NamedTuple):
    """An explanation of a violation, and the two parts of its headline.

    Attributes:
        symptom: One of the constants in ``symptoms.py``.
        description: The full explanation.
        title: The headline's first part ("Stale read"); empty if there is no headline.
        brief: The headline's second part, which says who did what; empty likewise.
        extra_evidence: The ops that it names although a minimal proof may lack them, such as a
            write that took effect but was reported as failed.
        elements: The printed elements of a list or set that it is about (``Operations.elements``).
        severity: For a missed write, ``STALE_READ`` if its value came back, and ``LOSS`` if it
            stayed away.  ``None`` leaves it to the symptom.
        is_generic: True if the headline only names the answer, and not why it is impossible.
    """

    symptom: str
    description: str
    title: str = ""
    brief: str = ""
    extra_evidence: tuple[Op, ...] = ()
    elements: tuple[str, ...] = ()
    severity: Severity | None = None
    is_generic: bool = False


class Proof(NamedTuple):
    """An explanation, and the ops that prove it; the last of them has the wrong answer."""

    explanation: Explanation
    evidence: Sequence[Op]


@dataclass(frozen=True, slots=True)
class OpDescriber:
    """Builds phrases that describe operations; ``clock`` formats the times in them."""

    clock: TimeFormatter

    def timed_action(self, op: Op) -> str:
        """Describe what an op saw, and when it completed: ``process 4 read 7 at 1.204 s``."""
        return f"{self.action(op)} at {self.clock(op.completed)}"

    def action(self, op: Op) -> str:
        """Describe what an op did: ``process 4 read 7``."""
        match op.call, op.outcome:
            case Read(), Ok(values=values):
                return f"{op.who} read {abridge(values[0])}"
            case CompareAndSet(), Ok(values=values):
                return f"{op.who} found {describe_seen(op)} (in {describe_call(op.call)})"
            case Acquire(), Ok(values=values):
                token = f" with token {describe_value(values[0])}" if values else ""
                return f"{op.who} acquired the lock{token}"
            case Release(), Ok():
                return f"{op.who} released the lock"
            case Dequeue(), Ok(values=()):
                return f"{op.who} found the queue empty"
            case _, Ok(values=values) if values:
                answer = describe_outcome(op.call, op.outcome, abridge)
                return f"{op.who}'s {describe_call(op.call)} {answer}"
            case _:
                return f"{op.who}'s {describe_call(op.call)}"

    def brief_action(self, op: Op) -> str:
        """Describe what an op saw, for a headline: ``process 4 read 7`` (``found 7`` for a cas)."""
        if isinstance(op.call, CompareAndSet) and isinstance(op.outcome, Ok):
            return f"{op.who} found {describe_seen(op)}"
        return self.action(op)

    def past_action(self, op: Op, value: str = "") -> str:
        """Describe an op as completed: ``7 had been written``, ``process 4 had read 7``.

        ``value`` replaces the printed value, for a caller that has cut a long one.
        """
        match op.call:
            case _ if did_not_swap(op):
                return f"{op.who} had found {value or describe_value_after(op)}"
            case Write() | CompareAndSet():
                return f"{value or describe_value_after(op)} had been written"
            case Read():
                return f"{op.who} had read {value or describe_value_after(op)}"
            case _:
                return f"{self.noun_phrase(op)} had finished"

    def brief_noun_phrase(self, op: Op) -> str:
        """Describe an op as a noun, without a long call or answer: ``process 3's read``."""
        match op.call, op.outcome:
            case Txn(), _:
                return f"{op.who}'s transaction"
            case Read(), Ok(values=(tuple(), *_)):
                return f"{op.who}'s read"
            case _:
                return self.noun_phrase(op)

    def noun_phrase(self, op: Op) -> str:
        """Describe an op as a noun: ``process 2's write of 9``, ``process 3's read of 5``."""
        match op.call, op.outcome:
            case Read(), Ok(values=values):
                return f"{op.who}'s read of {abridge(values[0])}"
            case Write(value=value), _:
                return f"{op.who}'s write of {describe_value(value)}"
            case Add(element=element), _:
                return f"{op.who}'s addition of {describe_value(element)}"
            case Append(element=element), _:
                return f"{op.who}'s append of {describe_value(element)}"
            case _ if did_not_swap(op):
                return f"{op.who}'s {describe_call(op.call)} that found {describe_seen(op)}"
            case CompareAndSet(expected=expected, replacement=replacement), _:
                return (
                    f"{op.who}'s change from {describe_value(expected)} "
                    f"to {describe_value(replacement)}"
                )
            case _:
                return f"{op.who}'s {describe_call(op.call)}"


def describe_seen(op: Op) -> str:
    """Describe the value in the answer of a read or cas."""
    assert isinstance(op.outcome, Ok), "only an answered op has a value to describe"
    value: Value = op.outcome.values[0]
    if value == UNREPORTED and isinstance(op.call, CompareAndSet):
        return f"a value other than {describe_value(op.call.expected)}"
    return describe_value(value)


def describe_value_after(op: Op) -> str:
    """Describe the value that a write, a read or a cas has left in a register."""
    only_saw = isinstance(op.call, Read) or did_not_swap(op)
    return describe_seen(op) if only_saw else describe_written(op.call)


def describe_needed_value(op: Op) -> str:
    """Describe the value that ``op`` saw or, for an unanswered cas, expected; "" for a write."""
    if isinstance(op.outcome, Ok) and op.outcome.values:
        return describe_seen(op)
    return describe_value(op.call.expected) if isinstance(op.call, CompareAndSet) else ""


def unknown_outcome_suffix(op: Op) -> str:
    return " (its outcome unknown)" if isinstance(op.outcome, Indeterminate) else ""


def explain_failed(
    observation: str, brief: str, failed: Sequence[Op], describer: OpDescriber
) -> Explanation:
    """Explain that an op saw a value that only the ``failed`` operations can have written.

    For example: "process 4 read 7 at 1.2 s, but the only write of that value was reported as
    failed: process 2's write of 7 at 1.1 s". The argument ``observation`` is the part before the
    comma, and ``brief`` is its short form for the headline ("process 4 read 7").
    """
    first = failed[0]
    if len(failed) == 1:
        blame = "the only write of that value was reported as failed:"
    else:
        blame = "every write of that value was reported as failed, such as"
    reason = first.outcome.reason if isinstance(first.outcome, Failed) else "refused"
    suffix = f" ({reason})" if reason else ""
    return Explanation(
        FAILED_WRITE,
        f"{observation}, but {blame} {describer.noun_phrase(first)} at"
        f" {describer.clock(first.invoked)}{suffix}",
        "Failed write took effect",
        f"{brief}, although {describer.noun_phrase(first)} had failed",
        extra_evidence=tuple(failed),
    )


def call_noun(call: Call) -> str:
    return "read" if isinstance(call, Read) else "cas"


def describe_written(call: Call) -> str:
    is_write = isinstance(call, Write | CompareAndSet)
    return describe_value(written_value(call)) if is_write else describe_call(call)
