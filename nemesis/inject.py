"""Inject faults into a system and undo them, using only interfaces such as ``Killable``."""

from __future__ import annotations

import random
from collections.abc import Awaitable, Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, TypeVar, assert_never

from hearsay.nemesis.errors import Missed, UnsupportedFault
from hearsay.nemesis.fault import Fault, HealAll, Kill, LosePower, Shun, kind_of
from hearsay.nemesis.faults.base import LinkFault, NodeFault, Scene
from hearsay.nemesis.outage import Outage
from hearsay.nemesis.target import NO_SOURCES, All, ChainRole, Named, Resolved, There
from hearsay.system_under_test.control import (
    Chained,
    Corruptible,
    Crashable,
    Customized,
    Evidence,
    Fillable,
    Killable,
    Link,
    Partitionable,
    Pausable,
    Reconfigurable,
    Skewable,
    SlowToKill,
    SlowToStart,
    Staffed,
    SystemUnderTest,
    together,
)
from hearsay.system_under_test.names import NodeId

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
    system: SystemUnderTest,
    rng: random.Random,
    held: Collection[Injected] = (),
    there: NodeId | None = None,
) -> Injected:
    """Inject ``fault`` into ``system``, and return once it is active.

    If this raises midway, a part of the fault may be active: ``heal_all`` undoes that.

    Args:
        fault: The fault to inject.
        system: The system to inject it into.
        rng: Makes the fault's random choices.
        held: The faults that are already active; see ``hearsay.nemesis.outage``.
        there: The node whose event has fired the fault, if it had a trigger.

    Raises:
        NobodyToHit: All targets are down already, or hitting them would leave no majority.
        Missed: The fault failed on each of its nodes.
        UnsupportedFault: The system lacks the capability.
        UnknownNode: The fault names a node that the system does not have.
        ImpossibleShape: The system has too few nodes for the shape.
    """
    check_supported((fault,), system)
    capable: Any = system  # The system has the capabilities that were just checked.
    roles = system.nodes_by_role() if isinstance(system, Staffed) else {}
    # Asking for the leader takes time, which a fault at an event does not have.
    leader = await system.leader() if there is None or _needs_leader(fault) else None
    damaged = system.damaged_nodes() if isinstance(system, Corruptible) else None
    scene = Scene(system.nodes, leader, rng, await _sources(fault, system), roles, there, damaged)
    starting = system.starting() if isinstance(system, SlowToStart) else ()
    outage = Outage.of(((other.fault, other.nodes) for other in held), starting)
    links: frozenset[Link] = frozenset()
    match fault:
        case LinkFault():
            hit, links = fault.aim(scene)
            did = [await fault.do(links, capable)]
            did += [Evidence(outage.lost_majority(hit.nodes, scene))] if fault.silences else []
        case LosePower():
            hit = outage.choose(fault, scene)
            did = [await fault.do_at_once(hit.nodes, capable)]
        case Kill() if isinstance(system, SlowToKill):
            hit, did = outage.choose(fault, scene), [Evidence(effect=True)]
            await system.kill_at_once(hit.nodes)
        case NodeFault():
            hit, did = await _hit(fault, outage.choose(fault, scene), system)
        case HealAll():
            hit, did = Resolved(()), [Evidence(await heal_all(system))]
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


async def _hit(
    fault: NodeFault, aim: Resolved, system: SystemUnderTest
) -> tuple[Resolved, list[Evidence]]:
    """Inject ``fault`` into each node; return those that it did not miss, and what it did."""
    hit, did = [], []
    for node in aim.nodes:
        try:
            did.append(await fault.do(node, system))
        except Missed as miss:
            did.append(Evidence(f"missed {node}: {miss}", effect=False))
        else:
            hit.append(node)
    if not hit:
        raise Missed(together(did).words)
    return Resolved(tuple(hit), aim.note), did


async def _sources(fault: Fault, system: SystemUnderTest) -> Mapping[NodeId, NodeId]:
    """Return each node's sync source if ``fault`` needs that and the system can tell, else {}."""
    aims = (getattr(fault, name) for name in fault.__struct_fields__)
    if isinstance(system, Chained) and any(isinstance(aim, ChainRole) for aim in aims):
        return await system.sources()
    return NO_SOURCES


async def undo(injected: Injected, system: SystemUnderTest) -> Evidence:
    """Undo what ``inject`` did, and wait for that to finish.

    Returns:
        A description ("dropped 812 bytes on 4 links"), and whether the fault took effect.
    """
    fault = injected.fault
    capable: Any = system
    match fault:
        case LinkFault():
            did = await fault.undo(injected.links, capable)
        case NodeFault():
            did = await fault.undo(injected.nodes, capable)
        case HealAll():
            did = Evidence()
        case _:
            assert_never(fault)
    if did.effect is not None:
        return did
    # If the fault never took effect, the reason for that is more useful than "restarted n0".
    reason = injected.detail if injected.effect is False else ""
    return Evidence("; ".join(filter(None, (reason, did.words))), injected.effect)


async def heal_all(system: SystemUnderTest) -> str:
    """Undo every fault that may be active, on all links and all nodes.

    This heals links, clocks and disks, resumes paused nodes, starts dead nodes, undoes the system's
    own faults, and adds removed nodes back to the cluster, in that order.

    The caller need not know which faults are active, and repeating the call is harmless. A step is
    skipped if the system lacks the capability for it.

    Returns:
        A description of what was healed on links and which nodes were readmitted, or "".

    Raises:
        ExceptionGroup: Some steps failed.  All steps are tried before this is raised.
    """
    errors: list[Exception] = []
    said = ""
    if isinstance(system, Partitionable):
        said = await _try(system.heal(), errors) or ""
    for node in system.nodes:
        if isinstance(system, Skewable):
            await _try(system.heal_clock(node), errors)
        if isinstance(system, Fillable):
            await _try(system.repair_disk(node), errors)
        if isinstance(system, Crashable):
            await _try(system.let_live(node), errors)
    if isinstance(system, Pausable):
        for node in system.nodes:
            await _try(system.resume(node), errors)
    if isinstance(system, Killable):
        await _try(system.start(*system.nodes), errors)
    if isinstance(system, Customized):
        said = "; ".join(filter(None, (said, await _try(system.end_faults(), errors))))
    if isinstance(system, Reconfigurable):
        readmitted = await _try(system.readmit(system.nodes), errors) or ""
        said = "; ".join(filter(None, (said, readmitted)))
    if errors:
        raise ExceptionGroup("some faults could not be undone", errors)
    return said


def check_supported(faults: Iterable[Fault], system: SystemUnderTest) -> None:
    """Refuse faults that ``system`` does not support, so that a run does not fail halfway.

    Raises:
        UnsupportedFault: The message names the first such fault and the capability that is missing.
    """
    for fault in faults:
        for capability in () if isinstance(fault, HealAll) else fault.needs:
            if not isinstance(system, capability):
                raise UnsupportedFault(
                    f"{kind_of(fault)} needs a system that implements {capability.__name__};"
                    f" {type(system).__name__} does not"
                )
        capable: Any = system
        if isinstance(fault, LinkFault) and (why := fault.why_unsuited(capable)) is not None:
            raise UnsupportedFault(f"{kind_of(fault)}: {why}")


async def _try(step: Awaitable[_Result], errors: list[Exception]) -> _Result | None:
    try:
        return await step
    # An error in one step must not keep the others from being tried; ``heal_all`` raises them all.
    except Exception as error:  # noqa: BLE001
        errors.append(error)
        return None
