"""Follow which calls the system has served since the nemesis last acted."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final, NamedTuple

from hearsay.checker.liveness.cluster_state import ClusterState
from hearsay.checker.liveness.guarantee import Guarantee
from hearsay.checker.liveness.stalls import STALL_MIN_NS
from hearsay.histories.calls.call import Call, Ok, Outcome
from hearsay.histories.calls.op_classes import OpClass, class_of
from hearsay.histories.cluster.event import Event

SUCCESSES_MIN: Final = 10
"""A fault waits for this many successes, so that there is something to check under it; a guess."""


class _Unserved(NamedTuple):
    """The reads, or the writes, that have been made since one of them last succeeded."""

    last_success_ns: int
    first_call_ns: int
    last_call_ns: int

    @property
    def duration_ns(self) -> int:
        return self.last_call_ns - self.first_call_ns


class StallTracker:
    """Whether the majority serves reads and writes.  This mirrors what ``stalls`` will check.

    Attributes:
        must_serve: Whether the system's guarantee applies at present.
    """

    def __init__(self, guarantee: Guarantee) -> None:
        self._guarantee = guarantee
        self._state = ClusterState()
        self.must_serve = guarantee.must_serve(self._state)
        self._cut_off: frozenset[str] = frozenset()
        self._last_op = -1
        self._last_op_before_change = -1
        """The last operation that began before the latest change of the cluster's state."""
        self._served_ns: dict[OpClass, int] = {}
        """When a read, and when a write, last succeeded."""
        self._calls_since_success: dict[OpClass, dict[int, int]] = {"reads": {}, "writes": {}}
        """For reads and for writes: when each call since then began, by its operation."""

    @property
    def is_stalled(self) -> bool:
        """Return whether reads or writes have been tried in vain for more than a moment.

        That includes those that have never succeeded.
        """
        moment_ns = min(STALL_MIN_NS, self._guarantee.stall_max_ns // 2)
        spans = (_span_ns(calls) for calls in self._calls_since_success.values() if calls)
        return any(last - first > moment_ns for first, last in spans)

    @property
    def is_beyond_limit(self) -> bool:
        """Return whether reads or writes have been tried in vain for longer than the limit."""
        limit_ns = self._guarantee.stall_max_ns
        return any(calls.duration_ns > limit_ns for calls in self._unserved())

    def record_event(self, event: Event) -> None:
        """Record a change of the cluster's state, from which on the system has its full time."""
        self._state = self._state.after(event)
        self.must_serve = self._guarantee.must_serve(self._state)
        self._cut_off = self._guarantee.cut_off(self._state)
        self._last_op_before_change = self._last_op
        for calls in self._calls_since_success.values():
            calls.clear()

    def record_invocation(self, op: int, call: Call, now_ns: int) -> None:
        self._last_op = op
        self._calls_since_success["reads" if call.read_only else "writes"][op] = now_ns

    def record_success(self, op: int, call: Call, outcome: Ok, node: str, now_ns: int) -> None:
        service = class_of(call, outcome)
        if service is None or node in self._cut_off:
            # Neither a compare-and-set that found another value, nor an answer of a leader that is
            # cut off, shows whether the majority can serve.
            self._calls_since_success[service or "writes"].pop(op, None)
            return

        self._calls_since_success[service].clear()
        # The answer to a write that was committed just before a kill may arrive after the kill.
        if op > self._last_op_before_change:
            self._served_ns[service] = now_ns

    def stall_end_ns(self, since_ns: int) -> int | None:
        """Return until when a stall is worth waiting for; ``None`` if there is no stall.

        Reads or writes stall if calls wait for them, and none has succeeded from ``since_ns`` on.
        A stall beyond the limit always counts, since it ends the run's faults unless it is over.
        """
        limit_ns = self._guarantee.stall_max_ns
        deadlines_ns = []
        for calls in self._unserved():
            if calls.duration_ns > limit_ns:
                deadlines_ns.append(calls.first_call_ns + limit_ns)
            elif calls.last_success_ns < since_ns:
                # Only a call after the limit proves the stall, and the workload may have stopped
                # making such calls.  If it makes none for half the limit, the checker does not
                # count that gap as a stall, so we stop waiting.
                deadlines_ns.append(calls.last_call_ns + limit_ns // 2)
        return max(deadlines_ns, default=None)

    def _unserved(self) -> Iterator[_Unserved]:
        # A class of calls that has never succeeded may just not be supported.
        for service, served_ns in self._served_ns.items():
            if calls := self._calls_since_success[service]:
                yield _Unserved(served_ns, *_span_ns(calls))


def _span_ns(began_ns: dict[int, int]) -> tuple[int, int]:
    """Return when the first and the last of these calls began."""
    return next(iter(began_ns.values())), next(reversed(began_ns.values()))


class ProgressTracker:
    """How far the system has moved on since the last step of the nemesis, or the last failover.

    Attributes:
        wait_began_ns: When the wait for successes began: at that step, and anew at the first one.
        stale_answer_ns: When a deposed node last answered.  It is ``None`` if none has, or if they
            have given enough answers since the others moved on.
        acknowledged: The number of calls that have succeeded in the whole run.
    """

    def __init__(self) -> None:
        self.wait_began_ns = 0
        self.stale_answer_ns: int | None = None
        self.acknowledged = 0
        self._first_op = 0
        self._successes = 0
        self._stale_answers = 0
        self._has_written = False
        """Whether any write of the run has succeeded."""
        self._accepts_writes: dict[str, bool] = {}

    @property
    def has_moved_on(self) -> bool:
        return self._successes > 0

    @property
    def has_enough_successes(self) -> bool:
        return self._successes >= SUCCESSES_MIN

    @property
    def sole_writer(self) -> str | None:
        """Return the node whose latest write succeeded, if those of all the others failed."""
        writers = [node for node, accepts in self._accepts_writes.items() if accepts]
        if len(writers) == 1 and len(self._accepts_writes) > 1:
            return writers[0]
        return None

    def record_step(self, next_op: int, now_ns: int) -> None:
        """Record that a fault has begun or ended."""
        self.count_from(next_op, now_ns)
        self.stale_answer_ns = None
        self._stale_answers = 0

    def count_from(self, next_op: int, now_ns: int) -> None:
        """Count only the successes of the calls from ``next_op`` on."""
        self.wait_began_ns = now_ns
        self._first_op = next_op
        self._successes = 0

    def record_call(
        self,
        op: int,
        call: Call,
        outcome: Outcome,
        *,
        node: str,
        deposed: Collection[str],
        now_ns: int,
    ) -> None:
        """Record the end of a call at ``node``; ``deposed`` is ``FailoverTracker.cut_off``."""
        is_ok = isinstance(outcome, Ok)
        is_write = class_of(call, outcome) == "writes"
        if is_ok:
            self.acknowledged += 1
        if is_write:
            self._accepts_writes[node] = is_ok
        if is_write and is_ok:
            self._has_written = True
        if not is_ok or op < self._first_op:
            return

        if node in deposed:
            self._record_stale_answer(now_ns)
            return

        if not self.has_moved_on:
            # A follower can answer reads without any leader, so only a write ends a failover.
            if deposed and self._has_written and not is_write:
                return
            self.wait_began_ns = now_ns
        self._successes += 1

    def _record_stale_answer(self, now_ns: int) -> None:
        # The old leader's side can give a stale answer only after the other side has begun to
        # serve, so the fault is held until it has given enough answers from then on.
        if self.has_enough_successes:
            self._stale_answers += 1
        self.stale_answer_ns = None if self._stale_answers >= SUCCESSES_MIN else now_ns
