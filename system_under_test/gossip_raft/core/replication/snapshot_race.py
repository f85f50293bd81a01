"""Choose the node from which a snapshot arrives soonest (PROTOCOL D11)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.rules import Rules

_TRIAL_INTERVALS: Final = 2
"""It takes this many intervals to try another source, since the first one is incomplete."""


@dataclass(slots=True)
class _Interval:
    """The chunks that have come from ``source`` in one interval."""

    source: NodeId
    chunks: int = 0
    size_bytes: int = 0


class SnapshotRace:
    """The source of the snapshot that we need, and the speeds of the sources that we have tried.

    Suppose that a majority needs n3, which gets a large snapshot over a narrow link from the
    leader. n2 could send one much faster. But each node has its own snapshot, so a change of source
    starts the transfer over. Therefore we try each promising node once, and then keep the best.
    """

    def __init__(self, rules: Rules, source: NodeId) -> None:
        self.source = source
        self._rules = rules
        self._speeds: dict[NodeId, int] = {}
        """The bytes that each source has sent in its last interval with any; at least 1.

        The source that we tried longest ago comes first.
        """
        self._interval: _Interval | None = None
        self._silent_intervals = 0

    def on_chunk(self, size_bytes: int) -> None:
        if self._interval is not None:
            self._interval.chunks += 1
            self._interval.size_bytes += size_bytes

    def end_interval(
        self, length: Nanos, rivals: Mapping[NodeId, Nanos], *, missing_bytes: int, total_bytes: int
    ) -> None:
        """Measure the source's speed, and change to one of ``rivals`` if that would end sooner.

        ``rivals`` has the round trip to each other node that could send a snapshot.
        """
        ended, self._interval = self._interval, _Interval(self.source)
        if ended is None or ended.source != self.source:
            self._silent_intervals = 0
            return  # The source has not had a whole interval yet.

        # One lost chunk must not undo a long transfer. So silence does not make a source slow, but
        # is expected to last as long again.
        self._silent_intervals = 0 if ended.chunks else self._silent_intervals + 1
        earlier_speed = self._speeds.pop(self.source, 1)
        speed = self._speeds[self.source] = ended.size_bytes or earlier_speed
        intervals_left = max(missing_bytes // speed, self._silent_intervals)
        if intervals_left <= _TRIAL_INTERVALS:
            return

        chunk_time = Nanos(length // ended.chunks) if ended.chunks else None
        # If the two nearest nodes are both silent, we must not go back and forth between them.
        untried = sorted(rivals.keys() - self._speeds, key=lambda node: (rivals[node], node))
        tried = [node for node in self._speeds if node in rivals]
        for rival in (*untried, *tried):
            if rival in self._speeds:
                is_better = 2 * total_bytes // self._speeds[rival] < intervals_left
            else:
                is_better = self._rules.is_much_faster(rivals[rival], chunk_time)
            if is_better:
                self.source = rival
                return
