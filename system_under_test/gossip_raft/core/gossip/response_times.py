"""How long the peers of a node take to answer its heartbeats."""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

from msgspec import Struct

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.types import RequestId

SAMPLES_KEPT: Final = 3
"""The number of measurements that describe a link or a disk; with more, a change shows later."""
_UNANSWERED_MAX: Final = 64
"""Older heartbeats that a peer has not answered are forgotten.  Both numbers are guesses."""


class _Sent(Struct, gc=False):
    request: RequestId
    at: Nanos


class DelayRange(NamedTuple):
    best_ns: int
    worst_ns: int


class ResponseTimes:
    """The latest response times of each peer, in nanoseconds of our own clock.

    A response time includes losses. If we send heartbeats at 0 and 100 ms, and only the second is
    answered, at 102 ms, then the peer has taken 102 ms to respond.
    """

    def __init__(self) -> None:
        self._unanswered: dict[NodeId, deque[_Sent]] = {}
        """The heartbeats since the last that a peer answered."""
        self._samples: dict[NodeId, deque[int]] = {}

    def on_heartbeat_sent(self, peer: NodeId, request: RequestId, now: Nanos) -> None:
        if peer not in self._unanswered:
            self._unanswered[peer] = deque(maxlen=_UNANSWERED_MAX)
            self._samples[peer] = deque(maxlen=SAMPLES_KEPT)
        self._unanswered[peer].append(_Sent(request, now))

    def on_reply(self, peer: NodeId, request: RequestId, now: Nanos) -> None:
        unanswered = self._unanswered.get(peer)
        if not unanswered or request < unanswered[0].request:
            return  # The reply is a copy, or the reply to a later heartbeat has overtaken it.
        self._samples[peer].append(now - unanswered[0].at)
        while unanswered and unanswered[0].request <= request:
            unanswered.popleft()

    def round_trip(self, peer: NodeId) -> Nanos | None:
        """Return the shortest of the latest response times of ``peer``; ``None`` if it has none."""
        samples = self._samples.get(peer)
        return Nanos(min(samples)) if samples else None

    def unanswered_span(self, peer: NodeId) -> tuple[Nanos, Nanos] | None:
        """Return the times of the first and the last heartbeat that ``peer`` has not answered."""
        unanswered = self._unanswered.get(peer)
        return (unanswered[0].at, unanswered[-1].at) if unanswered else None

    def range_of(self, peer: NodeId, now: Nanos) -> DelayRange | None:
        """Return the response times to expect of ``peer``; ``None`` if unknown.

        A peer that has owed us an answer for 5 s takes at least 5 s, however fast it was before.
        """
        samples = self._samples.get(peer)
        if not samples:
            return None
        unanswered = self._unanswered[peer]
        waited_ns = now - unanswered[0].at if unanswered else 0
        return DelayRange(best_ns=max(min(samples), waited_ns), worst_ns=max(*samples, waited_ns))
