"""Track what a system must do again after healing: serve reads, serve changes, answer at each node.

Each of these *duties* is *proven* by a call that began after healing, and is *failing* if its last
calls did not succeed.  The driver waits for a failing duty until the recovery time-out.  For any
other it waits only ``GRACE_NS``, since the workload may have no such calls left.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final, TypeAlias

from hearsay.base.names import SECOND, Nanos
from hearsay.driver.in_flight import CallInFlight
from hearsay.histories.call import Failed, Indeterminate, Ok, Outcome
from hearsay.histories.cluster.event import Stuck
from hearsay.histories.op import FOREVER
from hearsay.histories.services import CONNECT_HUNG, HANG_MIN_NS, Service, ServiceClassifier

GRACE_NS: Final = SECOND
FAILURES_MIN: Final = 10
"""Fewer failures in a row say nothing, unless they go on until the recovery time-out."""

Duty: TypeAlias = Service | int
"""A service, or the number of a node that clients contact."""


@dataclass(slots=True)
class _Record:
    """The latest operation that fulfilled a duty, and the last few that have failed since."""

    served_op: int = -1
    failed_ops: deque[int] = field(default_factory=lambda: deque(maxlen=FAILURES_MIN))
    failing_since: Nanos = FOREVER
    failed_at: Nanos = FOREVER


class Recovery:
    """What the calls of one run say about each duty."""

    def __init__(self, operation_timeout: Nanos) -> None:
        self._operation_timeout = operation_timeout
        self._classifier = ServiceClassifier()
        self._records: dict[Duty, _Record] = defaultdict(_Record)
        self._first_op_after_fault: int = FOREVER
        self._first_op_after_healing: int = FOREVER
        self._grace_ns = self._progressed_at = 0
        self._hangs_by_design = False

    def record_fault(self, next_op: int) -> None:
        self._first_op_after_fault = min(self._first_op_after_fault, next_op)

    def record_call(self, call: CallInFlight, node: int, outcome: Outcome, now: Nanos) -> None:
        """Record the end of a call whose client contacts the node with the number ``node``."""
        invoked = Nanos(call.deadline - self._operation_timeout)
        if (service := self._classifier.classify(call.call, outcome)) is not None:
            self._record(service, call.op, invoked, now, is_served=type(outcome) is Ok)
        hangs = type(outcome) is Indeterminate and now >= min(call.deadline, invoked + HANG_MIN_NS)
        # An attempt to connect outlives the call that began it, so it can fail a later one at once.
        hangs |= type(outcome) is Failed and outcome.reason.startswith(CONNECT_HUNG)
        self._record(node, call.op, invoked, now, is_served=not hangs)
        # Some standbys ignore calls, and after a failover another node is the standby.
        if hangs and self._records[node].served_op < 0 and call.op < self._first_op_after_fault:
            self._hangs_by_design = True

    def begin(self, next_op: int, now: Nanos, *, only_failing: bool) -> None:
        """Let only calls from ``next_op`` on prove a duty."""
        self._first_op_after_healing, self._progressed_at = next_op, now
        self._grace_ns = 0 if only_failing else GRACE_NS

    def awaited(self, now: Nanos) -> set[Duty]:
        """Return the duties for which more calls are needed."""
        has_time = now < self._progressed_at + self._grace_ns
        return {duty for duty, record in self._unproven() if record.failed_ops or has_time}

    @property
    def is_proven(self) -> bool:
        return not any(self._unproven())

    def stuck(self, now: Nanos, timeout_ns: int) -> Iterator[Stuck]:
        """Yield the failing duties; ``timeout_ns`` is the time that they had, or 0 if cut short."""
        lately = now - timeout_ns // 4 - self._operation_timeout
        for duty, record in self._unproven():
            was_tried = max(record.failed_ops, default=-1) >= self._first_op_after_healing
            is_overdue = bool(timeout_ns) and was_tried and record.failed_at >= lately
            if is_overdue or len(record.failed_ops) == FAILURES_MIN:
                yield Stuck(
                    time=now,
                    service=None if isinstance(duty, int) else duty,
                    since=record.failing_since,
                    ops=tuple(sorted(record.failed_ops)),
                    had_served=record.served_op >= 0,
                    timeout_ns=timeout_ns if is_overdue else 0,
                )

    def _record(self, duty: Duty, op: int, invoked: Nanos, now: Nanos, *, is_served: bool) -> None:
        record = self._records[duty]
        if op < record.served_op:  # A later call has overtaken it.
            return
        if is_served:
            if record.served_op < self._first_op_after_healing <= op:
                self._progressed_at = now
            record.served_op, record.failing_since = op, FOREVER
            record.failed_ops.clear()
        else:
            record.failed_ops.append(op)
            record.failing_since, record.failed_at = min(record.failing_since, invoked), now

    def _unproven(self) -> Iterator[tuple[Duty, _Record]]:
        for duty, record in self._records.items():
            if isinstance(duty, int):
                is_due = record.served_op >= 0 and not self._hangs_by_design
            else:  # Without a fault, what has never worked has nothing to recover from.
                is_due = record.served_op >= 0 or self._first_op_after_fault < FOREVER
            if is_due and record.served_op < self._first_op_after_healing:
                yield duty, record
