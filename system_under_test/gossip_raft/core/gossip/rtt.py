"""Round-trip times, measured from our own requests (Jacobson 1988; RFC 6298)."""

from __future__ import annotations

from hearsay.base.names import Nanos, NodeId


class RoundTrips:
    """The round-trip times of all peers.

    1. Times are whole nanoseconds of our own clock; no clock reading crosses a link.
    2. Each request gives one sample. A retry gets a new request ID, so it is always clear which
       request an answer belongs to (Karn & Partridge 1987).
    """

    def __init__(self) -> None:
        self._measured: dict[NodeId, tuple[int, int]] = {}

    def add(self, peer: NodeId, took: Nanos) -> None:
        """Add a sample: ``peer`` took ``took`` nanoseconds to answer."""
        before = self._measured.get(peer)
        if before is None:
            self._measured[peer] = took, took // 2
            return
        smoothed, deviation = before
        deviation += (abs(took - smoothed) - deviation) // 4
        self._measured[peer] = smoothed + (took - smoothed) // 8, deviation

    def typical(self, peer: NodeId) -> Nanos | None:
        """Return the smoothed round-trip time to ``peer``, or ``None`` if there is no sample."""
        measured = self._measured.get(peer)
        return None if measured is None else Nanos(measured[0])

    def longest(self, peer: NodeId) -> Nanos | None:
        """Return the longest round trip to expect from ``peer``, or ``None`` without a sample.

        As in TCP, this is the smoothed round-trip time plus four times its mean deviation.
        """
        measured = self._measured.get(peer)
        return None if measured is None else Nanos(measured[0] + 4 * measured[1])
