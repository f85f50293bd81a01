"""Read the addresses that a system's programs insist on: host names, and ports of 127.0.0.1."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from hearsay.base.errors import BadOption
from hearsay.system_under_test.interface.system import System

_NODE_NAME: Final = re.compile(r"n(0|[1-9][0-9]*)")
_HOST_NAME: Final = re.compile(r"(?![0-9.]+$)\w[\w.-]{0,63}", re.ASCII)
"""Linux allows a host 64 characters.  Compose allows underscores, and so does the resolver."""
_RESERVED_NAME: Final = re.compile(r"n[0-9]+|localhost|clients|hearsay", re.IGNORECASE)
_LOOPBACK_PORT_MAX: Final = 65534
"""Linux allows no routing rule for the port 65535."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FixedAddresses:
    """The addresses of a system's nodes, each by the name of the node.

    Attributes:
        host_names: The system's ``host_names``.
        role_names: The role of each node that is alone in it, if that can serve as a host name.
        loopback_ports: The system's ``loopback_ports``.
        prefers_loopback: True if ``Node.host`` is 127.0.0.1, and not the address of the host.
    """

    host_names: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    role_names: Mapping[str, str] = field(default_factory=dict)
    loopback_ports: Mapping[str, tuple[int, ...]] = field(default_factory=dict)
    prefers_loopback: bool = False

    def names_of(self, node: str) -> tuple[str, ...]:
        """Return all names of the host of ``node``, beginning with the one that it calls itself."""
        role = (self.role_names[node],) if node in self.role_names else ()
        return (*self.host_names.get(node, ()), node, *role)


def uses_hosts(system: System) -> bool:
    """Return whether each node of ``system`` gets a host of its own."""
    return system.network == "hosts" or bool(system.host_names or system.loopback_ports)


def fixed_addresses(system: System, roles: Mapping[str, tuple[str, ...]]) -> FixedAddresses:
    """Return the addresses that ``system`` declares; ``roles`` has the nodes of each role.

    Raises:
        BadInput: ``host_names`` or ``loopback_ports`` is wrong.
    """
    host_names = _by_node(
        system,
        "host_names",
        _is_host_name,
        'host names, as in {"n0": "db-1", "n1": ("db-2", "db.internal")}; the names n0, n1 ...,'
        " localhost, clients and hearsay are taken",
    )
    ports = _by_node(
        system,
        "loopback_ports",
        lambda port: type(port) is int and 0 < port <= _LOOPBACK_PORT_MAX,
        'ports from 1 to 65534, as in {"n0": 8001, "n1": (8002, 9002)}',
    )
    if ports:
        # Roles fix the number of nodes. Without roles, the ports do.
        count = sum(map(len, roles.values())) if roles else len(ports)
        _check_every_node_has_ports(system, ports, count)

    taken = {name.lower() for names in host_names.values() for name in names}
    return FixedAddresses(
        host_names=host_names,
        role_names={
            nodes[0]: role
            for role, nodes in roles.items()
            if len(nodes) == 1 and _is_host_name(role) and role.lower() not in taken
        },
        loopback_ports=ports,
        prefers_loopback=bool(ports) and system.network != "hosts",
    )


def _by_node(
    system: System, attribute: str, is_valid: Callable[[object], bool], expected: str
) -> dict[str, tuple[Any, ...]]:
    """Return an attribute of ``system`` that maps nodes to values, with a tuple for each node.

    Raises:
        BadOption: A value is invalid, or two nodes share one.
    """
    declared: object = getattr(system, attribute)
    where = f"{type(system).__name__}.{attribute}"
    malformed = f"{where} is {declared!r}, but it must map the names of nodes to {expected}"
    if not isinstance(declared, Mapping):
        raise BadOption("--system", malformed)

    by_node: dict[str, tuple[Any, ...]] = {}
    owners: dict[str, str] = {}
    for node, given in declared.items():
        is_several = isinstance(given, Collection) and not isinstance(given, str)
        values = by_node[node] = tuple(given) if is_several else (given,)
        if not (_NODE_NAME.fullmatch(str(node)) and values and all(map(is_valid, values))):
            raise BadOption("--system", malformed)
        for value in values:
            owner = owners.setdefault(str(value).lower(), node)
            if owner != node:
                raise BadOption(
                    "--system",
                    f"{where} gives {value!r} to both {owner} and {node}, but it can lead to only"
                    " one of them",
                )
    return by_node


def _is_host_name(name: object) -> bool:
    return isinstance(name, str) and bool(
        _HOST_NAME.fullmatch(name) and not _RESERVED_NAME.fullmatch(name)
    )


def _check_every_node_has_ports(
    system: System, ports: Mapping[str, tuple[int, ...]], count: int
) -> None:
    name = type(system).__name__
    nodes = [f"n{number}" for number in range(count)]
    if ports.keys() != set(nodes):
        raise BadOption(
            "--system",
            f"{name}.loopback_ports has the nodes {', '.join(ports)}, but it must have exactly"
            f" {', '.join(nodes)}",
        )
    for node in nodes:
        if len(ports[node]) < len(system.ports):
            raise BadOption(
                "--system",
                f"{name}.loopback_ports gives {node} too few ports; it needs one for each name in"
                f" {name}.ports, in this order: {', '.join(system.ports)}",
            )
