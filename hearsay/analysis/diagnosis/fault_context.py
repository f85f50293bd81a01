"""Say what the faults of a run did to a node around a given moment."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from hearsay.checker.verdicts.diagnosis import NO_DIAGNOSIS, Diagnosis, told_as
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.history import FaultWindow
from hearsay.histories.op import FOREVER
from hearsay.histories.text.formatting import (
    format_seconds,
    join_names,
    list_names,
    natural_key,
)


def describe_active_faults(faults: Sequence[FaultWindow], nodes: Sequence[str], at_ns: int) -> str:
    """Describe the cuts, pauses and clock faults of ``nodes`` at that time; "" if none.

    Each fault is described once, as the first of the nodes that it affected saw it.
    """
    clauses = []
    for fault in faults:
        effects = (_describe_effect(fault, node) for node in nodes)
        if fault.began <= at_ns <= fault.ended and (effect := next(filter(None, effects), "")):
            clauses.append(f"{effect} ({_describe_period(fault)})")
    return " and ".join(clauses)


def _describe_period(fault: FaultWindow) -> str:
    if fault.ended == FOREVER:
        return f"{fault.kind} since {format_seconds(fault.began)}"
    return f"{fault.kind}, {format_seconds(fault.began)} to {format_seconds(fault.ended)}"


def clock_shifted_nodes(faults: Sequence[FaultWindow]) -> set[str]:
    """Return the nodes whose clocks a fault has shifted, so that their own times are unreliable."""
    return {
        node
        for fault in faults
        if effects_of(fault.kind) & Effect.SHIFTS_CLOCK
        for node in fault.nodes
    }


def describe_restart_crash(
    faults: Sequence[FaultWindow], node: str, booted_ns: int, at_ns: int
) -> Diagnosis:
    """Name the fault that stopped ``node`` between its last known start and its death, or "".

    If several stopped it, name the last.  If some of them destroyed data, also say what the last of
    those did.
    """
    stops = faults_on_node(faults, Effect.ENDS_PROCESS, node, booted_ns, at_ns)
    if not stops:
        return NO_DIAGNOSIS
    destructive = [fault for fault in stops if destroys_data(fault, node)]
    return told_as(
        f"{node} died after it had been stopped by a fault ({_label(stops[-1])}) and restarted",
        describe_damage(destructive[-1], [node]) if destructive else "",
        of=Diagnosis(moments=(stops[-1].began, stops[-1].ended)),
    )


def destroys_data(fault: FaultWindow, node: str) -> bool:
    """Return whether ``fault`` is known to have removed or changed data in files of ``node``."""
    if fault.is_power_loss:
        return any(owner == node for owner, _ in fault.lost_files)
    return node in fault.nodes and Effect.LOSES_DATA in effects_of(fault.kind)


def describe_damage(fault: FaultWindow, nodes: Collection[str]) -> str:
    """Return a sentence on what ``fault`` did to the files of ``nodes``; "" if nothing is known."""
    name = "power loss" if fault.is_power_loss else f"{fault.kind} fault"
    damage = damage_phrase(fault, nodes)
    return f"the {name} at {format_seconds(fault.began)} {damage}" if damage else ""


def damage_phrase(fault: FaultWindow, nodes: Collection[str]) -> str:
    """Say what ``fault`` did to files, as in "dropped unsynced data of the file wal on n0"."""
    effects = effects_of(fault.kind)
    if fault.is_power_loss:
        return _describe_lost_files(
            [(node, file) for node, file in fault.lost_files if node in nodes]
        )

    # These faults learn only when they are undone which system calls they have hit.
    if effects & (Effect.DEGRADES_DISK | Effect.MAY_END_PROCESS):
        record = fault.evidence
    elif effects & Effect.LOSES_DATA or fault.kind == "crash:torn":
        record = fault.detail
    else:
        record = ""
    return f"reported: {record}" if record else ""


def _describe_lost_files(lost: Sequence[tuple[str, str]]) -> str:
    """Say which files lost data on which nodes; ``lost`` has pairs of a node and a file."""
    owners: dict[str, set[str]] = {}
    for node, file in lost:
        owners.setdefault(file, set()).add(node)
    files_by_owners: dict[str, list[str]] = {}
    for file, nodes in owners.items():
        files_by_owners.setdefault(_format_nodes(nodes), []).append(file)

    parts = [
        f"of the {'file' if len(files) == 1 else 'files'} {list_names(files)} on {nodes}"
        for nodes, files in files_by_owners.items()
    ]
    return f"dropped unsynced data {', and '.join(parts)}" if parts else ""


def faults_on_node(
    faults: Sequence[FaultWindow], effect: Effect, node: str, since_ns: int, until_ns: int
) -> list[FaultWindow]:
    """Return the faults with ``effect`` on ``node`` that may have begun in [since, until].

    A fault takes effect at some time between its ``began`` and its ``confirmed``.
    """
    return [
        fault
        for fault in faults
        if node in fault.nodes
        and since_ns <= fault.confirmed
        and fault.began <= until_ns
        and effects_of(fault.kind) & effect
    ]


def describe_latest_fault(
    faults: Sequence[FaultWindow], effect: Effect, node: str, until_ns: int, *, since_ns: int = 0
) -> str:
    """Name the latest fault that had ``effect`` on ``node``, and its time; "" if none had."""
    found = faults_on_node(faults, effect, node, since_ns, until_ns)
    return _label(found[-1]) if found else ""


def _label(fault: FaultWindow) -> str:
    return f"{fault.kind} at {format_seconds(fault.began)}"


def _describe_effect(fault: FaultWindow, node: str) -> str:
    """Describe what a fault did to a node, as in "n0 was paused"; "" if nothing."""
    cut_inbound = {source for source, target in fault.cuts if target == node}
    cut_outbound = {target for source, target in fault.cuts if source == node}
    # A fault that only degrades links also lists them as its ``cuts``.
    peers = cut_inbound | cut_outbound
    if peers and effects_of(fault.kind) & Effect.DEGRADES_LINKS:
        return f"{node} had a poor connection to {_format_nodes(peers)}"
    if both := cut_inbound & cut_outbound:
        return f"{node} had no connection to {_format_nodes(both)}"
    if cut_inbound:
        return f"{node} could not receive messages from {_format_nodes(cut_inbound)}"
    if cut_outbound:
        return f"{_format_nodes(cut_outbound)} could not receive messages from {node}"

    if node not in fault.nodes:
        return ""
    if effects_of(fault.kind) & Effect.SHIFTS_CLOCK:
        return f"the clock of {node} was wrong"
    if effects_of(fault.kind) & Effect.PAUSES_PROCESS:
        return f"{node} was paused"
    return ""


def _format_nodes(nodes: set[str]) -> str:
    return join_names(sorted(nodes, key=natural_key)) if len(nodes) <= 4 else list_names(nodes)
