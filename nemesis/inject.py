"""Inject faults into the parts of a system, and undo them."""

from __future__ import annotations

import random
from collections.abc import Awaitable, Collection, Mapping
from dataclasses import dataclass
from typing import TypeVar, assert_never

from hearsay.base.names import NodeId
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.evidence import Evidence, together
from hearsay.nemesis.fault import Fault, HealAll, kind_of
from hearsay.nemesis.faults.base import Hit, LinkFault, NodeFault, Scene
from hearsay.nemesis.faults.network import Shun
from hearsay.nemesis.outage import Outage
from hearsay.nemesis.parts import Parts
from hearsay.nemesis.target import NO_SOURCES, All, ChainRole, Named, Resolved, There

_Result = TypeVar("_Result")


@dataclass(frozen=True, slots=True, kw_only=True)
class Injected:
    """An active fault, and what it hit.

    Attributes:
        fault: The fault as it was scheduled.
        kind: Its name ("partition:isolate", "kill" ...).
        nodes: The nodes that it hit or was aimed at: for example the killed nodes, the side of a
            partition that has fewer nodes, or the node that bridges two sides.
        detail: Further details in words ("leader; n0 <-x-> n1").
        links: The links that it hit, if it is a fault of links.
        leader: The node that was taken for the leader, if any.
        effect: True if the fault took effect, false if it did not, ``None`` if that is not known
            yet.
    """

    fault: Fault
    kind: str
    nodes: tuple[NodeId, ...]
    detail: str
    links: frozenset[Link] = frozenset()
    leader: NodeId | None = None
    effect: bool | None = None


async def inject(
    fault: Fault,
    parts: Parts,
    rng: random.Random,
    held: Collection[Injected] = (),
    there: NodeId | None = None,
) -> Injected:
    """Inject ``fault``, and return once it is active.

    If this raises midway, a part of the fault may be active: ``heal_all`` undoes that.

    Args:
        fault: The fault to inject.
        parts: Those of the system to inject it into; its catalogue must allow the fault.
        rng: Makes the fault's random choices.
        held: The faults that are already active; see ``hearsay.nemesis.inject``.
        there: The node whose event has fired the fault, if it had a trigger.

    Raises:
        NobodyToHit: All targets are down already, or hitting them would leave no majority.
        Missed: The fault failed on each of its nodes.
        UnknownNode: The fault names a node that the system does not have.
        ImpossibleShape: The system has too few nodes for the shape.
    """
    # Asking for the leader takes time, which a fault at an event does not have.
    leader = await parts.nodes.leader() if there is None or _needs_leader(fault) else None
    sources = await _sources(fault, parts)
    damaged = parts.disks.damaged_nodes()
    scene = Scene(
        parts.names, leader, rng, sources, parts.roles, there, damaged, parts.names_leaders
    )
    outage = Outage.of(((other.fault, other.nodes) for other in held), parts.nodes.starting())
    links: frozenset[Link] = frozenset()
    match fault:
        case LinkFault():
            hit, links = fault.aim(scene)
            did = [await fault.do(links, parts)]
            did += [Evidence(outage.lost_majority(hit.nodes, scene))] if fault.silences else []
        case NodeFault():
            aim = outage.choose(fault, scene)
            nodes, evidence = await _do(fault, aim.nodes, parts)
            hit = Resolved(tuple(nodes), aim.note)
            did = [evidence]
        case HealAll():
            hit = Resolved(())
            did = [Evidence(await heal_all(parts))]
        case _:
            assert_never(fault)
    return Injected(
        fault=fault,
        kind=kind_of(fault),
        nodes=hit.nodes,
        detail=together((Evidence(hit.note), *did)).words,
        links=links,
        leader=leader,
        effect=together(did).effect,
    )


def _needs_leader(fault: Fault) -> bool:
    is_plain = isinstance(getattr(fault, "target", None), There | Named | All)
    return not is_plain or isinstance(fault, Shun)


async def _do(fault: NodeFault, aim: tuple[NodeId, ...], parts: Parts) -> Hit:
    """Inject ``fault``, and keep the nodes that it silences from being started meanwhile."""
    missed = set(aim)
    if fault.silences:
        parts.nodes.holds.add(fault, *aim)  # Beforehand: a node may die before ``do`` returns.
    try:
        nodes, evidence = await fault.do(aim, parts)
        missed.difference_update(nodes)
    finally:
        parts.nodes.holds.lift(fault, *missed)
    return nodes, evidence


async def _sources(fault: Fault, parts: Parts) -> Mapping[NodeId, NodeId]:
    """Return each node's sync source if ``fault`` needs that and the system can tell, else {}."""
    aims = (getattr(fault, name) for name in fault.__struct_fields__)
    if any(isinstance(aim, ChainRole) for aim in aims):
        return await parts.nodes.sources()
    return NO_SOURCES


async def undo(injected: Injected, parts: Parts) -> Evidence:
    """Undo what ``inject`` did, and wait for that to finish.

    Returns:
        A description ("dropped 812 bytes on 4 links"), and whether the fault took effect.
    """
    fault = injected.fault
    match fault:
        case LinkFault():
            did = await fault.undo(injected.links, parts)
        case NodeFault():
            parts.nodes.holds.lift(fault, *injected.nodes)
            did = await fault.undo(injected.nodes, parts)
        case HealAll():
            did = Evidence()
        case _:
            assert_never(fault)
    if did.effect is not None:
        return did
    # If the fault never took effect, the reason for that is more useful than "restarted n0".
    reason = injected.detail if injected.effect is False else ""
    return Evidence("; ".join(filter(None, (reason, did.words))), injected.effect)


async def heal_all(parts: Parts) -> str:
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
    said = [await _try(parts.links.heal(), errors)]
    for node in parts.names:
        await _try(parts.clocks.heal_clock(node), errors)
        await _try(parts.disks.repair_disk(node), errors)
        await _try(parts.disks.let_live(node), errors)
    for node in parts.names:
        await _try(parts.nodes.resume(node), errors)
    parts.nodes.holds.clear()
    await _try(parts.nodes.start(*parts.names), errors)
    if parts.own is not None:
        said.append(await _try(parts.own.end_faults(), errors))
    said.append(await _try(parts.members.readmit(parts.names), errors))
    if errors:
        raise ExceptionGroup("some faults could not be undone", errors)
    return "; ".join(filter(None, said))


async def _try(step: Awaitable[_Result], errors: list[Exception]) -> _Result | None:
    try:
        return await step
    # An error in one step must not keep the others from being tried; ``heal_all`` raises them all.
    except Exception as error:  # noqa: BLE001
        errors.append(error)
        return None
