"""A TCP proxy for the connections that one party opens to another."""

from __future__ import annotations

import socket
from collections.abc import Iterator

from hearsay.nemesis.links.link_state import READ_MAX_BYTES, LinkState
from hearsay.nemesis.links.proxy.connection import Address, Connection
from hearsay.nemesis.links.proxy.endpoint import refuse
from hearsay.nemesis.links.proxy.grpc_relay import GrpcRelay
from hearsay.nemesis.links.proxy.lines import LineRelay
from hearsay.nemesis.links.proxy.listener import Listener


class Proxy:
    """Forwards accepted connections to a target address, which ``retarget`` can change.

    A ``LinkState`` holds the faults of a one-way link: ``forward`` for bytes from the caller,
    ``backward`` for bytes to the caller. The proxy starts no task: all bytes move in callbacks of
    the running event loop.
    """

    def __init__(
        self,
        forward: LinkState,
        backward: LinkState,
        *,
        listens: bool = True,
        is_line_based: bool = False,
    ) -> None:
        """Listen on a free port at once, unless ``listens`` is false.

        Args:
            forward, backward: The active faults and counters of the links to the target and back.
            listens: True if the proxy has its own port; otherwise sockets are passed to ``admit``.
            is_line_based: True if each message on its connections is a line.

        Raises:
            ProxyUnavailable: The operating system has run out of ports or sockets.
        """
        self.forward = forward
        self.backward = backward
        self._is_line_based = is_line_based
        self._target: Address | None = None
        self._connections: dict[Connection, None] = {}
        self._scratch = memoryview(bytearray(READ_MAX_BYTES))
        self._closed = False
        purpose = f"the link from {forward.link.source} to {forward.link.target}"
        self._listener = Listener(purpose, self.admit) if listens else None

    @property
    def address(self) -> Address:
        """Return the host and port of the proxy's own listener."""
        assert self._listener is not None, "a proxy made with listens=False has no address"
        return self._listener.address

    def retarget(self, host: str, port: int) -> None:
        """Send new connections to ``port`` on ``host``, which must be an IPv4 address."""
        self._target = (host, port)

    def drop_held(self) -> None:
        """Drop the buffered data of all connections, in each direction whose link is cut."""
        for connection in self._iter_connections():
            connection.drop_held()

    def make_half_open(self, state: LinkState) -> None:
        """Make all connections half-open: reset one end of each, and do not tell the other.

        The end that is reset is the one that receives through ``state``.
        """
        for connection in self._iter_connections():
            connection.make_half_open(state)

    def enforce_connection_limit(self) -> None:
        """Break the newest connections that exceed the link's limit, ``connections_max``."""
        if self.forward.connections_max is not None:
            for connection in tuple(self._connections)[self.forward.connections_max :]:
                self._break(connection)

    def reset_unparsed_connections(self) -> None:
        """Break connections that are forwarded as raw bytes, so that clients open new ones.

        Dropping or delaying a single RPC requires parsing the traffic, and parsing can start only
        at a connection's first byte.
        """
        for connection in self._iter_connections():
            if connection.relay is None:
                self._break(connection)

    def drop_pending(self) -> None:
        """Read and drop the data that is waiting in the sockets, just before a cut is lifted.

        It would be delivered late otherwise, although it was sent during the cut.
        """
        if self._closed:
            return
        if self._listener is not None and (self.forward.cut or self.backward.cut):
            self._listener.accept()
        for connection in self._iter_connections():
            for pipe in (connection.forward, connection.backward):
                if pipe.drops_data:
                    pipe.read_pending()

    def recover(self) -> None:
        """Clean up after a fault has ended: deliver delayed data, and reset damaged connections.

        A connection is *damaged* if bytes may be missing from its stream, so that it cannot go on.
        """
        for connection in self._iter_connections():
            if connection.damaged and not connection.must_be_silent:
                self._break(connection)
            else:
                connection.release()

    def reset(self) -> int:
        """Reset all connections, and return how many there were. New ones are still accepted."""
        count = len(self._connections)
        for connection in self._iter_connections():
            self._break(connection)
        return count

    def close(self) -> None:
        """Stop listening and break all connections.  Repeating it is harmless."""
        if self._closed:
            return
        self._closed = True
        if self._listener is not None:
            self._listener.close()
        for connection in self._iter_connections():
            connection.abort()

    def _iter_connections(self) -> Iterator[Connection]:
        # Iterate over a copy, because acting on a connection may close it or another one.
        yield from tuple(self._connections)

    def _break(self, connection: Connection) -> None:
        if connection.must_be_silent:
            connection.blackhole()  # Now it is damaged, and so is reset when the silence ends.
        else:
            self.forward.counts.connections_broken += 1
            connection.abort()

    def admit(self, accepted: socket.socket) -> None:
        """Connect ``accepted`` to the target, or refuse it if ``connections_max`` is reached."""
        forward, backward = self.forward, self.backward
        forward.counts.connections_opened += 1
        limit = forward.connections_max
        is_cut = forward.cut or backward.cut
        is_refused = limit is not None and len(self._connections) >= limit
        if is_refused:
            forward.counts.connections_refused += 1
        # During a cut the caller must hear nothing, so even a refusal waits until it is over.
        if is_refused and not is_cut:
            refuse(accepted)
            return
        if is_cut:
            cut_link = forward if forward.cut else backward
            cut_link.counts.connections_ignored += 1

        relay: GrpcRelay | LineRelay | None = None
        if self._is_line_based:
            relay = LineRelay(forward, backward)
        elif forward.call_conditions or backward.call_conditions:
            relay = GrpcRelay(forward, backward)
        connection = Connection(
            accepted, forward, backward, self._scratch, self._forget, relay=relay
        )
        self._connections[connection] = None
        if is_refused:
            connection.blackhole()
        connection.open(self._target)

    def _forget(self, connection: Connection) -> None:
        self._connections.pop(connection, None)
