"""The wording of anomalies: the headline of each kind, and the rule that it breaks."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from hearsay.checker.symptoms import FROM_NOWHERE, FROM_THE_FUTURE
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.text.formatting import capitalize

_REPLICATION: Final = {
    "election safety": "a term must have at most one leader",
    "leader append-only": "a leader must not overwrite or delete entries of its own log",
    "log matching": "logs that share an entry (same index, same term) must agree on all earlier "
    "entries",
    "leader completeness": "a leader must have all entries that were committed in earlier terms",
    "state-machine safety": "two nodes must not apply different entries at the same index",
    "state-machine determinism": "the same entry, applied to the same state, must give the same "
    "result",
    "one vote a term": "a node may vote for only one candidate in each term",
    "terms never go back": "a node must not return to an earlier term, even after a restart",
    "commit points never go back": "a node's commit point must not move back",
    "commit point within the log": "a node may commit only entries that are in its log",
    "commit rule": "a leader may commit an entry only once a majority has it on disk, and entries "
    "of earlier terms only together with one of its own term; followers may commit only what a "
    "leader has committed",
    "one committed log": "all nodes must commit the same entry at each index",
    "committed entries are never truncated": "a node must not drop an entry that it knows to be "
    "committed",
    "applied is a prefix of committed": "a node may apply only committed entries, and only in log "
    "order",
    "acknowledged entries are kept": "a write that was acknowledged to a client must not be lost",
    "election restriction": "a node may vote only for a log that is at least as new as its own",
    "reads wait for earlier terms": "a new leader must apply the older entries before it reads",
    "exactly once": "a write must not take effect twice, however often its client sends it",
    "durable before acknowledged": "a node may acknowledge only what is already on its disk",
    "recovery": "a node must restart with all the data on its disk, or know that some was lost",
    "a snapshot equals the replayed log": "a snapshot must equal the result of applying the "
    "entries that it replaces",
    "log without gaps": "the entries of a log must be numbered without gaps",
    "entries come from leaders": "an entry may be created only by the leader of its term",
    "a term begins with an election": "a node may enter a later term only if some candidate has "
    "begun an election for that term",
    "elected by a majority": "a leader must have the votes of a majority of the members",
    "one membership change at a time": "a leader may change the members only after it has "
    "committed the previous change and an entry of its own term",
}

_LIVENESS: Final = {
    "never settles": "once every fault is healed, one node must lead and all nodes must agree",
    "never recovers": "once every fault is healed, the system must serve as it did before",
    "forgets": "a node that restarts must still have what it had written",
    "no leader": "a majority of nodes that can reach each other must elect a leader",
    "needless election": "a leader must not be replaced unless a fault disturbs it",
    "leads without a majority": "a leader that no longer hears from a majority must step down",
    "election time-outs are not random": "nodes must wait for random times before they campaign, "
    "so that they do not all campaign at once",
    "leadership transfer failed": "a leader may hand over only to a node that has its whole log",
    "nothing is committed": "a leader that can reach a majority must commit what it appends",
    "a node falls behind": "a node that no fault disturbs must learn what was committed",
    "unbounded backlog": "a leader must refuse writes while it has too many uncommitted entries",
}

_OBJECTS: Final = {
    "nonlinearizable": "operations must appear to take effect one at a time, each between its call "
    "and its answer",
    "not sequentially consistent": "operations must appear to take effect one at a time, in an "
    "order that keeps each process's own order",
    "missing-balance": "every account that is read must have a balance",
    "duplicated-balance": "a snapshot may have only one balance for each account",
    "wrong-total": "transfers must not change the sum of all accounts",
    "wrong-balance": "a final balance must reflect each acknowledged transfer, once",
    "negative-balance": "an account must not have a negative balance",
    "counter-out-of-bounds": "a counter must include all completed additions, and no invented ones",
    "impossible-sum": "a counter's value must be the sum of a subset of the attempted additions",
    "unexpected-element": "a read may find only elements that some client added",
    "lost-element": "an element must not be lost once its addition was acknowledged or seen",
    "lasting-loss": "the final reads must show every write that was acknowledged",
    "missed-write": "a read must see every write that was acknowledged before it began",
    "lasting-divergence": "the final reads of a register must agree",
    "premature-read": "a value must not be read before its write has begun",
    "stale-read": "once the addition of an element is acknowledged or seen, every later read must "
    "find it",
    "duplicated-element": "an element that was added once must not be found twice",
    "non-monotonic": "a value that only grows must not appear to shrink",
    "non-monotonic-keys": "if read A sees a newer value than read B for one key, A must not see "
    "an older value than B for another key",
    "missing-predecessor": "a read that sees a client's write must also see that client's earlier "
    "ones",
    "causal-reverse": "a read that sees a write W must also see all writes that ended before W "
    "began",
    "duplicate-id": "an identifier must not be given out twice",
    "malformed-answer": "an answer must have the form that the system's protocol prescribes",
    "no-final-answer": "once every fault is healed, every node must answer a read",
    "own-write-missed": "a transaction must see its own writes",
    "never-replicated": "a write that one node has acknowledged must reach the others",
    "stale-version": "a call must not get an older version of the store than one that ended before "
    "it began",
    "no-echo": "without a fault, every echo must be answered",
    "wrong-echo": "an echo must return what was sent",
    "lost-entry": "an entry whose append was acknowledged must stay in the log",
    "diverging-logs": "all nodes must have the same entry at each position of the log",
    "unexpected-entry": "every entry in the log must have been appended by some client",
    "duplicated-entry": "an entry that was appended once must not be in the log twice",
    "torn-batch": "the entries of a batch must be consecutive in the log",
    "out-of-order": "if entry B is sent after entry A was acknowledged, B must come after A in the "
    "log",
    "lost-write": "a consumer that has polled past an acknowledged message, or to the end of its "
    "log, must have received it",
    "duplicate": "a message that was sent once may have only one offset",
    "inconsistent-offsets": "an offset may hold only one message",
    "unexpected-message": "a poll may return only messages that some client sent",
    "precommitted-read": "a message may be polled only after its transaction has committed",
    "uncommitted-offset": "a log's committed offset must be one that some consumer has committed",
    "lost-commit": "a node must keep a committed offset that it has acknowledged",
    "nonmonotonic-commit": "a log's committed offset may go back only by a commit of a lower one",
    "missed-event": "a watch may lag, but must not skip any event from its start revision on",
    "misordered-events": "revisions must grow in the order of the writes, and watches must show "
    "events in that order",
    "duplicate-event": "an event must have one revision, and must not appear twice in a watch",
    "torn-transaction": "a watch must show all events of a transaction, or none",
    "future-event": "a watch must not show a write before that write has begun",
    "unwritten-event": "a watch may show only events that some client wrote",
    **dict.fromkeys(
        ("poll-skip", "int-poll-skip"), "a consumer must get the messages of a log without gaps"
    ),
    **dict.fromkeys(
        ("nonmonotonic-poll", "int-nonmonotonic-poll"),
        "a consumer must get each message once, in order",
    ),
    **dict.fromkeys(
        ("nonmonotonic-send", "int-nonmonotonic-send"),
        "a log must keep the order in which a process sent its messages",
    ),
}

_TRANSACTIONS: Final = {
    "G0": "transactions must not overwrite each other in a cycle",
    "G1a": "a transaction must not read what an aborted one wrote",
    "G1b": "a transaction must not read a value that its writer went on to overwrite",
    "G1c": "information must not flow between transactions in a cycle",
    "G-single": "a transaction that sees one effect of another transaction must see them all",
    "G-cursor": "an update must not be lost between a transaction's read of a key and its write",
    "G-nonadjacent": "each transaction must read from a snapshot, and snapshots must be totally "
    "ordered",
    "G-update": "transactions that write must fit in one order",
    "G2-item": "transactions must appear to run one at a time, so they must not miss each other's "
    "writes in a cycle",
    "G2": "transactions must appear to run one at a time, so those that search and then insert"
    " must not miss each other's rows",
    "PMP": "the scans of a transaction must agree with its own earlier steps on which rows exist",
    "wrong-row": "a scan may return only rows that match it, and each only once",
    "write-skew": "two transactions must not each miss what the other wrote",
    "lost-update": "a transaction that updates a key must have seen the key's latest value",
    "dirty-update": "a transaction must not build on what an aborted one wrote",
    "garbage-read": "a read may return only values that some transaction wrote",
    "duplicate-elements": "an element that was appended once must not be in the list twice",
    "misordered-appends": "the appends of a transaction must keep their order",
    "cyclic-versions": "the versions of a key must follow each other in one order",
    "incompatible-order": "all readers must see the elements of a list in the same order",
    "future-read": "a transaction must not read a value before it writes that value itself",
    "internal": "the reads of a transaction must agree with its own earlier reads and writes",
    "fractured-read": "all writes of a transaction must become visible together",
    "observed-transaction-vanishes": "a transaction that has seen another's writes must keep "
    "seeing them",
    "write-conflict": "if two transactions write the same key, one must have seen the other",
    "thin-air-read": "a read may return only values that some client wrote",
    "cyclic-causality": "an operation must not causally depend on itself, directly or through "
    "others",
    "write-causally-overwritten": "if a write causally precedes a read, the read must not return "
    "the value that this write replaced",
    "write-causally-missed": "a read that causally follows a write to its key must find a value",
    "causal-violation": "a transaction that sees an effect must also see its causes",
    "prefix-violation": "every snapshot must be a prefix of one order of all transactions",
    "long-fork": "two readers must not see two writes in opposite orders",
    "no-atomic-order": "all writes of a transaction must become visible together, and all "
    "transactions must agree on the order of writes",
    "no-causal-order": "a transaction that sees an effect must also see its causes, and all "
    "transactions must agree on the order of writes",
    "missed-past": "a transaction that causally follows a write must not read the value that this "
    "write replaced",
    "no-snapshot-order": "each transaction must read from a snapshot, and if two write the same "
    "key, one must end before the other begins",
    "no-serial-order": "transactions must appear to run one at a time",
    "monotonic-reads-violation": "within a session, reads must not go back in time",
    "monotonic-writes-violation": "every reader must see a session's writes in the order in which "
    "they were made",
    "read-your-writes-violation": "a session must see its own writes",
    "writes-follow-reads-violation": "if a session reads a value and then writes, its write must "
    "be ordered after the write of that value",
}

_RULES: Final[Mapping[str, str]] = MappingProxyType(
    {**_REPLICATION, **_LIVENESS, **_OBJECTS, **_TRANSACTIONS}
)

_VARIANTS: Final = {
    "-predicate": "; also, a scan reads the keys that it does not find",
    "-process": "; also, the transactions of each process must keep their order",
    "-realtime": "; also, a transaction must precede those that began after it ended",
}

_PREMISES: Final = {
    **dict.fromkeys(
        (
            FROM_NOWHERE,
            FROM_THE_FUTURE,
            "not sequentially consistent",
            "garbage-read",
            "thin-air-read",
            "unexpected-element",
            "unexpected-entry",
            "unexpected-message",
            "unwritten-event",
        ),
        "that no other operation had written what was read",
    ),
    "counter-out-of-bounds": "all increments",
    "uncommitted-offset": "that no other operation had committed that offset",
    "not safe": "that no other write overlapped the read",
}
"""What every proof of these kinds or symptoms needs besides its operations, mostly an absence."""


def headline_of(anomaly: Anomaly) -> str:
    """Return the headline of ``anomaly`` for the terminal, report files and web pages."""
    summary = anomaly.headline or anomaly.explanation
    if anomaly.severity is Severity.RAFT_PROPERTY:  # People know these five by their names.
        summary = f"{anomaly.kind.capitalize()} is violated: {summary}"
    return capitalize(summary)


def premise_of(anomaly: Anomaly) -> str:
    """Return what the proof needs besides its operations, or "" if they are enough."""
    if not anomaly.is_proof:
        return anomaly.given or "the rest of the history"
    return anomaly.given or _PREMISES.get(anomaly.symptom) or _PREMISES.get(anomaly.kind, "")


def caption_of(anomaly: Anomaly) -> str:
    """Return the caption for the operations or transactions that show ``anomaly``."""
    subject = "These transactions" if anomaly.has_legend else "These operations"
    if premise := premise_of(anomaly):
        return f"{subject} show it, given {premise}"
    return f"{subject} prove it" if anomaly.has_legend else f"{subject} alone prove it"


def name_of_kind(kind: str) -> str:
    """Return what people call anomalies of this ``kind``, or the rule that they break."""
    return "not linearizable" if kind == "nonlinearizable" else kind


def rule_broken_by(kind: str) -> str:
    """Return the rule that anomalies of this ``kind`` break, or "" if that needs no words.

    The rule is a sentence without an initial capital or a full stop. It says "must" or "may only",
    so that nobody mistakes it for a finding.
    """
    for suffix, addition in _VARIANTS.items():
        if kind.endswith(suffix) and (base := kind.removesuffix(suffix)) in _RULES:
            return _RULES[base] + addition
    return _RULES.get(kind, "")
