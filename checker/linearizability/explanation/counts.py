"""Explain that a register changed to a value more often than that value was written."""

from __future__ import annotations

from typing import Final

from hearsay.checker.linearizability.explanation.phrases import (
    Acts,
    describe_seen,
    of_unknown_outcome,
)
from hearsay.checker.linearizability.search.search import Counted
from hearsay.histories.quantities import how_often

COUNTED: Final = (
    "proof by counting: there are too few writes to explain all these answers; with one answer"
    " fewer, there would be enough"
)
_TIMES_SHOWN: Final = 3
_BRINGERS_SHOWN: Final = 4


def tell_of_counts(counted: Counted, acts: Acts) -> str:
    """Explain that a register changed to some value more often than that value was written."""
    times, last = len(counted.seers), counted.seers[-1]
    value = describe_seen(last)
    began = counted.others[0]
    since = "the start" if began is None else acts.clock(began.invoked)
    pairs = zip(counted.others, counted.seers, strict=True)
    found = [acts.saw(op) for pair in pairs for op in pair if op is not None]
    shown = found[: 2 * _TIMES_SHOWN]
    if len(found) > len(shown):
        shown.append("and so on")
    return (
        f"{value} appeared {how_often(times)} from {since} to {acts.clock(last.completed)}, "
        f"with other values in between: {', '.join(shown)}; each appearance needs a write of its "
        f"own, but {_can_have(counted, acts)}"
    )


def _can_have(counted: Counted, acts: Acts) -> str:
    bringers = [f"{acts.attempt(op)}{of_unknown_outcome(op)}" for op in counted.bringers]
    if not bringers:
        return "no operation can have written it"
    shown = bringers[:_BRINGERS_SHOWN]
    more = len(bringers) - len(shown)
    if more:
        shown.append(f"and {more} more")
    return f"only {len(bringers)} can have written it: {', '.join(shown)}"
