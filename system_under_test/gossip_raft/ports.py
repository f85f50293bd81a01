"""The ports through which a host reaches the world: clock, network, storage and recorder.

``runtime/`` implements them, for live and simulated nodes alike.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from hearsay.base.units import Nanos
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.system_under_test.gossip_raft.core.messages import Message
from hearsay.system_under_test.gossip_raft.core.ready import Persist, StageSnapshot
from hearsay.system_under_test.gossip_raft.core.types import DurableState


class Clock(Protocol):
    """The monotonic clock of one node."""

    def now(self) -> Nanos: ...

    def wake_at(self, time: Nanos, wake: Callable[[], None]) -> None:
        """Call ``wake`` once at ``time``. This replaces any wake-up that is still pending."""


class Network(Protocol):
    """Best-effort delivery: messages may be lost, delayed, repeated and reordered.

    ``send`` never blocks and never raises.
    """

    def send(self, message: Message) -> None: ...


class Storage(Protocol):
    """Stable storage of one node."""

    def load(self) -> DurableState:
        """Return the durable state.

        Raises:
            StorageError: Data that was durable is damaged, so the node must not start (PROTOCOL
                rule 12).
        """

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        """Write ``persist``, and call ``on_durable`` once all of it survives a power loss.

        The host does not call this again before ``on_durable`` was called. After an error
        ``on_durable`` is never called and the node stops, because a failed fsync must not be
        retried. The implementation reports the error, for example to a callback.
        """

    def stage(self, stage: StageSnapshot, on_staged: Callable[[], None]) -> None:
        """Write a snapshot in the background, without holding up ``persist``; then call back.

        A ``persist`` of another snapshot cancels this, and ``on_staged`` is then never called.
        """


class Recorder(Protocol):
    """Stores a node's trace events, so that they survive a crash of the node's process."""

    def record(self, events: tuple[NodeEvent, ...]) -> None: ...
