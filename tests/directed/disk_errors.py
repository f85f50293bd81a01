"""The errors of a scripted disk."""

from __future__ import annotations

from hearsay.system_under_test.gossip_raft.core.types import DurableState


class DamagedStorage(Exception):
    """The state on disk fails its checksums, so the node may have lost votes or entries.

    Attributes:
        intact_state: The state that was read before the damaged part.
    """

    def __init__(self, problem: str, intact_state: DurableState) -> None:
        super().__init__(problem)
        self.intact_state = intact_state


class SyncFailed(Exception):
    """A write or its sync failed. The data may be on disk or not, and a retry proves nothing."""
