"""Run the real code of one node for a single step of the exhaustive search."""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from hearsay.base.units import MS, Nanos
from hearsay.checker.raft.violations import Invariant
from hearsay.histories.cluster import trace
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.messages import (
    Body,
    Consistency,
    Digest,
    GossipRecord,
    Message,
    PutEntries,
    ReadKeys,
    UpdatePosition,
    Vote,
)
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.ready import Persist, StageSnapshot
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state import Role
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    DurableState,
    Incarnation,
    InvariantViolation,
    RequestId,
    Term,
)
from hearsay.system_under_test.gossip_raft.host import Host
from hearsay.system_under_test.gossip_raft.ports import Storage
from tests.directed.checking import ASSERTION
from tests.directed.disk import storage_on
from tests.explore.rest import (
    Number,
    Report,
    Rest,
    disk_of,
    log_of,
    name_of,
    number_of,
    request_for,
)
from tests.zoo.mutant import Mutant

MOMENT: Final = Nanos(MS)
"""The time by which a node's clock advances per event.

It is long enough for pending requests to time out, but far too short to start an election.
"""
SILENCE: Final = Nanos(10_000_000 * MS)
"""A clock advance that makes a node forget whom it heard recently, and ends its lease promises."""
TIMEOUT: Final = Nanos(SILENCE * SILENCE)
"""A clock advance that exceeds every possible election timeout."""

