"""Choose the node from which a snapshot arrives soonest (PROTOCOL D11)."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.rules import Rules

_SWITCH_COST_INTERVALS: Final = 2
"""A change of source costs the interval in which it happens, and a whole one to measure it."""
_RETRY_INTERVALS: Final = 4
"""After this many intervals with one source, another is tried again; with fewer, trials would take
up much of the time."""


@dataclass(slots=True)
class _Interval:
    """The chunks that have come from ``source`` in one interval."""

    source: NodeId
    chunks: int = 0
    size_bytes: int = 0


class SnapshotRace:
    """The source of the snapshot that we need, and how long the sources that we tried would take.

    Suppose that a majority needs n3, which gets a large snapshot over a narrow link from the
    leader. n2 could send one much faster. But nodes take their snapshots at different positions, so
    a change of source usually starts the transfer over. We try each promising node, and keep the
    best.

    Time is counted in *intervals*, each of which the caller ends with ``end_interval``. If 1 MB
    came in the last interval and 5 MB are missing, the source needs five more.
    """

    def __init__(self, rules: Rules, source: NodeId) -> None:
        self.source = source
        self._rules = rules
        self._intervals_left: dict[NodeId, float] = {}
        """The intervals that each source would still need; the oldest estimate comes first."""
        self._interval: _Interval | None = None
        self._whole_intervals = self._silent_intervals = 0

    def on_chunk(self, size_bytes: int) -> None:
        if self._interval is not None:
            self._interval.chunks += 1
            self._interval.size_bytes += size_bytes

    def end_interval(
        self, length: Nanos, rivals: Mapping[NodeId, Nanos], *, missing_bytes: int
    ) -> None:
        """Measure the source's speed, and change to one of ``rivals`` if that may end sooner.

        ``rivals`` has the round trip to each other node that could send a snapshot.
        """
        ended, self._interval = self._interval, _Interval(self.source)
        if ended is None or ended.source != self.source:
            self._whole_intervals = self._silent_intervals = 0
            return  # The source has not had a whole interval yet.

        intervals_left = self._update_estimate(ended, missing_bytes)
        if intervals_left <= _SWITCH_COST_INTERVALS:
            return  # We will be done before another source could be measured.

        # Suppose that we tried n2 while its link was bad, and the link has healed since. So from
        # time to time we forget our oldest estimate.
        self._whole_intervals += 1
        if self._whole_intervals % _RETRY_INTERVALS == 0:
            oldest = next(iter(self._intervals_left))
            del self._intervals_left[oldest]

        if (untried := self._promising_untried(rivals, ended, length)) is not None:
            self.source = untried
            return

        # If n1 and n2 have never sent a chunk, both estimates are ``inf``. The test below is then
        # true, and ``min`` picks the one that was tried longest ago, so they take turns.
        tried = {node: left for node, left in self._intervals_left.items() if node in rivals}
        best = min(tried, key=tried.__getitem__, default=None)
        if best is not None and tried[best] + _SWITCH_COST_INTERVALS <= intervals_left:
            self.source = best

    def _promising_untried(
        self, rivals: Mapping[NodeId, Nanos], ended: _Interval, length: Nanos
    ) -> NodeId | None:
        """Return the nearest of the untried ``rivals``, if it is worth a trial.

        Chunks are pulled one at a time, so a node needs a round trip for each. That must be far
        less than the time that our source took for a chunk, which is ``None`` if it sent none.
        """
        untried = rivals.keys() - self._intervals_left
        nearest = min(untried, key=lambda node: (rivals[node], node), default=None)
        if nearest is None:
            return None
        chunk_time = Nanos(length // ended.chunks) if ended.chunks else None
        return nearest if self._rules.is_much_faster(rivals[nearest], chunk_time) else None

    def _update_estimate(self, ended: _Interval, missing_bytes: int) -> float:
        """Note and return the number of intervals that our source would still need."""
        # Remove the earlier estimate, so that the new one comes last in the dict.
        earlier = self._intervals_left.pop(self.source, math.inf)
        if ended.chunks:
            self._silent_intervals = 0
            estimate = missing_bytes / ended.size_bytes
        else:
            # One lost chunk does not make a source slow, so keep the earlier estimate. But after
            # 7 silent intervals, expect at least 7 more.
            self._silent_intervals += 1
            estimate = max(earlier, self._silent_intervals)
        self._intervals_left[self.source] = estimate
        return estimate
