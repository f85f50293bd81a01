"""Round-trip times, measured from our own requests (Jacobson 1988; RFC 6298)."""

from __future__ import annotations

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos


class RttEstimator:
    """The round-trip times of all peers.

    1. Times are whole nanoseconds of our own clock; no clock reading crosses a link.
    2. Each request gives one sample. A retry gets a new request ID, so it is always clear which
       request an answer belongs to (Karn & Partridge 1987).
    """

    def __init__(self) -> None:
        self._estimates_ns: dict[NodeId, tuple[int, int]] = {}
        """The (smoothed round-trip time, mean deviation) of each peer."""

    def add(self, peer: NodeId, rtt: Nanos) -> None:
        """Add a sample: ``peer`` took ``rtt`` nanoseconds to answer."""
        before = self._estimates_ns.get(peer)
        if before is None:
            self._estimates_ns[peer] = rtt, rtt // 2
            return
        smoothed, deviation = before
        deviation += (abs(rtt - smoothed) - deviation) // 4
        self._estimates_ns[peer] = smoothed + (rtt - smoothed) // 8, deviation

    def timeout(self, peer: NodeId) -> Nanos | None:
        """Return the longest round trip to expect from ``peer``, or ``None`` without a sample.

        As in TCP, this is the smoothed round-trip time plus four times its mean deviation.
        """
        estimate = self._estimates_ns.get(peer)
        return None if estimate is None else Nanos(estimate[0] + 4 * estimate[1])
