"""The rules of Raft that apply to a single step, for complete and partial traces alike.

A wrong step seldom does harm at once, so these find a bug long before the invariants between logs
do.  The monitors supply the facts, and call a rule only if their trace makes these certain.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from hearsay.checker.raft.ledger import KnownEntry
from hearsay.checker.raft.violations import Invariant, Violations, Witness
from hearsay.checker.verdicts.log_diff import LogDiff


def check_vote(
    violations: Violations, own: KnownEntry, claimed: KnownEntry, candidate: str, term: int
) -> None:
    """Check a vote by the voter's ``own`` last entry, and the candidate's ``claimed`` one."""
    violations.checked.add(Invariant.ELECTION_RESTRICTION)
    vote = claimed.witness
    if candidate == vote.node and claimed.position > own.position:
        problem = f"asked for votes in term {term} as if its log ended with {claimed}"
    elif candidate != vote.node and claimed.position < own.position:
        problem = f"voted in term {term} for {candidate}, whose log ended with {claimed}"
    else:
        return
    message = f"{vote.node} {problem}, although its own log ended with {own}"
    violations.report(Invariant.ELECTION_RESTRICTION, message, own.witness, vote, blamed=vote)


def check_election(
    violations: Violations,
    term: int,
    voters: Sequence[str],
    supporters: Collection[str],
    election: Witness,
) -> None:
    """Check a new leader's majority; ``supporters`` are all who may have sent it their vote."""
    votes = [voter for voter in voters if voter in supporters or voter == election.node]
    if 2 * len(votes) <= len(voters):
        violations.report(
            Invariant.ELECTED,
            f"{election.node} became leader of term {term} with only {len(votes)} of"
            f" {len(voters)} votes ({', '.join(votes) or 'none'})",
            election,
        )


def check_commit_term(
    violations: Violations, entry: KnownEntry, term: int, commit: Witness
) -> None:
    """Check that the leader of ``term`` counted replicas only for an entry of that term."""
    violations.checked.add(Invariant.COMMIT_RULE)
    if entry.term != term:
        message = (
            f"{commit.node}, leader of term {term}, committed entry {entry.index} of the"
            f" earlier term {entry.term} by counting replicas"
        )
        violations.report(Invariant.COMMIT_RULE, message, entry.witness, commit, blamed=commit)


def check_read(
    violations: Violations, unapplied: KnownEntry | None, term: int, read: Witness
) -> None:
    """Check a read at the leader of ``term``, given the first entry that it has not applied."""
    violations.checked.add(Invariant.FRESH_READS)
    if unapplied is not None and unapplied.term is not None and unapplied.term < term:
        message = (
            f"{read.node}, leader of term {term}, answered a read before it had applied"
            f" {unapplied}, which an earlier leader may have acknowledged"
        )
        violations.report(Invariant.FRESH_READS, message, unapplied.witness, read, blamed=read)


def check_recovered_log(
    violations: Violations, durable: KnownEntry, last: KnownEntry, logs: LogDiff | None = None
) -> None:
    """Check that a log which ends with ``last`` after a restart can still contain ``durable``."""
    violations.checked.add(Invariant.RECOVERY)
    if not last.ends_before(durable):
        return
    boot = last.witness
    log = f"a log that ends at {last}" if last.index else "an empty log, as if it were new"
    message = f"{boot.node} restarted with {log}, although it had reported {durable} as durable"
    violations.report(Invariant.RECOVERY, message, durable.witness, boot, blamed=boot, logs=logs)


def report_not_durable(violations: Violations, told: KnownEntry, persisted: Witness | None) -> None:
    """Report that the entry ``told`` was acknowledged early; ``persisted`` is the last write."""
    sent = told.witness
    message = f"{sent.node} reported that it had {told} before that was durable"
    violations.report(Invariant.DURABLE_FIRST, message, persisted, sent, blamed=sent)
