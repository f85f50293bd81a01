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
from hearsay.nemesis.links.layer import UNDER_WAY_S, LinkLayer
from hearsay.nemesis.links.link_state import Gate
from hearsay.nemesis.links.switch.fabric import Fabric

_SOL_PACKET: Final = 263
_PACKET_VNET_HDR: Final = 15
_SO_RCVBUFFORCE: Final = 33
_ETH_P_IP: Final = 0x0800
_RECEIVE_BUFFER: Final = 16 * 1024 * 1024
_FRAME_MAX: Final = 66_000
_BURST: Final = 64
"""The most frames that are read from one host before the others get their turn."""
_BACKLOG_MAX: Final = 50_000
"""More frames than a socket's receive buffer can hold."""


@dataclass(frozen=True, slots=True)
class Port:
    """Where a host is plugged in: the host's IPv4 address, and a socket made by ``tap``."""

    address: str
    socket: socket.socket


def tap(interface: str) -> socket.socket:
    """Open a socket on the switch's end of a veth pair, in this thread's network namespace.

    The switch carries no ARP and rewrites no frame, so the hosts' ends must have the flag ``NOARP``
    and all the same MAC address.

    Raises:
        OSError: The kernel refuses.
    """
    opened = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    try:
        # Without this header the receiver would take an offloaded checksum for a wrong one.
        opened.setsockopt(_SOL_PACKET, _PACKET_VNET_HDR, 1)
        try:
            opened.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _RECEIVE_BUFFER)
        except PermissionError:  # Only root may exceed net.core.rmem_max.
            opened.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BUFFER)
        opened.bind((interface, _ETH_P_IP))
    except OSError:
        opened.close()
        raise
    return opened


class Switch(LinkLayer):
    """Carries IPv4 packets between hosts.  ``wire.py`` has the laws that it keeps.

    It starts no task: all packets move in callbacks of the event loop, which gets their errors.
    TCP needs no time to recover from a cut, however long that was.
    """

    def __init__(self, ports: Mapping[str, Port], rng: random.Random) -> None:
        """Begin to forward between ``ports``, which has each node and ``CLIENTS``.

        The switch owns the sockets from now on. ``rng`` draws latencies and losses.
        """
        super().__init__(ports, rng)
        self._loop = asyncio.get_running_loop()
        self._fabric = Fabric({end: port.address for end, port in ports.items()}, self._gates)
        self._sockets = {end: port.socket for end, port in ports.items()}
        self._timer: asyncio.TimerHandle | None = None
        self._mended_at = float("-inf")
        for end, each in self._sockets.items():
            each.setblocking(False)
            self._loop.add_reader(each, self._read, end, _BURST)

    def was_silent(self, node: str) -> bool | None:
        """Return whether ``node`` has sent no data since ``expect_silence``.

        The kernel of a paused node goes on sending what a fault has kept it from delivering. So if
        data were seen and a link was disturbed meanwhile, return ``None``.
        """
        paused_at = self._paused_at.get(node, 0.0)
        was_disturbed = self._imposed or self._mended_at > paused_at - UNDER_WAY_S
        silent = super().was_silent(node)
        return None if was_disturbed and not silent else silent

    def close(self) -> None:
        super().close()
        if self._timer is not None:
            self._timer.cancel()
        while self._sockets:
            _, each = self._sockets.popitem()
            self._loop.remove_reader(each)
            each.close()

    def _begin(self, gates: Sequence[Gate], condition: Condition) -> None:
        self._catch_up()
        self._fabric.begin(gates, condition)
        self._send()

    def _end(self, gates: Sequence[Gate], condition: Condition) -> None:
        self._catch_up()
        self._mended_at = self._loop.time()
        self._fabric.end(gates, condition, self._mended_at)
        self._send()

    def _reset(self, gates: Sequence[Gate]) -> int:
        self._catch_up()
        broken = self._fabric.reset(gates)
        self._send()
        return broken

    def _catch_up(self) -> None:
        """Switch the waiting frames under the conditions under which they were sent."""
        for end in self._sockets:
            self._read(end, _BACKLOG_MAX)

    def _read(self, end: str, frames_max: int) -> None:
        receive = self._sockets[end].recv
        take = self._fabric.take
        now = self._loop.time()
        for _ in range(frames_max):
            try:
                frame = receive(_FRAME_MAX)
            except BlockingIOError:
                break
            except OSError as error:
                # An interface that is not up yet, or an offload that the header cannot describe.
                if error.errno not in {errno.ENETDOWN, errno.EINVAL}:
                    raise
            else:
                take(end, frame, now)
        self._send()

    def _wake(self) -> None:
        self._timer = None
        self._fabric.release(self._loop.time())
        self._send()

    def _send(self) -> None:
        """Empty the fabric's outbox, and set the timer for the packets that it holds."""
        outbox = self._fabric.outbox
        try:
            for end, frame in outbox:
                try:
                    self._sockets[end].send(frame)
                except OSError as error:  # A host whose queue is full loses the packet.
                    if error.errno not in {errno.EAGAIN, errno.ENOBUFS}:
                        raise
        finally:
            outbox.clear()
        due = self._fabric.next_due
        if due is not None and (self._timer is None or due < self._timer.when()):
            if self._timer is not None:
                self._timer.cancel()
            self._timer = self._loop.call_at(due, self._wake)
