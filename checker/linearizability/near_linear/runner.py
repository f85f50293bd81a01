"""Run a near-linear algorithm on a history.

An algorithm sees intervals only: ``a`` precedes ``b`` if ``a`` ended strictly before ``b`` began.
A history says more, since the operations of one process follow one another even where they *touch*:
one begins at the very moment at which the other ends. ``run_algorithm`` therefore runs the
algorithm twice if a process has such operations. The original times allow more orders than the
history does, so a violation found with them is certain. The times from ``break_ties``, which moves
touching operations apart, allow fewer orders, so a linearization found with them is certain.
Anything else stays undecided.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TypeAlias

from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.near_linear.base import PatternCounterexample, Rows
from hearsay.checker.linearizability.near_linear.ties import break_ties, keys_with_ties
from hearsay.histories.columns import Columns, Int64s

Algorithm: TypeAlias = Callable[[Rows], Sequence[Answer[PatternCounterexample]]]
"""A check that returns one result per key. Results name ops by their position in the input."""


def run_algorithm(
    columns: Columns, algorithm: Algorithm
) -> tuple[Answer[PatternCounterexample], ...]:
    """Run ``algorithm`` on each key; the results name ops by their position in ``columns``."""
    rows = Rows.of(columns)
    answers = [_remap_rows(answer, rows.row) for answer in algorithm(rows)]
    proven = [isinstance(answer, Linearizable) for answer in answers]
    tied_keys = [key for key in keys_with_ties(rows).tolist() if proven[key]] if any(proven) else []
    if tied_keys:
        stricter = break_ties(rows, tied_keys)
        for key, answer in zip(tied_keys, algorithm(stricter), strict=True):
            if isinstance(answer, Linearizable):
                answers[key] = _remap_rows(answer, stricter.row)
            else:
                answers[key] = Undecided(
                    reason="one operation begins exactly when another ends, and the verdict"
                    " depends on their order"
                )
    return tuple(answers)


def _remap_rows(
    answer: Answer[PatternCounterexample], row: Int64s
) -> Answer[PatternCounterexample]:
    match answer:
        case Linearizable(order=order):
            return Linearizable(lambda: row[order()])
        case PatternCounterexample(evidence=evidence, culprits=culprits, hint=hint):
            return PatternCounterexample(
                evidence=tuple(sorted(row[list(evidence)].tolist())),
                culprits=tuple(row[list(culprits)].tolist()),
                hint=hint,
            )
        case _:
            return answer
