"""The invariants of Raft by name, and the violations that were found."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, replace
from enum import Enum
from typing import Final, Protocol

from hearsay.base.contrast import contrast
from hearsay.checker.verdicts.log_diff import LogDiff
from hearsay.checker.verdicts.proofs import NodeEvents, TwoLogs
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, InvariantScope, Observations, Valid
from hearsay.histories.cluster.trace import (
    Answered,
    Appended,
    Applied,
    Booted,
    Committed,
    NodeEvent,
)
from hearsay.histories.cluster.trace_text import describe_event

_COMMITS: Final = "log and commit index, or committed events and one appended event for each entry"


class Invariant(Enum):
    """A rule that every run must obey; the value is its kind of anomaly.

    If one event breaks several rules, they are reported in the order of this enum. The rules on
    elections and commits come first, because breaking them causes the other violations.
    """

    ELECTED = "elected by a majority"
    COMMIT_RULE = "commit rule"
    ELECTION_SAFETY = "election safety"
    LEADER_APPEND_ONLY = "leader append-only"
    LOG_MATCHING = "log matching"
    LEADER_COMPLETENESS = "leader completeness"
    STATE_MACHINE_SAFETY = "state-machine safety"
    DETERMINISM = "state-machine determinism"
    ONE_VOTE = "one vote a term"
    ELECTION_RESTRICTION = "election restriction"
    TERMS = "terms never go back"
    COMMIT_POINTS = "commit points never go back"
    COMMIT_IN_LOG = "commit point within the log"
    COMMITTED_AGREE = "one committed log"
    COMMITTED_KEPT = "committed entries are never truncated"
    APPLIED_COMMITTED = "applied is a prefix of committed"
    ACKNOWLEDGED_KEPT = "acknowledged entries are kept"
    FRESH_READS = "reads wait for earlier terms"
    EXACTLY_ONCE = "exactly once"
    DURABLE_FIRST = "durable before acknowledged"
    RECOVERY = "recovery"
    SNAPSHOT = "a snapshot equals the replayed log"
    NO_GAPS = "log without gaps"
    FROM_LEADERS = "entries come from leaders"
    TERM_BEGINS = "a term begins with an election"
    MEMBERSHIP = "one membership change at a time"

    @property
    def kind(self) -> str:
        return self.value

    @property
    def severity(self) -> Severity:
        return Severity.RAFT_PROPERTY if self in _PROPERTIES else Severity.INVARIANT


_PROPERTIES: Final = (
    Invariant.ELECTION_SAFETY,
    Invariant.LEADER_APPEND_ONLY,
    Invariant.LOG_MATCHING,
    Invariant.LEADER_COMPLETENESS,
    Invariant.STATE_MACHINE_SAFETY,
)


REQUIRED_EVIDENCE: Final = {
    Invariant.ELECTION_SAFETY: "clear roles with terms of two nodes, by status or role_changed",
    Invariant.TERMS: "a new term or a restart of a leader, by status or role_changed events",
    Invariant.DETERMINISM: "two digests of one state, by status or applied events",
    Invariant.LOG_MATCHING: "one entry with its term on two nodes, by log or appended events",
    Invariant.LEADER_COMPLETENESS: f"an election after a commit, by {_COMMITS}",
    Invariant.COMMITTED_AGREE: "one commit on two nodes, by log and commit index or by events",
    Invariant.COMMITTED_KEPT: f"a log after a commit, by {_COMMITS}",
    Invariant.STATE_MACHINE_SAFETY: "two applied events with digests for one entry",
    Invariant.APPLIED_COMMITTED: "appended and applied events with digests",
    Invariant.ONE_VOTE: "two vote_told events of one node",
    Invariant.COMMIT_POINTS: "booted and committed events",
    Invariant.LEADER_APPEND_ONLY: "booted, role_changed, appended and truncated events",
    Invariant.RECOVERY: "a booted event with the node's state, after vote_told or position_told",
    Invariant.COMMIT_RULE: "committed events with term and leader_term",
    Invariant.ELECTION_RESTRICTION: "appended events, and voted with last_index and last_term",
    Invariant.DURABLE_FIRST: "booted and persisted events, and vote_told or position_told",
    Invariant.ELECTED: "role_changed events, booted with members, and vote_told of the others",
    Invariant.ACKNOWLEDGED_KEPT: "position_told events, and persisted with last_index",
    Invariant.FRESH_READS: "appended and read_served events",
    Invariant.MEMBERSHIP: "two membership_changed events of a leader, with appended and committed",
}
"""The least evidence for each invariant, the cheapest first.

