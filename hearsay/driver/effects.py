"""The effects that the driver asks for, as plain data.

A live or simulated run performs them in order, and reports each result by calling a method of
``Driver``; see ``hearsay.driver.driver``.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeAlias

from hearsay.histories.call import Call
from hearsay.histories.cluster.event import Event
from hearsay.histories.op import Nanos, ProcessId


@dataclass(frozen=True, slots=True)
class WriteEvent:
    """Write ``event`` to the journal before the next effect."""

    event: Event


@dataclass(frozen=True, slots=True)
class OpenClient:
    """Open a client for a new process; ``contact`` is the index of the node to try first."""

    process: ProcessId
    contact: int


@dataclass(frozen=True, slots=True)
class CloseClient:
    """Close the client of a process that makes no more calls, abandoning any call in flight."""

    process: ProcessId


@dataclass(frozen=True, slots=True)
class Dispatch:
    """A request to send ``call`` to the system, and to call ``Driver.record_completion``."""

    process: ProcessId
    call: Call


@dataclass(frozen=True, slots=True)
class Inject:
    """Inject a fault, then call ``Driver.record_injection``, or ``record_miss`` on failure."""

    fault: int


@dataclass(frozen=True, slots=True)
class Undo:
    """Undo a fault, then call ``Driver.undone``; pass any error to ``Driver.record_note``."""

    fault: int


@dataclass(frozen=True, slots=True)
class Hurry:
    """Let the ``Undo`` that is under way return without waiting for the nodes that it starts."""


@dataclass(frozen=True, slots=True)
class HealCluster:
    """Undo every fault and start every node, then call ``Driver.record_healing``."""


@dataclass(frozen=True, slots=True)
class ProbeConnectivity:
    """Check whether all links work and all nodes answer; then call ``Driver.record_probe``."""


@dataclass(frozen=True, slots=True)
class AwaitSettled:
    """Wait for all nodes to agree on one leader and one log, but not beyond the time ``until``.

    Pass the result to ``Driver.record_settling``.
    """

    until: Nanos


@dataclass(frozen=True, slots=True)
class WaitUntil:
    """Call ``Driver.poll`` at ``time`` at the latest; any earlier input also calls for a poll."""

    time: Nanos


@dataclass(frozen=True, slots=True)
class Finished:
    """The run is over; ``problem`` says why it is incomplete ("interrupted"), if it is."""

    problem: str | None


Effect: TypeAlias = (
    WriteEvent
    | OpenClient
    | CloseClient
    | Dispatch
    | Inject
    | Undo
    | Hurry
    | HealCluster
    | ProbeConnectivity
    | AwaitSettled
    | WaitUntil
    | Finished
)
