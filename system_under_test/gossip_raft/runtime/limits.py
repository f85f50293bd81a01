"""The limits of the runtime that no configuration file sets."""

from __future__ import annotations

from dataclasses import dataclass

from hearsay.base.units import MS
from hearsay.system_under_test.gossip_raft.core.config import OPERATIONS_IN_FLIGHT_MAX
from hearsay.system_under_test.gossip_raft.core.raw_log import RETENTION, Retention
from hearsay.system_under_test.gossip_raft.host import INBOX_BYTES_MAX


@dataclass(frozen=True, slots=True, kw_only=True)
class Limits:
    """The limits of a node or gateway. Only simulations lower them, so as to reach them.

    Attributes:
        calls_in_flight_max: The most calls of a node that are under way to one address; further
            messages are dropped immediately.
        inbox_bytes_max: The most bytes of clients' commands that wait while the disk is busy.
        quick_sync_max_ns: After a sync that was quicker than this, a small write runs in the event
            loop, because handing it to a thread would take longer.
        ballast_bytes: The size of the *ballast*, a file that reserves disk space. It is deleted
            when the disk is full, so that the node can still write its term and vote.
        retention: How much of the raw log stays readable. It must be the same on all nodes.
        gateway_writes_max: The most writes that a gateway has under way. Each answer may need
            a call of the leader, so this must stay below ``calls_in_flight_max``.
        gateway_operations_max: The most operations in these writes.
        log_page_entries: The most entries that a gateway reads from a node at once.
    """

    calls_in_flight_max: int = 160
    inbox_bytes_max: int = INBOX_BYTES_MAX
    quick_sync_max_ns: int = MS
    ballast_bytes: int = 4 * 1024 * 1024
    retention: Retention = RETENTION
    gateway_writes_max: int = 128
    gateway_operations_max: int = OPERATIONS_IN_FLIGHT_MAX
    log_page_entries: int = 1000
