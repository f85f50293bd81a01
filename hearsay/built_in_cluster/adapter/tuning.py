"""The settings of the built-in cluster's nodes that runs vary, live and simulated alike."""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import Final

from hearsay.system_under_test.gossip_raft.core.config import PAYLOAD_BYTES_MAX
from hearsay.workloads.options import option
from hearsay.workloads.stock.log import WORKLOAD as RAW_LOG

SMALL_BATCH_BYTES: Final = 1_000
"""A limit on the bytes in a batch of entries, so low that a few seconds of writes exceed it."""

SIMULATED_VALUES: Final[Mapping[str, tuple[int, ...]]] = {
    "election_timeout_ms": (100, 100, 200, 300, 500, 1000, 1000, 2000),
    "election_spread_percent": (50, 100),
    "pull_wait_ms": (0, 200, 500, 500),
    "request_timeout_ms": (200, 500, 500),
    "commit_notice_delay_ms": (0, 10, 10, 50),
    "fanout": (1, 2, 4),
    "children_max": (1, 2),
    "entries_max": (1, 2, 256),
    "batch_bytes_max": (SMALL_BATCH_BYTES,),
    "uncommitted_bytes_max": (500, 2_000),
    "inbox_max": (8,),
    "writes_waiting_max": (4,),
    "reads_waiting_max": (4,),
    "snapshot_entries_max": (1, 3, 10, 100),
    "log_keep": (0, 1, 5, 50),
    "snapshot_chunk_bytes": (2_000, 20_000, 256 * 1024),
}
"""The values that simulated runs try, for each option of ``Tuning``; all are guesses.

The limits are so low that they are reached all the time, and a repeated value is likelier.  After
any change here, old seeds no longer give the same runs.
"""

LIVE_VALUES: Final[Mapping[str, tuple[int, ...]]] = {
    **{name: tuple(dict.fromkeys(values)) for name, values in SIMULATED_VALUES.items()},
    # A busy machine delays a process for 200 ms; and long time-outs leave room for few faults.
    "election_timeout_ms": (300, 500, 1000),
    "request_timeout_ms": (500,),
    # With less, a correct cluster on a busy machine cannot keep up with its clients.
    "pull_wait_ms": (200, 500),
    "entries_max": (8, 256),
    "inbox_max": (3, 8),  # A call fails only if all of its attempts find the inbox full.
    "snapshot_entries_max": (10, 100, 10_000),  # The last one makes restarts replay a long log.
    "snapshot_chunk_bytes": (500, 2_000, 256 * 1024),  # A live run stores little.
}
"""The same for live runs."""

_HEARTBEAT_INTERVAL_MS: Final = 100
"""The usual interval; it is shorter if an election time-out would otherwise not hold three."""


def sample_setting(rng: random.Random, name: str) -> int:
    """Choose one of the ``SIMULATED_VALUES`` of the setting ``name``."""
    return rng.choice(SIMULATED_VALUES[name])


class Tuning:
    """The options of the built-in cluster that configure its nodes; see ``NodeConfig``.

    The defaults are those of a node that is started by hand, except for snapshots: they must be
    taken and sent within the seconds of a run.
    """

    election_timeout_ms: int = option(1000, "shortest election time-out", least=30, most=60_000)
    election_spread_percent: int = option(
        100, "how much longer the longest election time-out is", least=1, most=1000
    )
    pull_wait_ms: int = option(500, "time for which a pull waits for new entries")
    request_timeout_ms: int = option(500, "time that a node waits for another's answer", least=1)
    commit_notice_delay_ms: int = option(10, "time for which a new commit point waits for entries")
    fanout: int = option(4, "number of peers that get each round of gossip", least=1)
    children_max: int = option(0, "most nodes that pull from one node; 0 means no limit")
    entries_max: int = option(256, "most entries in one answer to a pull", least=1)
    batch_bytes_max: int = option(
        2**20,
        "most bytes in one answer to a pull; the workload log needs the default, and keeps it",
        least=1,
        most=PAYLOAD_BYTES_MAX,
    )
    uncommitted_bytes_max: int = option(
        32 * 2**20, "most bytes of a leader's uncommitted entries", least=1, most=2**30
    )
    inbox_max: int = option(10_000, "most messages that wait while the disk is busy", least=1)
    writes_waiting_max: int = option(10_000, "most writes that a leader has not answered", least=1)
    reads_waiting_max: int = option(10_000, "most reads that a leader has not answered", least=1)
    snapshot_entries_max: int = option(100, "number of entries between two snapshots", least=1)
    log_keep: int = option(10, "number of entries before a snapshot that stay in the log")
    snapshot_chunk_bytes: int = option(
        256 * 1024, "size of the chunks in which a snapshot is sent", least=1
    )

    @property
    def election_timeout_max_ms(self) -> int:
        return self.election_timeout_ms * (100 + self.election_spread_percent) // 100

    def timing(self, workload: str) -> dict[str, int]:
        """Return the section "timing" of a node's configuration file, in a run of ``workload``."""
        # Nodes take most options as they are.  The others get new names here, or in ``topology``.
        translated = ("election_timeout_ms", "election_spread_percent", "children_max")
        timing = {name: getattr(self, name) for name in SIMULATED_VALUES if name not in translated}
        if workload == RAW_LOG.name:  # Its final read must return the whole log in one answer.
            del timing["batch_bytes_max"]
        return timing | {
            "election_timeout_min_ms": self.election_timeout_ms,
            "election_timeout_max_ms": self.election_timeout_max_ms,
            "heartbeat_interval_ms": min(_HEARTBEAT_INTERVAL_MS, self.election_timeout_ms // 3),
        }

    def topology(self) -> dict[str, int | str]:
        """Return the section "topology" of a node's configuration file."""
        return {"children_max": self.children_max} if self.children_max else {}
