"""What the harness observes of the nodes during a live run; it is shown, but never checked.

A run's ``observations.jsonl`` has one ``Observation`` on each line, in order of time.  Each says
that something has changed since the last look, some milliseconds before.
"""

from __future__ import annotations

from typing import TypeAlias

from msgspec import Struct

from hearsay.base.units import Nanos


class _Observation(Struct, frozen=True, array_like=True):
    time: Nanos
    node: str


class Up(_Observation, frozen=True, tag="up"):
    """The node's process runs."""


class Down(_Observation, frozen=True, tag="down"):
    """The node's process has ended, for whatever reason."""


class Leading(_Observation, frozen=True, tag="leader"):
    """``Replicated.leader`` names this node; "" if it names none."""


class LogSize(_Observation, frozen=True, tag="log"):
    """The node's ``server.log`` has ``size`` bytes.  This dates the lines that it has gained."""

    size: int


class ProxyPort(_Observation, frozen=True, tag="proxy"):
    """A proxy at ``port`` leads to the node.  The logs of its peers know it only by this port."""

    port: int


class HostAddress(_Observation, frozen=True, tag="host"):
    """The node has a host of its own, with the IP address ``address``."""

    address: str


Observation: TypeAlias = Up | Down | Leading | LogSize | ProxyPort | HostAddress
