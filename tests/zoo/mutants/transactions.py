"""Planted bugs in how the state machine executes an entry."""

from __future__ import annotations

from dataclasses import replace

from hearsay.base.units import MS, Nanos
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.state_machine import StateMachine
from hearsay.system_under_test.gossip_raft.core.types import Entry, LogCommand, Txn, Value
from hearsay.system_under_test.gossip_raft.host import Host
from hearsay.system_under_test.gossip_raft.runtime.server import NodeServer
from tests.zoo.mutant import Mutant, Need
from tests.zoo.patch import Patch, Patched


def _by_clock(entry: Entry, now: Nanos) -> Entry:
    if now // MS % 2 == 0:
        return entry
    return replace(entry, commands=tuple(map(_reverse_steps, reversed(entry.commands))))


def _reverse_steps(command: LogCommand) -> LogCommand:
    return Txn(command.micro[::-1]) if isinstance(command, Txn) else command


class AppliesByClock(Patched):
    """The node's clock decides the order in which it executes the operations of a request.

    Mechanism: something that is not in the log influences the state machine (Schneider 1990).
        Iterating over a hash table would have the same effect.
    Needs: requests of several commands, or transactions.
    Revealed by: the same entry with different results; states that differ.
    """

    patches = (
        Patch(
            Node,
            "apply",
            "_machine.apply(entry)",
            "_machine.apply(_by_clock(entry, state.now))",
            uses=(_by_clock,),
        ),
    )


def _skip_if_even(entry: Entry) -> Entry:
    return entry if entry.index % 2 else replace(entry, commands=(Txn(()),) * len(entry.commands))


class SkipsWhileStopping(Patched):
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

    patches = (
        Patch(
            NodeServer,
            "shut_down",
            "self._shutdown_task = ",
            "self._host.node.stops = True; self._shutdown_task = ",
        ),
        Patch(Host, "finish", "self._run()", "if self._node: self._node.stops = True; self._run()"),
        Patch(
            Node,
            "apply",
            "_machine.apply(entry)",
            "_machine.apply(_skip_if_even(entry) if hasattr(self, 'stops') else entry)",
            uses=(_skip_if_even,),
        ),
    )


def _older_if(is_stale: bool, value: Value) -> Value:
    return (value[:-1] or None) if is_stale and isinstance(value, tuple) else value


class ReadsSkewed(Patched):
    """The later reads of a transaction see an older state than the first.

    Mechanism: the reads of a transaction do not share one snapshot. To make them disagree, this
        mutant lets every read but the first omit the newest element of the list that it reads.
    Seen: TiDB 2.1.7: Jepsen 2019.
    Needs: transactions that read two lists while another transaction changes both.
    Revealed by: read skew (G-single).
    """

    patches = (
        Patch(
            StateMachine,
            "_execute_txn",
            "view.get(operation.key)",
            "_older_if(bool(observed), view.get(operation.key))",
            uses=(_older_if,),
        ),
    )


class ReadsBeforeConcurrent(Patched):
    """A read-write transaction does not see the latest append to each list that it reads.

    Mechanism: this is a read-committed executor: nothing that a transaction read is locked, or
        validated when it writes.
    Seen: TiDB 2.1.7: Jepsen 2019, lost updates.
    Needs: transactions that read and write one list.
    Revealed by: lost update; G2-item.
    """

    patches = (
        Patch(
            StateMachine,
            "_execute_txn",
            "view.get(operation.key)",
            "_older_if(any(type(step) is not Get for step in micro), view.get(operation.key))",
            uses=(_older_if,),
        ),
    )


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
)
