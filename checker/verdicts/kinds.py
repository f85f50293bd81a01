"""The table of all kinds of anomalies: each one's name, rule, source and title.

A user's checker may yield any other kind, and an audit of a simulated node declares its own.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace


class Kind(Struct, frozen=True):
    """One kind of anomaly.

    Attributes:
        name: Its ``Anomaly.kind``.  Users' files have it in signatures, so it must not change.
        rule: The rule that it breaks, without an initial capital or a full stop.  It says "must" or
            "may only", so that nobody mistakes it for a finding.  It is "" if that needs no words.
        source: The publication or test that defines it.
        title: What people call it, if that is not ``name``.
        rule_name: What people call its rule, if that is not ``name``.
        premise: What every proof of it needs besides its operations, mostly an absence.
    """

    name: str
    rule: str = ""
    source: str = ""
    title: str = ""
    rule_name: str = ""
    premise: str = ""


UNWRITTEN: Final = "that no other operation had written what was read"
"""The premise of every proof that an answer has no origin."""

_RAFT: Final = "Ongaro & Ousterhout 2014"
_SURVIVAL: Final = (
    "Ongaro 2014, section 3.9 (availability); Jepsen: a system must survive its faults"
)
_AVAILABILITY: Final = "Ongaro 2014, sections 3.9, 6.2, 9.6; Howard & Abraham 2020"
_ADYA: Final = "Adya 1999"
_ELLE: Final = "Kingsbury & Alvaro 2020"
_CERONE: Final = "Cerone, Bernardi & Gotsman 2015"
_KAFKA: Final = "Jepsen, kafka"
_LOG: Final = "Herlihy & Wing 1990, for a log"
_WATCH: Final = "etcd API guarantees, watch"
_BOUAJJANI: Final = "Bouajjani et al. 2017"
_TERRY: Final = "Terry et al. 1994"
_COLLECTIONS: Final = "Jepsen, set-full and total-queue"

_REPLICATION: Final = (
    Kind(
        "election safety",
        rule="a term must have at most one leader",
        source=f"{_RAFT}, Figure 3: Election Safety",
    ),
    Kind(
        "leader append-only",
        rule="a leader must not overwrite or delete entries of its own log",
        source=f"{_RAFT}, Figure 3: Leader Append-Only",
    ),
    Kind(
        "log matching",
        rule="logs that share an entry (same index, same term) must agree on all earlier entries",
        source=f"{_RAFT}, Figure 3: Log Matching",
    ),
    Kind(
        "leader completeness",
        rule="a leader must have all entries that were committed in earlier terms",
        source=f"{_RAFT}, Figure 3: Leader Completeness",
    ),
    Kind(
        "state-machine safety",
        rule="two nodes must not apply different entries at the same index",
        source=f"{_RAFT}, Figure 3: State Machine Safety",
    ),
    Kind(
        "state-machine determinism",
        rule="the same entry, applied to the same state, must give the same result",
        source="Schneider 1990, section 2",
    ),
    Kind(
        "one vote a term",
        rule="a node may vote for only one candidate in each term",
        source=f"{_RAFT}, section 5.2",
    ),
    Kind(
        "terms never go back",
        rule="a node must not return to an earlier term, even after a restart",
        source=f"{_RAFT}, section 5.1",
    ),
    Kind(
        "commit points never go back",
        rule="a node's commit point must not move back",
        source=f"{_RAFT}, Figure 2: commitIndex",
    ),
    Kind(
        "commit point within the log",
        rule="a node may commit only entries that are in its log",
        source=f"{_RAFT}, Figure 2: AppendEntries, rule 5",
    ),
    Kind(
        "commit rule",
        rule="a leader may commit an entry only once a majority has it on disk, and entries of "
        "earlier terms only together with one of its own term; followers may commit only what a"
        " leader has committed",
        source=f"{_RAFT}, section 5.4.2",
    ),
    Kind(
        "one committed log",
        rule="all nodes must commit the same entry at each index",
        source=f"{_RAFT}, section 5.4.3",
    ),
    Kind(
        "committed entries are never truncated",
        rule="a node must not drop an entry that it knows to be committed",
        source=f"{_RAFT}, section 5.4.3",
    ),
    Kind(
        "applied is a prefix of committed",
        rule="a node may apply only committed entries, and only in log order",
        source=f"{_RAFT}, Figure 2: lastApplied",
    ),
    Kind(
        "acknowledged entries are kept",
        rule="a write that was acknowledged to a client must not be lost",
        source=f"{_RAFT}, sections 5.3 and 8",
    ),
    Kind(
        "election restriction",
        rule="a node may vote only for a log that is at least as new as its own",
        source=f"{_RAFT}, section 5.4.1",
    ),
    Kind(
        "reads wait for earlier terms",
        rule="a new leader must apply the older entries before it reads",
        source="Ongaro 2014 (thesis), section 6.4",
    ),
    Kind(
        "exactly once",
        rule="a write must not take effect twice, however often its client sends it",
        source="Ongaro 2014 (thesis), section 6.3",
    ),
    Kind(
        "durable before acknowledged",
        rule="a node may acknowledge only what is already on its disk",
        source=f"{_RAFT}, Figure 2: persistent state",
    ),
    Kind(
        "recovery",
        rule="a node must restart with all the data on its disk, or know that some was lost",
        source="Ongaro 2014 (thesis), section 3.8",
    ),
    Kind(
        "a snapshot equals the replayed log",
        rule="a snapshot must equal the result of applying the entries that it replaces",
        source="Ongaro 2014 (thesis), section 5.1",
    ),
    Kind(
        "log without gaps",
        rule="the entries of a log must be numbered without gaps",
        source=f"{_RAFT}, section 5.3",
    ),
    Kind(
        "entries come from leaders",
        rule="an entry may be created only by the leader of its term",
        source=f"{_RAFT}, section 5",
    ),
    Kind(
        "a term begins with an election",
        rule="a node may enter a later term only if some candidate has begun an election for that "
        "term",
        source=f"{_RAFT}, section 5.1",
    ),
    Kind(
        "elected by a majority",
        rule="a leader must have the votes of a majority of the members",
        source=f"{_RAFT}, section 5.2",
    ),
    Kind(
        "one membership change at a time",
        rule="a leader may change the members only after it has committed the previous change and"
        " an"
        " entry of its own term",
        source="Ongaro 2014 (thesis), section 4.1, as corrected in 2015",
    ),
    Kind("shared-index", rule="each write must have an entry of its own"),
)

_LIVENESS: Final = (
    Kind(
        "never settles",
        rule="once every fault is healed, one node must lead and all nodes must agree",
        source=_SURVIVAL,
    ),
    Kind(
        "never recovers",
        rule="once every fault is healed, the system must serve as it did before",
        source=_SURVIVAL,
    ),
    Kind(
        "forgets", rule="a node that restarts must still have what it had written", source=_SURVIVAL
    ),
    Kind(
        "no leader",
        rule="a majority of nodes that can reach each other must elect a leader",
        source=_AVAILABILITY,
    ),
    Kind(
        "needless election",
        rule="a leader must not be replaced unless a fault disturbs it",
        source=_AVAILABILITY,
    ),
    Kind(
        "leads without a majority",
        rule="a leader that no longer hears from a majority must step down",
        source=_AVAILABILITY,
    ),
    Kind(
        "election time-outs are not random",
        rule="nodes must wait for random times before they campaign, so that they do not all "
        "campaign at once",
        source=_AVAILABILITY,
    ),
    Kind(
        "leadership transfer failed",
        rule="a leader may hand over only to a node that has its whole log",
        source="Ongaro 2014, section 3.10",
    ),
    Kind(
        "nothing is committed",
        rule="a leader that can reach a majority must commit what it appends",
        source=_AVAILABILITY,
    ),
    Kind(
        "a node falls behind",
        rule="a node that no fault disturbs must learn what was committed",
        source=_AVAILABILITY,
    ),
    Kind(
        "unbounded backlog",
        rule="a leader must refuse writes while it has too many uncommitted entries",
        source="Welsh, Culler & Brewer 2001 (SEDA): admission control; Raft sets no backlog limit",
    ),
    Kind("stall", source=_AVAILABILITY),
    Kind("unexpected death", source=_SURVIVAL),
    Kind("failed assertion", source="the system's own assertions"),
    Kind("log alarm", source="Logs.alarms"),
    Kind("failed program", source="your own test programs"),
    Kind("limit exceeded"),
    Kind("unavailable", rule="the required share of all calls must succeed, during faults too"),
)

_OBJECTS: Final = (
    Kind(
        "nonlinearizable",
        rule="operations must appear to take effect one at a time, each between its call and its "
        "answer",
        source="Herlihy & Wing 1990",
        title="not linearizable",
        rule_name="linearizability",
    ),
    Kind(
        "not sequentially consistent",
        rule="operations must appear to take effect one at a time, in an order that keeps each "
        "process's own order",
        source="Lamport 1979",
        premise=UNWRITTEN,
    ),
    Kind(
        "missing-balance",
        rule="every account that is read must have a balance",
        source="Jepsen, bank",
    ),
    Kind(
        "duplicated-balance",
        rule="a snapshot may have only one balance for each account",
        source="Jepsen, bank",
    ),
    Kind(
        "wrong-total",
        rule="transfers must not change the sum of all accounts",
        source="Jepsen, bank",
    ),
    Kind(
        "wrong-balance",
        rule="a final balance must reflect each acknowledged transfer, once",
        source="Jepsen, bank",
    ),
    Kind(
        "negative-balance",
        rule="an account must not have a negative balance",
        source="Jepsen, bank",
    ),
    Kind(
        "counter-out-of-bounds",
        rule="a counter must include all completed additions, and no invented ones",
        source="Jepsen, counter",
        premise="all increments",
    ),
    Kind(
        "impossible-sum",
        rule="a counter's value must be the sum of a subset of the attempted additions",
        source="Jepsen, counter",
    ),
    Kind(
        "unexpected-element",
        rule="a read may find only elements that some client added",
        source=_COLLECTIONS,
        premise=UNWRITTEN,
    ),
    Kind(
        "lost-element",
        rule="an element must not be lost once its addition was acknowledged or seen",
        source=_COLLECTIONS,
    ),
    Kind(
        "lasting-loss",
        rule="the final reads must show every write that was acknowledged",
        source="Jepsen, final reads",
    ),
    Kind(
        "missed-write",
        rule="a read must see every write that was acknowledged before it began",
        source="Herlihy & Wing 1990",
    ),
    Kind(
        "lasting-divergence",
        rule="the final reads of a register must agree",
        source="Jepsen, final reads",
    ),
    Kind(
        "premature-read", rule="a value must not be read before its write has begun", source=_ADYA
    ),
    Kind(
        "stale-read",
        rule="once the addition of an element is acknowledged or seen, every later read must find"
        " it",
        source="Jepsen, set-full",
    ),
    Kind(
        "duplicated-element",
        rule="an element that was added once must not be found twice",
        source=_COLLECTIONS,
    ),
    Kind(
        "non-monotonic",
        rule="a value that only grows must not appear to shrink",
        source="Jepsen, monotonic",
    ),
    Kind(
        "non-monotonic-keys",
        rule="if read A sees a newer value than read B for one key, A must not see an older value "
        "than B for another key",
        source="Jepsen, monotonic",
    ),
    Kind(
        "missing-predecessor",
        rule="a read that sees a client's write must also see that client's earlier ones",
        source="Jepsen, sequential",
    ),
    Kind(
        "causal-reverse",
        rule="a read that sees a write W must also see all writes that ended before W began",
        source="Jepsen, causal-reverse",
    ),
    Kind(
        "duplicate-id",
        rule="an identifier must not be given out twice",
        source="Jepsen, unique-ids",
    ),
    Kind(
        "malformed-answer",
        rule="an answer must have the form that the system's protocol prescribes",
    ),
    Kind("no-final-answer", rule="once every fault is healed, every node must answer a read"),
    Kind("own-write-missed", rule="a transaction must see its own writes", source=_ADYA),
    Kind("never-replicated", rule="a write that one node has acknowledged must reach the others"),
    Kind(
        "stale-version",
        rule="a call must not get an older version of the store than one that ended before it"
        " began",
    ),
    Kind("no-echo", rule="without a fault, every echo must be answered", source="Maelstrom, echo"),
    Kind("wrong-echo", rule="an echo must return what was sent", source="Maelstrom, echo"),
    Kind(
        "lost-entry",
        rule="an entry whose append was acknowledged must stay in the log",
        source=_LOG,
    ),
    Kind(
        "diverging-logs",
        rule="all nodes must have the same entry at each position of the log",
        source=_LOG,
    ),
    Kind(
        "unexpected-entry",
        rule="every entry in the log must have been appended by some client",
        source=_LOG,
        premise=UNWRITTEN,
    ),
    Kind(
        "duplicated-entry",
        rule="an entry that was appended once must not be in the log twice",
        source=_LOG,
    ),
    Kind("torn-batch", rule="the entries of a batch must be consecutive in the log", source=_LOG),
    Kind(
        "out-of-order",
        rule="if entry B is sent after entry A was acknowledged, B must come after A in the log",
        source=_LOG,
    ),
    Kind(
        "lost-write",
        rule="a consumer that has polled past an acknowledged message, or to the end of its log, "
        "must have received it",
        source=_KAFKA,
    ),
    Kind("duplicate", rule="a message that was sent once may have only one offset", source=_KAFKA),
    Kind("inconsistent-offsets", rule="an offset may hold only one message", source=_KAFKA),
    Kind(
        "unexpected-message",
        rule="a poll may return only messages that some client sent",
        source=_KAFKA,
        premise=UNWRITTEN,
    ),
    Kind(
        "precommitted-read",
        rule="a message may be polled only after its transaction has committed",
        source=_KAFKA,
    ),
    Kind(
        "uncommitted-offset",
        rule="a log's committed offset must be one that some consumer has committed",
        source="Maelstrom, kafka",
        premise="that no other operation had committed that offset",
    ),
    Kind(
        "lost-commit",
        rule="a node must keep a committed offset that it has acknowledged",
        source="Maelstrom, kafka",
    ),
    Kind(
        "nonmonotonic-commit",
        rule="a log's committed offset may go back only by a commit of a lower one",
        source="Maelstrom, kafka",
    ),
    Kind(
        "missed-event",
        rule="a watch may lag, but must not skip any event from its start revision on",
        source=_WATCH,
    ),
    Kind(
        "misordered-events",
        rule="revisions must grow in the order of the writes, and watches must show events in that "
        "order",
        source=_WATCH,
    ),
    Kind(
        "duplicate-event",
        rule="an event must have one revision, and must not appear twice in a watch",
        source=_WATCH,
    ),
    Kind(
        "torn-transaction",
        rule="a watch must show all events of a transaction, or none",
        source=_WATCH,
    ),
    Kind(
        "future-event",
        rule="a watch must not show a write before that write has begun",
        source=_WATCH,
    ),
    Kind(
        "unwritten-event",
        rule="a watch may show only events that some client wrote",
        source=_WATCH,
        premise=UNWRITTEN,
    ),
    Kind("poll-skip", rule="a consumer must get the messages of a log without gaps", source=_KAFKA),
    Kind(
        "int-poll-skip",
        rule="a consumer must get the messages of a log without gaps",
        source=_KAFKA,
    ),
    Kind(
        "nonmonotonic-poll", rule="a consumer must get each message once, in order", source=_KAFKA
    ),
    Kind(
        "int-nonmonotonic-poll",
        rule="a consumer must get each message once, in order",
        source=_KAFKA,
    ),
    Kind(
        "nonmonotonic-send",
        rule="a log must keep the order in which a process sent its messages",
        source=_KAFKA,
    ),
    Kind(
        "int-nonmonotonic-send",
        rule="a log must keep the order in which a process sent its messages",
        source=_KAFKA,
    ),
    Kind(
        "not safe",
        rule="a read that overlaps no write must return the latest value",
        source="Lamport 1986",
        premise="that no other write overlapped the read",
    ),
    Kind(
        "not regular",
        rule="a read must return the latest value, or that of a write which overlaps it",
        source="Lamport 1986",
    ),
    Kind(
        "monotonic reads",
        rule="a process must not read an older value than it has seen",
        source=_TERRY,
    ),
    Kind(
        "too stale",
        rule="a read may be stale only within the given bound",
        source="Golab, Li & Shah 2011",
    ),
)

_TRANSACTIONS: Final = (
    Kind("G0", rule="transactions must not overwrite each other in a cycle", source=_ADYA),
    Kind("G1a", rule="a transaction must not read what an aborted one wrote", source=_ADYA),
    Kind(
        "G1b",
        rule="a transaction must not read a value that its writer went on to overwrite",
        source=_ADYA,
    ),
    Kind("G1c", rule="information must not flow between transactions in a cycle", source=_ADYA),
    Kind(
        "G-single",
        rule="a transaction that sees one effect of another transaction must see them all",
        source=_ADYA,
    ),
    Kind(
        "G-cursor",
        rule="an update must not be lost between a transaction's read of a key and its write",
        source=_ADYA,
    ),
    Kind(
        "G-nonadjacent",
        rule="each transaction must read from a snapshot, and snapshots must be totally ordered",
        source=_ADYA,
    ),
    Kind("G-update", rule="transactions that write must fit in one order", source=_ADYA),
    Kind(
        "G2-item",
        rule="transactions must appear to run one at a time, so they must not miss each other's "
        "writes in a cycle",
        source=_ADYA,
    ),
    Kind(
        "G2",
        rule="transactions must appear to run one at a time, so those that search and then insert "
        "must not miss each other's rows",
        source=_ADYA,
    ),
    Kind(
        "PMP",
        rule="the scans of a transaction must agree with its own earlier steps on which rows exist",
        source="Bailis et al. 2013, predicate-many-preceders",
    ),
    Kind(
        "wrong-row",
        rule="a scan may return only rows that match it, and each only once",
        source=_ADYA,
    ),
    Kind(
        "write-skew",
        rule="two transactions must not each miss what the other wrote",
        source="Berenson et al. 1995, A5B; Adya 1999, G2-item",
    ),
    Kind(
        "lost-update",
        rule="a transaction that updates a key must have seen the key's latest value",
        source="Berenson et al. 1995, P4",
    ),
    Kind(
        "dirty-update",
        rule="a transaction must not build on what an aborted one wrote",
        source=_ELLE,
    ),
    Kind(
        "garbage-read",
        rule="a read may return only values that some transaction wrote",
        source=_ELLE,
        premise=UNWRITTEN,
    ),
    Kind(
        "duplicate-elements",
        rule="an element that was appended once must not be in the list twice",
        source=_ELLE,
    ),
    Kind(
        "misordered-appends",
        rule="the appends of a transaction must keep their order",
        source=_ELLE,
    ),
    Kind(
        "cyclic-versions",
        rule="the versions of a key must follow each other in one order",
        source=_ELLE,
    ),
    Kind(
        "incompatible-order",
        rule="all readers must see the elements of a list in the same order",
        source=_ELLE,
    ),
    Kind(
        "future-read",
        rule="a transaction must not read a value before it writes that value itself",
        source=_ELLE,
    ),
    Kind(
        "internal",
        rule="the reads of a transaction must agree with its own earlier reads and writes",
        source=_CERONE,
    ),
    Kind(
        "fractured-read",
        rule="all writes of a transaction must become visible together",
        source="Bailis et al. 2014",
    ),
    Kind(
        "observed-transaction-vanishes",
        rule="a transaction that has seen another's writes must keep seeing them",
        source="Bailis et al. 2013",
    ),
    Kind(
        "write-conflict",
        rule="if two transactions write the same key, one must have seen the other",
        source=_CERONE,
    ),
    Kind(
        "thin-air-read",
        rule="a read may return only values that some client wrote",
        source=_ADYA,
        premise=UNWRITTEN,
    ),
    Kind(
        "cyclic-causality",
        rule="an operation must not causally depend on itself, directly or through others",
        source=_BOUAJJANI,
    ),
    Kind(
        "write-causally-overwritten",
        rule="if a write causally precedes a read, the read must not return the value that this "
        "write replaced",
        source=_BOUAJJANI,
    ),
    Kind(
        "write-causally-missed",
        rule="a read that causally follows a write to its key must find a value",
        source=_BOUAJJANI,
    ),
    Kind(
        "causal-violation",
        rule="a transaction that sees an effect must also see its causes",
        source=_CERONE,
    ),
    Kind(
        "prefix-violation",
        rule="every snapshot must be a prefix of one order of all transactions",
        source=_CERONE,
    ),
    Kind(
        "long-fork",
        rule="two readers must not see two writes in opposite orders",
        source="Sovran et al. 2011",
    ),
    Kind(
        "no-atomic-order",
        rule="all writes of a transaction must become visible together, and all transactions must "
        "agree on the order of writes",
        source="Biswas & Enea 2019",
    ),
    Kind(
        "no-causal-order",
        rule="a transaction that sees an effect must also see its causes, and all transactions"
        " must "
        "agree on the order of writes",
        source="Biswas & Enea 2019",
    ),
    Kind(
        "missed-past",
        rule="a transaction that causally follows a write must not read the value that this write "
        "replaced",
        source=_BOUAJJANI,
    ),
    Kind(
        "no-snapshot-order",
        rule="each transaction must read from a snapshot, and if two write the same key, one must "
        "end before the other begins",
        source=_CERONE,
    ),
    Kind(
        "no-serial-order",
        rule="transactions must appear to run one at a time",
        source="Papadimitriou 1979",
    ),
    Kind(
        "monotonic-reads-violation",
        rule="within a session, reads must not go back in time",
        source=_TERRY,
    ),
    Kind(
        "monotonic-writes-violation",
        rule="every reader must see a session's writes in the order in which they were made",
        source=_TERRY,
    ),
    Kind("read-your-writes-violation", rule="a session must see its own writes", source=_TERRY),
    Kind(
        "writes-follow-reads-violation",
        rule="if a session reads a value and then writes, its write must be ordered after the"
        " write "
        "of that value",
        source=_TERRY,
    ),
)

_VARIANTS: Final = {
    "-predicate": "; also, a scan reads the keys that it does not find",
    "-process": "; also, the transactions of each process must keep their order",
    "-realtime": "; also, a transaction must precede those that began after it ended",
}
"""An anomaly of transactions has a variant for each further order, as "G1c" has "G1c-realtime"."""

_VARIED: Final = tuple(
    replace(kind, name=kind.name + suffix, rule=kind.rule + addition, premise="")
    for kind in _TRANSACTIONS
    for suffix, addition in _VARIANTS.items()
)

KINDS: Final = frozendict(
    {kind.name: kind for kind in (*_REPLICATION, *_LIVENESS, *_OBJECTS, *_TRANSACTIONS, *_VARIED)}
)


def kind_named(name: str) -> Kind:
    """Return the kind of this name; one that is not in the table has only its name."""
    return KINDS.get(name) or Kind(name)
