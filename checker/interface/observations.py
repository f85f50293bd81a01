"""Helpers with which checkers read answers, count what they have observed, and report anomalies.

An *observation* is an answer that reveals something of the state, such as a read that saw a value.
A verdict is valid only if it rests on at least one, so each checker counts those that it used.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator
from typing import Final, TypeAlias

from msgspec import Struct, field

from hearsay.checker.interface.base import count_by_outcome
from hearsay.checker.verdicts.proofs import Operations, indices_of
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Observations
from hearsay.histories.calls.call import Ok, Read, Value
from hearsay.histories.calls.values import are_ints, fast_value_key, strict_equal
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.histories.op import Op
from hearsay.histories.text.notation import describe_value

_LOSSES: Final = ("lost-element", "lost-entry", "lost-write", "lost-commit", "lasting-loss")


class Tally(Struct):
    """Counts the observations that a checker uses, and those left out for each reason.

    ``what`` names the observations in the plural ("snapshots"), and ``noun`` one of them. Each
    reason in ``left_out`` is a plural phrase too ("answers of nil"), and so is each flaw in
    ``allowed`` ("stale elements").
    """

    what: str
    noun: str
    used: int = 0
    left_out: Counter[str] = field(default_factory=Counter)
    allowed: Counter[str] = field(default_factory=Counter)

    def record_compared(self, count: int) -> None:
        """Record that the checker compared ``count`` answers with each other.

        They are added to ``self.used``. A lone answer proves nothing, and goes to
        ``self.left_out``.
        """
        if count == 1:
            self.left_out["answers with no other answer to compare with"] += 1
        else:
            self.used += count

    def count_observations(self, history: History) -> Observations:
        """Return how many observations the checker used and skipped, for its verdict.

        If both numbers are zero, the result lists the calls in ``history`` by outcome ("3 failed
        calls"), to show why there was nothing to check.
        """
        left_out = tuple((reason, count) for reason, count in self.left_out.items() if count)
        if not self.used and not left_out:
            left_out = count_by_outcome(history)
        allowed = tuple((flaw, count) for flaw, count in self.allowed.items() if count > 0)
        return Observations(
            used=self.used, what=self.what, noun=self.noun, left_out=left_out, allowed=allowed
        )


def anomaly(
    kind: str,
    ops: Iterable[Op],
    explanation: str,
    details: Iterable[str] = (),
    *,
    headline: str = "",
    elements: Iterable[object] = (),
    given: str = "",
) -> Anomaly:
    """Return an anomaly with ``ops`` as its evidence; ``elements`` are missing or differ."""
    return Anomaly(
        kind=kind,
        severity=Severity.LOSS if kind in _LOSSES else Severity.WRONG_ANSWER,
        explanation=explanation,
        details=tuple(details),
        headline=headline,
        proof=Operations(
            indices_of(ops), given=given, elements=tuple(map(describe_value, elements))
        ),
    )


def being_final(read: Op) -> str:
    """Return the ``given`` of a proof in which ``read`` is wrong only as a final read."""
    return f"that op {read.index} is a final read, which must see every write"


def elements_of(value: Value) -> tuple[Value, ...]:
    """Return the elements of a collection; nil has none, and any other value is its only one."""
    if value is None:
        return ()
    return value if isinstance(value, tuple) else (value,)


def identities_of(elements: tuple[Value, ...]) -> tuple[Hashable, ...]:
    """Return the ``fast_value_key`` of each element."""
    return elements if are_ints(elements) else tuple(map(fast_value_key, elements))


ReadPairs: TypeAlias = tuple[tuple[str, Value], ...]
"""The keys that a transaction read, in the order of its reads, each with the value seen."""


def snapshots(history: History, tally: Tally) -> Iterator[tuple[Op, ReadPairs]]:
    """Yield each answered read or read-only transaction, with the (key, value) pairs it saw.

    Transactions that both read and write are counted in ``tally`` as left out.
    """
    for op in history.ops:
        if not isinstance(op.outcome, Ok):
            continue
        steps = steps_of(op.call)
        keys = [step.key for step in steps if isinstance(step, Read)]
        if len(keys) == len(steps):
            yield op, tuple(zip(keys, op.outcome.values, strict=True))
        elif keys:
            tally.left_out["read-write transactions"] += 1


def values_by_key(seen: ReadPairs, tally: Tally) -> dict[str, Value] | None:
    """Turn the (key, value) pairs ``seen`` into a dict; ``None`` if one key has two values.

    ``seen`` is what one transaction read. If the result is ``None``, ``tally`` counts that
    transaction as left out.
    """
    answers: dict[str, Value] = {}
    for key, value in seen:
        if not strict_equal(answers.setdefault(key, value), value):
            tally.left_out["transactions that read two values from one key"] += 1
            return None
    return answers
