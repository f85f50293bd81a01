"""Say what the faults of a run did to a node around a given moment."""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.history import FaultWindow
from hearsay.histories.quantities import (
    by_number,
    join_names,
    list_names,
    seconds,
)


def faults_of(faults: Sequence[FaultWindow], node: str, at: int) -> str:
    """Describe the cuts, pauses and clock faults of ``node`` at that time; "" if none."""
    return " and ".join(
        f"{what} ({fault.kind} since {seconds(fault.began)})"
        for fault in faults
        if fault.began <= at <= fault.ended and (what := _suffered(fault, node))
    )


def shifted_by(faults: Sequence[FaultWindow]) -> set[str]:
    """Return the nodes whose clocks a fault has shifted, so that their own times are unreliable."""
    return {
        node
        for fault in faults
        if effects_of(fault.kind) & Effect.SHIFTS_CLOCK
        for node in fault.nodes
    }


def died_restarting(faults: Sequence[FaultWindow], node: str, booted: int, at: int) -> str:
    """Name the fault that stopped ``node`` between its last known start and its death, or ""."""
    crash = latest_hit(faults, Effect.ENDS_PROCESS, node, at, since=booted)
    return crash and f"{node} died while restarting after a fault ({crash})"


def hits(
    faults: Sequence[FaultWindow], effect: Effect, node: str, since: int, until: int
) -> list[FaultWindow]:
    """Return the faults with ``effect`` on ``node`` that began in [since, until]."""
    return [
        fault
        for fault in faults
        if node in fault.nodes and since <= fault.began <= until and effects_of(fault.kind) & effect
    ]


def latest_hit(
    faults: Sequence[FaultWindow], effect: Effect, node: str, at: int, since: int = 0
) -> str:
    """Name the latest fault that had ``effect`` on ``node``, and its time; "" if none had."""
    found = hits(faults, effect, node, since, at)
    return f"{found[-1].kind} at {seconds(found[-1].began)}" if found else ""


def _suffered(fault: FaultWindow, node: str) -> str:
    """Describe what a fault did to a node, as in "n0 heard nothing from n1"; "" if nothing."""
    deaf = {source for source, target in fault.cuts if target == node}
    mute = {target for source, target in fault.cuts if source == node}
    if both := deaf & mute:
        return f"{node} had no connection to {_names(both)}"
    if deaf:
        return f"{node} heard nothing from {_names(deaf)}"
    if mute:
        return f"{_names(mute)} heard nothing from {node}"
    if node in fault.nodes and effects_of(fault.kind) & Effect.SHIFTS_CLOCK:
        return f"the clock of {node} was wrong"
    if node in fault.nodes and effects_of(fault.kind) & Effect.PAUSES_PROCESS:
        return f"{node} was paused"
    return ""


def _names(nodes: set[str]) -> str:
    return join_names(sorted(nodes, key=by_number)) if len(nodes) <= 4 else list_names(nodes)
