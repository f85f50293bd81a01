"""Inject faults through the controls of a system, and undo them."""

from __future__ import annotations

import random
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import assert_never

from hearsay.base.names import NodeId
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.evidence import Evidence, merge_evidence
from hearsay.nemesis.faults.base import ClusterView, Hit, LinkFault, NodeFault
from hearsay.nemesis.faults.fault import Fault, HealAll, kind_of
from hearsay.nemesis.faults.network import Hub, Shun
from hearsay.nemesis.faults.target import (
    NO_SOURCES,
    All,
    ChainTarget,
    Held,
    Lagging,
    Named,
    Released,
    ResolvedTarget,
    TriggerNode,
    Victim,
)
from hearsay.nemesis.injection.client_quorum import for_client_quorum
from hearsay.nemesis.injection.outage import Outage


@dataclass(frozen=True, slots=True, kw_only=True)
class InjectedFault:
    """An active fault, and what it hit.

    Attributes:
        fault: The fault as it was scheduled, or as ``for_client_quorum`` has adapted it.
        kind: Its name ("partition:isolate", "kill" ...).
        nodes: The nodes that it hit or was aimed at: for example the killed nodes, the side of a
            partition that has fewer nodes, or the node that bridges two sides.
        detail: Further details in words ("leader; n0 <-x-> n1").
        links: The links that it hit, if it is a fault of links.
        leader: The leader that the system reported, if it was asked.
        took_effect: True if the fault took effect, false if it did not, ``None`` if that is not
            known yet.
        lost_files: See ``Evidence``.
    """

    fault: Fault
    kind: str
    nodes: tuple[NodeId, ...]
    detail: str
    links: frozenset[Link] = frozenset()
    leader: NodeId | None = None
    took_effect: bool | None = None
    lost_files: tuple[tuple[str, str], ...] = ()


async def inject(
    fault: Fault,
    controls: Controls,
    rng: random.Random,
    active: Collection[InjectedFault] = (),
    trigger_node: NodeId | None = None,
    *,
    released: Collection[NodeId] = (),
    sole_writer: NodeId | None = None,
    on_start: Callable[[], None] = lambda: None,
) -> InjectedFault:
    """Inject ``fault``, and return once it is active.

    If this raises midway, a part of the fault may be active: ``heal_all`` undoes that.

    Args:
        fault: The fault to inject.
        controls: Those of the system to inject it into; its catalogue must allow the fault.
        rng: Makes the fault's random choices.
        active: The faults that are already active, oldest first; see ``Outage.choose``.
        trigger_node: The node whose event has fired the fault, if it had a trigger.
        released: The nodes of the fault that was undone last.
        sole_writer: The node to aim at as the leader, if the system cannot name one.
        on_start: Called when the nodes' roles are known, just before the first effect.

    Raises:
        NoTarget: All targets are down already, or hitting them would leave no majority.
        FaultFailed: The fault failed on each of its nodes.
        UnknownNode: The fault names a node that the system does not have.
        ImpossibleShape: The system has too few nodes for the shape.
        IneffectiveFault: The nodes' traffic does not pass the links that the fault hits.
        ProcessFailed, ProcessControlError: A node could not be paused or killed.
        UserCodeFailed: A method of the system failed.
    """
    if controls.is_client_quorum():
        fault = for_client_quorum(fault, controls.names)

    # Asking for the leader takes time. A fault with a trigger must follow its event at once, so it
    # asks only if it cannot choose its nodes otherwise.
    leader = None
    if trigger_node is None or _needs_leader(fault):
        leader = await controls.nodes.leader()
    sources = await _sources(fault, controls)
    damaged = controls.disks.damaged_nodes()
    assumed_leader = leader if controls.reports_leader else sole_writer
    can_aim_at_leader = controls.reports_leader or sole_writer is not None
    view = ClusterView(
        nodes=controls.names,
        leader=assumed_leader,
        rng=rng,
        sources=sources,
        roles=controls.roles,
        trigger_node=trigger_node,
        damaged=damaged,
        reports_leader=can_aim_at_leader,
        victims=_victims(controls, leader, active, released),
    )
    outage = Outage.of(((other.fault, other.nodes) for other in active), controls.nodes.starting())

    links: frozenset[Link] = frozenset()
    on_start()
    match fault:
        case LinkFault():
            hit, links = fault.choose_links(view)
            effects = [await fault.inject(links, controls)]
            if fault.silences:
                effects.append(Evidence(outage.describe_lost_majority(hit.nodes, view)))
        case NodeFault():
            eligible = fault.eligible(controls, [other.fault for other in active], leader)
            target = outage.choose(fault, view, eligible)
            nodes, evidence = await _inject_node_fault(fault, target.nodes, controls)
            hit = ResolvedTarget(tuple(nodes), target.note)
            effects = [evidence]
        case HealAll():
            hit = ResolvedTarget(())
            effects = [Evidence(await heal_all(controls))]
        case _:
            assert_never(fault)

    merged = merge_evidence(effects)
    return InjectedFault(
        fault=fault,
        kind=kind_of(fault),
        nodes=hit.nodes,
        detail=merge_evidence((Evidence(hit.note), *effects)).description,
        links=links,
        leader=leader,
        took_effect=merged.effect,
        lost_files=merged.lost_files,
    )


