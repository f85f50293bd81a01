"""Check leader completeness: a new leader must hold all entries committed in earlier terms.

It must also hold all entries that were acknowledged to clients. A *required prefix* is one whose
last entry was committed or acknowledged.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from dataclasses import dataclass

from hearsay.checker.raft.prefix import Prefix, common_prefix, has_prefix, side_by_side
from hearsay.checker.raft.violations import TraceRef
from hearsay.checker.verdicts.log_diff import LogDiff


@dataclass(frozen=True, slots=True)
class TermPrefix:
    """A log prefix together with a term.

    The prefix was either committed or acknowledged to a client in that term, or it is the log with
    which the leader of that term was elected.
    """

    term: int
    prefix: Prefix
    ref: TraceRef


@dataclass(frozen=True, slots=True)
class MissingEntries:
    """A violation: a new leader lacks entries committed or acknowledged in an earlier term.

    ``required`` is the log that ends with those entries, and ``election`` is the new leader's log.
    """

    required: TermPrefix
    election: TermPrefix

    @property
    def index(self) -> int:
        """Return the index of the first committed or acknowledged entry that the leader lacks."""
        return common_prefix(self.required.prefix, self.election.prefix).index + 1

    def logs(self, label: str) -> LogDiff:
        """Return excerpts of both logs; ``label`` is "committed" or "acknowledged"."""
        required, election = self.required, self.election
        return side_by_side(
            (f"{required.ref.node}, {label} in term {required.term}", required.prefix),
            (f"{election.ref.node}, elected in term {election.term}", election.prefix),
        )


class LeaderCompleteness:
    """Checks that each new leader holds everything committed or acknowledged in earlier terms.

    A log prefix that was committed or acknowledged is *required*. Such prefixes and elections
    may be recorded in any order. Comparing every prefix with every leader's log would be slow, so
    two summaries are kept, both sorted by term:

    1. A new leader's log is compared with ``_longest_required[k]``, the longest prefix in the
       terms up to ``_required_terms[k]``. That prefix contains the others, unless two conflict
       (``_has_diverged``).
    2. A new prefix is compared with ``_common_prefixes[k]``, the common prefix of the logs of all
       leaders elected in term ``_election_terms[k]`` or later.

    Cost: O(log n) per prefix and per election on a run that keeps the rule.
    """

    def __init__(self, root: Prefix) -> None:
        self._root = root
        self._required: dict[int, list[TermPrefix]] = {}
        self._required_terms: list[int] = []
        self._longest_required: list[Prefix] = []
        self._has_diverged = False
        self._elections: dict[int, list[TermPrefix]] = {}
        self._election_terms: list[int] = []
        self._common_prefixes: list[Prefix] = []

    def record_required(self, term: int, prefix: Prefix, ref: TraceRef) -> MissingEntries | None:
        """Record that leaders after ``term`` must hold ``prefix``; return a violation, if any."""
        records = self._required.setdefault(term, [])
        record = TermPrefix(term, prefix, ref)
        if not add_longest(records, record):
            return None
        self._update_longest(term, prefix)

        later = bisect_right(self._election_terms, term)
        if later == len(self._common_prefixes) or has_prefix(self._common_prefixes[later], prefix):
            return None

        # Some later leader lacks the prefix. Find out which.
        for election_term in self._election_terms[later:]:
            for election in self._elections[election_term]:
                if not has_prefix(election.prefix, prefix):
                    return MissingEntries(record, election)
        raise AssertionError("the cached common prefix of the leaders' logs is too short")

    def record_election(self, term: int, prefix: Prefix, ref: TraceRef) -> MissingEntries | None:
        """Record that a leader of ``term`` was elected with the log ``prefix``.

        Return a violation if that log lacks an entry committed or acknowledged in an earlier term.
        """
        election = TermPrefix(term, prefix, ref)
        self._elections.setdefault(term, []).append(election)
        self._update_common(term, prefix)

        earlier = bisect_left(self._required_terms, term)
        if not earlier:
            return None
        if not self._has_diverged and has_prefix(prefix, self._longest_required[earlier - 1]):
            return None

        for required_term in self._required_terms[:earlier]:
            for required in self._required[required_term]:
                if not has_prefix(prefix, required.prefix):
                    return MissingEntries(required, election)
        return None

    def _update_longest(self, term: int, prefix: Prefix) -> None:
        """Extend the longest required prefix of ``term``, and of each later term, to ``prefix``."""
        position = bisect_left(self._required_terms, term)
        if position == len(self._required_terms) or self._required_terms[position] != term:
            self._required_terms.insert(position, term)
            self._longest_required.insert(
                position, self._longest_required[position - 1] if position else self._root
            )
        for k in range(position, len(self._longest_required)):
            if has_prefix(self._longest_required[k], prefix):
                return
            if not has_prefix(prefix, self._longest_required[k]):
                self._has_diverged = True
                return
            self._longest_required[k] = prefix

    def _update_common(self, term: int, prefix: Prefix) -> None:
        """Cut the common prefix of ``term``, and of each earlier term, to what ``prefix`` has."""
        position = bisect_left(self._election_terms, term)
        if position == len(self._election_terms):
            self._election_terms.append(term)
            self._common_prefixes.append(prefix)
            position -= 1
        elif self._election_terms[position] != term:
            self._election_terms.insert(position, term)
            self._common_prefixes.insert(position, self._common_prefixes[position])
        for k in range(position, -1, -1):
            if has_prefix(prefix, self._common_prefixes[k]):
                return
            self._common_prefixes[k] = common_prefix(self._common_prefixes[k], prefix)


def add_longest(records: list[TermPrefix], record: TermPrefix) -> bool:
    """Add ``record`` to ``records``, keeping only logs that are not a prefix of another.

    Return whether ``record`` was added.
    """
    for known in records:
        if has_prefix(known.prefix, record.prefix):
            return False
    records[:] = [known for known in records if not has_prefix(record.prefix, known.prefix)]
    records.append(record)
    return True
