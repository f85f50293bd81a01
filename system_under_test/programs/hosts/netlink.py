"""Make and configure network interfaces in the calling thread's namespace; see rtnetlink(7).

Every function raises ``OSError`` if the kernel refuses.
"""

from __future__ import annotations

import fcntl
import os
import socket
import struct
from collections.abc import Iterable
from typing import Final

_RTM_NEWLINK, _RTM_NEWADDR, _RTM_NEWROUTE, _RTM_NEWRULE, _RTM_DELRULE = 16, 20, 24, 32, 33
_NLM_F_REQUEST_ACK, _NLM_F_CREATE_EXCL = 0x5, 0x600
_IFF_UP, _IFF_NOARP = 0x1, 0x80
# The attributes of a link.
_IFLA_ADDRESS, _IFLA_IFNAME, _IFLA_MTU, _IFLA_LINKINFO, _IFLA_NET_NS_FD = 1, 3, 4, 18, 28
_IFLA_INFO_KIND, _IFLA_INFO_DATA, _VETH_INFO_PEER = 1, 2, 1
_IFA_LOCAL = 2  # An attribute of an address.
_RTA_DST, _RTA_OIF, _RTA_PREFSRC = 1, 4, 7  # The attributes of a route.
# The attributes of a routing rule.
_FRA_IIFNAME, _FRA_PRIORITY, _FRA_IP_PROTO, _FRA_DPORT_RANGE = 3, 6, 22, 24
_FR_ACT_TO_TBL = 1
_RT_TABLE_DIVERTED, _RT_TABLE_MAIN, _RT_TABLE_LOCAL = 100, 254, 255
_RTPROT_STATIC = 4
_RT_SCOPE_LINK = 253
_RTN_UNICAST = 1

_IFLA_OPERSTATE, _IF_OPER_DORMANT = 16, b"\5"
_IFREQ: Final = struct.Struct("16sH22x")
_SIOCGIFFLAGS, _IFF_RUNNING = 0x8913, 0x40
_SHARED_MAC: Final = bytes.fromhex("020000000001")
"""All interfaces have this address and do without ARP, so any of them accepts any frame."""


def add_veth(name: str, peer_name: str, peer_netns_fd: int) -> None:
    """Make a veth pair, with its far end in the network namespace of that descriptor."""
    mac = _attribute(_IFLA_ADDRESS, _SHARED_MAC)
    netns = _attribute(_IFLA_NET_NS_FD, struct.pack("=I", peer_netns_fd))
    peer = _attribute(_VETH_INFO_PEER, _ifinfomsg(peer_name, _IFF_NOARP) + mac + netns)
    veth = _attribute(
        _IFLA_LINKINFO, _attribute(_IFLA_INFO_KIND, b"veth") + _attribute(_IFLA_INFO_DATA, peer)
    )
    # In an unknown state it would count as running.
    dormant = _attribute(_IFLA_OPERSTATE, _IF_OPER_DORMANT)
    _request(_RTM_NEWLINK, _ifinfomsg(name, _IFF_NOARP) + mac + dormant + veth, _NLM_F_CREATE_EXCL)


def bring_up(name: str) -> None:
    _request(_RTM_NEWLINK, _ifinfomsg(name, _IFF_UP))


def set_mtu(name: str, size_bytes: int) -> None:
    _request(
        _RTM_NEWLINK, _ifinfomsg(name, 0) + _attribute(_IFLA_MTU, struct.pack("=I", size_bytes))
    )


def await_carrier(name: str) -> None:
    """Wait until an interface sends: the kernel notices in the background that its peer is up."""
    request = _IFREQ.pack(name.encode(), 0)
    with socket.socket() as any_socket:
        while not _IFREQ.unpack(fcntl.ioctl(any_socket, _SIOCGIFFLAGS, request))[1] & _IFF_RUNNING:
            os.sched_yield()


