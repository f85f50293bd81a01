"""The switch: it carries the packets of hosts, and imposes the faults of links on them."""

from __future__ import annotations

import asyncio
import errno
import random
import socket
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.nemesis.links.conditions import Condition
from hearsay.nemesis.links.layer import IN_FLIGHT_MAX_S, LinkLayer
from hearsay.nemesis.links.link_state import LinkState
from hearsay.nemesis.links.switch.fabric import Fabric
from hearsay.nemesis.links.switch.loopback import LoopbackPorts
from hearsay.system_under_test.programs.hosts.host import HARNESS

_SOL_PACKET: Final = 263
_PACKET_VNET_HDR: Final = 15
_SO_RCVBUFFORCE: Final = 33
_ETH_P_IP: Final = 0x0800

# The sizes below are guesses.
_RECEIVE_BUFFER_BYTES: Final = 16 * 1024 * 1024
"""The kernel keeps this much of a host's frames until the switch reads them."""
_FRAME_MAX_BYTES: Final = 66_000
"""Room for the largest packet, 64 KiB, with its headers."""
_BURST_FRAMES: Final = 64
"""The most frames that are read from one host before the others get their turn."""
_BACKLOG_MAX_FRAMES: Final = 50_000
"""More frames than a socket's receive buffer can hold."""


@dataclass(frozen=True, slots=True)
class Port:
    """A port of the switch: a host's IPv4 address, and a socket made by ``open_packet_socket``."""

    address: str
    socket: socket.socket


def open_packet_socket(interface: str) -> socket.socket:
    """Open a socket on the switch's end of a veth pair, in this thread's network namespace.

    The switch carries no ARP and rewrites no frame, so the hosts' ends must have the flag ``NOARP``
    and all the same MAC address.

    Raises:
        OSError: The kernel refuses.
    """
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    try:
        # Without this header the receiver would take an offloaded checksum for a wrong one.
        sock.setsockopt(_SOL_PACKET, _PACKET_VNET_HDR, 1)
        try:
            sock.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _RECEIVE_BUFFER_BYTES)
        except PermissionError:  # Only root may exceed net.core.rmem_max.
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BUFFER_BYTES)
        sock.bind((interface, _ETH_P_IP))
    except OSError:
        sock.close()
        raise
    return sock


class Switch(LinkLayer):
    """Carries IPv4 packets between hosts.  ``wire.py`` has the rules that it keeps.

    It starts no task: all packets move in callbacks of the event loop, which gets their errors.
    TCP needs no time to recover from a cut, however long that was.
    """

    def __init__(
        self, ports: Mapping[str, Port], rng: random.Random, loopback: LoopbackPorts | None = None
    ) -> None:
        """Begin to forward between ``ports``, which has each node and ``CLIENTS``.

        The switch owns the sockets from now on. ``rng`` samples latencies and losses.  If the
        hosts share a ``loopback``, then ``ports`` also has ``HARNESS``, which gets no links.
        """
        super().__init__([endpoint for endpoint in ports if endpoint != HARNESS], rng)
        self._loop = asyncio.get_running_loop()
        self._fabric = Fabric(
            {endpoint: port.address for endpoint, port in ports.items()}, self._states, loopback
        )
        self._sockets = {endpoint: port.socket for endpoint, port in ports.items()}
        self._timer: asyncio.TimerHandle | None = None
        self._last_lift_s = float("-inf")
        for endpoint, sock in self._sockets.items():
            sock.setblocking(False)
            self._loop.add_reader(sock, self._read, endpoint, _BURST_FRAMES)

    def was_silent(self, node: str) -> bool | None:
        """Return whether ``node`` has sent no data since ``expect_silence``.

        The kernel of a paused node goes on sending what a fault has kept it from delivering. So if
        data were seen and a link was disturbed meanwhile, return ``None``.
        """
        paused_at_s = self._paused_at_s.get(node, 0.0)  # Read it first: the next call forgets it.
        silent = super().was_silent(node)
        if silent is not False:
            return silent
        fault_ended_recently = self._last_lift_s > paused_at_s - IN_FLIGHT_MAX_S
        return None if self._active or fault_ended_recently else False

    def close(self) -> None:
        super().close()
        if self._timer is not None:
            self._timer.cancel()
        while self._sockets:
            _, sock = self._sockets.popitem()
            self._loop.remove_reader(sock)
            sock.close()

    def _begin(self, states: Sequence[LinkState], condition: Condition) -> None:
        self._drain()
        self._fabric.begin(states, condition)
        self._send()

    def _end(self, states: Sequence[LinkState], condition: Condition) -> None:
        self._drain()
        self._last_lift_s = self._loop.time()
        self._fabric.end(states, condition, self._last_lift_s)
        self._send()

    def _reset(self, states: Sequence[LinkState]) -> int:
        self._drain()
        broken = self._fabric.reset(states)
        self._send()
        return broken

    def _drain(self) -> None:
        """Switch the waiting frames under the conditions under which they were sent."""
        for endpoint in self._sockets:
            self._read(endpoint, _BACKLOG_MAX_FRAMES)

    def _read(self, endpoint: str, frames_max: int) -> None:
        receive = self._sockets[endpoint].recv
        on_frame = self._fabric.on_frame
        now_s = self._loop.time()
        for _ in range(frames_max):
            try:
                frame = receive(_FRAME_MAX_BYTES)
            except BlockingIOError:
                break
            except OSError as error:
                # An interface that is not up yet, or an offload that the header cannot describe.
                if error.errno not in {errno.ENETDOWN, errno.EINVAL}:
                    raise
            else:
                on_frame(endpoint, frame, now_s)
        self._send()

    def _on_timer(self) -> None:
        self._timer = None
        self._fabric.release(self._loop.time())
        self._send()

    def _send(self) -> None:
        """Empty the fabric's outbox, and set the timer for the packets that it holds."""
        outbox = self._fabric.outbox
        try:
            for endpoint, frame in outbox:
                try:
                    self._sockets[endpoint].send(frame)
                except OSError as error:  # A host whose queue is full loses the packet.
                    if error.errno not in {errno.EAGAIN, errno.ENOBUFS}:
                        raise
        finally:
            outbox.clear()
        due_s = self._fabric.next_due_s
        if due_s is not None and (self._timer is None or due_s < self._timer.when()):
            if self._timer is not None:
                self._timer.cancel()
            self._timer = self._loop.call_at(due_s, self._on_timer)
