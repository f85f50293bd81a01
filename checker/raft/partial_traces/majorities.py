"""Count the votes behind each election, and the acknowledgements behind each commit.

This is for partial traces.  A voter counts against a leader only if its trace shows that it records
such messages; any other voter is assumed to have agreed.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from hearsay.checker.raft.rules import check_election
from hearsay.checker.raft.violations import Invariant, Violations, Witness
from hearsay.histories.cluster.partial_trace import PartialEvent


class Majorities:
    """All that the nodes have ever told each other; times are not compared."""

    def __init__(
        self, traces: Mapping[str, Sequence[PartialEvent]], violations: Violations
    ) -> None:
        self._violations = violations
        self._nodes = {node for node, events in traces.items() if events}
        self._votes: dict[str, set[tuple[int | None, str]]] = {}
        self._positions: dict[str, dict[int, int]] = {}
        """For each node and term, the highest index that the node acknowledged in that term."""
        for node, events in traces.items():
            votes = {(it.term, str(it.candidate)) for it in events if it.type == "vote_told"}
            if votes and self.knows(candidate for _, candidate in votes):
                self._votes[node] = votes
            told = {(it.term, it.last_index) for it in events if it.type == "position_told"}
            whole = [
                (term, index) for term, index in told if term is not None and index is not None
            ]
            if whole and len(whole) == len(told):
                self._positions[node] = dict(sorted(whole))

    def knows(self, names: Iterable[str]) -> bool:
        """Return whether all ``names`` have traces; if not, the nodes may go by other names."""
        return self._nodes.issuperset(names)

    def check_election(self, term: int, voters: Sequence[str], election: Witness) -> None:
        traced = [it for it in voters if it in self._votes and it != election.node]
        if traced and 2 * len(traced) >= len(voters):
            self._violations.checked.add(Invariant.ELECTED)
            others = {it for it in traced if (term, election.node) not in self._votes[it]}
            check_election(self._violations, term, voters, set(voters) - others, election)

    def check_commit(self, term: int, index: int, voters: Sequence[str], commit: Witness) -> None:
        holders = [
            it
            for it in voters
            if it == commit.node
            or it not in self._positions
            or self._positions[it].get(term, 0) >= index
        ]
        if voters and 2 * len(holders) <= len(voters):
            self._violations.report(
                Invariant.COMMIT_RULE,
                f"{commit.node}, the leader of term {term}, committed entry {index}, although only"
                f" {len(holders)} of {len(voters)} nodes ({', '.join(holders) or 'none'}) ever"
                " acknowledged it in that term",
                commit,
            )