def _victims(
    controls: Controls,
    leader: NodeId | None,
    active: Collection[InjectedFault],
    released: Collection[NodeId],
) -> dict[Victim, Collection[NodeId]]:
    """Return the nodes that each of the targets which depend on other faults may stand for."""
    # Unlike in ``inject``, nodes that are starting count as available: they may be those that lag.
    out_of_action = Outage.of((other.fault, other.nodes) for other in active).unavailable
    indexes = {
        node: index
        for node, index in controls.nodes.indexes().items()
        if node != leader and node not in out_of_action
    }
    lagging = [node for node, index in indexes.items() if index == min(indexes.values())]
    newest = list(active)[-1] if active else None
    return {
        Held(): newest.nodes if newest else (),
        Released(): released,
        Lagging(): lagging or released,
    }


def _needs_leader(fault: Fault) -> bool:
    """Return whether ``fault`` must know the leader in order to choose its nodes or links."""
    is_explicit = isinstance(getattr(fault, "target", None), TriggerNode | Named | All)
    # ``Shun`` and ``Hub`` may cut links of the leader, whatever their target is.
    return not is_explicit or isinstance(fault, Shun | Hub)


async def _inject_node_fault(
    fault: NodeFault, targets: tuple[NodeId, ...], controls: Controls
) -> Hit:
    """Inject ``fault``, and keep the nodes that it silences from being started meanwhile."""
    hit: Sequence[NodeId] = ()
    if fault.silences:
        # Beforehand: a node may die before ``inject`` returns.
        controls.nodes.start_blockers.add(fault, *targets)
    try:
        hit, evidence = await fault.inject(targets, controls)
    finally:
        missed = set(targets).difference(hit)  # All of them, if it raised.
        controls.nodes.start_blockers.lift(fault, *missed)
    return hit, evidence


async def _sources(fault: Fault, controls: Controls) -> Mapping[NodeId, NodeId]:
    """Return each node's sync source if ``fault`` needs that and the system can tell, else {}."""
    targets = (getattr(fault, name) for name in fault.__struct_fields__)
    if any(isinstance(target, ChainTarget) for target in targets):
        return await controls.nodes.sources()
    return NO_SOURCES


async def undo(injected: InjectedFault, controls: Controls) -> Evidence:
    """Undo what ``inject`` did, and wait for that to finish.

    Returns:
        A description ("dropped 812 bytes on 4 links"), and whether the fault took effect.

    Raises:
        FaultFailed: A custom fault could not be undone.
        ProcessFailed: A node does not start again.
        UserCodeFailed: A method of the system failed.
    """
    fault = injected.fault
    match fault:
        case LinkFault():
            evidence = await fault.undo(injected.links, controls)
        case NodeFault():
            controls.nodes.start_blockers.lift(fault, *injected.nodes)
            evidence = await fault.undo(injected.nodes, controls)
        case HealAll():
            evidence = Evidence()
        case _:
            assert_never(fault)

    if evidence.effect is not None:
        return evidence
    # If the fault never took effect, the reason for that is more useful than "restarted n0".
    reason = injected.detail if injected.took_effect is False else ""
    return Evidence("; ".join(filter(None, (reason, evidence.description))), injected.took_effect)


async def heal_all(controls: Controls) -> str:
    """Undo every fault that may be active, on all links and all nodes.

    This heals links, clocks and disks, resumes paused nodes, starts dead nodes, undoes the system's
    own faults, and adds removed nodes back to the cluster, in that order.

    The caller need not know which faults are active, and repeating the call is harmless.

    Returns:
        A description of what was healed on links and which nodes were readmitted, or "".

    Raises:
        ExceptionGroup: Some steps failed.  All steps are tried before this is raised.
    """
    errors: list[Exception] = []
    messages = [await _collect_error(controls.links.heal(), errors)]
    for node in controls.names:
        await _collect_error(controls.clocks.heal_clock(node), errors)
        await _collect_error(controls.disks.repair_disk(node), errors)
        await _collect_error(controls.disks.cancel_crash(node), errors)
    for node in controls.names:
        await _collect_error(controls.nodes.resume(node), errors)

    controls.nodes.start_blockers.clear()
    await _collect_error(controls.nodes.start(*controls.names), errors)
    if controls.custom is not None:
        messages.append(await _collect_error(controls.custom.end_faults(), errors))
    messages.append(await _collect_error(controls.members.readmit(controls.names), errors))

    if errors:
        raise ExceptionGroup("some faults could not be undone", errors)
    return "; ".join(filter(None, messages))


async def _collect_error[Result](step: Awaitable[Result], errors: list[Exception]) -> Result | None:
    try:
        return await step
    # An error in one step must not keep the others from being tried; ``heal_all`` raises them all.
    except Exception as error:  # noqa: BLE001
        errors.append(error)
        return None
