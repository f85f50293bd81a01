"""Headlines of anomalies, and the rules that they break, in plain words."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Final

from hearsay.checker.verdict import Anomaly

_REPLICATION: Final = {
    "election safety": "at most one leader can be elected in a term",
    "leader append-only": "a leader never overwrites or deletes entries of its own log",
    "log matching": "logs that share an entry (same index, same term) agree on all earlier entries",
    "leader completeness": "every later leader has all committed entries in its log",
    "state-machine safety": "no two nodes ever apply different entries at the same index",
    "state-machine determinism": "the same entry, applied to the same state, gives the same result",
    "one vote a term": "a node votes for at most one candidate in each term",
    "terms never go back": "a node never returns to an earlier term, even after losing its disk",
    "commit points never go back": "what a node knows to be committed stays committed",
    "commit point within the log": "a node commits only entries that are in its log",
    "commit rule": "a leader commits an entry only once a majority has it on disk, and entries of "
    "earlier terms only together with an entry of its own term; followers commit only what a "
    "leader has committed",
    "one committed log": "all nodes commit the same entry at each index",
    "committed entries are never truncated": "no node drops an entry that it knows to be committed",
    "applied is a prefix of committed": "a node applies only committed entries, in their order",
    "acknowledged entries are kept": "a write that was acknowledged to a client is never lost",
    "exactly once": "a write takes effect once, however often its client sends it",
    "durable before acknowledged": "a node promises others only what is already on its disk",
    "recovery": "a node must restart with all the data on its disk, or know that some was lost",
    "a snapshot equals the replayed log": "a snapshot equals the result of applying the entries "
    "that it replaces",
    "log without gaps": "the entries of a log are numbered without gaps",
    "entries come from leaders": "only the leader of a term adds entries of that term",
    "a term begins with an election": "a node enters a later term only if some candidate has "
    "begun an election for that term",
    "elected by a majority": "a leader has the votes of a majority of the members",
    "one membership change at a time": "a leader changes the members only after it has committed "
    "the previous change and an entry of its own term",
}

_LIFE: Final = {
    "unexpected death": "a node runs until a fault or an operator ends it",
    "log alarm": "a node must not log a line that matches System.log_alarms",
    "never settles": "once every fault is healed, one node leads and all nodes agree",
    "forgets": "a node that restarts still has what it had written",
    "no leader": "a majority of nodes that can reach each other elects a leader",
    "needless election": "a leader must not be replaced unless a fault disturbs it",
    "leads without a majority": "a leader that no longer hears a majority steps down",
    "election time-outs are not random": "nodes must wait for random times before they campaign, "
    "so that they do not all campaign at once",
    "leadership transfer failed": "a leader hands over only to a node that has its whole log",
    "nothing is committed": "a leader that can reach a majority commits what it appends",
    "a node falls behind": "nodes that no fault disturbs learn what was committed",
    "unbounded backlog": "a leader must refuse writes while it has too many uncommitted entries",
}

_OBJECTS: Final = {
    "nonlinearizable": "one order of all operations on an object explains every answer, and each "
    "operation takes effect between its call and its answer",
    "not sequentially consistent": "one order of all operations explains every answer and keeps "
    "each process's operations in their order",
    "missing-balance": "every account that was read has a balance",
    "duplicated-balance": "a snapshot has only one balance for each account",
    "wrong-total": "transfers only move money, so the sum of all accounts never changes",
    "negative-balance": "no account has a negative balance",
    "counter-out-of-bounds": "a counter includes all completed additions, and no invented ones",
    "impossible-sum": "a counter's value is the sum of a subset of the attempted additions",
    "unexpected-element": "only elements that somebody added are found",
    "lost-element": "an element whose addition was acknowledged is found afterwards",
    "stale-read": "once the addition of an element is acknowledged, every later read finds it",
    "duplicated-element": "an element that was added once is found only once",
    "non-monotonic": "a value that only grows is never seen to shrink",
    "non-monotonic-keys": "if read A sees a newer value than read B for one key, A must not see "
    "an older value than B for another key",
    "missing-predecessor": "if a read sees a client's write, it sees that client's earlier ones",
    "causal-reverse": "a read that sees a write W also sees all writes that ended before W began",
    "duplicate-id": "no identifier is given out twice",
    "G2": "if several clients each insert into a key only if it is empty, at most one succeeds",
    "wrong-echo": "an echo returns what was sent",
    "lost-entry": "an entry of the log whose append was acknowledged stays there",
    "diverging-logs": "all nodes have the same entry at each place of the log",
    "unexpected-entry": "every entry in the log must have been appended by some client",
    "duplicated-entry": "an entry that was appended once is in the log only once",
    "torn-batch": "the entries of a batch are consecutive in the log",
    "out-of-order": "an entry that was sent after another was acknowledged comes after it",
    "lost-write": "if a message is polled, so are all earlier acknowledged messages of that log",
    "duplicate": "a message that was sent once has one offset",
    "inconsistent-offsets": "each offset holds one message",
    "unexpected-message": "a poll must return only messages that some client sent",
    "precommitted-read": "a message is polled only after its transaction has committed",
    "missed-event": "a watch may lag, but must not skip any event from its start revision on",
    "misordered-events": "revisions grow in the order of the writes, and watches show "
    "events in that order",
    "duplicate-event": "each event has one revision, and appears at most once in a watch",
    "torn-transaction": "a watch shows all events of a transaction, or none",
    "future-event": "a watch must not show a write before that write has begun",
    "unwritten-event": "a watch shows only events that somebody wrote",
    **dict.fromkeys(
        ("poll-skip", "int-poll-skip"), "a consumer gets the messages of a log without gaps"
    ),
    **dict.fromkeys(
        ("nonmonotonic-poll", "int-nonmonotonic-poll"),
        "a consumer gets each message once, in order",
    ),
    **dict.fromkeys(
        ("nonmonotonic-send", "int-nonmonotonic-send"),
        "a log keeps the order in which a process sent its messages",
    ),
}

_TRANSACTIONS: Final = {
    "G0": "transactions must not overwrite each other in a cycle",
    "G1a": "no transaction may read what an aborted one wrote",
    "G1b": "no transaction may read a value that its writer went on to overwrite",
    "G1c": "information must not flow in a cycle: no transaction reads from its own future",
    "G-single": "a transaction reads from one snapshot: if it sees one effect of another "
    "transaction, it sees them all",
    "G-cursor": "no update may be lost between a transaction's read of a key and its write",
    "G-nonadjacent": "transactions read from a snapshot, and snapshots are totally ordered",
    "G-update": "transactions that write can be put in one order",
    "G2-item": "transactions behave as if executed one after another: there must be no cycle "
    "of transactions that miss each other's writes",
    "write-skew": "two transactions must not each miss what the other wrote",
    "lost-update": "no update may be lost: a transaction that writes a key has seen the key's "
    "latest value",
    "dirty-update": "no transaction may build upon what an aborted one wrote",
    "garbage-read": "every value that is read was written by some transaction",
    "duplicate-elements": "an element that was appended once is in the list only once",
    "cyclic-versions": "the versions of a key follow each other in one order",
    "incompatible-order": "all readers see the elements of a list in the same order",
    "future-read": "a transaction must not read a value before it writes that value itself",
    "internal": "the reads of a transaction agree with its own earlier reads and writes",
    "fractured-read": "all writes of a transaction become visible together",
    "observed-transaction-vanishes": "a transaction that has seen another's writes keeps "
    "seeing them",
    "write-conflict": "if two transactions write the same key, one has seen the other",
    "thin-air-read": "every value that is read was written by some client",
    "cyclic-causality": "no operation may causally depend on itself, directly or through others",
    "write-causally-overwritten": "if a write causally precedes a read, the read must not return "
    "the value that this write replaced",
    "write-causally-missed": "a read that causally follows a write to its key must find a value",
    "causal-violation": "a transaction that sees an effect also sees its causes",
    "prefix-violation": "every snapshot is a prefix of one order of all transactions",
    "long-fork": "no two readers see two writes in opposite orders",
    "no-atomic-order": "all writes of a transaction become visible together, and all "
    "transactions agree on the order of writes",
    "no-causal-order": "a transaction that sees an effect also sees its causes, and all "
    "transactions agree on the order of writes",
    "missed-past": "a transaction that causally follows a write never reads the value that this "
    "write replaced",
    "no-snapshot-order": "transactions read from a snapshot, and if two write the same key, one "
    "ends before the other begins",
    "no-serial-order": "transactions behave as if executed one after another",
    "monotonic-reads-violation": "within a session, reads never go back in time",
    "monotonic-writes-violation": "every reader sees a session's writes in the order in which they "
    "were made",
    "read-your-writes-violation": "a session sees its own writes",
    "writes-follow-reads-violation": "if a session reads a value and then writes, its write is "
    "ordered after the write of that value",
}

_RULES: Final[Mapping[str, str]] = MappingProxyType(
    {**_REPLICATION, **_LIFE, **_OBJECTS, **_TRANSACTIONS}
)

_VARIANTS: Final = {
    "-process": "; also, the transactions of each process must keep their order",
    "-realtime": "; also, a transaction must precede those that began after it ended",
}


_LABELS: Final = {"nonlinearizable": "not linearizable"}


@dataclass(frozen=True, slots=True)
class Headline:
    """The title of an anomaly.

    ``said`` is a sentence about what happened; ``label`` names the broken rule or the anomaly.
    """

    said: str
    label: str

    def __str__(self) -> str:
        return f"{self.said} · {self.label}"


def headline_of(anomaly: Anomaly) -> Headline:
    """Return the headline of ``anomaly`` for the terminal, report files and web pages."""
    said = anomaly.headline or anomaly.explanation
    if said.partition(" ")[0].isalpha():  # Capitalize "process", but not a name such as "n0".
        said = said[:1].upper() + said[1:]
    kind = anomaly.kind
    return Headline(said, f"breaks: {kind}" if kind in _REPLICATION else _LABELS.get(kind, kind))


def rule_broken_by(kind: str) -> str:
    """Return the rule that anomalies of this ``kind`` break, or "" for an unknown kind.

    The rule is a sentence without an initial capital or a full stop.
    """
    for suffix, addition in _VARIANTS.items():
        if kind.endswith(suffix) and (base := kind.removesuffix(suffix)) in _RULES:
            return _RULES[base] + addition
    return _RULES.get(kind, "")
