"""Planted bugs in how the state machine executes an entry."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from hearsay.base.units import MS, Nanos
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import Append, Entry, LogCommand, Txn, Value
from hearsay.system_under_test.gossip_raft.mutants.mutant import Mutant, Need


class AppliesByClock(Rules):
    """The node's clock decides the order in which it executes the operations of a request.

    Mechanism: something that is not in the log influences the state machine (Schneider 1990).
        Iterating over a hash table would have the same effect.
    Needs: requests of several commands, or transactions.
    Revealed by: the same entry with different results; states that differ.
    """

    def entry_to_apply(self, entry: Entry, now: Nanos, *, is_stopping: bool) -> Entry:
        del is_stopping
        if now // MS % 2 == 0:
            return entry
        return replace(entry, commands=tuple(map(_reverse_steps, reversed(entry.commands))))


class LosesAppendsInBatch(Rules):
    """The node executes only the last of several appends to one list in one request.

    Mechanism: all of them read the list as it was before, and the last one to write wins.
    Needs: requests of several commands, or transactions.
    Revealed by: lost elements.
    """

    def entry_to_apply(self, entry: Entry, now: Nanos, *, is_stopping: bool) -> Entry:
        del now, is_stopping
        later_keys: set[str] = set()
        kept = [_drop_earlier_appends(command, later_keys) for command in reversed(entry.commands)]
        return replace(entry, commands=tuple(reversed(kept)))


class ExecutesFirstOnly(Rules):
    """The node executes only the first command of a request, and reports success for all of them.

    Mechanism: the rest of the batch is dropped silently, on all nodes alike.
    Seen: Jepsen's bank test looks for such bugs, in which half of a transfer is missing.
    Needs: requests of several commands.
    Revealed by: sums that change; batches that are executed in part.
    """

    def entry_to_apply(self, entry: Entry, now: Nanos, *, is_stopping: bool) -> Entry:
        del now, is_stopping
        first, rest = entry.commands[:1], entry.commands[1:]
        return replace(entry, commands=(*first, *(Txn(()) for _ in rest))) if rest else entry


class SkipsWhileStopping(Rules):
    """The node that is being stopped skips an entry and executes the next.

    Mechanism: committed entries wait in a queue for the state machine. During a graceful shutdown,
        some are dropped while later ones are still applied. (This mutant drops those with an even
        index.) The state has a gap, and a snapshot of it keeps the gap.
    Seen: hashicorp/raft.
    Needs: a node that is shut down gracefully under load, and takes a snapshot just before it
        exits.
    Revealed by: a snapshot that differs from the result of replaying the log; results that differ
        between nodes.
    """

    def entry_to_apply(self, entry: Entry, now: Nanos, *, is_stopping: bool) -> Entry:
        del now
        if is_stopping and entry.index % 2 == 0:
            return replace(entry, commands=tuple(Txn(()) for _ in entry.commands))
        return entry


class ReadsSkewed(Rules):
    """The later reads of a transaction see an older state than the first.

    Mechanism: the reads of a transaction do not share one snapshot. To make them disagree, this
        mutant lets every read but the first omit the newest element of the list that it reads.
    Seen: TiDB 2.1.7: Jepsen 2019.
    Needs: transactions that read two lists while another transaction changes both.
    Revealed by: read skew (G-single).
    """

    def txn_read_value(self, value: Value, reads_before: int, *, has_writes: bool) -> Value:
        del has_writes
        return _without_newest(value) if reads_before else value


class ReadsBeforeConcurrent(Rules):
    """A read-write transaction does not see the latest append to each list that it reads.

    Mechanism: this is a read-committed executor: nothing that a transaction read is locked, or
        validated when it writes.
    Seen: TiDB 2.1.7: Jepsen 2019, lost updates.
    Needs: transactions that read and write one list.
    Revealed by: lost update; G2-item.
    """

    def txn_read_value(self, value: Value, reads_before: int, *, has_writes: bool) -> Value:
        del reads_before
        return _without_newest(value) if has_writes else value


class KeepsPartOfRefused(Rules):
    """The node keeps what a transaction wrote before it was refused.

    Mechanism: writes go to the state immediately, and nothing takes them back.
    Needs: a transaction of which one operation is refused.
    Revealed by: dirty updates: writes of a transaction that was reported as refused.
    """

    def writes_kept_on_abort(self, changes: Mapping[str, Value]) -> Mapping[str, Value]:
        return changes


def _reverse_steps(command: LogCommand) -> LogCommand:
    return Txn(command.micro[::-1]) if isinstance(command, Txn) else command


def _drop_earlier_appends(command: LogCommand, later_keys: set[str]) -> LogCommand:
    """Drop each append in ``command`` that is followed by another append to the same key.

    ``LosesAppendsInBatch`` calls this on a request's commands from last to first. The set
    ``later_keys`` holds the keys that later commands append to; this command's keys are added to
    it.
    """
    if isinstance(command, Append):
        is_lost = command.key in later_keys
        later_keys.add(command.key)
        return Txn(()) if is_lost else command
    if not isinstance(command, Txn):
        return command
    kept = []
    for operation in reversed(command.micro):
        if isinstance(operation, Append):
            if operation.key in later_keys:
                continue
            later_keys.add(operation.key)
        kept.append(operation)
    return Txn(tuple(reversed(kept)))


def _without_newest(value: Value) -> Value:
    return (value[:-1] or None) if isinstance(value, tuple) else value


MUTANTS = (
    Mutant(
        name="applies-by-clock",
        catalogue_ids=("R28",),
        summary="A node executes the commands of an entry in an order that depends on its clock.",
        breaks=("state-machine safety",),
        needs=(Need.TRANSACTIONS,),
        revealed_by=("state-machine determinism",),
        rules=AppliesByClock,
    ),
    Mutant(
        name="append-lost-in-batch",
        catalogue_ids=("R31",),
        summary="A node executes only the last of several appends to one list in one request.",
        breaks=("linearizability",),
        needs=(Need.TRANSACTIONS,),
        revealed_by=("linearizability",),
        rules=LosesAppendsInBatch,
    ),
    Mutant(
        name="first-command-only",
        summary="A node executes only the first of several commands in one request.",
        breaks=("atomicity", "linearizability"),
        needs=(Need.BATCHES,),
        revealed_by=("linearizability",),
        rules=ExecutesFirstOnly,
    ),
    Mutant(
        name="skips-while-stopping",
        catalogue_ids=("N04",),
        summary="A node that is shutting down skips a committed entry and executes the next.",
        breaks=("state-machine safety", "a snapshot equals the replayed log"),
        needs=(Need.STOP, Need.COMPACTION),
        revealed_by=("a snapshot equals the replayed log",),
        rules=SkipsWhileStopping,
    ),
    Mutant(
        name="read-skew",
        catalogue_ids=("R29",),
        summary="The later reads of a transaction see an older state than its first read.",
        breaks=("serializability",),
        needs=(Need.TRANSACTIONS,),
        revealed_by=("linearizability",),
        rules=ReadsSkewed,
    ),
    Mutant(
        name="read-committed",
        catalogue_ids=("R32",),
        summary="A read-write transaction misses the latest append to each list that it reads.",
        breaks=("serializability",),
        needs=(Need.TRANSACTIONS,),
        revealed_by=("linearizability",),
        rules=ReadsBeforeConcurrent,
    ),
    Mutant(
        name="partial-transaction",
        catalogue_ids=("R30",),
        summary="A refused transaction leaves behind what it had already written.",
        breaks=("atomicity",),
        needs=(
            Need.TRANSACTIONS,
            Need.REFUSALS,
        ),
        revealed_by=("linearizability",),
        rules=KeepsPartOfRefused,
    ),
)
