"""The network in which each node has a host of its own.

Every node's host, and that of the clients, has one veth pair.  All veth pairs end on the host of
the harness.  There the switch takes the packets for other hosts off them, while the kernel serves
those for the harness itself.  So Hearsay's own requests reach each node at its real address,
whatever the switch drops.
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

from hearsay.base.errors import ProbeCrashed
from hearsay.nemesis.conditions import CLIENTS
from hearsay.nemesis.links.proxy.connection import Address
from hearsay.nemesis.links.switch.switch import Port, Switch, open_packet_socket
from hearsay.system_under_test.hosts import netlink
from hearsay.system_under_test.hosts.host import (
    HARNESS,
    Host,
    HostLoop,
    on_host,
    run_in_host_loop,
    set_host,
)
from hearsay.system_under_test.hosts.isolation import call_in_namespaces, is_isolated
from hearsay.system_under_test.node import Node
from hearsay.system_under_test.processes import linux

SUBNET: Final = IPv4Network("10.77.0.0/24")
FIRST_PORT: Final = 7000
"""Ports that the system names without a number are counted from here."""

_INTERFACE: Final = "eth0"
_SYSCTLS: Final = {
    "ipv4/ip_forward": 0,  # A new namespace has the machine's value; packets would pass the switch.
    "ipv4/ip_unprivileged_port_start": 0,  # A default port may be a low one.
    "ipv4/tcp_rto_max_ms": 1000,  # Or TCP would back off during a cut.
    "ipv6/conf/default/disable_ipv6": 1,  # The switch carries only IPv4.
}
"""What is set under /proc/sys/net on each host, if the kernel has it."""
_NAMESPACE_KINDS: Final = ("ipc", "mnt", "net", "pid", "user", "uts")
_REFUSALS: Final = (
    *(errno.EPERM, errno.EACCES, errno.EROFS),  # A sandbox forbids something.
    *(errno.ENOSPC, errno.EUSERS),  # The limit on namespaces is reached, or is zero.
    *(errno.ENOSYS, errno.EOPNOTSUPP, errno.EAFNOSUPPORT),  # The kernel lacks a part, such as veth.
)


class HostNetwork:
    """A ``Network`` of hosts.  It can be made only inside ``call_in_namespaces``, and only once."""

    def __init__(
        self, nodes: Sequence[str], ports: Sequence[str] | Mapping[str, int], rng: random.Random
    ) -> None:
        """Make and join the hosts, and leave the calling task on that of the clients.

        Raises:
            OSError: The kernel refuses.
        """
        assert is_isolated(), "the machine's own network must never be changed"
        assert isinstance(asyncio.get_running_loop(), HostLoop), "tasks would end up on any host"
        self._ports = _port_numbers(ports)
        self._addresses = {node: str(SUBNET[number]) for number, node in enumerate(nodes, 10)}
        self._addresses |= {HARNESS: str(SUBNET[1]), CLIENTS: str(SUBNET[2])}
        clients = Host(CLIENTS)
        self._hosts = {name: clients.create_sibling(name) for name in (HARNESS, *nodes)}
        self._hosts[CLIENTS] = clients
        set_host(clients)
        for host in self._hosts.values():
            with on_host(host):
                _configure_host()
        _mount_etc_hosts(self._addresses)
        self.links = Switch(
            {endpoint: self._connect(endpoint) for endpoint in (*nodes, CLIENTS)}, rng
        )

    def _connect(self, endpoint: str) -> Port:
        host = self._hosts[endpoint]
        address = self._addresses[endpoint]
        veth = f"to-{endpoint}"
        with on_host(self._hosts[HARNESS]):
            netlink.add_veth(veth, _INTERFACE, host.netns_fd)
            netlink.bring_up(veth)
            netlink.add_address(veth, self._addresses[HARNESS], SUBNET.max_prefixlen)
            netlink.add_route(veth, address, SUBNET.max_prefixlen)
            port = Port(address, open_packet_socket(veth))
        with on_host(host):
            netlink.bring_up(_INTERFACE)
            with on_host(self._hosts[HARNESS]):
                netlink.await_carrier(veth)
            netlink.add_address(_INTERFACE, address, SUBNET.prefixlen)
            netlink.add_route(_INTERFACE, "224.0.0.0", 3)  # Multicasts, and 255.255.255.255.
        return port

    def host(self, name: str) -> Host:
        return self._hosts[name]

    def listen_address(self, node: str, service: str) -> Address:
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
        ProbeCrashed: A system call failed with an error that is no refusal.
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
            raise ProbeCrashed(f"the trial of hosts failed: {error}") from error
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


def _configure_host() -> None:
    """Prepare the host on which this thread is."""
    for name, value in _SYSCTLS.items():
        with suppress(FileNotFoundError), Path("/proc/sys/net", name).open("r+") as setting:
            setting.write(str(value))
    netlink.bring_up("lo")


def _mount_etc_hosts(addresses: Mapping[str, str]) -> None:
    """Let the names of the hosts resolve, and keep programs from asking the machine's helpers."""
    lines = ["127.0.0.1 localhost", *(f"{address} {name}" for name, address in addresses.items())]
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
    for name in ("http_proxy", "https_proxy", "all_proxy"):  # No proxy can be reached from here.
        os.environ.pop(name, None)
        os.environ.pop(name.upper(), None)
