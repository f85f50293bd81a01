"""Inject faults into the parts of a system, and undo them."""

from __future__ import annotations

import random
from collections.abc import Awaitable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import TypeVar, assert_never

from hearsay.base.names import NodeId
from hearsay.nemesis.conditions import Evidence, Link, together
from hearsay.nemesis.errors import NobodyToHit
from hearsay.nemesis.fault import Fault, HealAll, kind_of
from hearsay.nemesis.faults.base import Hit, LinkFault, NodeFault, Scene
from hearsay.nemesis.faults.network import Shun
from hearsay.nemesis.parts import Parts
from hearsay.nemesis.target import NO_SOURCES, All, ChainRole, Named, Resolved, There, minority_size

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


# --------------------------------------------------------------------------------------
# Limit overlapping faults: track which nodes are out of action, and how many more can be hit.


@dataclass(frozen=True, slots=True)
class Outage:
    """The nodes that are out of action because of the active faults.

    Attributes:
        stopped: Nodes whose processes have ended, are paused or will end.
        silent: The stopped nodes, and the nodes that a partition has isolated.
        removed: Nodes that do not belong to the cluster.
    """

    stopped: frozenset[NodeId] = frozenset()
    silent: frozenset[NodeId] = frozenset()
    removed: frozenset[NodeId] = frozenset()

    @classmethod
    def of(
        cls, held: Iterable[tuple[object, Iterable[NodeId]]], starting: Iterable[NodeId] = ()
    ) -> Outage:
        """Return the outage caused by the active faults, given as (fault, nodes hit) pairs.

        The nodes that are still ``starting`` can be hit, but do not count towards a majority.
        """
        stopped: set[NodeId] = set()
        silent = set(starting)
        removed: set[NodeId] = set()
        for fault, nodes in held:
            match fault:
                case NodeFault():
                    stopped.update(nodes if fault.silences else ())
                    removed.update(nodes if fault.removes else ())
                case LinkFault():
                    silent.update(nodes if fault.silences else ())
                case _:
                    pass
        return cls(frozenset(stopped), frozenset(silent | stopped), frozenset(removed))

    def choose(self, fault: NodeFault, scene: Scene) -> Resolved:
        """Return the nodes that ``fault`` hits.  Most faults hit only nodes whose processes run.

        1. If the target is a role, such as the leader, overlapping faults must leave a majority in
           action. So the fault may hit fewer nodes than planned, or none. In a cluster of one or
           two nodes, one node may be put out of action.
        2. If the target is ``Named`` or ``All``, that limit does not apply. If overlapping faults
           leave no majority, the result's ``note`` reports it.
        3. Whatever the target, damage stays on the same minority throughout a run.

        Raises:
            NobodyToHit: None of the targets runs, or no majority would be left.
            UnknownNode: The target names a node that does not exist.
        """
        asked = isinstance(fault.target, Named | All)
        runs = [node for node in scene.nodes if fault.hits_stopped or node not in self.stopped]
        if fault.removes:  # Otherwise the first of two removals to end would end both.
            runs = [node for node in runs if node not in self.removed]
        if not runs:
            raise NobodyToHit("every node is already out of action")
        hit = scene.resolve(fault.target, () if asked else runs)
        if fault.damages and scene.damaged is not None:
            hit = _same_minority(hit, () if asked else runs, scene.damaged, scene)
        nodes = tuple(node for node in hit.nodes if node in runs)
        left_out = [node for node in hit.nodes if node not in runs]
        note = "; ".join(filter(None, (hit.note, _said(left_out, "already out of action"))))
        if not nodes:
            raise NobodyToHit(_said(left_out, "already out of action"))
        if fault.silences and asked:
            note = "; ".join(filter(None, (note, self.lost_majority(nodes, scene))))
        chosen = Resolved(nodes, note)
        return self._within_minority(chosen, scene) if fault.silences and not asked else chosen

    def lost_majority(self, nodes: Iterable[NodeId], scene: Scene) -> str:
        """Return a note for the journal if a new fault on ``nodes`` leaves no working majority.

        The note names the members that earlier faults have already put out of action. Return "" if
        a majority remains, or if the new fault is the only one that puts members out of action.
        """
        before = self.silent - self.removed
        after = before.union(nodes) - self.removed
        if not before or len(after) <= self._may_lose(scene):
            return ""
        return f"no majority is left, because {_said(sorted(before), 'already out of action')}"

    def _within_minority(self, hit: Resolved, scene: Scene) -> Resolved:
        members = [node for node in hit.nodes if node not in self.removed]
        others = sorted(self.silent.difference(hit.nodes, self.removed))
        spare = self._may_lose(scene) - len(others)
        if len(members) <= spare or not others:
            return hit
        if spare <= 0:
            out = _said(others, "already out of action")
            raise NobodyToHit(f"{out}; hitting another node would leave no majority")
        chosen = scene.rng.sample(members, spare)
        nodes = tuple(node for node in hit.nodes if node in chosen or node not in members)
        note = (
            f"some nodes were spared to keep a majority: {_said(others, 'already out of action')}"
        )
        return Resolved(nodes, "; ".join(filter(None, (hit.note, note))))

    def _may_lose(self, scene: Scene) -> int:
        members = [node for node in scene.nodes if node not in self.removed]
        return max(1, minority_size(len(members)))


def _same_minority(
    hit: Resolved, others: Sequence[NodeId], damaged: Collection[NodeId], scene: Scene
) -> Resolved:
    """Return ``hit`` without the nodes that must keep their data, so that a majority does.

    Those of ``others`` that are ``damaged`` already take their places.  In a cluster of one or two
    nodes, one may be damaged all the same: it must notice that, even if it cannot repair it.
    """
    room = max(1, minority_size(len(scene.nodes))) - len(damaged)
    fresh = [node for node in hit.nodes if node not in damaged]
    if len(fresh) <= room:
        return hit
    instead = [node for node in others if node in damaged and node not in hit.nodes]
    spared = fresh[room:]
    chosen = {*hit.nodes, *scene.rng.sample(instead, min(len(spared), len(instead)))} - {*spared}
    note = f"damage stays on {' and '.join(sorted({*damaged, *chosen}))}"
    if not chosen:
        raise NobodyToHit(f"{note}, because a majority of nodes must keep their data")
    return Resolved(tuple(node for node in scene.nodes if node in chosen), note)


def _said(nodes: Sequence[NodeId], what: str) -> str:
    """Return "n0 is <what>" or "n0 and n2 are <what>"; return "" if there are no nodes."""
    return f"{' and '.join(nodes)} {'is' if len(nodes) == 1 else 'are'} {what}" if nodes else ""
