"""A node that needs a snapshot chooses among its sources."""

from __future__ import annotations

from collections.abc import Mapping

from hearsay.base.names import NodeId
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.system_under_test.gossip_raft.core.replication.snapshot_race import SnapshotRace
from hearsay.system_under_test.gossip_raft.core.rules import Rules

A, B, C = NodeId("a"), NodeId("b"), NodeId("c")


def sources_in_turn(bytes_per_interval: Mapping[NodeId, int], intervals: int) -> str:
    """Return the source in each interval of a race for a very large snapshot, beginning with a."""
    race, sources = SnapshotRace(Rules(), A), ""
    for _ in range(intervals):
        sources += race.source
        if size_bytes := bytes_per_interval[race.source]:
            race.on_chunk(size_bytes)
        rivals = {node: Nanos(MS) for node in bytes_per_interval if node != race.source}
        race.end_interval(Nanos(SECOND), rivals, missing_bytes=1_000_000)
    return sources


def test_silent_sources_take_turns() -> None:
    assert sources_in_turn({A: 0, B: 0, C: 0}, 12) == "aabbccaabbcc"


def test_the_fastest_source_gets_most_of_the_time_and_the_others_are_tried_again() -> None:
    assert sources_in_turn({A: 10, B: 100, C: 0}, 22) == "aabbccbbbbbaabbbbbccbb"
