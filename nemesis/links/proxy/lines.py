"""A relay for protocols with one message per line: it can drop, repeat and delay single lines.

It does no input or output: callers feed bytes in, take bytes out, and tell it the time.
"""

from __future__ import annotations

from typing import NamedTuple

from hearsay.nemesis.links.link_state import LinkState
from hearsay.nemesis.links.sampling import sample_request_action


class _DelayedLine(NamedTuple):
    """A message that is held back until ``due_s`` (seconds)."""

    due_s: float
    to_server: bool
    line: bytes


class LineRelay:
    """A filter that drops, repeats or delays the lines on one connection between two nodes.

    The node that opened the connection is called the client, the other one the server. ``forward``
    holds the faults of the link from client to server, ``backward`` those of the link back. Output
    collects in ``to_server`` and ``to_client``; the caller sends and clears these buffers.
    """

    def __init__(self, forward: LinkState, backward: LinkState) -> None:
        self.to_server = bytearray()
        self.to_client = bytearray()
        # Both tables are indexed by the direction: ``True`` is from the client to the server.
        self._states = {True: forward, False: backward}
        self._partial_lines = {True: b"", False: b""}
        self._delayed: list[_DelayedLine] = []

    def receive(self, from_client: bool, data: bytes | memoryview, now_s: float) -> None:
        """Handle bytes from the client or the server; ``now_s`` is monotonic time in seconds."""
        *lines, rest = (self._partial_lines[from_client] + data).split(b"\n")
        self._partial_lines[from_client] = rest
        for line in lines:
            self._apply_faults(_DelayedLine(now_s, from_client, line + b"\n"))

    def _apply_faults(self, message: _DelayedLine) -> None:
        """Drop, delay, repeat or just send ``message``, at random as the link's conditions say."""
        state = self._states[message.to_server]
        action = sample_request_action(state.call_conditions, "", state.rand)
        if action.is_lost:
            state.counts.requests_dropped += 1
            return

        if action.copies > 1:
            state.counts.requests_repeated += 1
        if action.delay_ns:
            state.counts.requests_delayed += 1
            delayed = message._replace(due_s=message.due_s + action.delay_ns / 1e9)
            self._delayed += [delayed] * action.copies
        else:
            self._send(message, action.copies)

    def _send(self, message: _DelayedLine, copies: int = 1) -> None:
        (self.to_server if message.to_server else self.to_client).extend(message.line * copies)

    def next_due_s(self) -> float | None:
        """Return when the next delayed line is due, in seconds; ``None`` if none is delayed."""
        return min((message.due_s for message in self._delayed), default=None)

    def release_due(self, now_s: float) -> None:
        """Send the delayed lines whose delay is over at ``now_s``."""
        due = sorted(message for message in self._delayed if message.due_s <= now_s)
        self._delayed = [message for message in self._delayed if message.due_s > now_s]
        for message in due:
            self._send(message)

    def release_all(self) -> None:
        """Send all lines that a fault has delayed, without waiting any longer."""
        self.release_due(float("inf"))

    def is_delaying(self, *, to_server: bool) -> bool:
        return any(message.to_server == to_server for message in self._delayed)

    def drop_held(self, *, to_server: bool) -> bool:
        """Drop the lines being delayed in one direction.  Return whether there were any."""
        before = len(self._delayed)
        self._delayed = [message for message in self._delayed if message.to_server != to_server]
        return len(self._delayed) < before
