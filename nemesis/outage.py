"""Limit overlapping faults: track which nodes are out of action, and how many more can be hit."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from hearsay.base.names import NodeId
from hearsay.nemesis.errors import NobodyToHit
from hearsay.nemesis.faults.base import LinkFault, NodeFault, Scene
from hearsay.nemesis.target import All, Named, Resolved, minority_size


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
