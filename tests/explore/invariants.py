"""Check Raft's invariants on the state of a whole cluster (Ongaro & Ousterhout 2014, Figure 3)."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations

from hearsay.checker.raft.violations import Invariant
from tests.explore.census import CensusNode
from tests.explore.rest import Log


def broken_invariant(members: Sequence[CensusNode], committed: Log) -> str:
    """Return the name of an invariant that does not hold, or "".

    ``committed`` is the longest log that was ever committed.
    """
    leaders = [member for member in members if member.leads]
    if len({leader.term for leader in leaders}) < len(leaders):
        return Invariant.ELECTION_SAFETY.kind
    for one, other in combinations(members, 2):
        if not _match(one.log, other.log):
            return Invariant.LOG_MATCHING.kind
    if not committed:
        return ""
    for leader in leaders:
        if leader.term > committed[-1].term and not _holds(leader.log, committed):
            return Invariant.LEADER_COMPLETENESS.kind
    if 2 * sum(_holds(member.log, committed) for member in members) <= len(members):
        return Invariant.COMMIT_RULE.kind
    return ""


def agreed_log(one: Log, other: Log) -> Log | None:
    """Return the longer of two committed logs; ``None`` if neither is a prefix of the other."""
    longer, shorter = (one, other) if len(one) >= len(other) else (other, one)
    return longer if _holds(longer, shorter) else None


def _holds(log: Log, prefix: Log) -> bool:
    return log[: len(prefix)] == prefix


def _match(one: Log, other: Log) -> bool:
    """Check log matching: if two logs have the same term at an index, they agree up to there."""
    for index in range(min(len(one), len(other)), 0, -1):
        if one[index - 1].term == other[index - 1].term:
            return one[:index] == other[:index]
    return True