OPTIONS: Final = NodeConfig(
    id=name_of(0),
    members=(name_of(0),),
    heartbeat_interval_ns=Nanos(1),
    request_timeout_ns=Nanos(1),
    pull_wait_ns=Nanos(0),
    commit_notice_delay_ns=Nanos(0),
    election_timeout_min_ns=Nanos(SILENCE // 2),
    election_timeout_max_ns=Nanos(TIMEOUT // 2),
    entries_max=1,
    fanout=10,
    suspicion_intervals=2 * TIMEOUT,
)
_RNG: Final = random.Random(0)
"""The random generator from which nodes draw their election timeouts.

The values drawn do not matter: the search decides when a node times out, by advancing its clock
past the longest possible timeout. All other advances are tiny by comparison.
"""


@dataclass(frozen=True, slots=True)
class NodeTemplate:
    """The parts from which a cluster's nodes are built: configurations, rules and storage."""

    configs: tuple[NodeConfig, ...]
    rules: Rules
    storage: Callable[[Storage], Storage]

    @classmethod
    def of(cls, nodes: int, mutant: Mutant | None) -> NodeTemplate:
        members = tuple(map(name_of, range(nodes)))
        all_options = tuple(replace(OPTIONS, id=member, members=members) for member in members)
        if mutant is None:
            return cls(all_options, Rules(), lambda storage: storage)
        return cls(all_options, mutant.rules(), partial(storage_on, mutant.storage))


class Participant:
    """A real node, rebuilt from its saved state (a ``Rest``) for one step of the search.

    This object also acts as the node's clock, network, storage and trace recorder.

    Attributes:
        sent: The messages that it sent while handling the latest event.
        commit: Its commit index.
    """

    def __init__(self, kind: NodeTemplate, node: Number, rest: Rest) -> None:
        self.node = node
        self.sent: list[Message] = []
        self.commit = 0
        self._kind = kind
        self._role = Role.FOLLOWER.value
        self._broken = ""
        self._rest: Rest | None = None
        self._now = Nanos(0)
        self._wake: Callable[[], None] = lambda: None
        self._log = rest.log
        if rest.leads or rest.stands:  # Start from the state before its election.
            self._log = tuple([slot for slot in rest.log if slot.term < rest.term])
            self._disk = disk_of(node, rest.term - 1, self._log, voted=False)
        else:
            self._disk = disk_of(node, rest.term, rest.log, voted=rest.voted)
        disk = _Disk(self._disk)
        storage = kind.storage(disk)
        self._storage = None if storage is disk else storage
        self._host = Host(
            self._make_node,
            clock=self,
            network=self,
            storage=self,
            recorder=self,
            on_stopped=self._on_stopped,
        )
        self._host.start()
        self.be_silent()
        if rest.leads or rest.stands:
            self._rise_again(rest)

    def _make_node(self, durable: DurableState, now: Nanos) -> Node:
        return Node(self._kind.configs[self.node], durable, _RNG, now, self._kind.rules)

    # --- what happens to it ----------------------------------------------------

    def time_out(self) -> None:
        """Let the node time out: a leader then checks its quorum, and any other node campaigns."""
        if self._role == Role.LEADER.value:
            self.tick()  # A leader begins to watch its majority with its first tick.
        self._pass(TIMEOUT)

    def tick(self) -> None:
        """Advance the node's clock just enough for it to send heartbeats."""
        self._pass(MOMENT)

    def _pass(self, time: Nanos) -> None:
        self.sent, self._rest = [], None
        self._now = Nanos(self._now + time)
        self._wake()

    def be_silent(self) -> None:
        """Advance the clock so far that no peer counts as recently heard, and no lease holds."""
        self._now, self._rest = Nanos(self._now + SILENCE), None

    def write(self) -> None:
        self._request(PutEntries(*request_for(self._disk.hard.term, len(self._log) + 1)))

    def read(self) -> None:
        self._request(ReadKeys(("x",), Consistency.LINEARIZABLE))

    def _request(self, body: PutEntries | ReadKeys) -> None:
        self.receive(Message("client", name_of(self.node), RequestId(1), Term(0), (), body))

    def receive(self, message: Message) -> None:
        self.sent, self._rest = [], None
        self._now = Nanos(self._now + MOMENT)
        self._host.receive(message)

    # --- what remains of it ----------------------------------------------------

    def rest(self) -> Rest:
        """Return the part of the node's state that is saved for the next step of the search."""
        if self._rest is None:
            self._rest = self._at_rest()
        return self._rest

    def _at_rest(self) -> Rest:
        hard, role = self._disk.hard, self._role
        leads = role == Role.LEADER.value
        return Rest(
            term=hard.term,
            voted=hard.vote is not None,
            leads=leads,
            stands=role == Role.CANDIDATE.value,
            log=self._log,
            reports=self._reports() if leads else (),
        )

    def _reports(self) -> tuple[Report | None, ...]:
        status, rules = self._host.node.status, self._kind.rules
        reports: list[Report | None] = [None] * len(self._kind.configs)
        for peer in status.reachable:
            reports[number_of(peer)] = Report(status.term, ORIGIN)
        for record in status.records:
            if rules.counts_toward_commit(record, status.term):
                reports[number_of(record.node)] = Report(record.term, record.last)
        reports[self.node] = None
        return tuple(reports)

    def broken_rule(self, *, crashes: bool) -> str:
        """Return the first rule that this node broke, such as "one vote a term"; "" if none.

        If ``crashes`` is set, also check that a restart would read back what the node has written.
        """
        if crashes and self._storage is not None:
            held = self._storage.load()
            if (held.hard, held.log) != (self._disk.hard, self._disk.log):
                return self._broken or Invariant.RECOVERY.kind
        return self._broken

    def _rise_again(self, rest: Rest) -> None:
        """Restore the node's role as candidate or leader from the saved state ``rest``.

        A node always starts as a follower. So feed it made-up messages that repeat its election,
        the writes of its term, and the log positions that its peers had reported.
        """
        nodes = len(self._kind.configs)
        voters = [peer for peer in range(nodes) if peer != self.node][: nodes // 2]
        self.time_out()
        for counter, pre_vote in enumerate((True, False) if rest.leads else (True,), 1):
            vote = Vote(term=Term(rest.term), granted=True, pre_vote=pre_vote)
            for peer in voters:
                self._hear(peer, Report(rest.term - pre_vote, ORIGIN), vote, counter)
        requested = self.sent
        while len(self._log) < len(rest.log):
            self.write()
        self.be_silent()  # Let time pass, so that its voters no longer count as recently heard.
        for peer, report in enumerate(rest.reports):
            if report is not None:
                self._hear(peer, report, UpdatePosition(), 3)
        self.sent = requested

    def _hear(self, peer: Number, report: Report, body: Body, counter: int) -> None:
        name, incarnation, term = name_of(peer), Incarnation(1), Term(report.term)
        record = GossipRecord(name, incarnation, counter, term, None, report.last, ORIGIN, None, ())
        digest = Digest(name, incarnation, counter, counter)
        request = RequestId(2**62)  # Higher than any real ID, so it answers any request.
        target = name_of(self.node)
        self.receive(Message(name, target, request, term, (record,), body, (digest,), hears=True))

    # --- ports -----------------------------------------------------------------

    def now(self) -> Nanos:
        return self._now

    def wake_at(self, time: Nanos, wake: Callable[[], None]) -> None:
        del time
        self._wake = wake

    def send(self, message: Message) -> None:
        self.sent.append(message)

    def load(self) -> DurableState:
        return self._disk

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        before, after = self._disk.hard, persist.hard
        if after.term < before.term:
            self._broken = self._broken or Invariant.TERMS.kind
        elif after.term == before.term and before.vote not in {None, after.vote}:
            self._broken = self._broken or Invariant.ONE_VOTE.kind
        self._disk = persist.applied_to(self._disk)
        if persist.entries or persist.truncate_from is not None:
            self._log = log_of(self._disk.log)
        if self._storage is None:
            on_durable()
        else:
            self._storage.persist(persist, on_durable)

    def stage(self, stage: StageSnapshot, on_staged: Callable[[], None]) -> None:
        del stage
        on_staged()

    def record(self, events: tuple[trace.NodeEvent, ...]) -> None:
        for event in events:
            if type(event) is trace.RoleChanged:
                self._role = event.role
            elif type(event) is trace.Committed:
                self.commit = event.index

    def _on_stopped(self, violation: InvariantViolation) -> None:
        del violation
        self._broken = self._broken or ASSERTION


class _Disk:
    """A disk whose writes complete immediately."""

    def __init__(self, state: DurableState) -> None:
        self._state = state

    def load(self) -> DurableState:
        return self._state

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        self._state = persist.applied_to(self._state)
        on_durable()

    def stage(self, stage: StageSnapshot, on_staged: Callable[[], None]) -> None:
        del stage
        on_staged()
