"""Limit overlapping faults: track which nodes are out of action, and how many more can be hit."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from hearsay.base.names import NodeId
from hearsay.nemesis.errors import NoTarget
from hearsay.nemesis.faults.base import ClusterView, LinkFault, NodeFault
from hearsay.nemesis.faults.target import All, AnyNode, Named, ResolvedTarget, Role, minority_size


@dataclass(frozen=True, slots=True)
class Outage:
    """The nodes that are out of action because of the active faults.

    Attributes:
        stopped: Nodes whose processes have ended, are paused or will end.
        unavailable: The stopped nodes, and the nodes that a partition has isolated.
        removed: Nodes that do not belong to the cluster.
    """

    stopped: frozenset[NodeId] = frozenset()
    unavailable: frozenset[NodeId] = frozenset()
    removed: frozenset[NodeId] = frozenset()

    @classmethod
    def of(
        cls, active: Iterable[tuple[object, Iterable[NodeId]]], starting: Iterable[NodeId] = ()
    ) -> Outage:
        """Return the outage caused by the active faults, given as (fault, nodes hit) pairs.

        The nodes that are still ``starting`` can be hit, but do not count towards a majority.
        """
        stopped: set[NodeId] = set()
        unavailable = set(starting)
        removed: set[NodeId] = set()
        for fault, nodes in active:
            match fault:
                case NodeFault():
                    if fault.silences:
                        stopped.update(nodes)
                    if fault.removes:
                        removed.update(nodes)
                case LinkFault() if fault.silences:
                    unavailable.update(nodes)
                case _:
                    pass
        return cls(frozenset(stopped), frozenset(unavailable | stopped), frozenset(removed))

    def choose(
        self, fault: NodeFault, view: ClusterView, eligible: Collection[NodeId] = ()
    ) -> ResolvedTarget:
        """Return the nodes that ``fault`` hits.  Most faults hit only nodes whose processes run.

        1. If the target names no nodes (the leader, a minority ...), overlapping faults must leave
           a majority of each role in action.  So the fault may hit fewer nodes than planned, or
           none.  In a role of one or two nodes, one node may be put out of action.
        2. If the target is ``Named`` or ``All``, that limit does not apply. If overlapping faults
           leave no majority, the result's ``note`` reports it.
        3. Whatever the target, damage stays on the same minority throughout a run.
        4. If a target as in rule 1 gives a node that is not ``eligible``, one that is replaces it.
           An empty ``eligible`` allows all nodes.

        Raises:
            NoTarget: None of the targets runs, or no majority would be left.
            UnknownNode: The target names a node that does not exist.
        """
        is_explicit = isinstance(fault.target, Named | All)
        candidates = [node for node in view.nodes if fault.hits_stopped or node not in self.stopped]
        if fault.removes:  # Otherwise the first of two removals to end would end both.
            candidates = [node for node in candidates if node not in self.removed]
        if not candidates:
            raise NoTarget("every node is already unavailable")

        if is_explicit:
            hit = view.resolve(fault.target)
        else:
            hit = _resolve_among_eligible(fault, view, candidates, eligible)
        if fault.damages and view.damaged is not None:
            may_substitute = () if is_explicit else candidates
            hit = _limit_damage(fault, hit, may_substitute, view.damaged, view)

        nodes = tuple(node for node in hit.nodes if node in candidates)
        left_out = [node for node in hit.nodes if node not in candidates]
        if not nodes:
            raise NoTarget(_describe_nodes(left_out, "already unavailable"))
        note = _join_notes(hit.note, _describe_nodes(left_out, "already unavailable"))

        if not fault.silences:
            return ResolvedTarget(nodes, note)
        if is_explicit:
            note = _join_notes(note, self.describe_lost_majority(nodes, view))
            return ResolvedTarget(nodes, note)
        return self._limit_to_minority(ResolvedTarget(nodes, note), view)

    def describe_lost_majority(self, nodes: Iterable[NodeId], view: ClusterView) -> str:
        """Return a note for the journal if a new fault on ``nodes`` leaves no working majority.

        The note names the members that earlier faults have already put out of action. Return "" if
        a majority remains, or if the new fault is the only one that puts members out of action.
        """
        hit = frozenset(nodes)
        for group in view.by_role.groups:
            if group.isdisjoint(hit):
                continue
            members = group - self.removed
            before = self.unavailable & members
            if before and len(before | (hit & members)) > _tolerated_failures(members):
                out = _describe_nodes(sorted(before), "already unavailable")
                return f"no majority is left, because {out}"
        return ""

    def _limit_to_minority(self, hit: ResolvedTarget, view: ClusterView) -> ResolvedTarget:
        """Drop nodes from ``hit`` until a majority stays in action, or raise ``NoTarget``.

        Five nodes can lose two. If n0 is down already and ``hit`` has n1 and n2, only one of these
        is hit. A fault is never limited if no other node is out of action.
        """
        # A target that is not explicit stands for nodes of one role.
        group = view.by_role.group_of(hit.nodes[0]) - self.removed
        hit_members = [node for node in hit.nodes if node in group]
        already_out = sorted((self.unavailable & group).difference(hit.nodes))
        budget = _tolerated_failures(group) - len(already_out)
        if len(hit_members) <= budget or not already_out:
            return hit
        if budget <= 0:
            out = _describe_nodes(already_out, "already unavailable")
            raise NoTarget(f"{out}; hitting another node would leave no majority")

        chosen = view.rng.sample(hit_members, budget)
        # A node that was removed from the cluster costs nothing, so it is still hit.
        nodes = tuple(node for node in hit.nodes if node in chosen or node not in hit_members)
        note = (
            "some nodes were left alone to keep a majority:"
            f" {_describe_nodes(already_out, 'already unavailable')}"
        )
        return ResolvedTarget(nodes, _join_notes(hit.note, note))


def _resolve_among_eligible(
    fault: NodeFault, view: ClusterView, candidates: Sequence[NodeId], eligible: Collection[NodeId]
) -> ResolvedTarget:
    """Resolve the target; if that gives a node that is not ``eligible``, choose one that is.

    For example, "upgrade the leader" hits another node if only that still runs the old version.
    """
    hit = view.resolve(fault.target, candidates)
    if not eligible or set(hit.nodes).issubset(eligible):
        return hit

    others = [node for node in candidates if node in eligible]
    if not others:
        raise NoTarget(_describe_nodes([*eligible], "next in turn, but already unavailable"))
    return view.resolve(fault.target if isinstance(fault.target, Role) else AnyNode(), others)


def _tolerated_failures(group: Collection[str]) -> int:
    return max(1, minority_size(len(group)))


def _limit_damage(
    fault: NodeFault,
    hit: ResolvedTarget,
    may_substitute: Sequence[NodeId],
    damaged: Collection[NodeId],
    view: ClusterView,
) -> ResolvedTarget:
    """Return ``hit`` without the nodes that must keep their data, so that most of each role do.

    Suppose that n1 of three nodes was damaged earlier, and that the fault now aims at n0.  Then n0
    must keep its data, and n1 is damaged again in its place, if it is in ``may_substitute``.

    In a cluster of one or two nodes, one may be damaged all the same: it must notice that, even if
    it cannot repair it.  In a larger system, such a small role is damaged only if the fault names
    it or its node.
    """
    must_keep_data = _beyond_tolerance(fault, hit.nodes, damaged, view)
    if not must_keep_data:
        return hit

    damaged_before = [node for node in may_substitute if node in damaged and node not in hit.nodes]
    substitutes = view.rng.sample(damaged_before, min(len(must_keep_data), len(damaged_before)))
    chosen = {*hit.nodes, *substitutes}.difference(must_keep_data)
    note = f"damage stays on {' and '.join(sorted({*damaged, *chosen})) or 'other roles'}"
    if not chosen:
        raise NoTarget(f"{note}, because a majority of nodes must keep their data")
    return ResolvedTarget(tuple(node for node in view.nodes if node in chosen), note)


def _beyond_tolerance(
    fault: NodeFault, targets: Sequence[NodeId], damaged: Collection[NodeId], view: ClusterView
) -> list[NodeId]:
    """Return the ``targets`` whose damage would be more than their role tolerates."""
    groups = view.by_role.groups
    may_damage_small_role = len(groups) == 1 or isinstance(fault.target, Named | Role)
    excess: list[NodeId] = []
    for group in groups:
        allowed = _tolerated_failures(group) if may_damage_small_role else minority_size(len(group))
        room = max(0, allowed - len(group.intersection(damaged)))
        undamaged = [node for node in targets if node in group and node not in damaged]
        excess += undamaged[room:]
    return excess


def _describe_nodes(nodes: Sequence[NodeId], state: str) -> str:
    """Return "n0 is <state>" or "n0 and n2 are <state>"; return "" if there are no nodes."""
    if not nodes:
        return ""
    verb = "is" if len(nodes) == 1 else "are"
    return f"{' and '.join(nodes)} {verb} {state}"


def _join_notes(*notes: str) -> str:
    return "; ".join(filter(None, notes))