def add_address(name: str, address: str, prefix_bits: int) -> None:
    """Give an interface an IPv4 address, and with it a route to its subnet."""
    head = struct.pack("=BBxxI", socket.AF_INET, prefix_bits, socket.if_nametoindex(name))
    _request(
        _RTM_NEWADDR, head + _attribute(_IFA_LOCAL, socket.inet_aton(address)), _NLM_F_CREATE_EXCL
    )


def add_route(name: str, destination: str, prefix_bits: int) -> None:
    """Send the packets for ``destination``/``prefix_bits`` through an interface."""
    route = _route(_RT_TABLE_MAIN, name, destination, prefix_bits)
    _request(_RTM_NEWROUTE, route, _NLM_F_CREATE_EXCL)


def divert_loopback(name: str, ports: Iterable[range]) -> None:
    """Send the packets for these ``ports`` of 127.0.0.0/8, and ICMP for it, through an interface.

    Packets that arrive from there are still delivered here.  It does what these commands do::

        ip route add 127.0.0.0/8 dev NAME src 127.0.0.1 table 100
        ip rule add priority 1 iif lo dport FIRST-LAST table 100
        ip rule add priority 1 iif lo ipproto icmp table 100
        ip rule add priority 2 table local
        ip rule delete priority 0 table local
    """
    source = _attribute(_RTA_PREFSRC, socket.inet_aton("127.0.0.1"))
    route = _route(_RT_TABLE_DIVERTED, name, "127.0.0.0", 8) + source
    _request(_RTM_NEWROUTE, route, _NLM_F_CREATE_EXCL)

    outgoing = _rule(_RT_TABLE_DIVERTED, priority=1) + _attribute(_FRA_IIFNAME, b"lo\0")
    selectors = [
        _attribute(_FRA_DPORT_RANGE, struct.pack("=HH", span[0], span[-1])) for span in ports
    ]
    for selector in (*selectors, _attribute(_FRA_IP_PROTO, bytes([socket.IPPROTO_ICMP]))):
        _request(_RTM_NEWRULE, outgoing + selector, _NLM_F_CREATE_EXCL)
    # The table of local addresses comes first by default, and would keep these packets here.
    _request(_RTM_NEWRULE, _rule(_RT_TABLE_LOCAL, priority=2), _NLM_F_CREATE_EXCL)
    _request(_RTM_DELRULE, _rule(_RT_TABLE_LOCAL, priority=0))


def _route(table: int, name: str, destination: str, prefix_bits: int) -> bytes:
    kind = table, _RTPROT_STATIC, _RT_SCOPE_LINK, _RTN_UNICAST
    head = struct.pack("=BBxx4B4x", socket.AF_INET, prefix_bits, *kind)
    interface = _attribute(_RTA_OIF, struct.pack("=I", socket.if_nametoindex(name)))
    return head + _attribute(_RTA_DST, socket.inet_aton(destination)) + interface


def _rule(table: int, *, priority: int) -> bytes:
    head = struct.pack("=B3xB2xB4x", socket.AF_INET, table, _FR_ACT_TO_TBL)
    return head + _attribute(_FRA_PRIORITY, struct.pack("=I", priority))


def _ifinfomsg(name: str, flags: int) -> bytes:
    # The second field is the mask of the flags to change, so all others stay as they are.
    return struct.pack("=8xII", flags, flags) + _attribute(_IFLA_IFNAME, name.encode() + b"\0")


def _attribute(kind: int, data: bytes) -> bytes:
    return struct.pack("=HH", 4 + len(data), kind) + data + bytes(-len(data) % 4)


def _request(kind: int, body: bytes, flags: int = 0) -> None:
    header = struct.pack("=IHH8x", 16 + len(body), kind, _NLM_F_REQUEST_ACK | flags)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as netlink:
        netlink.send(header + body)
        (status,) = struct.unpack_from("=i", netlink.recv(1 << 13), len(header))
    if status:
        raise OSError(-status, os.strerror(-status))
