"""The network in which each node has a host of its own.

Every node's host, and that of the clients, has one cable.  All cables end on the host of the
harness.  There the switch takes the packets for other hosts off them, while the kernel serves those
for the harness itself.  So Hearsay's own questions reach each node at its real address, whatever
the switch drops.
"""

from __future__ import annotations

import asyncio
import errno
import itertools
import os
import random
import socket
import sys
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from ipaddress import IPv4Network
from pathlib import Path
from typing import Final

from hearsay.nemesis.conditions import CLIENTS
from hearsay.nemesis.links.conditions import Condition
from hearsay.nemesis.links.layer import UNDER_WAY_S, Gate, LinkLayer
from hearsay.nemesis.links.proxy.connection import Address
from hearsay.nemesis.links.switch.wire import Fabric
from hearsay.system_under_test.hosts import isolation
from hearsay.system_under_test.hosts.host import (
    HARNESS,
    Host,
    HostLoop,
    on,
    run_in_host_loop,
    stay_on,
)
from hearsay.system_under_test.hosts.isolation import is_isolated, isolated
from hearsay.system_under_test.node import Node
from hearsay.system_under_test.processes import linux

SUBNET: Final = IPv4Network("10.77.0.0/24")
FIRST_PORT: Final = 7000
"""Ports that the system names without a number are counted from here."""

_INTERFACE: Final = "eth0"
_SETTINGS: Final = {
    "ipv4/ip_forward": 0,  # A new namespace has the machine's value; packets would pass the switch.
    "ipv4/ip_unprivileged_port_start": 0,  # A default port may be a low one.
    "ipv4/tcp_rto_max_ms": 1000,  # Or TCP would back off during a cut.
    "ipv6/conf/default/disable_ipv6": 1,  # The switch carries only IPv4.
}
"""What is set under /proc/sys/net on each host, if the kernel has it."""


class Hosts:
    """A ``Network`` of hosts.  It can be made only inside ``isolated``, and only once."""

    def __init__(
        self, nodes: Sequence[str], ports: Sequence[str] | Mapping[str, int], rng: random.Random
    ) -> None:
        """Make and join the hosts, and leave the calling task on that of the clients.

        Raises:
            OSError: The kernel refuses.
        """
        assert is_isolated(), "the machine's own network must never be changed"
        assert isinstance(asyncio.get_running_loop(), HostLoop), "tasks would end up on any host"
        self._ports = _numbers(ports)
        self._addresses = {node: str(SUBNET[number]) for number, node in enumerate(nodes, 10)}
        self._addresses |= {HARNESS: str(SUBNET[1]), CLIENTS: str(SUBNET[2])}
        clients = Host(CLIENTS)
        self._hosts = {name: clients.neighbour(name) for name in (HARNESS, *nodes)}
        self._hosts[CLIENTS] = clients
        stay_on(clients)
        for host in self._hosts.values():
            with on(host):
                _boot()
        _publish(self._addresses)
        self.links = Switch({end: self._connect(end) for end in (*nodes, CLIENTS)}, rng)

    def _connect(self, end: str) -> Port:
        host = self._hosts[end]
        address = self._addresses[end]
        cable = f"to-{end}"
        with on(self._hosts[HARNESS]):
            isolation.add_cable(cable, _INTERFACE, host.network)
            isolation.bring_up(cable)
            isolation.add_address(cable, self._addresses[HARNESS], SUBNET.max_prefixlen)
            isolation.add_route(cable, address, SUBNET.max_prefixlen)
            port = Port(address, tap(cable))
        with on(host):
            isolation.bring_up(_INTERFACE)
            with on(self._hosts[HARNESS]):
                isolation.await_carrier(cable)
            isolation.add_address(_INTERFACE, address, SUBNET.prefixlen)
            isolation.add_route(_INTERFACE, "224.0.0.0", 3)  # Multicasts, and 255.255.255.255.
        return port

    def host(self, name: str) -> Host:
        return self._hosts[name]

    def listener(self, node: str, service: str) -> Address:
        return self._addresses[node], self._ports[service]

    def address(self, source: str | None, target: str, service: str) -> Address:
        del source
        return self.listener(target, service)

    def plug_in(self, node: Node) -> None:
        del node

    def close(self) -> None:
        self.links.close()


@cache
def why_no_hosts() -> str | None:
    """Try to make hosts; return why this machine does not allow it, with the remedies."""
    if sys.platform != "linux":
        return "hosts need Linux"

    async def attempt() -> None:
        Hosts(["n0"], (), random.Random(0)).close()

    try:
        isolated(lambda _: run_in_host_loop(attempt()))
    except OSError as error:
        return (
            f"this machine does not let Hearsay make network namespaces ({error}); use --network"
            " proxies, or run as root; on Ubuntu, allow them with 'sysctl"
            " kernel.apparmor_restrict_unprivileged_userns=0'; in Docker, use a privileged"
            " container"
        )
    return None


def _numbers(ports: Sequence[str] | Mapping[str, int]) -> Mapping[str, int]:
    if isinstance(ports, Mapping):
        return ports
    return dict(zip(ports, itertools.count(FIRST_PORT)))


def _boot() -> None:
    """Prepare the host on which this thread is."""
    for name, value in _SETTINGS.items():
        with suppress(FileNotFoundError), Path("/proc/sys/net", name).open("r+") as setting:
            setting.write(str(value))
    isolation.bring_up("lo")


def _publish(addresses: Mapping[str, str]) -> None:
    """Let the names of the hosts resolve, and keep programs from asking the machine's helpers."""
    lines = ["127.0.0.1 localhost", *(f"{address} {name}" for name, address in addresses.items())]
    with tempfile.NamedTemporaryFile("w", prefix="hearsay-hosts-") as file:
        print(*lines, sep="\n", file=file, flush=True)
        os.fchmod(file.fileno(), 0o644)
        linux.mount(file.name, "/etc/hosts", flags=linux.BIND)
    with suppress(FileNotFoundError):  # This daemon would answer from the machine's /etc/hosts.
        linux.mount(os.devnull, "/var/run/nscd/socket", flags=linux.BIND)
    for name in ("http_proxy", "https_proxy", "all_proxy"):  # No proxy can be reached from here.
        os.environ.pop(name, None)
        os.environ.pop(name.upper(), None)


# --------------------------------------------------------------------------------------
# The switch: it carries the packets of hosts, and imposes the faults of links on them.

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
