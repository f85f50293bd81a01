"""Build a node's trace from its actions, so that a test contains only what matters."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from hearsay.checker.interface.base import Budget
from hearsay.checker.raft.complete_traces.monitor import RaftMonitor
from hearsay.checker.raft.invariants import check_traces
from hearsay.checker.raft.log_digest import EMPTY_DIGEST, chain_digest
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Verdict
from hearsay.histories.cluster.trace import (
    Answered,
    Appended,
    Applied,
    Booted,
    Committed,
    MembershipChanged,
    NodeEvent,
    Persisted,
    PositionSent,
    ReadServed,
    RoleChanged,
    SnapshotInstalled,
    SnapshotTaken,
    Stopped,
    TermAdopted,
    Truncated,
    Voted,
    VoteSent,
)

Log = tuple[tuple[int, int], ...]
"""A (term, digest) for each entry, from index 1 on."""

THREE = ("n0", "n1", "n2")


def chain(entries: Iterable[tuple[int, int]]) -> int:
    """Return the digest of a log, given as (term, entry digest) from index 1 on."""
    head = EMPTY_DIGEST
    for term, digest in entries:
        head = chain_digest(head, term, digest)
    return head


def digest_of(index: int, term: int) -> int:
    """Return the digest that an entry has unless the test gives another."""
    return 1_000 * index + term


class Script:
    """The trace of one node. Each method appends an event and updates the node's state."""

    def __init__(self, name: str, members: tuple[str, ...] = THREE, at: int = 0) -> None:
        self.name = name
        self.members = members
        self.at = at
        self.events: list[NodeEvent] = []
        self.incarnation = 0
        self.term = 0
        self.vote: str | None = None
        self.log: Log = ()
        self.commit = 0
        self.applied = 0
        self.durable: tuple[int, str | None, Log] = (0, None, ())
        self.snapshot: tuple[int, int] = (0, 0)  # index, image
        self.known: dict[int, Log] = {}
        """Maps the log digest of each installed snapshot to the log that the snapshot replaces."""

    def now(self) -> int:
        self.at += 10
        return self.at

    def boot(self, commit: int = 0) -> None:
        """Start the node with its synced term, vote and log, and the commit index ``commit``."""
        self.boot_with(*self.durable, commit=commit)

    def boot_with(self, term: int, vote: str | None, log: Log, commit: int = 0) -> None:
        self.incarnation += 1
        if self.snapshot[0] > len(log):
            self.snapshot = (0, 0)
        index, image = self.snapshot
        commit = max(commit, index)
        self.term, self.vote, self.log, self.commit, self.applied = term, vote, log, commit, index
        self.durable = (term, vote, log)
        self.events.append(
            Booted(
                at=self.now(),
                incarnation=self.incarnation,
                term=term,
                vote=vote,
                last_term=self.last_term,
                last_index=len(log),
                commit_index=commit,
                log_digest=chain(log),
                members=self.members,
                snapshot_index=index,
                image_digest=image,
            )
        )

    def wiped(self) -> None:
        """Start on an empty disk, as a node that knows that its data are lost."""
        self.incarnation += 1
        self.term, self.vote, self.log, self.commit, self.applied = 0, None, (), 0, 0
        self.durable, self.snapshot = (0, None, ()), (0, 0)
        self.events.append(
            Booted(
                at=self.now(),
                incarnation=self.incarnation,
                term=0,
                vote=None,
                last_term=0,
                last_index=0,
                commit_index=0,
                log_digest=0,
                members=self.members,
                recovering=True,
            )
        )

    def take_snapshot(self, index: int | None = None, image: int | None = None) -> None:
        """Take a snapshot up to ``index``, by default the last applied entry.

        ``image`` is the digest of the snapshot's state; by default it is derived from the log.
        """
        index = self.applied if index is None else index
        part = self.log[:index]
        image = chain(part) + 1 if image is None else image
        self.snapshot = (index, image)
        self.events.append(
            SnapshotTaken(
                at=self.now(),
                index=index,
                term=part[-1][0],
                log_digest=chain(part),
                image_digest=image,
            )
        )

    def install(self, log: Log, image: int | None = None) -> None:
        """Install a snapshot of all of ``log``."""
        index, image = len(log), chain(log) + 1 if image is None else image
        if self.log[:index] != log:
            self.log = log
        self.known[chain(log)] = log
        self.snapshot = (index, image)
        self.commit = self.applied = index
        self.events.append(
            SnapshotInstalled(
                at=self.now(),
                index=index,
                term=log[-1][0],
                log_digest=chain(log),
                image_digest=image,
            )
        )

    @property
    def last_term(self) -> int:
        return self.log[-1][0] if self.log else 0

    def adopt(self, term: int) -> None:
        self.term, self.vote = term, None
        self.events.append(TermAdopted(at=self.now(), term=term))

    def become(self, role: str) -> None:
        self.events.append(RoleChanged(at=self.now(), role=role, term=self.term))

    def vote_for(self, candidate: str) -> None:
        self.vote = candidate
        self.events.append(Voted(at=self.now(), term=self.term, candidate=candidate))

    def send_vote(self) -> None:
        assert self.vote is not None
        self.events.append(VoteSent(at=self.now(), term=self.term, candidate=self.vote))

    def grant(self, term: int, candidate: str) -> None:
        """Adopt ``term``, vote for ``candidate``, persist that, and send the vote."""
        self.adopt(term)
        self.vote_for(candidate)
        self.persist()
        self.send_vote()

    def lead(self, term: int, *voters: Script) -> None:
        """Elect this node in ``term``, correctly, by its own vote and those of ``voters``."""
        for voter in voters:
            voter.grant(term, self.name)
        self.adopt(term)
        self.become("candidate")
        self.vote_for(self.name)
        self.persist()
        self.become("leader")

    def append(self, term: int, digest: int | None = None, **contents: str) -> None:
        index = len(self.log) + 1
        digest = digest_of(index, term) if digest is None else digest
        self.log = (*self.log, (term, digest))
        self.events.append(Appended(self.now(), index, term, digest, **contents))

    def copy(self, other: Script) -> None:
        """Append the entries that ``other`` has beyond this node's log."""
        for term, digest in other.log[len(self.log) :]:
            self.append(term, digest)

    def truncate(self, from_index: int) -> None:
        self.log = self.log[: from_index - 1]
        self.events.append(Truncated(at=self.now(), from_index=from_index))

    def persist(self) -> None:
        self.durable = (self.term, self.vote, self.log)
        self.events.append(
            Persisted(
                at=self.now(),
                term=self.term,
                vote=self.vote,
                last_term=self.last_term,
                last_index=len(self.log),
            )
        )

    def report_position(self) -> None:
        self.report_position_of(self.term, self.last_term, len(self.log))

    def report_position_of(self, term: int, last_term: int, last_index: int) -> None:
        self.events.append(
            PositionSent(at=self.now(), term=term, last_term=last_term, last_index=last_index)
        )

    def commit_to(self, index: int, *, leads: bool = False) -> None:
        self.commit = index
        term = self.log[index - 1][0] if 0 < index <= len(self.log) else 0
        self.events.append(
            Committed(
                at=self.now(), index=index, term=term, leader_term=self.term if leads else None
            )
        )

    def apply(self, index: int | None = None, *, result: int | None = None, text: str = "") -> None:
        index = self.applied + 1 if index is None else index
        self.applied = index
        term, digest = self.log[index - 1]
        self.events.append(
            Applied(
                at=self.now(),
                index=index,
                term=term,
                digest=digest,
                result_digest=digest + 7 if result is None else result,
                results=text,
            )
        )

    def answer(self, index: int, client: str = "c1", sequence: int | None = None) -> None:
        term = self.log[index - 1][0]
        sequence = index if sequence is None else sequence
        self.events.append(
            Answered(at=self.now(), index=index, term=term, client=client, sequence=sequence)
        )

    def read(self, applied: int) -> None:
        self.events.append(ReadServed(at=self.now(), index=applied, leader_term=self.term))

    def change(self, *voters: str, digest: int | None = None) -> None:
        """Append an entry that makes ``voters`` the voting members."""
        self.append(self.term, digest)
        self.take_voters(len(self.log), *voters)

    def take_voters(self, index: int, *voters: str) -> None:
        self.members = voters
        self.events.append(MembershipChanged(at=self.now(), index=index, voters=voters))

    def stop(self) -> None:
        self.events.append(Stopped(at=self.now(), reason="told to"))

    def alter(self, **fields: object) -> None:
        """Change some fields of the last event."""
        self.events[-1] = msgspec.structs.replace(self.events[-1], **fields)


