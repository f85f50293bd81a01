"""What the audits know about the whole cluster, and the record of what they find."""

from __future__ import annotations

import traceback
from collections import Counter
from collections.abc import Callable, Hashable, Sequence
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from hearsay.base.names import NodeId
from hearsay.histories.cluster.trace import NodeEvent, describe_caller
from hearsay.system_under_test.gossip_raft.core.describe import body
from hearsay.system_under_test.gossip_raft.core.log.image import Image
from hearsay.system_under_test.gossip_raft.core.messages import GossipRecord, Message
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    ClientId,
    DurableState,
    Entry,
    Membership,
    Position,
    Snapshot,
)
from hearsay.system_under_test.gossip_raft.runtime.errors import CodecError
from hearsay.system_under_test.gossip_raft.runtime.limits import Limits
from hearsay.system_under_test.gossip_raft.runtime.parts import Parts
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import (
    Audit,
    AuditReport,
    Broken,
    Violation,
)
from hearsay.system_under_test.gossip_raft.simulation.audits.differences import difference
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler


class LogPrefix(NamedTuple):
    """One node of the tree ``Auditor.logs``: an entry, and the position of the one before it.

    Following ``previous`` gives the whole log; the root has no entry. ``membership`` is the latest
    one in that log, and ``change_index`` the index of the entry that set it.
    """

    entry: Entry | None
    previous: Position
    membership: Membership
    change_index: int


class DiskStates(NamedTuple):
    """The states that a node may find when it starts."""

    durable: DurableState
    being_written: DurableState | None = None

    def allow(self, found: DurableState) -> bool:
        return found in (self.durable, self.being_written)


class Auditor:
    """The history variables of a simulated cluster: what has really happened, on any node.

    Only the first broken rule counts. Audits stop there, because each assumes that all rules have
    held so far, as the step of an induction does.

    Attributes:
        logs: Every log that a leader has had, by its last position. Together they form a tree.
        committed: The position of each entry that a leader has committed, by its index.
        applied_index: The highest index that any node has applied.
        sequences: The highest sequence number of each client, up to that index.
        states: The state machine at some of the indexes, as the first node to get there had it.
        snapshots: Every snapshot that was taken.
        latest_records: The last gossip record that each node has sent about itself.
        on_disk: What each node's disk holds.
        trusts_clocks: False once a fault has hit a clock, after which a lease may be wrong.
    """

    def __init__(
        self,
        scheduler: Scheduler,
        nodes: Sequence[NodeId],
        cluster: str,
        parts: Parts,
        limits: Limits,
    ) -> None:
        self.scheduler: Final = scheduler
        self.cluster: Final = cluster
        self.parts: Final = parts
        self.limits: Final = limits
        self.logs: Final = {
            ORIGIN: LogPrefix(None, ORIGIN, Membership(tuple(nodes)), change_index=0)
        }
        self.committed: Final = [ORIGIN]
        self.applied_index = 0
        self.sequences: Final[dict[ClientId, int]] = {}
        self.states: Final[dict[int, Image]] = {}
        self.snapshots: Final[dict[Position, Snapshot]] = {}
        self.latest_records: Final[dict[str, GossipRecord]] = {}
        self.on_disk: Final = dict.fromkeys(nodes, DiskStates(DurableState()))
        self.trusts_clocks = True
        self.on_violation: Callable[[], None] = lambda: None
        self._steps = 0
        self._violation: Violation | None = None
        self._crash = ""
        self._is_on = True
        self._occurrences: Counter[Hashable] = Counter()

    @property
    def report(self) -> AuditReport:
        return AuditReport(steps=self._steps, violation=self._violation, crash=self._crash)

    def distrust_clocks(self) -> None:
        self.trusts_clocks = False

    def run(
        self, culprit: str, audit: Callable[..., None], *args: Any, events: Sequence[NodeEvent] = ()
    ) -> None:
        """Call ``audit``, and record its failure instead of letting the cluster notice it.

        ``events`` are those that the audited step has made for the trace.
        """
        if not self._is_on:
            return
        self._steps += 1
        try:
            audit(*args)
        except Broken as broken:
            self._is_on = False
            self._violation = Violation(
                audit=broken.audit.title,
                source=broken.audit.source,
                rule=broken.audit.rule,
                culprit=culprit,
                at_ns=self.scheduler.now,
                explanation=f"{describe_caller(culprit)} {broken.problem}",
                location=_location(broken),
                message=next((_describe(arg) for arg in args if isinstance(arg, Message)), ""),
                events=tuple(replace(event, at=self.scheduler.now) for event in events),
            )
            self.on_violation()
        except Exception as error:  # noqa: BLE001  Our own bug must not pass for the node's.
            self._is_on = False
            self._crash = f"{type(error).__name__}: {error} ({_location(error)})"

    def count_and_sample(self, situation: Hashable) -> bool:
        """Count one more ``situation``, and return true the 1st, 2nd, 4th, 8th ... time.

        A costly audit runs only then. So rare situations are always audited, and common ones cost
        little.
        """
        count = self._occurrences[situation] = self._occurrences[situation] + 1
        return count.bit_count() == 1  # The count is a power of two.

    def is_committed(self, position: Position) -> bool:
        return position.index < len(self.committed) and self.committed[position.index] == position

    def ancestor(self, position: Position, index: int) -> Position:
        """Return the position at ``index`` in the log that ends at ``position``.

        If that log is shorter, return ``position``.
        """
        while position.index > index:
            position = self.logs[position].previous
        return position

    def pass_through_codec(
        self, message: Message, encode_and_decode: Callable[[Message], Message]
    ) -> Message:
        """Return ``message`` as its target decodes it, and audit that it is unchanged.

        Raises:
            CodecError: It cannot be encoded or decoded.
        """
        try:
            decoded = encode_and_decode(message)
        except CodecError as error:
            self.run(message.source, _fail_codec, message, str(error))
            raise
        if decoded is not message and decoded != message:
            self.run(message.source, _fail_codec, message, difference(message, decoded, "message"))
        return decoded


def _location(error: Exception) -> str:
    """Return the file, as the repository has it, and the line that raised ``error``."""
    *_, (frame, line) = traceback.walk_tb(error.__traceback__)
    module = frame.f_globals.get("__name__", "").removeprefix("hearsay.")
    return f"{module.replace('.', '/')}.py:{line}"


def _describe(message: Message) -> str:
    return f"{message.source} to {message.target}: {body(message.body)}"


def _fail_codec(message: Message, problem: str) -> None:
    kind = type(message.body).__name__
    raise Broken(
        Audit.CODEC,
        f"sent {kind} to {describe_caller(message.target)}, but after the codec, {problem}",
    )
