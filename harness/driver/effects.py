"""The effects that the driver asks for.  Pure data.

A live or simulated run performs them in order; see ``hearsay.harness.driver.driver``.
"Answer with ``healed``" means: when the effect is done, call ``Driver.healed``.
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
    """Close the client of a retired process, and abandon any call that it has in flight."""

    process: ProcessId


@dataclass(frozen=True, slots=True)
class Dispatch:
    """Make the call, and pass its outcome to ``Driver.completed``."""

    process: ProcessId
    call: Call


@dataclass(frozen=True, slots=True)
class Inject:
    """Inject a fault of the schedule.  Answer with ``injected``, or ``missed`` if it fails."""

    fault: int


@dataclass(frozen=True, slots=True)
class Undo:
    """Undo a fault that was injected.  Answer with ``undone``, or ``noted`` if it fails."""

    fault: int


@dataclass(frozen=True, slots=True)
class HealCluster:
    """Undo every fault and start every node.  Answer with ``healed``."""


@dataclass(frozen=True, slots=True)
class ProbeConnectivity:
    """Check whether all links work and all nodes answer.  Answer with ``probed``."""


@dataclass(frozen=True, slots=True)
class AwaitSettled:
    """Wait, at most until ``until``, for all nodes to agree on one leader and one log.

    Answer with ``settled``.
    """

    until: Nanos


@dataclass(frozen=True, slots=True)
class WaitUntil:
    """Call ``poll`` at ``time``, if no other input comes earlier."""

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
    | HealCluster
    | ProbeConnectivity
    | AwaitSettled
    | WaitUntil
    | Finished
)
