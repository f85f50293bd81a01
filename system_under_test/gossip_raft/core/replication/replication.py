"""Pull and serve log entries, and report log positions to the leader (PROTOCOL D2 to D5)."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from hearsay.base.names import Nanos, NodeId
from hearsay.histories.cluster.trace import UNSTAMPED, PullFailed, SourceChosen
from hearsay.system_under_test.gossip_raft.core.config import Shape
from hearsay.system_under_test.gossip_raft.core.gossip.gossip import Gossip
from hearsay.system_under_test.gossip_raft.core.gossip.rtt import RoundTrips
from hearsay.system_under_test.gossip_raft.core.log.image import MalformedImage
from hearsay.system_under_test.gossip_raft.core.log.log import common_point
from hearsay.system_under_test.gossip_raft.core.messages import (
    GossipRecord,
    Message,
    PulledEntries,
    PullEntries,
    PullMismatch,
    PullSnapshot,
    PullTooOld,
    SnapshotChunk,
    UpdatePosition,
)
from hearsay.system_under_test.gossip_raft.core.replication.snapshot_transfer import (
    SnapshotReceiver,
)
from hearsay.system_under_test.gossip_raft.core.replication.sync_source import (
    Chains,
    choose_within_limits,
)
from hearsay.system_under_test.gossip_raft.core.state import NodeState, Role
from hearsay.system_under_test.gossip_raft.core.types import (
    NEVER,
    Position,
    RequestId,
    Snapshot,
)


class Pull(NamedTuple):
    """A pull under way, which is given up at ``deadline``.

    ``patience`` is the time to wait for an answer before retrying. It is set only if the source is
    known to have new entries, and so should answer immediately; otherwise it is ``None``.
    """

    source: NodeId
    request: RequestId
    asked: Nanos
    deadline: Nanos
    patience: Nanos | None
    due: Nanos
    """The time at which to repeat or give up the pull, unless its answer comes first."""


NOT_DENIED: Final = (Nanos(0), Nanos(0))


class Puller:
    """The follower's end of replication.

    1. There is one pull at a time. If the source is known to be ahead of us, an unanswered pull is
       repeated with exponential backoff. Every pull is given up at its deadline.
    2. Entries are accepted only in answer to the current pull, and only at the end of our log.
    3. Our log is truncated only if the source's last entry has a higher term than ours.
    4. If the source has compacted the entries that we need, we pull its snapshot in chunks. The
       callback ``install`` receives the complete snapshot, and may raise ``MalformedImage``.
    """

    def __init__(
        self, state: NodeState, gossip: Gossip, install: Callable[[Snapshot], None]
    ) -> None:
        self._state = state
        self._gossip = gossip
        self._pull: Pull | None = None
        self._lost: Pull | None = None
        """The last pull that we retried. A late answer to it is still a sample of response time."""
        self._answer_times = RoundTrips()
        self._denied: dict[NodeId, tuple[Nanos, Nanos]] = {}
        self._report = False
        self._report_due = state.now
        self._term = state.term
        self._install = install
        self._transfer = SnapshotReceiver()
        self._limits_chains = state.config.limits_chains
        self._timeout = state.rules.pull_timeout(state.config.request_timeout_ns)
        self._placed: tuple[object, ...] = ()
        """A cache for ``_is_out_of_place``: the last inputs for which it returned false."""
        self._role: Role | None = None
        self._pulls = False
        """A cache of ``_may_pull``, valid as long as our role equals ``self._role``."""
        self.source: NodeId | None = None
        self._recorded_source: NodeId | None = None
        self.wake_at = NEVER

    @property
    def _may_pull(self) -> bool:
        return self._state.rules.may_pull(follows=self._state.role is Role.FOLLOWER)

    # --- requests --------------------------------------------------------------

    def report(self) -> None:
        """Schedule telling our sync source that our log position, or a relayed one, moved."""
        self._report = True

    def request(self) -> None:
        """Send our sync source the pulls and the reports of log positions that are due.

        Call this right before messages are sent, so that the requests carry the latest state.
        """
        state, pull = self._state, self._pull
        if state.role is not self._role:
            self._role, self._pulls = state.role, self._may_pull
            if not self._pulls:
                self.source, self._pull, self.wake_at = None, None, NEVER
                self._transfer.forget()
        if not self._pulls or (
            pull is not None
            and not self._report
            and state.now < self.wake_at
            and self._term == state.term
            and not self._is_due_by_now(pull)
            and not self._overtaken(pull.source)
        ):
            return
        self._request_what_is_due()
        if self._pull is not None:
            self.wake_at = min(self._pull.due, self._report_due)
        else:
            waits = (until for until, _ in self._denied.values() if until > state.now)
            self.wake_at = min(waits, default=NEVER)

    def _request_what_is_due(self) -> None:
        state = self._state
        if self._term != state.term:
            self._term = state.term
            self._denied.clear()  # Whatever was wrong with these sources may be over in a new term.
        if self._pull is not None:
            if state.now >= self._pull.deadline:
                state.outbox.decided.append(
                    PullFailed(UNSTAMPED, self._pull.source, answered=False)
                )
                self._deny(self._pull.source)
            elif self._overtaken(self._pull.source):
                self._pull = None
            elif self._is_due_by_now(self._pull):
                # The source had no entries for us until now, so start timing its answer here.
                deadline = min(self._pull.deadline, state.now + self._timeout)
                patience = self._patience(self._pull.source)
                due = min(deadline, state.now + patience)
                self._pull = self._pull._replace(
                    asked=state.now, deadline=Nanos(deadline), patience=patience, due=Nanos(due)
                )
            elif state.now >= self._pull.due:
                self._lost = self._pull
                self._ask(self._pull.source, self._pull)
        if self._pull is None:
            self._choose_source()
        if self.source is None:
            return
        if self._report or state.now >= self._report_due:
            self._report = False
            # A lost report must not stall the commit point forever (D6).
            self._report_due = Nanos(state.now + state.config.election_timeout_min_ns // 2)
            if self._pull is not None:  # Otherwise the next pull carries our gossip records.
                state.outbox.ask(self.source, UpdatePosition())
        if self._pull is None and not state.disk_is_full:
            self._ask(self.source)

    def _ask(self, source: NodeId, repeated: Pull | None = None) -> None:
        """Send a pull for entries or a snapshot chunk; ``repeated`` is the pull being retried."""
        state, config = self._state, self._state.config
        if source != self._recorded_source:
            self._recorded_source = source
            state.outbox.decided.append(SourceChosen(UNSTAMPED, source))
        wait, patience = config.pull_wait_ns, None
        commit = state.commit_point_at_departure
        body: PullEntries | PullSnapshot = PullEntries(
            state.log.last, commit, config.entries_max, wait
        )
        if repeated is not None and repeated.patience is not None:
            patience = Nanos(2 * repeated.patience)
        elif self._transfer.is_wanted(source) and state.rules.installs_snapshot(
            self._transfer.position, state.committed_known
        ):
            wait = Nanos(0)
            body = self._transfer.next_pull(config.snapshot_chunk_bytes)
        elif self._is_ahead(source):
            wait = Nanos(0)
            patience = self._patience(source)
        request = state.outbox.ask(source, body)
        now = state.now
        deadline = Nanos(now + wait + self._timeout)
        if repeated is not None:
            deadline = repeated.deadline
        due = deadline if patience is None else Nanos(min(deadline, now + patience))
        self._pull = Pull(source, request, now, deadline, patience, due)

    def _is_ahead(self, source: NodeId) -> bool:
        record = self._gossip.records.get(source)
        return record is not None and record.last > self._state.log.last

    def _is_due_by_now(self, pull: Pull) -> bool:
        """Return whether ``pull`` is a long poll whose answer should now be on its way.

        That is so once gossip shows that the source has entries that we lack.
        """
        return (
            pull.patience is None
            and self._is_ahead(pull.source)
            and not self._transfer.is_wanted(pull.source)
        )

    def _patience(self, source: NodeId) -> Nanos:
        config = self._state.config
        return self._state.rules.pull_patience(
            self._answer_times.longest(source),
            least=Nanos(config.heartbeat_interval_ns // 2),
            most=self._timeout,
        )

    # --- answers ---------------------------------------------------------------

    def on_pulled_entries(self, message: Message, pulled: PulledEntries) -> None:
        state = self._state
        if not self._take_answer(message):
            return
        if not state.rules.accepts_pulled_entries(
            state.log.last, pulled.previous, message.term, state.term
        ):
            return
        self._denied.pop(NodeId(message.source), None)
        for entry in state.rules.entries_taken(pulled.entries):
            state.append(entry)
        if pulled.entries:
            self.report()
        # Our log is now a prefix of the source's, so the source's commit point holds for ours.
        state.learn_commit(
            state.rules.commit_from_source(pulled.commit.index, state.log.last.index),
            message.source,
        )

    def on_mismatch(self, message: Message, mismatch: PullMismatch) -> None:
        state = self._state
        if not self._take_answer(message):
            return
        if not state.rules.may_truncate(state.log.last, mismatch.last):
            state.outbox.decided.append(
                PullFailed(UNSTAMPED, NodeId(message.source), answered=True)
            )
            self._deny(NodeId(message.source))  # The source is behind: do not truncate (D2).
            return
        keep = common_point(state.log.runs, mismatch.runs)
        if keep.index < mismatch.base.index and state.rules.installs_snapshot(
            mismatch.base, state.committed_known
        ):
            # The logs diverge at an entry that the source has compacted, so we cannot get its
            # entries from there on.
            self._want(NodeId(message.source), mismatch.base)
        else:
            state.truncate(keep)

    def on_too_old(self, message: Message, too_old: PullTooOld) -> None:
        state = self._state
        source = NodeId(message.source)
        if not self._take_answer(message):
            return
        if state.rules.installs_snapshot(too_old.snapshot, state.committed_known):
            self._want(source, too_old.snapshot)
        else:
            self._deny(source)  # The source has nothing that we lack.

    def on_snapshot_chunk(self, message: Message, chunk: SnapshotChunk) -> None:
        state = self._state
        source = NodeId(message.source)
        is_awaited = self._take_answer(message)
        if not self._may_pull or not (is_awaited or self._transfer.meets(chunk)):
            return
        if not state.rules.installs_snapshot(chunk.position, state.committed_known):
            if is_awaited:  # Otherwise the chunk is just late, and the source is not at fault.
                self._deny(source)
            return
        if not self._transfer.add(chunk):
            self._deny(source)
            return
        self._denied.pop(source, None)
        snapshot = self._transfer.snapshot()
        if snapshot is None:
            return
        self._transfer.forget()
        try:
            self._install(snapshot)
        except MalformedImage:
            self._deny(source)
            return
        self.report()

    def _want(self, source: NodeId, snapshot: Position) -> None:
        state = self._state
        if not state.rules.installs_snapshot(self._transfer.position, state.committed_known):
            self._transfer.forget()  # We already have the entries that the old transfer covers.
        self._transfer.want(source, snapshot)

    def _take_answer(self, message: Message) -> bool:
        """Return whether ``message`` answers the pull under way, and if so end that pull."""
        pull, lost = self._pull, self._lost
        for asked in (pull, lost):
            if (
                asked is not None
                and asked.request == message.request
                and asked.patience is not None
            ):
                took = Nanos(self._state.now - asked.asked)
                self._answer_times.add(asked.source, took)
        if pull is None or not self._may_pull:
            return False
        if pull.request != message.request or pull.source != message.source:
            return False
        self._pull = None
        return True

    # --- source ----------------------------------------------------------------

    def _choose_source(self) -> None:
        """Choose the node to pull from; the leader is preferred if reachable (PROTOCOL D3)."""
        rules, records, last = self._state.rules, self._gossip.records, self._state.log.last
        current, leader = self.source, self._state.leader
        if leader is not None and self._usable(leader):
            if self._limits_chains:
                self.source = self._choose_within_limits(leader)
            else:
                self.source = rules.chooses_sync_source(last, records[leader], (), {}, 1)
        elif self._state.config.shape is Shape.STAR:
            self.source = None
        elif (
            current is None
            or not self._may_chain(current)
            or not rules.keeps_sync_source(last, records[current])
        ):
            others = [node for node in records if node != self._state.id]
            candidates = [records[node] for node in others if self._may_chain(node)]
            self.source = rules.chooses_sync_source(
                last, None, candidates, self._distances(candidates), self._state.config.entries_max
            )
        if self.source != current:
            self.report()

    def _choose_within_limits(self, leader: NodeId) -> NodeId:
        state, gossip = self._state, self._gossip
        config, own = state.config, state.id
        sources = {
            peer: gossip.records[peer].source
            for peer in state.peers
            if peer in gossip.records and not gossip.is_unreachable(peer)
        }
        chains = Chains(
            rules=state.rules,
            members=tuple(sorted({*state.peers, own})),
            sources={**sources, leader: None, own: self.source},
            leader=leader,
            children_max=config.children_max,
            depth_max=config.depth_max,
        )
        usable = [gossip.records[peer] for peer in state.peers if self._usable(peer)]
        return choose_within_limits(chains, own, state.log.last, usable, self._distances(usable))

    def _distances(self, of: Iterable[GossipRecord]) -> dict[NodeId, Nanos]:
        """Return the round-trip times to the nodes in ``of``, as far as measured."""
        measured = ((r.node, self._gossip.round_trips.typical(r.node)) for r in of)
        return {node: took for node, took in measured if took is not None}

    def _may_chain(self, peer: NodeId) -> bool:
        return self._usable(peer) and self._state.rules.may_pull_from(
            pulls_from_us=self._gossip.pulls_from_us(peer)
        )

    def _usable(self, peer: NodeId) -> bool:
        until, _ = self._denied.get(peer, NOT_DENIED)
        gossip = self._gossip
        is_there = gossip.in_touch(peer) and not gossip.is_unreachable(peer)
        return is_there and self._state.now >= until

    def _overtaken(self, source: NodeId) -> bool:
        """Return whether to switch from ``source`` to a better one, usually the leader."""
        leader, limits_chains = self._state.leader, self._limits_chains
        if leader is None or (leader == source and not limits_chains):
            return False
        if not self._usable(leader):
            return False
        return not limits_chains or self._is_out_of_place(leader, source)

    def _is_out_of_place(self, leader: NodeId, source: NodeId) -> bool:
        state = self._state
        # ``ticked`` is in this cache key because ``news`` does not change when a node falls silent.
        known = (self._gossip.news, state.ticked, state.log.last, leader, source)
        if known == self._placed:
            return False
        self._placed = () if (is_out := self._choose_within_limits(leader) != source) else known
        return is_out

    def _deny(self, source: NodeId) -> None:
        """Stop pulling from ``source`` for a while, with exponential backoff."""
        config = self._state.config
        _, wait = self._denied.get(source, NOT_DENIED)
        wait = Nanos(
            min(max(2 * wait, config.heartbeat_interval_ns), config.election_timeout_max_ns)
        )
        self._denied[source] = (Nanos(self._state.now + wait), wait)
        self.source, self._pull = None, None
