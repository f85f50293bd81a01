"""The answers of the near-linear algorithms, and the helpers that they share.

Each algorithm gets the operations on one object in the order of their invocations, without the
failed ones. It compares values by their ``fast_value_key``, so that 1, 1.0 and True differ.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass
from operator import attrgetter, itemgetter
from typing import Final, TypeAlias

from hearsay.checker.linearizability.answer import Answer, NotLinearizable, Undecided
from hearsay.histories.calls.call import Value
from hearsay.histories.calls.values import are_ints, fast_value_key
from hearsay.histories.op import Op


@dataclass(frozen=True, slots=True, kw_only=True)
class PatternCounterexample(NotLinearizable):
    """A few operations that rule out every linearization.

    Attributes:
        evidence: A non-linearizable subset of the ops, ascending by index. The subset includes
            every possible writer of the values at fault, so no other op can explain them.
        culprits: The few ops of ``evidence`` that contradict each other, in the order in which
            ``hint`` mentions them.
        hint: The reason as a general sentence; explanations add the values and times.
    """

    evidence: tuple[Op, ...]
    culprits: tuple[Op, ...]
    hint: str


Decision: TypeAlias = Answer[PatternCounterexample]

Timeline: TypeAlias = list[tuple[int, Op]]
"""Operations with the moments at which they take effect."""

UNSUPPORTED: Final = Undecided(reason="the algorithm does not cover one of the calls or answers")

invocation: Final[Callable[[Op], int]] = attrgetter("invoked")
completion: Final[Callable[[Op], int]] = attrgetter("completed")


def counterexample_of(
    culprits: Sequence[Op], hint: str, context: Iterable[Op] = ()
) -> PatternCounterexample:
    """Build the proof of a violation; ``context`` has the further ops that it needs."""
    by_index = {op.index: op for op in (*culprits, *context)}
    evidence = tuple(by_index[index] for index in sorted(by_index))
    return PatternCounterexample(evidence=evidence, culprits=tuple(culprits), hint=hint)


def find_inversion(order: Iterable[Op]) -> tuple[Op, Op] | None:
    """Return an op of ``order`` and a later one that ended before it began, if there are such."""
    latest: Op | None = None
    for op in order:
        if latest is None or op.invoked > latest.invoked:
            latest = op
        elif op.completed < latest.invoked:
            return latest, op
    return None


def in_time_order(timeline: Timeline) -> list[Op]:
    """Sort the ops by their moments; those of one moment keep their order."""
    return [op for _, op in sorted(timeline, key=itemgetter(0))]


def element_keys(answer: Value) -> tuple[Hashable, ...] | None:
    """Return the keys of the elements that a read of a list or set found; None if it is neither."""
    if not isinstance(answer, tuple):
        return () if answer is None else None
    return answer if are_ints(answer) else tuple(map(fast_value_key, answer))