def cluster(size: int = 3) -> tuple[Script, ...]:
    """Return nodes n0, n1, ... that have booted for the first time."""
    members = tuple(f"n{number}" for number in range(size))
    nodes = tuple(Script(name, members) for name in members)
    for node in nodes:
        node.boot()
    return nodes


def new_leader(leader: Script, voter: Script, term: int) -> None:
    voter.grant(term, leader.name)
    leader.lead(term)
    leader.append(term)


def replicate(leader: Script, *followers: Script) -> None:
    """Persist the leader's log on it and on the followers, which tell it their new positions."""
    leader.persist()
    for follower in followers:
        if follower.term < leader.term:
            follower.adopt(leader.term)
        follower.copy(leader)
        follower.persist()
        follower.report_position()


def settle(leader: Script, *followers: Script) -> None:
    """Replicate, commit and apply all entries of the leader."""
    replicate(leader, *followers)
    leader.commit_to(len(leader.log), leads=True)
    for node in (leader, *followers):
        if node is not leader:
            node.commit_to(len(leader.log))
        while node.applied < node.commit:
            node.apply()


def healthy() -> tuple[Script, Script, Script]:
    """Return the scripts of three nodes: n0 leads term 1, and all have applied three entries."""
    n0, n1, n2 = cluster(3)
    n0.lead(1)
    n1.grant(1, "n0")
    for _ in range(3):
        n0.append(1)
    settle(n0, n1, n2)
    return n0, n1, n2


