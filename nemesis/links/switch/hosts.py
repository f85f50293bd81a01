"""The network in which each node has a host of its own.

Every node's host, and that of the clients, has one veth pair.  All veth pairs end on the host of
the harness.  There the switch takes the packets for other hosts off them, while the kernel serves
those for the harness itself.  So Hearsay's own requests reach each node at its real address,
whatever the switch drops.

If the hosts share the ports of 127.0.0.1 (see ``loopback.py``), only the switch knows where such a
packet belongs.  The harness then has a veth pair for these packets, too, but no fault hits it.
"""

from __future__ import annotations

import asyncio
import errno
import itertools
import os
import random
import sys
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache
from ipaddress import IPv4Network
from pathlib import Path
from typing import Final

from hearsay.base.errors import TrialCrashed
from hearsay.base.web_proxy import unset_proxy
from hearsay.nemesis.conditions import CLIENTS
from hearsay.nemesis.links.proxy.connection import Address
from hearsay.nemesis.links.switch.loopback import LoopbackPorts
from hearsay.nemesis.links.switch.switch import Port, Switch, open_packet_socket
from hearsay.system_under_test.interface.addresses import FixedAddresses
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.programs.hosts import netlink
from hearsay.system_under_test.programs.hosts.host import (
    HARNESS,
    Host,
    HostLoop,
    on_host,
    run_in_host_loop,
    set_host,
)
from hearsay.system_under_test.programs.hosts.isolation import call_in_namespaces, is_isolated
from hearsay.system_under_test.programs.processes import linux
from hearsay.system_under_test.programs.processes.ports import LOOPBACK

SUBNET: Final = IPv4Network("10.77.0.0/24")
FIRST_PORT: Final = 7000
"""Ports that the system names without a number are counted from here."""

_INTERFACE: Final = "eth0"
_SYSCTLS: Final = {
    "ipv4/ip_forward": 0,  # A new namespace has the machine's value; packets would pass the switch.
    "ipv4/conf/all/route_localnet": 0,  # Or the harness would answer for the ports of others.
    "ipv4/ip_unprivileged_port_start": 0,  # A default port may be a low one.
    "ipv4/tcp_rto_max_ms": 1000,  # Or TCP would back off during a cut.  The value is a guess.
    "ipv6/conf/default/disable_ipv6": 1,  # The switch carries only IPv4.
}
"""What is set under /proc/sys/net on each host, if the kernel has it."""
_LOOPBACK_SYSCTLS: Final = {
    f"ipv4/conf/{_INTERFACE}/route_localnet": 1,
    # Packets arrive with the host's own address as their source, which looks like a forgery.
    f"ipv4/conf/{_INTERFACE}/accept_local": 1,
    f"ipv4/conf/{_INTERFACE}/rp_filter": 0,
    "ipv4/conf/all/rp_filter": 0,
    "ipv4/icmp_ratemask": 0,  # On a real loopback, every datagram for a closed port is refused.
}
"""What is also set if the hosts share the ports of 127.0.0.1."""
_LOOPBACK_MTU_BYTES: Final = 65535
"""No datagram may be fragmented, because only the first fragment would name its port."""
_NAMESPACE_KINDS: Final = ("ipc", "mnt", "net", "pid", "user", "uts")
_REFUSALS: Final = (
    *(errno.EPERM, errno.EACCES, errno.EROFS),  # A sandbox forbids something.
    *(errno.ENOSPC, errno.EUSERS),  # The limit on namespaces is reached, or is zero.
    *(errno.ENOSYS, errno.EOPNOTSUPP, errno.EAFNOSUPPORT),  # The kernel lacks a part, such as veth.
)


