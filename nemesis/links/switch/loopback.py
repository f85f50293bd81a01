"""Share the ports of 127.0.0.1 among hosts, so that their programs seem to be on one machine.

Each port has one owner.  A node owns the ports that it declares, and every host owns a part of the
range from which the kernel takes the ports of outgoing connections.  With two nodes, for example:

    n0        8001, and 32768 to 40958
    n1        8002, and 40959 to 49149
    clients             49150 to 57340
    hearsay             57341 to 65531

A host sends what is meant for a port of another host to the switch, which passes it on to the
owner.  So a request from 127.0.0.1:32768 to 127.0.0.1:8002 goes from n0 to n1, and its reply finds
the way back.  No packet is changed or answered on the way: the owner's kernel sees the real source
address, and it refuses a connection if nothing listens.  All other ports are private to each host.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Final

EPHEMERAL_PORTS: Final = range(32768, 65535)
"""Linux allows no routing rule for the port 65535."""


class LoopbackPorts:
    """The owners of the ports of 127.0.0.1.

    Attributes:
        declared: The owner of each port that a node has declared.
        ephemeral: The range from which each host takes ports, except for the declared ones.
    """

    def __init__(self, declared: Mapping[str, Collection[int]], hosts: Sequence[str]) -> None:
        self.declared: Final = {port: node for node, ports in declared.items() for port in ports}
        size = len(EPHEMERAL_PORTS) // len(hosts)
        self.ephemeral: Final = {
            host: EPHEMERAL_PORTS[number * size : (number + 1) * size]
            for number, host in enumerate(hosts)
        }
        self._owners = {port: host for host, ports in self.ephemeral.items() for port in ports}
        self._owners |= self.declared

    def owner_of(self, port: int) -> str | None:
        """Return the host that owns ``port``; ``None`` if it is private to each."""
        return self._owners.get(port)

    def foreign_to(self, host: str) -> list[range]:
        """Return ranges that cover the ports of all other hosts.

        They may include a port that ``host`` has declared.  The switch sends such packets back.
        """
        declared = [range(port, port + 1) for port, node in self.declared.items() if node != host]
        return declared + [ports for other, ports in self.ephemeral.items() if other != host]