def run_check(*nodes: Script) -> Verdict:
    """Return the verdict, and assert that the order between the nodes does not change it."""
    verdict = check_traces({node.name: node.events for node in nodes}, budget=Budget())
    if not isinstance(verdict, Inconclusive):
        for order in (nodes, nodes[::-1]):
            monitor = RaftMonitor()
            for node in order:
                for event in node.events:
                    monitor.feed(node.name, event)
            assert kinds(monitor.finish()) == kinds(verdict)
    return verdict


def explanations(*nodes: Script) -> list[str]:
    """Return the explanation of each anomaly; the verdict must not be inconclusive."""
    verdict = run_check(*nodes)
    assert not isinstance(verdict, Inconclusive), verdict
    return (
        [anomaly.explanation for anomaly in verdict.anomalies]
        if isinstance(verdict, Invalid)
        else []
    )


def kinds(verdict: Verdict) -> set[str]:
    return (
        {anomaly.kind for anomaly in verdict.anomalies} if isinstance(verdict, Invalid) else set()
    )


def found(verdict: Verdict, kind: str) -> Anomaly:
    """Return the anomaly of that kind, which must be there."""
    assert isinstance(verdict, Invalid), verdict
    (anomaly,) = [anomaly for anomaly in verdict.anomalies if anomaly.kind == kind]
    return anomaly


def booted(at: int = 0, term: int = 0, index: int = 0, last_term: int = 0) -> Booted:
    return Booted(
        at=at,
        incarnation=1,
        term=term,
        vote=None,
        last_term=last_term,
        last_index=index,
        commit_index=0,
        log_digest=0,
        members=("n0", "n1", "n2"),
    )
