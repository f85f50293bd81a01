"""Audit what lies between a node and the world: its host, its timers and its calls."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Sequence
from typing import Final

from hearsay.histories.cluster.trace import describe_caller
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.log.log import bytes_of_commands
from hearsay.system_under_test.gossip_raft.core.messages import (
    REPLIES,
    AckEntries,
    Message,
    PullEntries,
    PullSnapshot,
    PutEntries,
    Unavailable,
)
from hearsay.system_under_test.gossip_raft.core.ready import Ready
from hearsay.system_under_test.gossip_raft.core.types import Membership
from hearsay.system_under_test.gossip_raft.simulation.audits.auditor import Auditor
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import Audit, Broken
from hearsay.system_under_test.gossip_raft.simulation.audits.node_audit import milliseconds
from hearsay.system_under_test.gossip_raft.simulation.clock import SimulatedClock

_OVERDUE_STEPS_MAX: Final = 2
"""A message, and the write that it causes, may both come before a timer that is due."""


class HostAudit:
    """Follows each message of a node, to see that none is lost, reordered or made up on its way.

    A message passes ``on_ready`` (the node hands it over), ``on_leave`` (the host sends it) and
    ``on_encode``.  A request then becomes a call: ``on_call``, ``on_call_end``.
    """

    def __init__(self, auditor: Auditor, config: NodeConfig, clock: SimulatedClock) -> None:
        self._auditor = auditor
        self._config = config
        self._clock = clock
        self._unsent: deque[Message] = deque()
        """The messages that the node has handed over, and its host has not yet sent."""
        self._leaving: Message | None = None
        """The message that the host has sent last."""
        self._queued_count = self._queued_bytes = 0
        """The messages that have arrived since the node last handled any, and their commands."""
        self._refused: set[tuple[str, int]] = set()
        """The (sender, ID) of each request that the host refused because its inbox was full."""
        self._overdue_at: set[int] = set()
        """The times at which the node has gone idle although a tick was due."""
        self._last_request_id = 0
        self._open_calls: Counter[str] = Counter()
        self._call_addresses: dict[int, str] = {}
        """The address of each call under way, by the ID of its request."""
        self._last_call_end_ns = 0
        self._calls_ended_then: Counter[str] = Counter()
        """The calls that ended at the true time ``_last_call_end_ns``, by target."""
        self._expected_calls: dict[int, tuple[int, Message]] = {}
        """For the ID of each request that must become a call: (true time of sending, request)."""
        self._addresses: dict[int, str] = {}
        """The address that the log gave for the target of each request to an added node."""

    # --- the host --------------------------------------------------------------------------

    def on_arrival(self, messages: Sequence[Message]) -> None:
        self._queued_count += len(messages)
        for message in messages:
            if type(message.body) is PutEntries:
                self._queued_bytes += bytes_of_commands(message.body.commands)

    def on_tick(self, now: int) -> None:
        self._check_clock(now)
        self._overdue_at.clear()

    def _check_clock(self, now: int) -> None:
        if now != self._clock.now():
            off = milliseconds(abs(now - self._clock.now()))
            raise Broken(Audit.TIMERS, f"acted on a time that is {off} off its monotonic clock")

    def on_message(self, message: Message, now: int) -> None:
        """Audit that the node is given ``message``."""
        self._check_clock(now)
        self._queued_count = self._queued_bytes = 0
        is_request = type(message.body) not in REPLIES
        if self._refused and is_request and (message.source, message.request) in self._refused:
            raise Broken(
                Audit.ANSWERS,
                f"handled a request of {describe_caller(message.source)} that it had refused",
            )

    def on_ready(self, ready: Ready) -> None:
        if self._unsent:
            raise Broken(Audit.CALLS, f"never sent {_name(self._unsent[0])}")
        self._unsent.extend(ready.messages)
        for sent_at, request in self._expected_calls.values():
            if sent_at < self._auditor.scheduler.now:
                raise Broken(
                    Audit.CALLS,
                    f"dropped {_name(request)}, although only {self._open_calls[request.target]}"
                    " calls to that node are under way",
                )
        if ready.is_last:
            self._check_timer(ready.wake_at)

    def _check_timer(self, wake_at: int) -> None:
        now, interval_ns = self._clock.now(), self._config.heartbeat_interval_ns
        if wake_at > now + interval_ns:
            raise Broken(Audit.TIMERS, "asked to be woken only after its next heartbeat is due")
        if wake_at >= now:
            self._overdue_at.clear()
            return
        self._overdue_at.add(now)
        has_skipped_timer = len(self._overdue_at) > _OVERDUE_STEPS_MAX
        if has_skipped_timer and now - min(self._overdue_at) > interval_ns:
            late = milliseconds(now - wake_at)
            raise Broken(Audit.TIMERS, f"handles messages, but its timer is {late} overdue")

    def on_leave(self, message: Message, membership: Membership) -> bool:
        """Audit a message that the host sends; return whether it is the node's and not its own."""
        self._leaving = message
        if self._unsent and message is self._unsent[0]:
            self._unsent.popleft()
            # The address of a node that was added is known only for as long as it is a member.
            has_address = (
                message.target in self._config.members or message.target in membership.members
            )
            is_request = type(message.body) not in REPLIES
            # An ``AckEntries`` goes to the address that the client's request has named.
            if type(message.body) is AckEntries or (has_address and is_request):
                self._expect_call(message, membership)
            return True

        # The host may send only one message of its own: a refusal because its inbox is full.
        is_full = (
            self._queued_count > self._config.inbox_max
            or self._queued_bytes > self._auditor.limits.inbox_bytes_max
        )
        if type(message.body) is not Unavailable:
            raise Broken(Audit.CALLS, f"sent {_name(message)} out of turn")
        if not is_full:
            raise Broken(
                Audit.REFUSALS,
                f"refused a request of {describe_caller(message.target)} with room to queue it",
            )
        self._refused.add((message.target, message.request))
        return False

    # --- the transport ---------------------------------------------------------------------

    def on_encode(self, message: Message) -> None:
        # Only the node knows what has become of a request, so the transport must not answer for it.
        if message is not self._leaving:
            raise Broken(Audit.CALLS, f"sent {_name(message)}, which its transport has made up")

    def _expect_call(self, request: Message, membership: Membership) -> None:
        now, target = self._auditor.scheduler.now, request.target
        if request.request <= self._last_request_id:
            raise Broken(Audit.CALLS, f"gave {_name(request)} an ID that it has used before")
        self._last_request_id = request.request

        # The request must become a call, unless too many calls to its target are under way.
        # The network learns of the end of a call a little later, but at the same virtual time.
        ended = self._calls_ended_then[target] if self._last_call_end_ns == now else 0
        unstarted = sum(earlier.target == target for _, earlier in self._expected_calls.values())
        if self._open_calls[target] + ended + unstarted < self._auditor.limits.calls_in_flight_max:
            self._expected_calls[request.request] = (now, request)
            if target not in self._config.members:  # Else the configuration has its address.
                for node, address in membership.addresses:
                    if node == target:
                        self._addresses[request.request] = address

    def on_call(self, request: Message, address: str, timeout_s: float) -> None:
        self._expected_calls.pop(request.request, None)
        expected = self._addresses.pop(request.request, address)
        if expected != address:
            raise Broken(
                Audit.CALLS, f"sent {_name(request)} to {address}, but that node is at {expected}"
            )
        self._open_calls[request.target] += 1
        # The limit is for each address.  If n9 is removed, and added again at another address, the
        # calls to its old one may still be under way.
        self._call_addresses[request.request] = address
        calls = [*self._call_addresses.values()].count(address)
        if calls > self._auditor.limits.calls_in_flight_max:
            raise Broken(Audit.CALLS, f"has too many calls to {request.target} under way")
        needed_ns = max(self._config.request_timeout_ns, self._config.election_timeout_min_ns)
        if isinstance(request.body, PullEntries | PullSnapshot):
            needed_ns = max(needed_ns, request.body.timeout)
        if round(timeout_s * 1e9) < needed_ns:
            raise Broken(Audit.CALLS, f"gives up {_name(request)} before its answer is overdue")

    def on_call_end(self, request: Message) -> None:
        self._open_calls[request.target] -= 1
        self._call_addresses.pop(request.request, None)
        if self._last_call_end_ns != self._auditor.scheduler.now:
            self._last_call_end_ns = self._auditor.scheduler.now
            self._calls_ended_then.clear()
        self._calls_ended_then[request.target] += 1


def _name(message: Message) -> str:
    return f"{type(message.body).__name__} to {describe_caller(message.target)}"