The others need ``COMPLETE_TRACES``.
"""

COMPLETE_TRACES: Final = "complete traces"


class Witness(Protocol):
    """An event or a poll that shows a fact; ``str`` gives its line in a proof."""

    @property
    def node(self) -> str: ...

    @property
    def at(self) -> int | None:
        """Return its time in nanoseconds, if it has one."""


def describe_nodes(first: Witness, second: Witness) -> str:
    """Name the nodes of two witnesses, as the subject of a sentence."""
    if first.node == second.node:
        return f"{first.node}, at two different times,"
    return f"{first.node} and {second.node}"


@dataclass(frozen=True, slots=True)
class TraceRef:
    """One event of a node's trace; ``line`` is its position in that trace, counted from 1."""

    node: str
    line: int
    event: NodeEvent

    @property
    def at(self) -> int | None:
        return self.event.at

    def __str__(self) -> str:
        event = self.event
        contents = "".join(f", {name} {value}" for name, value in _entry_fields(event).items())
        # A digest tells a reader nothing if the contents stand beside it.
        details = contents or _describe_digests(event)
        return (
            f"{self.node} at {event.at / 1e9:.6f} s: {describe_event(event)}{details}"
            f" (line {self.line} of its trace)"
        )

    def difference_from(self, other: TraceRef) -> str:
        """Return the fields in which two appended entries differ, to end a sentence; else ""."""
        own, others = _entry_fields(self.event), _entry_fields(other.event)
        differences = []
        for name, value in own.items():
            if others.get(name, value) != value:
                here, there = contrast(value, others[name])
                differences.append(f"{name} {here} on {self.node}, but {there} on {other.node}")
        return f": {'; '.join(differences)}" if differences else ""


def _entry_fields(event: NodeEvent) -> dict[str, str]:
    """Return the fields of the entry that ``event`` appends, as far as its node recorded them."""
    if not isinstance(event, Appended):
        return {}
    fields = {"session": event.session, "commands": event.commands}
    return {name: value for name, value in fields.items() if value}


def _describe_digests(event: NodeEvent) -> str:
    """Return the digests of ``event`` that are not empty, each after a comma."""
    if isinstance(event, Applied) and event.results:  # The result says more than its digest.
        return f", digest {event.digest:016x}, result {event.results}"
    return "".join(
        f", {name.replace('_', ' ')} {getattr(event, name):016x}"
        for name in event.__struct_fields__
        if name.endswith("digest") and getattr(event, name)
    )


def is_wiped(event: Booted) -> bool:
    """Return whether the node boots with an empty disk and knows that it has lost its data."""
    return event.recovering and event.term == 0 and event.last_index == 0


@dataclass(slots=True)
class _Violation:
    """The first violation of an invariant; ``count_by_node`` counts all of them, per node."""

    explanation: str
    witnesses: tuple[Witness, ...]
    blamed: Witness | None
    count_by_node: Counter[str]
    logs: LogDiff | None


