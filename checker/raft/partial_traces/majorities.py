"""Count the votes behind each election, and the acknowledgements behind each commit.

This is for partial traces.  A voter counts against a leader only if its trace shows that it records
such messages; any other voter is assumed to have agreed.

A voter records a message before it sends it, and a leader records its step after it has received
the message.  So on one clock, a message with a later time cannot have caused that step, however
long either node was paused in between.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import TypeAlias

from hearsay.checker.raft.rules import check_election
from hearsay.checker.raft.violations import Invariant, Violations, Witness
from hearsay.histories.cluster.partial_trace import PartialEvent

_Replies: TypeAlias = dict[tuple[int | None, str | None], list[PartialEvent]]
"""The replies of one node by (term, candidate); an acknowledgement has no candidate."""


class Majorities:
    """All that the nodes have told each other; only the times of ``on_one_clock`` are compared."""

    def __init__(
        self,
        traces: Mapping[str, Sequence[PartialEvent]],
        violations: Violations,
        on_one_clock: Collection[str],
    ) -> None:
        self._violations = violations
        self._on_one_clock = on_one_clock
        self._nodes = {node for node, events in traces.items() if events}
        self._votes: dict[str, _Replies] = {}
        self._positions: dict[str, _Replies] = {}
        """The votes and the acknowledgements of each node that records them in a usable form."""
        for node, events in traces.items():
            votes = [event for event in events if event.type == "vote_told"]
            if votes and self._knows(str(vote.candidate) for vote in votes):
                self._votes[node] = _first_replies(votes)

            acks = [event for event in events if event.type == "position_told"]
            if acks and all(None not in (ack.term, ack.last_index) for ack in acks):
                self._positions[node] = _first_replies(acks)

    def _knows(self, names: Iterable[str]) -> bool:
        """Return whether all ``names`` have traces; if not, the nodes may go by other names."""
        return self._nodes.issuperset(names)

    def check_election(self, term: int, voters: Sequence[str], election: Witness) -> None:
        """Check that a majority of ``voters`` may have voted for the new leader of ``term``."""
        leader = election.node
        traced = [voter for voter in voters if voter in self._votes and voter != leader]
        can_deny_majority = bool(traced) and 2 * len(traced) >= len(voters)
        if not can_deny_majority or not self._knows(voters):
            return

        self._violations.checked.add(Invariant.ELECTED)
        supporters = set(voters)
        for voter in traced:
            if not self._has_replied(self._votes[voter].get((term, leader), ()), election):
                supporters.discard(voter)
        check_election(self._violations, term, voters, supporters, election)

    def check_commit(self, term: int, index: int, voters: Sequence[str], commit: Witness) -> None:
        """Check that a majority of ``voters`` may have acknowledged entry ``index`` in ``term``."""
        holders = [
            voter
            for voter in voters
            if voter == commit.node
            or voter not in self._positions
            or self._has_replied(self._positions[voter].get((term, None), ()), commit, index)
        ]
        if voters and 2 * len(holders) <= len(voters) and self._knows(voters):
            self._violations.report(
                Invariant.COMMIT_RULE,
                f"{commit.node}, the leader of term {term}, committed entry {index}, although only"
                f" {len(holders)} of {len(voters)} nodes ({', '.join(holders) or 'none'}) had"
                " acknowledged it in that term",
                commit,
            )

    def _has_replied(self, replies: Sequence[PartialEvent], step: Witness, index: int = 0) -> bool:
        """Return whether a reply that reaches ``index`` may have come before the leader's step."""
        first = bisect_left(replies, index, key=_last_index)
        if first == len(replies):
            return False

        reply = replies[first]
        share_clock = reply.node in self._on_one_clock and step.node in self._on_one_clock
        if reply.at is None or step.at is None or not share_clock:
            return True
        return int(reply.at) <= step.at


def _first_replies(replies: Iterable[PartialEvent]) -> _Replies:
    """Group replies by term and candidate, and keep those that go beyond all earlier ones.

    So the first vote remains, and the acknowledgements 4, 7, 5, 9 of one term become 4, 7, 9.
    """
    groups: _Replies = {}
    for reply in replies:
        candidate = None if reply.candidate is None else str(reply.candidate)
        rising = groups.setdefault((reply.term, candidate), [])
        if not rising or _last_index(reply) > _last_index(rising[-1]):
            rising.append(reply)
    return groups


def _last_index(event: PartialEvent) -> int:
    return event.last_index or 0
