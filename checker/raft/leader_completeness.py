"""Check leader completeness: a new leader must hold all entries committed in earlier terms.

It must also hold all entries that were acknowledged to clients. A *promise* is a log prefix whose
last entry was committed or acknowledged.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from dataclasses import dataclass

from hearsay.checker.raft.findings import Sighting
from hearsay.checker.raft.prefix import Prefix, common, holds, side_by_side
from hearsay.checker.two_logs import TwoLogs


@dataclass(frozen=True, slots=True)
class TermPrefix:
    """A log prefix together with a term.

    The prefix was either committed or acknowledged to a client in that term, or it is the log with
    which the leader of that term was elected.
    """

    term: int
    prefix: Prefix
    sighting: Sighting


@dataclass(frozen=True, slots=True)
class Gap:
    """A violation: a new leader lacks entries committed or acknowledged in an earlier term.

    ``promise`` is the log that ends with those entries, and ``election`` is the new leader's log.
    """

    promise: TermPrefix
    election: TermPrefix

    @property
    def index(self) -> int:
        """Return the index of the first committed or acknowledged entry that the leader lacks."""
        return common(self.promise.prefix, self.election.prefix).index + 1

    def logs(self, promised: str) -> TwoLogs:
        """Return excerpts of both logs; ``promised`` is "committed" or "acknowledged"."""
        promise, election = self.promise, self.election
        return side_by_side(
            (f"{promise.sighting.node}, {promised} in term {promise.term}", promise.prefix),
            (f"{election.sighting.node}, elected in term {election.term}", election.prefix),
        )


class Completeness:
    """Checks that each new leader holds everything committed or acknowledged in earlier terms.

    A log prefix that was committed or acknowledged is called a *promise*. Promises and elections
    may be recorded in any order. Comparing every promise with every leader's log would be slow, so
    two summaries are kept, both sorted by term:

    1. A new leader's log is compared with ``_joins[k]``, the longest promise in the terms up to
       ``_promise_terms[k]``. That promise contains the others, unless two conflict (``_branched``).
    2. A new promise is compared with ``_meets[k]``, the common prefix of the logs of all leaders
       elected in term ``_election_terms[k]`` or later.

    Cost: O(log n) per promise and per election on a run that keeps the rule.
    """

    def __init__(self, root: Prefix) -> None:
        self._root = root
        self._promises: dict[int, list[TermPrefix]] = {}
        self._promise_terms: list[int] = []
        self._joins: list[Prefix] = []
        self._branched = False
        self._elections: dict[int, list[TermPrefix]] = {}
        self._election_terms: list[int] = []
        self._meets: list[Prefix] = []

    def record_promise(self, term: int, prefix: Prefix, sighting: Sighting) -> Gap | None:
        """Record that leaders after ``term`` must hold ``prefix``; return a violation, if any."""
        records = self._promises.setdefault(term, [])
        record = TermPrefix(term, prefix, sighting)
        if not add_longest(records, record):
            return None
        self._join(term, prefix)
        later = bisect_right(self._election_terms, term)
        if later == len(self._meets) or holds(self._meets[later], prefix):
            return None
        for election_term in self._election_terms[later:]:
            for election in self._elections[election_term]:
                if not holds(election.prefix, prefix):
                    return Gap(record, election)
        raise AssertionError("the cached common prefix of the leaders' logs is too short")

    def record_election(self, term: int, prefix: Prefix, sighting: Sighting) -> Gap | None:
        """Record that a leader of ``term`` was elected with the log ``prefix``.

        Return a violation if that log lacks an entry committed or acknowledged in an earlier term.
        """
        election = TermPrefix(term, prefix, sighting)
        self._elections.setdefault(term, []).append(election)
        self._meet(term, prefix)
        earlier = bisect_left(self._promise_terms, term)
        if not earlier or (not self._branched and holds(prefix, self._joins[earlier - 1])):
            return None
        for promise_term in self._promise_terms[:earlier]:
            for promise in self._promises[promise_term]:
                if not holds(prefix, promise.prefix):
                    return Gap(promise, election)
        return None

    def _join(self, term: int, prefix: Prefix) -> None:
        place = bisect_left(self._promise_terms, term)
        if place == len(self._promise_terms) or self._promise_terms[place] != term:
            self._promise_terms.insert(place, term)
            self._joins.insert(place, self._joins[place - 1] if place else self._root)
        for k in range(place, len(self._joins)):
            if holds(self._joins[k], prefix):
                return
            if not holds(prefix, self._joins[k]):
                self._branched = True
                return
            self._joins[k] = prefix

    def _meet(self, term: int, prefix: Prefix) -> None:
        place = bisect_left(self._election_terms, term)
        if place == len(self._election_terms):
            self._election_terms.append(term)
            self._meets.append(prefix)
            place -= 1
        elif self._election_terms[place] != term:
            self._election_terms.insert(place, term)
            self._meets.insert(place, self._meets[place])
        for k in range(place, -1, -1):
            if holds(prefix, self._meets[k]):
                return
            self._meets[k] = common(self._meets[k], prefix)


def add_longest(records: list[TermPrefix], record: TermPrefix) -> bool:
    """Add ``record`` to ``records``, keeping only logs that are not a prefix of another.

    Return whether ``record`` was added.
    """
    for known in records:
        if holds(known.prefix, record.prefix):
            return False
    records[:] = [known for known in records if not holds(record.prefix, known.prefix)]
    records.append(record)
    return True
