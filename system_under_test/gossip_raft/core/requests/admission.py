"""Admission control: refuse requests that are too large, have expired, or would overload a node.

A refusal is definite (``Unavailable``): nothing was appended, and nothing will be.
"""

from __future__ import annotations

from msgspec import structs

from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.log.log import bytes_of_commands, count_operations
from hearsay.system_under_test.gossip_raft.core.messages import (
    Message,
    PutEntries,
    ReadKeys,
    Unavailable,
)
from hearsay.system_under_test.gossip_raft.core.state import NodeState


def deduct_queue_time(message: Message, waited_ns: int) -> Message:
    """Return ``message`` with its remaining time reduced by ``waited_ns`` nanoseconds, or to 0."""
    body = message.body
    if waited_ns > 0 and isinstance(body, PutEntries | ReadKeys) and body.expires_in is not None:
        updated = structs.replace(body, expires_in=Nanos(max(0, body.expires_in - waited_ns)))
        return structs.replace(message, body=updated)
    return message


def payload_bytes(message: Message) -> int:
    """Estimate how much memory the commands in ``message`` take while it is queued."""
    return bytes_of_commands(message.body.commands) if isinstance(message.body, PutEntries) else 0


def deadline_of(request: PutEntries | ReadKeys, now: Nanos) -> Nanos | None:
    """Return the deadline of ``request`` if it arrives at ``now``; ``None`` if it has none."""
    return None if request.expires_in is None else Nanos(now + request.expires_in)


def is_expired(deadline: Nanos | None, now: Nanos) -> bool:
    return deadline is not None and now >= deadline


class Admission:
    def __init__(self, state: NodeState) -> None:
        self._state = state

    def check_request(self, request: PutEntries | ReadKeys) -> Unavailable | None:
        """Return a refusal if ``request`` is too large or has expired, else ``None``.

        These checks do not depend on the node's role.
        """
        rules, config = self._state.rules, self._state.config
        if isinstance(request, PutEntries):
            size_bytes = bytes_of_commands(request.commands)
            if rules.is_too_large(size_bytes, config.request_bytes_max):
                return Unavailable(
                    f"the request has {size_bytes:,} bytes;"
                    f" the limit is {config.request_bytes_max:,}",
                    permanent=True,
                )
        if rules.has_expired(request.expires_in):
            return Unavailable("the deadline has passed")
        return None

    def check_write(self, put: PutEntries, waiting: int) -> Unavailable | None:
        """Return a refusal if the leader cannot take the write ``put`` now, else ``None``.

        ``waiting`` is the number of writes that it has accepted but not yet answered.
        """
        state, config = self._state, self._state.config
        if state.disk_is_full:
            return Unavailable("the disk is full")
        if state.is_transferring:
            return Unavailable("leadership is being transferred")
        if not state.rules.has_capacity(waiting, config.writes_waiting_max):
            return _overloaded(f"{waiting} writes are waiting")
        pending = state.log.bytes_after(state.commit_index)
        size_bytes = bytes_of_commands(put.commands)
        if not state.rules.has_capacity_for(pending, size_bytes, config.uncommitted_bytes_max):
            return _overloaded(f"{pending:,} bytes are not yet committed")
        pending = state.log.operations_after(state.commit_index)
        operations = count_operations(put.commands)
        if not state.rules.has_capacity_for(pending, operations, config.uncommitted_operations_max):
            return _overloaded(f"{pending:,} operations are not yet committed")
        return None

    def check_read(self, waiting: int) -> Unavailable | None:
        """Return a refusal if the number of ``waiting`` reads is too high, else ``None``."""
        if self._state.rules.has_capacity(waiting, self._state.config.reads_waiting_max):
            return None
        return _overloaded(f"{waiting} reads are waiting")


def _overloaded(reason: str) -> Unavailable:
    return Unavailable(f"overloaded: {reason}")
