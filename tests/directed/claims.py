"""Assertions (*claims*) that a transcript can make about the nodes; each false one is reported.

claim leader NODE            NODE leads, and no other node that is up believes that it does
claim no leader NODE         NODE does not believe that it leads
claim a leader               some node that is up leads
claim a leader after TERM    some node that is up leads a later term than that
claim term TERM              no node that is up is in a higher term
claim up NODE                NODE has neither stopped nor failed to start
claim converged              all nodes that are up follow one leader, and have committed
                             and applied its whole log
claim waiting NODE N         at most N requests of clients wait at NODE for an answer
claim kept NODE N            at most N entries of NODE's log are not compacted
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from hearsay.system_under_test.gossip_raft.core.messages import Status
from hearsay.system_under_test.gossip_raft.core.node import Node
from tests.directed.transcript import TranscriptError


def broken_claim(
    args: list[str], nodes: Mapping[str, Node], waiting_at: Callable[[str], int]
) -> str | None:
    """Return why the claim does not hold, or ``None`` if it does.

    ``nodes`` are those that are up; ``waiting_at`` counts a node's open requests.

    Raises:
        TranscriptError: There is no such claim.
    """
    up = {name: node.status for name, node in nodes.items()}
    leaders = [node for node, status in up.items() if status.role == "leader"]
    match args:
        case ["leader", node]:
            return None if leaders == [node] else f"{node} should lead, not {_names(leaders)}"
        case ["no", "leader", node]:
            return f"{node} still leads" if node in leaders else None
        case ["a", "leader"]:
            return None if leaders else "nobody leads"
        case ["a", "leader", "after", term]:
            later = [node for node in leaders if up[node].term > int(term)]
            return None if later else f"nobody leads after term {term}"
        case ["term", term]:
            highest = max((status.term for status in up.values()), default=0)
            return f"a node is in term {highest}, above {term}" if highest > int(term) else None
        case ["up", node]:
            return None if node in up else f"{node} is down"
        case ["converged"]:
            return _not_converged(up, leaders)
        case ["waiting", node, number]:
            waiting = waiting_at(node)
            return f"{waiting} requests wait at {node}" if waiting > int(number) else None
        case ["kept", node, number]:
            kept = len(nodes[node].log)
            return f"{node} keeps {kept} entries" if kept > int(number) else None
        case _:
            raise TranscriptError(f"unknown claim: {' '.join(args)}")


def _not_converged(up: Mapping[str, Status], leaders: list[str]) -> str | None:
    if len(leaders) != 1:
        return f"led by {_names(leaders)}"
    leading = up[leaders[0]]
    for name, status in up.items():
        behind = (status.last, status.commit, status.applied) != (
            leading.last,
            leading.last,
            leading.last.index,
        )
        if behind or status.leader != leaders[0]:
            return f"{name} has not converged with {leaders[0]}"
    return None


def _names(nodes: list[str]) -> str:
    return ", ".join(nodes) or "nobody"
