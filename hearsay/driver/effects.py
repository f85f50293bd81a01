"""The effects that the driver asks for, as plain data.

A live or simulated run performs them in order, and reports each result by calling a method of
``Driver``; see ``hearsay.driver.driver``.
"""

from __future__ import annotations

from typing import TypeAlias

from msgspec import Struct

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Call
from hearsay.histories.cluster.event import Event
from hearsay.histories.op import ProcessId


class WriteEvent(Struct, frozen=True):
    """Write ``event`` to the journal before the next effect."""

    event: Event


class OpenClient(Struct, frozen=True):
    """Open a client for a new process; ``node_index`` is the index of the node to try first."""

    process: ProcessId
    node_index: int


class CloseClient(Struct, frozen=True):
    """Close the client of a process that makes no more calls, abandoning any call in flight."""

    process: ProcessId


class Dispatch(Struct, frozen=True):
    """A request to send ``call`` to the system, and to call ``Driver.record_completion``."""

    process: ProcessId
    call: Call


class Inject(Struct, frozen=True):
    """Inject a fault, then call ``Driver.record_injection``, or ``record_miss`` on failure."""

    fault: int


class Undo(Struct, frozen=True):
    """Undo a fault, then call ``Driver.record_undo``, or ``record_failed_undo`` on failure."""

    fault: int


class ExpediteUndo(Struct, frozen=True):
    """Let the ``Undo`` that is under way return without waiting for the nodes that it starts."""


class HealCluster(Struct, frozen=True):
    """Undo every fault and start every node, then call ``Driver.record_healing``."""


class ProbeConnectivity(Struct, frozen=True):
    """Check whether all links work and all nodes answer; then call ``Driver.record_probe``."""


class AwaitCatchUp(Struct, frozen=True):
    """Wait for all nodes to agree on one leader and one log, but not beyond the time ``until``.

    Pass the result to ``Driver.record_lag``.
    """

    until: Nanos


class WaitUntil(Struct, frozen=True):
    """Call ``Driver.poll`` at ``time`` at the latest; any earlier input also calls for a poll."""

    time: Nanos


class Finished(Struct, frozen=True):
    """The run is over; ``abort_reason`` says why it is incomplete ("interrupted"), if it is."""

    abort_reason: str | None


Effect: TypeAlias = (
    WriteEvent
    | OpenClient
    | CloseClient
    | Dispatch
    | Inject
    | Undo
    | ExpediteUndo
    | HealCluster
    | ProbeConnectivity
    | AwaitCatchUp
    | WaitUntil
    | Finished
)