class HostNetwork:
    """A ``Network`` of hosts.  It can be made only inside ``call_in_namespaces``, and only once."""

    def __init__(
        self,
        nodes: Sequence[str],
        ports: Sequence[str] | Mapping[str, int],
        rng: random.Random,
        fixed: FixedAddresses | None = None,
    ) -> None:
        """Make and join the hosts, and leave the calling task on that of the clients.

        Raises:
            OSError: The kernel refuses.
        """
        assert is_isolated(), "the machine's own network must never be changed"
        assert isinstance(asyncio.get_running_loop(), HostLoop), "tasks would end up on any host"
        self._ports = _port_numbers(ports)
        self._fixed = fixed = fixed or FixedAddresses()
        self._addresses = {node: str(SUBNET[number]) for number, node in enumerate(nodes, 10)}
        self._addresses |= {HARNESS: str(SUBNET[1]), CLIENTS: str(SUBNET[2])}

        clients = Host(CLIENTS)
        self._hosts = {
            name: clients.create_sibling(fixed.names_of(name)[0]) for name in (HARNESS, *nodes)
        }
        self._hosts[CLIENTS] = clients
        set_host(clients)
        for host in self._hosts.values():
            with on_host(host):
                _set_sysctls(_SYSCTLS)
                netlink.bring_up("lo")
        names = {address: fixed.names_of(endpoint) for endpoint, address in self._addresses.items()}
        _mount_etc_hosts(names)

        switch_ports = {endpoint: self._connect(endpoint) for endpoint in (*nodes, CLIENTS)}
        loopback = None
        if fixed.loopback_ports:
            switch_ports[HARNESS] = self._plug_in(HARNESS)
            loopback = LoopbackPorts(fixed.loopback_ports, tuple(switch_ports))
            for endpoint in switch_ports:
                self._share_loopback(endpoint, loopback)
        self.links = Switch(switch_ports, rng, loopback)

    def _connect(self, endpoint: str) -> Port:
        """Join a host to the switch and to the harness, and give it its address."""
        port = self._plug_in(endpoint)
        with on_host(self._hosts[HARNESS]):
            netlink.add_address(_veth_to(endpoint), self._addresses[HARNESS], SUBNET.max_prefixlen)
            netlink.add_route(_veth_to(endpoint), port.address, SUBNET.max_prefixlen)
        with on_host(self._hosts[endpoint]):
            netlink.add_address(_INTERFACE, port.address, SUBNET.prefixlen)
            netlink.add_route(_INTERFACE, "224.0.0.0", 3)  # Multicasts, and 255.255.255.255.
        return port

    def _plug_in(self, endpoint: str) -> Port:
        """Make the veth pair of a host, and return the switch's end of it."""
        host, veth = self._hosts[endpoint], _veth_to(endpoint)
        with on_host(self._hosts[HARNESS]):
            netlink.add_veth(veth, _INTERFACE, host.netns_fd)
            netlink.bring_up(veth)
            port = Port(self._addresses[endpoint], open_packet_socket(veth))
            with on_host(host):
                netlink.bring_up(_INTERFACE)
            netlink.await_carrier(veth)
        return port

    def _share_loopback(self, endpoint: str, loopback: LoopbackPorts) -> None:
        """Let a host take only its own ports, and send what is meant for others to the switch."""
        with on_host(self._hosts[HARNESS]):
            netlink.set_mtu(_veth_to(endpoint), _LOOPBACK_MTU_BYTES)
        ephemeral = loopback.ephemeral[endpoint]
        own_ports = {
            "ipv4/ip_local_port_range": f"{ephemeral[0]} {ephemeral[-1]}",
            "ipv4/ip_local_reserved_ports": ",".join(map(str, loopback.declared)),
        }
        with on_host(self._hosts[endpoint]):
            _set_sysctls({**_LOOPBACK_SYSCTLS, **own_ports})
            netlink.set_mtu(_INTERFACE, _LOOPBACK_MTU_BYTES)
            netlink.divert_loopback(_INTERFACE, loopback.foreign_to(endpoint))

    def host(self, name: str) -> Host:
        return self._hosts[name]

    def ip_address(self, name: str) -> str:
        return self._addresses[name]

    def listen_address(self, node: str, service: str) -> Address:
        if self._fixed.prefers_loopback:
            return LOOPBACK, self._fixed.loopback_ports[node][list(self._ports).index(service)]
        return self._addresses[node], self._ports[service]

    def address(self, source: str | None, target: str, service: str) -> Address:
        del source
        return self.listen_address(target, service)

    def attach(self, node: Node) -> None:
        del node

    def close(self) -> None:
        self.links.close()


@cache
def hosts_unsupported_reason() -> str | None:
    """Try to make hosts; return why this machine does not allow it, with the remedies.

    Raises:
        TrialCrashed: A system call failed with an error that is no refusal.
    """
    if sys.platform != "linux":
        return "hosts need Linux"

    async def attempt() -> None:
        HostNetwork(["n0"], (), random.Random(0)).close()

    try:
        call_in_namespaces(lambda _: run_in_host_loop(attempt()))
    except OSError as error:
        # A kernel that lacks a kind of namespace answers EINVAL, as any does to a wrong argument.
        has_namespaces = all(Path("/proc/self/ns", kind).exists() for kind in _NAMESPACE_KINDS)
        if has_namespaces and error.errno not in _REFUSALS:
            raise TrialCrashed(f"the trial of hosts failed: {error}") from error
        return (
            f"this machine does not let Hearsay make network namespaces ({error}); use --network"
            " proxies, or run as root; on Ubuntu, allow them with 'sysctl"
            " kernel.apparmor_restrict_unprivileged_userns=0'; in Docker, use a privileged"
            " container"
        )
    return None


def _port_numbers(ports: Sequence[str] | Mapping[str, int]) -> Mapping[str, int]:
    if isinstance(ports, Mapping):
        return ports
    return dict(zip(ports, itertools.count(FIRST_PORT)))


def _veth_to(endpoint: str) -> str:
    """Return the name that the veth pair of ``endpoint`` has on the host of the harness."""
    return f"to-{endpoint}"


def _set_sysctls(settings: Mapping[str, object]) -> None:
    """Change settings of the host on which this thread is."""
    for name, value in settings.items():
        with suppress(FileNotFoundError), Path("/proc/sys/net", name).open("r+") as setting:
            setting.write(str(value))


def _mount_etc_hosts(names_by_address: Mapping[str, Sequence[str]]) -> None:
    """Let the names of the hosts resolve, and keep programs from asking the machine's helpers."""
    lines = ["127.0.0.1 localhost"]
    lines += (" ".join((address, *names)) for address, names in names_by_address.items())
    with tempfile.TemporaryDirectory(prefix="hearsay-hosts-") as folder:
        # The file is in a file system of its own: a deleted one could not be mounted into images.
        linux.mount("tmpfs", folder, "tmpfs")
        try:
            (file := Path(folder, "hosts")).write_text("\n".join((*lines, "")))
            file.chmod(0o644)
            linux.mount(str(file), "/etc/hosts", flags=linux.MS_BIND)
        finally:
            linux.call_libc("umount", os.fsencode(folder))
    with suppress(FileNotFoundError):  # This daemon would answer from the machine's /etc/hosts.
        linux.mount(os.devnull, "/var/run/nscd/socket", flags=linux.MS_BIND)
    unset_proxy()  # No proxy can be reached from here.