class Violations:
    """The violations found so far: for each invariant, the first violation and a count.

    Attributes:
        checked: The invariants that were exercised: some evidence could have broken them.  A fact
            that was compared with no other is no such evidence.
        required_evidence: The evidence that would exercise an invariant.
        unproven: The violations that polls suggest, whether or not they prove them.
    """

    def __init__(self) -> None:
        self.checked: set[Invariant] = set()
        self.required_evidence = dict(REQUIRED_EVIDENCE)
        self.unproven: tuple[Anomaly, ...] = ()
        self._found: dict[Invariant, _Violation] = {}

    def __bool__(self) -> bool:
        return bool(self._found)

    def __contains__(self, invariant: Invariant) -> bool:
        return invariant in self._found

    def report(
        self,
        invariant: Invariant,
        explanation: str,
        *witnesses: Witness | None,
        blamed: Witness | None = None,
        logs: LogDiff | None = None,
    ) -> None:
        """Record a violation; ``witnesses`` are the events that prove it, the decisive one last.

        If ``blamed`` is given, the anomaly takes its time and node from that event alone.
        ``logs`` has excerpts of two logs that should agree.
        """
        events = tuple(witness for witness in witnesses if witness is not None)
        first = _Violation(explanation, events, blamed, Counter(), logs)
        found = self._found.setdefault(invariant, first)
        found.count_by_node[events[-1].node] += 1

    def blame_commit(self, commit: TraceRef) -> None:
        """Blame the consequences of a premature commit on the leader that made it.

        ``commit`` is the commit. Say n1 committed entry 7 without a majority, applied it, and n2
        later applied a different entry 7. That second violation is then reported at the event in
        which n1 applied the entry. The same holds if n1 committed the entry or acknowledged it to a
        client.
        """
        assert isinstance(commit.event, Committed), "the event to blame must be a commit"
        for found in self._found.values():
            for witness in found.witnesses:
                if (
                    isinstance(witness, TraceRef)
                    and isinstance(witness.event, Committed | Applied | Answered)
                    and witness.node == commit.node
                    and witness.line >= commit.line
                    and witness.event.term == commit.event.term
                    and witness.event.index <= commit.event.index
                ):
                    found.blamed = witness

    def copy(self) -> Violations:
        other = Violations()
        other.checked, other.required_evidence = set(self.checked), dict(self.required_evidence)
        other.unproven = self.unproven
        other._found = {
            invariant: replace(found, count_by_node=found.count_by_node.copy())
            for invariant, found in self._found.items()
        }
        return other

    def scope(self) -> InvariantScope:
        """Return which invariants were exercised, and what each of the others would need."""
        checked = self.checked | self._found.keys()
        return InvariantScope(
            checked=tuple(invariant.kind for invariant in Invariant if invariant in checked),
            unchecked={
                invariant.kind: self.required_evidence.get(invariant, COMPLETE_TRACES)
                for invariant in (*REQUIRED_EVIDENCE, *Invariant)
                if invariant not in checked
            },
        )

    def valid_verdict(self, observed: Observations, note: str) -> Valid:
        """Return the verdict that the invariants that were exercised hold."""
        scope = self.scope()
        some = f"{len(scope.checked)} of Raft's {len(Invariant)}"
        which = some if scope.unchecked else f"all {len(Invariant)} of Raft's"
        holds = "holds" if len(scope.checked) == 1 else "hold"
        return Valid(observed, note, scope, f"{which} invariants {holds}")

    def anomalies(self) -> tuple[Anomaly, ...]:
        """Return one anomaly per violated invariant, in the order of the enum ``Invariant``."""
        return tuple(
            _anomaly(invariant, self._found[invariant])
            for invariant in Invariant
            if invariant in self._found
        )


def _anomaly(invariant: Invariant, violation: _Violation) -> Anomaly:
    details = [str(witness) for witness in violation.witnesses]
    if (count := violation.count_by_node.total()) > 1:
        nodes = ", ".join(
            f"{node}: {times:,}" for node, times in sorted(violation.count_by_node.items())
        )
        details.append(f"found {count:,} times ({nodes}); this is the first")

    # If one witness is to blame, the others only give context, and must not date the anomaly.
    shown = violation.witnesses if violation.blamed is None else (violation.blamed,)
    times = [witness.at for witness in shown if witness.at is not None]
    events = tuple((ref.node, ref.event) for ref in shown if isinstance(ref, TraceRef))
    return Anomaly(
        kind=invariant.kind,
        severity=invariant.severity,
        explanation=violation.explanation,
        details=tuple(details),
        since=min(times, default=None),
        at=max(times, default=None),
        nodes=tuple(dict.fromkeys(witness.node for witness in shown)),
        proof=TwoLogs(events, logs=violation.logs) if violation.logs else NodeEvents(events),
    )
