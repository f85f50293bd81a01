"""Audit clients and the gateway by the guarantees of ``core.client_session``."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallOutcome,
    CallRefused,
    Execute,
    Request,
)
from hearsay.system_under_test.gossip_raft.core.log.log import count_operations
from hearsay.system_under_test.gossip_raft.core.messages import (
    Message,
    NotLeader,
    PutEntries,
    Results,
    Unavailable,
)
from hearsay.system_under_test.gossip_raft.core.types import Command, Session
from hearsay.system_under_test.gossip_raft.simulation.audits.auditor import Auditor
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import Audit, Broken
from hearsay.system_under_test.gossip_raft.simulation.audits.node_audit import entry_at


@dataclass(slots=True, kw_only=True)
class _Write:
    """A write under way.

    Attributes:
        has_time: False if its time-out is too short for any transmission.
        is_overload: True if the gateway had too much under way to take it at once.
        session: The session of its transmissions; ``None`` before the first.
        in_doubt: The transmissions that have left and were not refused, by (sender, request ID).
    """

    client: str
    commands: tuple[Command, ...]
    may_resend: bool
    has_time: bool
    is_overload: bool
    session: Session | None = None
    in_doubt: set[tuple[str, int]] = field(default_factory=set)


class ClientAuditor:
    """Audits the writes of all clients, whether they go through the gateway or not."""

    def __init__(self, auditor: Auditor) -> None:
        self._auditor = auditor
        self._writes: dict[int, _Write] = {}
        """The writes under way, by the ``id`` of their commands: equal writes are not the same."""
        self._transmissions: dict[tuple[str, int], _Write] = {}
        self._sequences: dict[str, int] = {}
        """The highest sequence number so far, by the client of a session."""
        self._retired: set[str] = set()
        """The clients of the sessions that have ended a write without knowing its outcome."""

    def on_begin(self, client: str, request: Request, *, may_resend: bool, has_time: bool) -> None:
        if isinstance(request, Execute):
            limits = self._auditor.limits
            under_way = [write.commands for write in self._writes.values()]
            operations = sum(map(count_operations, (request.commands, *under_way)))
            self._writes[id(request.commands)] = _Write(
                client=client,
                commands=request.commands,
                may_resend=may_resend,
                has_time=has_time,
                is_overload=operations > limits.gateway_operations_max
                or len(under_way) >= limits.gateway_writes_max,
            )

    def on_encode(self, message: Message, round_trip: Callable[[Message], Message]) -> Message:
        body = message.body
        if type(body) is PutEntries and (write := self._writes.get(id(body.commands))):
            self._transmissions[message.source, message.request] = write
            self._auditor.run(write.client, self._check_session, write, body.session)
        return self._auditor.transmit(message, round_trip)

    def on_call(self, request: Message, address: str, timeout_s: float) -> None:
        del address, timeout_s
        key = (request.source, request.request)
        if (write := self._transmissions.get(key)) is not None:
            self._auditor.run(write.client, self._check_resend, write)
            write.in_doubt.add(key)

    def on_call_end(self, request: Message, reply: Message | None) -> None:
        key = (request.source, request.request)
        write = self._transmissions.pop(key, None)
        if write is not None and reply is not None and type(reply.body) in (NotLeader, Unavailable):
            write.in_doubt.discard(key)

    def on_end(self, request: Request, outcome: CallOutcome | None) -> None:
        """Audit the end of an operation; ``outcome`` is ``None`` if it was cancelled."""
        if isinstance(request, Execute):
            write = self._writes.pop(id(request.commands))
            self._auditor.run(write.client, self._check_outcome, write, outcome)

    def _check_session(self, write: _Write, session: Session) -> None:
        if write.session is None:
            write.session = session
            if session.client in self._retired:
                raise Broken(
                    Audit.SESSIONS, f"used {session}, while an earlier write may still be under way"
                )
            if session.sequence <= self._sequences.get(session.client, 0):
                raise Broken(Audit.SESSIONS, f"used {session} for a second write")
            self._sequences[session.client] = session.sequence
        elif session != write.session:
            raise Broken(Audit.SESSIONS, f"sent one write as {write.session} and as {session}")

    def _check_resend(self, write: _Write) -> None:
        if write.in_doubt and not write.may_resend:
            raise Broken(Audit.OUTCOMES, "must not retry, but resent a write that may be executed")

    def _check_outcome(self, write: _Write, outcome: CallOutcome | None) -> None:
        auditor = self._auditor
        match outcome:
            case CallAnswered(reply=Results(position=position)):
                entry = auditor.logs[position].entry if auditor.is_committed(position) else None
                written = write.session, write.commands
                if entry is None or (entry.session, entry.commands) != written:
                    raise Broken(
                        Audit.OUTCOMES,
                        f"reported its write, {write.session}, as done, but {entry_at(position)} is"
                        " not that write or not committed",
                    )
            case CallRefused(reason=reason) if write.in_doubt:
                raise Broken(
                    Audit.OUTCOMES,
                    f"reported a write as not executed ({reason}), although one attempt had left"
                    " and was not refused",
                )
            case CallRefused(reason=reason):
                # Without a session it was never sent, so the client or the gateway refused it.
                if write.session is None and write.has_time and not write.is_overload:
                    raise Broken(Audit.REFUSALS, f"refused a write for an untrue reason: {reason}")
            # The outcome is unknown, so no later write may use this session's client.
            case _:
                if write.session is not None:
                    self._retired.add(write.session.client)
