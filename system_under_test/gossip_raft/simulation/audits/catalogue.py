"""The audits by name, each with the rule that it checks."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from hearsay.histories.cluster.trace import NodeEvent


class Audit(Enum):
    """A rule that every single step of a simulated cluster must obey.

    The value is (name, the parts of 'hearsay docs protocol' that it follows from, the rule, the
    harm that it prevents). A wrong step seldom hurts a client, so these are the rules that the
    proof of safety relies on, and not only those that it concludes (Ongaro 2014, appendix B).
    """

    DURABLE_BEFORE_SENT = (
        "durable before sent",
        "rule 1, D1",
        "a node may only send a message once its term, vote, log and snapshot are written",
        "a crash can undo a vote or an acknowledgement, and lose writes",
    )
    FILES_HOLD_WRITES = (
        "the files hold what was written",
        "rule 1, rule 14",
        "once a write has ended, a restart after any power loss must find exactly what was written",
        "a power loss can undo a vote or lose acknowledged writes",
    )
    RESTART_IS_EQUAL = (
        "a restart gives the same node",
        "rule 11, rule 14",
        "a node that starts from what was written must equal the running one, in all that it"
        " derives from that",
        "a restart can lose writes, apply them twice, or miscount majorities",
    )
    RESTART_SUCCEEDS = (
        "a restart succeeds at any moment",
        "rule 11, rule 12",
        "after every rename or removal, a restart must find the state before or after the write",
        "a crash can lose writes, or keep the node from ever starting again",
    )
    DISK_ERRORS = (
        "disk errors are heeded",
        "rule 12",
        "a node must stop after a failed sync, and must notice when a full disk has room again",
        "acknowledged writes can be lost, or the node never writes again",
    )
    TERMS = (
        "higher terms win",
        "rule 3, D12",
        "a node must adopt the highest term that a member shows it, as a follower, and no other"
        " term",
        "a deposed leader can serve stale reads, and acknowledge writes that are then lost",
    )
    VOTES = (
        "a vote is deserved",
        "rule 2, D6, D8",
        "a voter may only vote for a candidate whose log is as up to date as its own, once a term,"
        " and not after it has lost its disk",
        "a node that lacks acknowledged writes can become leader, and erase them",
    )
    CAMPAIGNS = (
        "a campaign is justified",
        "D6, D9, D13, D14",
        "only a voter that has not heard from a leader may campaign, after a pre-vote or at the"
        " leader's request, and not with a full disk",
        "needless elections depose a healthy leader, and clients must wait",
    )
    ELECTED = (
        "a leader has counted a majority",
        "rule 2, rule 7, D6",
        "a node may only lead with the durable votes of a majority, and must then append an entry",
        "two leaders can be elected in one term, and overwrite each other's writes",
    )
    PROMISES = (
        "promises to the leader are kept",
        "D7",
        "a node must neither vote nor campaign for an election time-out after a leader's"
        " heartbeat or a restart",
        "a new leader can take writes while the old one still serves stale reads under its lease",
    )
    ELECTION_TIMER = (
        "a silent leader is replaced",
        "D6",
        "a voter that can lead must campaign when it has not heard from a leader for the longest"
        " election time-out",
        "the cluster can stay without a leader, and serve nobody",
    )
    CHECK_QUORUM = (
        "a leader needs contact with a majority",
        "D6, D14",
        "a leader must step down if it has lost contact with a majority, and else only to resign",
        "clients can wait in vain at a leader that commits nothing, or lose a healthy one",
    )
    PULLS = (
        "entries extend a matching log",
        "rule 4, D2",
        "a node may only send and append entries that follow the puller's last entry in a"
        " leader's log",
        "the logs can diverge, so that nodes apply different writes and lose acknowledged ones",
    )
    PULLING = (
        "a follower keeps pulling",
        "D2, D3",
        "a follower must keep pulling while it is in contact with its leader, or with a node that"
        " is ahead and pulls from the leader",
        "followers fall behind, until no write can be committed",
    )
    TRUNCATION = (
        "only a diverged tail is dropped",
        "rule 5, D2",
        "a node may only drop entries that a source with a newer last term does not have",
        "acknowledged writes can be lost",
    )
    COMMIT = (
        "a commit rests on reported positions",
        "rule 6, rule 7, D4",
        "a leader may only commit an entry of its term that a majority has reported as durable"
        " in that term",
        "a later leader can overwrite acknowledged writes",
    )
    COMMIT_POINT = (
        "a commit point is learned on its own branch",
        "rule 8, D5",
        "a follower may only commit what a leader has committed, and only if it knows that its"
        " log leads there",
        "a node can apply writes that were never committed, and clients can read them",
    )
    SNAPSHOTS = (
        "a snapshot is the state at its position",
        "rule 11, D11",
        "a snapshot must hold the state and membership at a committed position, and sending"
        " and installing it must lose nothing",
        "a node that starts from it can lose writes, apply them twice, or miscount majorities",
    )
    COMPACTION = (
        "a snapshot shortens the log",
        "D11",
        "only a limited number and size of the entries that a snapshot covers may stay in the log",
        "the node fills its memory, and falls silent whenever it rewrites its log",
    )
    SAME_STATE = (
        "same index, same state",
        "rule 10, rule 11",
        "nodes that have applied the same index must have the same values, sessions and raw"
        " entries",
        "a client's answer depends on which node gives it",
    )
    SESSIONS_ARE_KEPT = (
        "no session is forgotten",
        "rule 10, D11",
        "the state must have the newest write of every client that has ever written",
        "a write that a client sends again can take effect twice",
    )
    MEMBERSHIP = (
        "the log defines the membership",
        "rule 13, D12",
        "a node must use the latest membership in its log, and a leader may only make one safe"
        " change at a time",
        "two majorities need not overlap, so that acknowledged writes can be lost",
    )
    TRANSFER = (
        "a transfer hands over a whole log",
        "D13",
        "a leader may only hand over to a voter that has its whole log, and must append nothing"
        " meanwhile",
        "the transfer can fail, and leave clients without a leader",
    )
    GOSSIP_IS_TRUE = (
        "a gossip record is true",
        "D8, D9",
        "a node's record and envelope must state its real state, and a changed record must have"
        " a higher version",
        "a leader can count copies that do not exist, and lose acknowledged writes",
    )
    GOSSIP_MERGE = (
        "the newer record wins",
        "D8",
        "a node must hold the newest whole record that it has received of each member",
        "nodes act on outdated records, which can stall commits or lose acknowledged writes",
    )
    RECOVERY = (
        "a lost disk is recovered before it counts",
        "rule 12, D8",
        "a node that lost its disk may only count again once all know of that, and it has"
        " caught up",
        "a majority can lack acknowledged writes, which are then lost",
    )
    FRESH_READS = (
        "a strong read is fresh",
        "rule 9",
        "a strong read must reflect everything that any node had applied when it arrived",
        "clients read stale values",
    )
    CONFIRMED_READS = (
        "a strong read is confirmed",
        "rule 9, D7",
        "only a leader may answer a strong read, once it has applied an entry of its own term and"
        " is sure, by a majority's answers or by a lease, that it still leads",
        "clients can read stale values",
    )
    LEASE = (
        "a lease rests on promises",
        "D7",
        "a leader may only rely on a lease while the promises of a majority certainly last",
        "a deposed leader can serve stale reads",
    )
    ANSWERS = (
        "an answer tells the truth",
        "rule 10, Flow control",
        "a node may only acknowledge a write that is committed, refuse one that it has not"
        " appended, and answer a read with the values that it holds at that moment",
        "an acknowledged write can be lost, a refused one take effect, or a read be stale",
    )
    REFUSALS = (
        "a refusal has a reason",
        "Flow control",
        "a request may only be refused if a limit is really reached, and limits must hold",
        "clients are turned away for nothing, or the node runs out of memory",
    )
    NO_REQUEST_WAITS = (
        "every request is answered",
        "Flow control, D13",
        "a node must answer each request by its deadline, or when it stops leading",
        "clients wait until they time out, and never learn the outcome",
    )
    SESSIONS = (
        "a session names one write",
        "rule 10",
        "all attempts at a write must have one session and sequence number, which no other"
        " write has",
        "a write can take effect twice, or be dropped as a copy of another",
    )
    OUTCOMES = (
        "a client reports what it knows",
        "RPCs",
        "a client may only report a write as done if it is committed, and as refused if no"
        " attempt is in doubt",
        "a write that was reported as done can be lost, and one reported as failed take effect",
    )
    CODEC = (
        "a message arrives as it was sent",
        "RPCs",
        "a message must be decoded as it was before it was encoded",
        "nodes act on what nobody sent, which can lose writes or stall the cluster",
    )
    CALLS = (
        "a message is passed on",
        "RPCs, D2",
        "each message of a node, and no other, must be sent in order, to its target's present"
        " address, with a fresh ID and enough time, unless too many are under way",
        "answers can go missing or be mixed up, which can stall the cluster or lose writes",
    )
    TIMERS = (
        "timers follow the clock",
        "rule 14",
        "a node must act on the time of its monotonic clock, and be woken when it asked to be",
        "elections come too late, or a lease outlasts its promises and reads are stale",
    )

    @property
    def title(self) -> str:
        return self.value[0]

    @property
    def source(self) -> str:
        return self.value[1]

    @property
    def rule(self) -> str:
        """Return the rule, and the harm that it prevents."""
        return f"{self.value[2]}; otherwise {self.value[3]}"


class Broken(Exception):
    """An audit has failed; ``problem`` is the rest of a sentence that begins with the culprit."""

    def __init__(self, audit: Audit, problem: str) -> None:
        super().__init__(problem)
        self.audit = audit
        self.problem = problem


@dataclass(frozen=True, slots=True, kw_only=True)
class Violation:
    """The first step of a run that broke a rule.

    ``audit``, ``source`` and ``rule`` are the texts of an ``Audit``. ``culprit`` is a node or a
    client, and ``at_ns`` the true virtual time. ``location`` is the file and line of the audit.
    ``message`` describes the message of the step, if any, and ``events`` are those that the step
    has added to the node's trace.
    """

    audit: str
    source: str
    rule: str
    culprit: str
    at_ns: int
    explanation: str
    location: str = ""
    message: str = ""
    events: tuple[NodeEvent, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditReport:
    """What the audits of a run have found in ``steps`` steps; ``crash`` is a bug of their own."""

    steps: int
    violation: Violation | None = None
    crash: str = ""
