"""Audit how a node answers the requests of clients and administrators."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from hearsay.histories.cluster.trace import describe_caller
from hearsay.system_under_test.gossip_raft.core.log.log import bytes_of_commands, count_operations
from hearsay.system_under_test.gossip_raft.core.messages import (
    AckEntries,
    AddServer,
    Body,
    Consistency,
    Forwarded,
    Lost,
    Message,
    NotLeader,
    PutEntries,
    ReadKeys,
    RemoveServer,
    Results,
    TransferLeadership,
    Unavailable,
    Values,
)
from hearsay.system_under_test.gossip_raft.core.state import Role
from hearsay.system_under_test.gossip_raft.core.types import NEVER, RequestId, Session
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import Audit, Broken
from hearsay.system_under_test.gossip_raft.simulation.audits.differences import difference
from hearsay.system_under_test.gossip_raft.simulation.audits.leadership import LeadershipAudit
from hearsay.system_under_test.gossip_raft.simulation.audits.node_audit import (
    NodeAudit,
    NodeView,
    Summary,
    describe_minority,
    entry_at,
    is_majority,
)

_AUDITED = frozenset({PutEntries, ReadKeys, AddServer, RemoveServer, TransferLeadership})
_ANSWERS = frozenset({Results, Values, NotLeader, Unavailable, Lost})


@dataclass(frozen=True, slots=True, kw_only=True)
class _Request:
    """A request that the node has not yet answered, and the state of affairs when it arrived.

    Attributes:
        deadline_ns: The time, on the node's clock, from which it must be given up.
        applied_index: The highest index that any node had applied.
        last_heartbeat: The ID of the node's newest heartbeat.
    """

    message: Message
    term: int
    arrived_ns: int
    deadline_ns: int
    applied_index: int
    last_heartbeat: int


class RequestAudit(NodeAudit):
    """The audits of answers. ``lacks_space`` returns whether the disk may seem full to the node."""

    def __init__(
        self, view: NodeView, leadership: LeadershipAudit, lacks_space: Callable[[], bool]
    ) -> None:
        super().__init__(view)
        self._leadership = leadership
        self._lacks_space = lacks_space
        self._waiting: dict[tuple[str, int], _Request] = {}

    def on_message(self, message: Message) -> None:
        body, state = message.body, self.state
        if type(body) not in _AUDITED:
            return
        # Changes of the membership have no time limit, and so lack this field.
        limit_ns = getattr(body, "expires_in", None)
        if type(body) is TransferLeadership:
            limit_ns = self.config.election_timeout_min_ns
        self._waiting[message.source, message.request] = _Request(
            message=message,
            term=state.term,
            arrived_ns=state.now,
            deadline_ns=NEVER if limit_ns is None else state.now + limit_ns,
            applied_index=self.auditor.applied_index,
            last_heartbeat=self._leadership.last_heartbeat,
        )

    def on_change(self, before: Summary, after: Summary) -> None:
        stays_leader = before.role is Role.LEADER and after.role is Role.LEADER
        if stays_leader and after.last != before.last and self._has_waiting_transfer():
            raise Broken(Audit.TRANSFER, f"appended {entry_at(after.last)} during a transfer")

    def on_send(self, target: str, request: RequestId, body: Body) -> None:
        if type(body) in _ANSWERS:
            if (waiting := self._waiting.pop((target, request), None)) is not None:
                self._check_answer(waiting, body)
        elif type(body) is AckEntries:
            self._check_answer(self._pop_write(body.session, body.answer), body.answer)
        elif type(body) is PutEntries:
            self._check_forwarding(body)

    def _check_forwarding(self, write: PutEntries) -> None:
        if type(self.view.body) is PutEntries and write != self.view.body:
            problem = difference(self.view.body, write, "request")
            raise Broken(Audit.SESSIONS, f"changed a write as it forwarded it: {problem}")

        # A write may be forwarded only as it arrives, and only from a client.  If n1 forwards it to
        # n2, which does not lead, n2 must refuse it, or it could go round in a loop.
        original = self._pop_write(write.session, Forwarded(self.state.id)).message
        has_just_arrived = original is self.view.message
        if not has_just_arrived or original.source in self.view.peers:
            raise Broken(Audit.ANSWERS, "forwarded a write that was forwarded or accepted before")

    def on_tick(self) -> None:
        # The node looks once in each heartbeat interval.
        overdue_ns = self.state.now - self.config.heartbeat_interval_ns
        for waiting in self._waiting.values():
            if waiting.deadline_ns < overdue_ns:
                raise Broken(
                    Audit.NO_REQUEST_WAITS, f"has let {_name(waiting)} outlast its deadline"
                )

    def on_ready(self) -> None:
        state, config = self.state, self.config
        if not state.is_leader:
            for waiting in self._waiting.values():
                if type(waiting.message.body) is not TransferLeadership:
                    raise Broken(
                        Audit.NO_REQUEST_WAITS,
                        f"no longer leads, but has not answered {_name(waiting)}",
                    )

        # On a follower this harms nobody until it is elected again, which a short run seldom sees.
        if state.is_transferring and not self._has_waiting_transfer():
            raise Broken(Audit.REFUSALS, "would still refuse writes, although its transfer is over")
        for kind, limit in (
            (PutEntries, config.writes_waiting_max),
            (ReadKeys, config.reads_waiting_max),
        ):
            # The first test only saves the time of counting.
            if len(self._waiting) > limit and self._count(kind) > limit:
                raise Broken(Audit.REFUSALS, f"lets more than {limit} of {kind.__name__} wait")

    def _pop_write(self, session: Session, answer: Body) -> _Request:
        """Remove a write of ``session`` that has ``acknowledge_to``; prefer the newest arrival.

        Its answer names only the session, and after a retry several copies of the write may wait.
        ``answer`` is only for the message if there is none.
        """
        writes = [
            key
            for key, waiting in self._waiting.items()
            if type(body := waiting.message.body) is PutEntries
            and body.session == session
            and body.acknowledge_to is not None
        ]
        if not writes:
            raise Broken(Audit.ANSWERS, f"sent {answer} for {session}, of which no write waits")
        is_current = self._waiting[writes[-1]].message is self.view.message
        if is_current:
            return self._waiting.pop(writes[-1])
        # Otherwise take the copy that would expire first.
        return self._waiting.pop(min(writes, key=lambda key: self._waiting[key].deadline_ns))

    def _check_answer(self, waiting: _Request, answer: Body) -> None:
        request = waiting.message.body
        match request, answer:
            case ReadKeys(), Values():
                self._check_values(waiting, request, answer)
            case ReadKeys(), Unavailable():
                is_justified = (
                    self.state.now >= waiting.deadline_ns
                    or not self.state.is_leader
                    or self._count(ReadKeys) >= self.config.reads_waiting_max
                )
                self._check_reason(waiting, answer, is_justified=is_justified)
            case PutEntries() | AddServer() | RemoveServer(), Results():
                self._check_results(waiting, answer)
            case PutEntries() | AddServer() | RemoveServer(), Unavailable() | NotLeader():
                # A node may refuse a request only as it arrives, and without appending anything.
                has_appended = self.state.log.last != self.view.before.last
                if waiting.message is not self.view.message or has_appended:
                    raise Broken(
                        Audit.ANSWERS, f"refused {_name(waiting)}, which is in its log: {answer}"
                    )
                if type(request) is PutEntries and type(answer) is Unavailable:
                    self._check_reason(waiting, answer, is_justified=self._may_refuse(request))
            case TransferLeadership(), Results() if self.state.is_leader:
                raise Broken(Audit.ANSWERS, "reported a transfer as done, but still leads")
            case _:
                pass

    def _check_results(self, waiting: _Request, results: Results) -> None:
        auditor, request = self.auditor, waiting.message.body
        entry = auditor.logs[results.position].entry if results.position in auditor.logs else None
        session = request.session if type(request) is PutEntries else None
        is_own = entry is not None and entry.session == session
        if not (is_own and auditor.is_committed(results.position)):
            raise Broken(
                Audit.ANSWERS,
                f"acknowledged {_name(waiting)} as {entry_at(results.position)}, which"
                f" {'is not committed' if is_own else 'holds something else'}",
            )

    def _check_values(self, waiting: _Request, read: ReadKeys, values: Values) -> None:
        state = self.state
        caller = describe_caller(waiting.message.source)
        answered = f"answered a {read.consistency.value} read from {caller}"
        own = Values(state.applied_index, read.consistency, self.view.node.machine.read(read.keys))
        if values != own:
            problem = difference(own, values, "answer")
            raise Broken(Audit.ANSWERS, f"{answered}, but not from its state: {problem}")
        if read.consistency is Consistency.LOCAL:
            return

        # A lease read may be stale once a fault has hit a clock.
        is_lease = read.consistency is Consistency.LEASE
        if values.index < waiting.applied_index and (self.auditor.trusts_clocks or not is_lease):
            raise Broken(
                Audit.FRESH_READS,
                f"{answered} as of index {values.index}, although a node had applied index"
                f" {waiting.applied_index} when the read arrived",
            )
        if reason := self._unconfirmed_reason(waiting, is_lease=is_lease):
            raise Broken(Audit.CONFIRMED_READS, f"{answered}, although {reason}")

    def _unconfirmed_reason(self, waiting: _Request, *, is_lease: bool) -> str | None:
        """Return why the node could not be sure that it led during the read, if it could not."""
        state, leadership, membership = self.state, self._leadership, self.view.before.membership
        if not state.is_leader:
            return "it is not the leader"
        if state.term != waiting.term:
            return f"the read had arrived in term {waiting.term}, before it was elected"
        if state.log.position_at(state.applied_index).term != state.term:
            return "it has not yet applied an entry of its own term"

        confirmers = leadership.confirmers(waiting.last_heartbeat)
        if is_majority(confirmers, membership):
            return None
        if is_lease and leadership.lease_problem(waiting.arrived_ns, membership) is None:
            return None
        return (
            f"{describe_minority(confirmers, membership)} had confirmed it since the read arrived"
        )

    def _may_refuse(self, put: PutEntries) -> bool:
        state, config = self.state, self.config
        log, size_bytes = state.log, bytes_of_commands(put.commands)
        has_expired = put.expires_in is not None and put.expires_in <= 0
        if has_expired or size_bytes > config.request_bytes_max:
            return True
        if self._lacks_space() or self._has_waiting_transfer():
            return True
        if self._count(PutEntries) >= config.writes_waiting_max:
            return True

        # The limits on uncommitted entries do not apply to a write that would be the only one.
        uncommitted = log.entries_after(state.commit_index, len(log))
        if not uncommitted:
            return False
        commands = tuple(command for entry in uncommitted for command in entry.commands)
        return (
            log.bytes_after(state.commit_index) + size_bytes > config.uncommitted_bytes_max
            or count_operations(commands + put.commands) > config.uncommitted_operations_max
        )

    def _check_reason(self, waiting: _Request, refusal: Unavailable, *, is_justified: bool) -> None:
        if not is_justified:
            raise Broken(
                Audit.REFUSALS, f"refused {_name(waiting)} for an untrue reason: {refusal.reason}"
            )

    def _has_waiting_transfer(self) -> bool:
        return any(
            type(waiting.message.body) is TransferLeadership and waiting.term == self.state.term
            for waiting in self._waiting.values()
        )

    def _count(self, kind: type) -> int:
        return sum(type(waiting.message.body) is kind for waiting in self._waiting.values())


def _name(waiting: _Request) -> str:
    caller = describe_caller(waiting.message.source)
    return f"the {type(waiting.message.body).__name__} request of {caller}"
