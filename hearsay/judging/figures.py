"""Measure a history, and hold its figures to their limits."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Final

from hearsay.base.mistakes import blaming, mistake_in, watched
from hearsay.checker.figures import (
    ALL_MSGS_PER_OP,
    AVAILABILITY,
    MSGS_PER_OP,
    Figure,
    FigureLimit,
    check_limits,
)
from hearsay.checker.functions import PATIENCE_PER_OP_S, PATIENCE_S
from hearsay.checker.verdict import Verdict
from hearsay.histories.call import Ok
from hearsay.histories.cluster.messages import MessageCounts
from hearsay.histories.history import History
from hearsay.histories.user_calls import restore_calls

if TYPE_CHECKING:
    from hearsay.workloads.base import Workload

LIMITS: Final = "limits"
"""The name of the verdict on the limits."""

FIGURES_MAX: Final = 100


def figures_of(
    history: History,
    chosen: Workload | None,
    limits: Sequence[FigureLimit],
    counts: MessageCounts | None,
) -> dict[str, Figure]:
    """Return the figures of a history by name: those of its messages, and its workload's.

    As in Maelstrom, every call that was invoked is an operation, also a final read.  Availability
    is left out unless it is limited or messages were counted: the counts of outcomes tell it, too.

    Raises:
        UserCodeFailed: A user's ``Workload.figures`` raises, hangs or returns something else.
    """
    if not (ops := len(history.ops)):
        return {}
    figures = []
    if counts is not None:
        figures.append(Figure(MSGS_PER_OP, counts.between_servers / ops))
        figures.append(Figure(ALL_MSGS_PER_OP, counts.in_all / ops))
    if counts is not None or any(limit.figure == AVAILABILITY for limit in limits):
        answered = sum(isinstance(op.outcome, Ok) for op in history.ops)
        figures.append(Figure(AVAILABILITY, answered / ops))
    if chosen is not None and chosen.measures:
        seconds = round(PATIENCE_S + PATIENCE_PER_OP_S * ops, 1)
        figures += watched(lambda: list(_measure(chosen, history)), "figures()", seconds)
    return {figure.name: figure for figure in figures}


def judge_limits(
    limits: Sequence[FigureLimit], figures: Mapping[str, Figure], history: History
) -> dict[str, Verdict]:
    """Return the verdict on ``limits`` under its name; nothing if there are none."""
    return {LIMITS: check_limits(limits, figures, history)} if limits else {}


def _measure(chosen: Workload, history: History) -> Iterator[Figure]:
    what = f"{type(chosen).__name__}.figures()"
    with blaming(what, chosen.figures):
        given: list[object] = [*islice(chosen.figures(restore_calls(history, chosen)), FIGURES_MAX)]
    for each in given:
        match each:
            case Figure(str(), int() | float(), str()) if math.isfinite(each.value):
                yield Figure(each.name, float(each.value), each.unit)
            case _:
                wanted = 'a Figure("name", 1.5, "ms") with a finite value'
                raise mistake_in(chosen.figures, f"{what} gave {each!r:.80}, not {wanted}")
