"""Audit clients and the gateway by the guarantees of ``core.client_session``."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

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
from hearsay.system_under_test.gossip_raft.core.types import Command, RequestId, Session
from hearsay.system_under_test.gossip_raft.simulation.audits.auditor import Auditor
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import Audit, Broken
from hearsay.system_under_test.gossip_raft.simulation.audits.node_audit import entry_at


class _Attempt(NamedTuple):
    sender: str
    request: RequestId


@dataclass(slots=True, kw_only=True)
class _Write:
    """A write under way.

    Attributes:
        may_be_refused_unsent: True if its time-out is too short for any attempt, or the gateway had
            too much under way to take it at once.
        session: The session of its attempts; ``None`` before the first.
        in_doubt: The attempts that have left and were not refused.
    """

    culprit: str
    commands: tuple[Command, ...]
    may_resend: bool
    may_be_refused_unsent: bool
    session: Session | None = None
    in_doubt: set[_Attempt] = field(default_factory=set)


class ClientAuditor:
    """Audits the writes of all clients, whether they go through the gateway or not.

    For each write the simulation calls ``on_begin``. For each attempt it then calls ``on_encode``,
    ``on_call`` if the RPC really leaves, and ``on_call_end``. Finally it calls ``on_end``.
    """

    def __init__(self, auditor: Auditor) -> None:
        self._auditor = auditor
        self._writes: dict[int, _Write] = {}
        """The writes under way, by the ``id`` of their commands: equal writes are not the same."""
        self._write_by_attempt: dict[_Attempt, _Write] = {}
        self._sequences: dict[str, int] = {}
        """The highest sequence number so far, by the client of a session."""
        self._retired: set[str] = set()
        """The clients of the sessions that have ended a write without knowing its outcome."""

    def on_begin(self, client: str, request: Request, *, may_resend: bool, has_time: bool) -> None:
        if isinstance(request, Execute):
            limits = self._auditor.limits
            under_way = [write.commands for write in self._writes.values()]
            operations = sum(map(count_operations, (request.commands, *under_way)))
            is_gateway_full = (
                operations > limits.gateway_operations_max
                or len(under_way) >= limits.gateway_writes_max
            )
            self._writes[id(request.commands)] = _Write(
                culprit=client,
                commands=request.commands,
                may_resend=may_resend,
                may_be_refused_unsent=is_gateway_full or not has_time,
            )

    def on_encode(
        self, message: Message, encode_and_decode: Callable[[Message], Message]
    ) -> Message:
        body = message.body
        if type(body) is PutEntries and (write := self._writes.get(id(body.commands))):
            self._write_by_attempt[_Attempt(message.source, message.request)] = write
            self._auditor.run(write.culprit, self._record_and_check_session, write, body.session)
        return self._auditor.pass_through_codec(message, encode_and_decode)

    def on_call(self, request: Message, address: str, timeout_s: float) -> None:
        del address, timeout_s
        attempt = _Attempt(request.source, request.request)
        if (write := self._write_by_attempt.get(attempt)) is not None:
            self._auditor.run(write.culprit, self._check_resend, write)
            write.in_doubt.add(attempt)

    def on_call_end(self, request: Message, reply: Message | None) -> None:
        attempt = _Attempt(request.source, request.request)
        write = self._write_by_attempt.pop(attempt, None)
        if write is not None and reply is not None and type(reply.body) in (NotLeader, Unavailable):
            write.in_doubt.discard(attempt)

    def on_end(self, request: Request, outcome: CallOutcome | None) -> None:
        """Audit the end of an operation; ``outcome`` is ``None`` if it was cancelled."""
        if isinstance(request, Execute):
            write = self._writes.pop(id(request.commands))
            self._auditor.run(write.culprit, self._check_outcome, write, outcome)

    def _record_and_check_session(self, write: _Write, session: Session) -> None:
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
                if write.session is None and not write.may_be_refused_unsent:
                    raise Broken(Audit.REFUSALS, f"refused a write for an untrue reason: {reason}")
            # The outcome is unknown, so no later write may use this session's client.
            case _:
                if write.session is not None:
                    self._retired.add(write.session.client)
