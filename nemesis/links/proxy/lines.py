"""A relay for protocols with one message per line: it can drop, repeat and delay single lines.

It does no input or output: callers feed bytes in, take bytes out, and tell it the time.
"""

from __future__ import annotations

from typing import NamedTuple

from hearsay.nemesis.links.link_state import Gate
from hearsay.nemesis.links.sampling import fate_of_request


class _Late(NamedTuple):
    """A message that is held back until ``due`` (seconds)."""

    due: float
    to_server: bool
    line: bytes


class LineRelay:
    """A filter that drops, repeats or delays the lines on one connection between two nodes.

    The node that opened the connection is called the client, the other one the server. ``forward``
    holds the faults of the link from client to server, ``backward`` those of the link back. Output
    collects in ``to_server`` and ``to_client``; the caller sends and clears these buffers.
    """

    def __init__(self, forward: Gate, backward: Gate) -> None:
        self.to_server = bytearray()
        self.to_client = bytearray()
        self._gates = {True: forward, False: backward}
        self._unfinished = {True: b"", False: b""}
        self._late: list[_Late] = []

    def receive(self, from_client: bool, data: bytes | memoryview, now: float) -> None:
        """Handle bytes from the client or the server; ``now`` is monotonic time in seconds."""
        *lines, rest = (self._unfinished[from_client] + data).split(b"\n")
        self._unfinished[from_client] = rest
        for line in lines:
            self._take(_Late(now, from_client, line + b"\n"))

    def _take(self, message: _Late) -> None:
        """Drop, delay, repeat or just send ``message``, at random as the link's conditions say."""
        gate = self._gates[message.to_server]
        fate = fate_of_request(gate.calls, "", gate.draw)
        gate.counts.requests_dropped += fate.lost
        gate.counts.requests_repeated += fate.copies > 1
        gate.counts.requests_delayed += fate.late_ns > 0
        if fate.late_ns:
            self._late += [message._replace(due=message.due + fate.late_ns / 1e9)] * fate.copies
        elif not fate.lost:
            self._send(message, fate.copies)

    def _send(self, message: _Late, copies: int = 1) -> None:
        (self.to_server if message.to_server else self.to_client).extend(message.line * copies)

    def next_due(self) -> float | None:
        """Return when the next delayed line is due, in seconds; ``None`` if none is delayed."""
        return min((message.due for message in self._late), default=None)

    def let_go(self, now: float) -> None:
        """Send the delayed lines whose delay is over at ``now``."""
        due = sorted(message for message in self._late if message.due <= now)
        self._late = [message for message in self._late if message.due > now]
        for message in due:
            self._send(message)

    def let_all_go(self) -> None:
        """Send all lines that a fault has delayed, without waiting any longer."""
        self.let_go(float("inf"))

    def drop_held(self, *, to_server: bool) -> bool:
        """Drop the lines being delayed in one direction.  Return whether there were any."""
        before = len(self._late)
        self._late = [message for message in self._late if message.to_server != to_server]
        return len(self._late) < before
