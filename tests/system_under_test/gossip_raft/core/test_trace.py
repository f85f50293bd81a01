"""The core's trace events match the file format of ``hearsay.histories.cluster.trace``."""

from __future__ import annotations

from typing import get_args

from hearsay.histories.cluster.trace import NodeEvent
from hearsay.system_under_test.gossip_raft.core.trace import TraceEvent


def test_every_event_has_the_same_name_and_fields_in_the_file_format() -> None:
    in_core = {event.__name__: ("at", *event.__struct_fields__) for event in get_args(TraceEvent)}
    in_histories = {event.__name__: event.__struct_fields__ for event in get_args(NodeEvent)}
    assert in_core == in_histories
