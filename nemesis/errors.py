"""The errors of the nemesis package, one class for each kind of error."""

from __future__ import annotations

from typing import Final

USE_HOSTS: Final = 'give each node a host of its own, with network = "hosts" or --network hosts'
"""The remedy for traffic that proxies cannot carry, or never see."""

DECLARE_PORTS: Final = (
    "if the nodes have fixed ports on 127.0.0.1, declare them in your system class, as in"
    ' loopback_ports = {"n0": 8001, "n1": 8002}'
)
"""The remedy for nodes that cannot be told other addresses."""


class NemesisError(Exception):
    """The base class of all errors that the nemesis package raises."""


class UnknownNode(NemesisError, ValueError):
    """A target or link names a node that the system does not have."""


class ImpossibleShape(NemesisError, ValueError):
    """A partition shape needs more nodes than the cluster has."""


class NoTarget(NemesisError):
    """A fault has no node to hit: its targets are already down, or no majority would be left."""


class FaultFailed(NemesisError):
    """A fault could not be injected into a node, or undone there; the message says why."""


class IneffectiveFault(NemesisError):
    """A fault would have no effect, as when it cuts proxies that the nodes' traffic bypasses."""


class MalformedSchedule(NemesisError, ValueError):
    """A schedule is invalid; the message names the step and the field that are wrong."""


class ImpossiblePlan(NemesisError, ValueError):
    """The planner cannot make the requested schedule; the message says why."""


class ProxyUnavailable(NemesisError):
    """The operating system refused to open a listening socket for a proxy."""


class NeedsHosts(NemesisError):
    """The system has sent a datagram to a proxy, which carries only TCP."""
