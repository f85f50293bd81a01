"""Find violations that involve a value written only once, even if a register's other values repeat.

If only one write can have installed a value, the register holds that value during one period of
time, whatever the rest of the history is like (Gibbons & Korach 1997). Two things are therefore
impossible: to see the value before its write began, and to write another value within that period.

Example: write 1 in [0, 1], write 2 in [2, 3], write 2 again in [4, 5], read 1 in [6, 7]. The
register must hold 1 from time 1 to time 6, but the first write of 2 lies within.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from itertools import accumulate
from typing import Final

from msgspec import Struct

from hearsay.checker.linearizability.near_linear.base import (
    PatternCounterexample,
    completion,
    counterexample_of,
)
from hearsay.histories.op import Op

_READ_BEFORE_WRITE: Final = "the value was seen before its only write began"
_WRITE_IN_ZONE: Final = "another value was written while the register must have held the value seen"


class _Zone(Struct, frozen=True, gc=False):
    """The register holds the value of ``write`` from the end of ``first`` until ``last`` begins."""

    write: Op
    first: Op
    last: Op


def find_bad_pattern(
    writes: Iterable[Op], sources: Iterable[tuple[Op, Sequence[Op]]]
) -> PatternCounterexample | None:
    """Return a violation that needs no search to prove, or None if none is found.

    ``writes`` has all writes. ``sources`` pairs each write that is the only source of its value
    with the answered ops that saw the value, in the order of their invocations.  Cost: O(n log n).
    """
    zones: list[_Zone] = []
    for write, readers in sources:
        first = min(write, *readers, key=completion)
        if first.completed < write.invoked:
            return counterexample_of([write, first], _READ_BEFORE_WRITE)
        zones.append(_Zone(write, first, readers[-1]))
    zones.sort(key=lambda zone: zone.first.completed)
    begins = [zone.first.completed for zone in zones]
    # ``longest[i]`` is the zone that ends last among the zones 0 to i.
    longest = list(accumulate(zones, _ending_later))
    for write in writes:
        if begun := bisect_left(begins, write.invoked):
            zone = longest[begun - 1]
            if write.completed < zone.last.invoked:
                return counterexample_of(
                    [zone.first, write, zone.last], _WRITE_IN_ZONE, [zone.write]
                )
    return None


def _ending_later(one: _Zone, other: _Zone) -> _Zone:
    return one if one.last.invoked > other.last.invoked else other
