"""The state of a whole cluster between two steps of the exhaustive search, without node names.

Without names, a cluster is a multiset of node states, and clusters that differ only in the names of
their nodes are equal.

Only a leader's state refers to other nodes: it knows the log position that each of them last
reported. To do without names, each such position is stored with the node that reported it, under
the leader's term (a term has only one leader).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from tests.explore.rest import Log, Number, Report, Rest


class CensusNode(NamedTuple):
    """A node's state between two steps of the exhaustive search, plus what leaders know about it.

    ``heard`` has a pair ``(term, report)`` for each leader that has heard from this node, deposed
    ones included. ``(3, report)`` means that ``report`` is the latest news that the leader of term
    3 has of this node. The other fields are as in ``Rest``.
    """

    term: int = 0
    voted: bool = False
    leads: bool = False
    stands: bool = False
    log: Log = ()
    heard: tuple[tuple[int, Report], ...] = ()


def rests_of(members: Sequence[CensusNode], group: Sequence[Number]) -> tuple[Rest, ...]:
    """Return the saved states (``Rest``) from which the nodes in ``group`` can be rebuilt.

    ``members`` is the whole cluster, and ``group`` holds indices into it. In the result, the nodes
    of the group are renamed to n0, n1 ...
    """
    order = _order(members, group)
    rests = []
    for node in group:
        term, voted, leads, stands, log, _ = members[node]
        reports = tuple([dict(members[other].heard).get(term) for other in order]) if leads else ()
        rests.append(Rest(term, voted, leads, stands, log, reports))
    return tuple(rests)


def with_rests(
    members: Sequence[CensusNode], group: Sequence[Number], rests: Sequence[Rest]
) -> list[CensusNode]:
    """Return a copy of the cluster state ``members``, updated with the results of one search step.

    ``group`` lists the nodes that took part, and ``rests`` has their new states, in the same order.
    If a leader took part, ``heard`` (what leaders know about a node) is updated on all nodes.
    """
    after = list(members)
    for node, rest in zip(group, rests, strict=True):
        after[node] = CensusNode(*rest[:5], after[node].heard)
    replaced = {members[node].term for node in group if members[node].leads}
    leaders = [rest for rest in rests if rest.leads]
    if replaced or leaders:
        for position, node in enumerate(_order(members, group)):
            heard = [known for known in after[node].heard if known[0] not in replaced]
            for leader in leaders:
                report = leader.reports[position]
                if report is not None:
                    heard.append((leader.term, report))
            after[node] = after[node]._replace(heard=tuple(sorted(heard)))
    return after


def simplify(members: Sequence[CensusNode]) -> list[CensusNode]:
    """Drop the parts of the state that can no longer affect anything.

    1. A candidate that can no longer get enough votes counts as a follower.
    2. ``voted`` is cleared in a term that has no candidate and can get none, since nobody will ask
       for that vote. It is also cleared for leaders and candidates, who have always voted.
    """
    members = [
        member._replace(stands=False) if member.stands and not _may_win(member, members) else member
        for member in members
    ]
    contested = {member.term for member in members if member.stands}
    lowest = min([member.term for member in members])
    return [
        member._replace(voted=False)
        if member.voted
        and (
            member.leads
            or member.stands
            or (member.term == lowest and member.term not in contested)
        )
        else member
        for member in members
    ]


def _may_win(candidate: CensusNode, members: Sequence[CensusNode]) -> bool:
    free = [
        other.term < candidate.term or (other.term == candidate.term and not other.voted)
        for other in members
    ]
    return sum(free) >= len(members) // 2


def _order(members: Sequence[CensusNode], group: Sequence[Number]) -> list[Number]:
    """Return the numbers of all nodes, starting with those in ``group``."""
    return [*group, *(node for node in range(len(members)) if node not in group)]
