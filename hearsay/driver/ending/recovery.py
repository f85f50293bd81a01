"""Decide whether a healed system has recovered, which means that it serves what it served before.

The system has a *need* for each kind of call, and for the reads and the changes of each key.  A
kind must succeed at as many nodes as before the first fault, and a key at one node.  Nodes are
counted and not named, because leaders move.  For example, n0 and n1 served writes before the first
fault, and n2 refused them.  Writes at n1 and n2 then meet the need, but writes at n2 alone do not.

A need that has not failed is awaited only briefly, so that healthy runs stay short.  One that is
failing is awaited for as long as the workload has calls for it.

A need may be met although many of its calls fail.  So the share of failures must not have risen,
either, for any kind of call or any node; see ``FailureRates``.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from msgspec import structs

from hearsay.base.units import Nanos
from hearsay.driver.ending.failure_rates import Attempt, FailureRates
from hearsay.driver.in_flight import CallInFlight
from hearsay.driver.options import DriverOptions
from hearsay.histories.calls.call import (
    ABORT_KEY,
    Code,
    Ok,
    Outcome,
    key_of,
)
from hearsay.histories.calls.op_classes import OpClass, class_of, keys_served, kind_of
from hearsay.histories.cluster.event import NotRecovered
from hearsay.histories.final_reads import steps_of
from hearsay.histories.op import FOREVER

FAILURES_MIN: Final = 3
"""A violation needs this many failures since healing; calls that hang allow no more."""
NEW_KEY_FAILURES_MIN: Final = 5
"""A key that was never changed is failing after this many tries.  Some workloads try each key only
once, or up to four times."""
FAILURES_KEPT: Final = 10
"""A kind of call that cannot be tried any more is in doubt after this many failures in a row."""
OTHER_CALLS_MAX: Final = 100
"""The workload has no more calls for a need after this many others.  That finds a key among the
usual five; one that keeps failing gets up to ten times as many."""
UNCHANGED_MAX: Final = 50
"""This many answers in a row count as service even if they changed nothing.  A compare-and-set of
the stock workloads swaps at least one time in five."""
CALLS_MIN: Final = 20
"""At least this many calls test recovery, so that a node that fails half of them shows."""


class _Failure(NamedTuple):
    op: int
    began: Nanos
    first_began: Nanos
    """When the first failure of this series began."""


@dataclass(slots=True)
class _Need:
    """The latest operation that met a need at each node, and those that have failed there since."""

    service: OpClass
    kind: str = ""
    key: str = ""
    is_new: bool = False
    """True for the changes of a key that the workload began to use after the first fault."""
    nodes_before: int = 0
    tried_op: int = 0
    served: dict[int, int] = field(default_factory=dict)
    failures: dict[int, deque[_Failure]] = field(default_factory=dict)
    unchanged: Counter[int] = field(default_factory=Counter)

    @property
    def served_op(self) -> int:
        return max(self.served.values(), default=-1)


class RecoveryTracker:
    """What the calls of one run say about each need.  Nodes go by their numbers.

    Attributes:
        lacks_service: Whether the latest read, or the latest change, did not succeed.
    """

    def __init__(self, options: DriverOptions) -> None:
        self.lacks_service: dict[OpClass, bool] = {}
        self._options = options
        self._kinds: dict[str, _Need] = {}
        self._keys: dict[tuple[OpClass, str], _Need] = {}
        self._failed_before: dict[tuple[int, OpClass], int] = {}
        self._is_before = True
        self._has_faults = False
        self._failed_op = 0
        self._hanging: set[int] = set()
        """The nodes whose latest call has timed out."""
        self._healed_op: int = FOREVER
        self._died_op: dict[str, int] = {}
        self._absent: Collection[str] = ()
        self._rates = FailureRates()
        self.lacks_quorum = False

    def record_fault(self) -> None:
        self._end_baseline()
        self._has_faults = True

    def record_death(self, node: str, next_op: int) -> None:
        self._died_op.setdefault(node, next_op)

    def record_absent(self, nodes: Collection[str], *, lacks_quorum: bool) -> None:
        self._absent, self.lacks_quorum = nodes, lacks_quorum

    def record_healing(self, next_op: int, spared: Collection[str]) -> None:
        """Let only calls from ``next_op`` on meet a need, and forget keys that are not in use."""
        self._end_baseline()
        self._healed_op = next_op
        self._keys = {
            name: need
            for name, need in self._keys.items()
            if need.service == "reads"
            or need.key in spared
            or need.tried_op >= next_op - OTHER_CALLS_MAX
        }

    def record_call(
        self, call: CallInFlight, outcome: Outcome, now: Nanos, *, is_injecting: bool
    ) -> None:
        if any(key_of(step) == ABORT_KEY for step in steps_of(call.call)):
            return  # Such a transaction is meant to fail, so it says nothing about the service.
        is_ok, service = type(outcome) is Ok, class_of(call.call, outcome)
        if is_injecting and not is_ok:  # A fault breaks calls before its beginning is confirmed.
            self._end_baseline()
        kind = kind_of(call.call)
        need = self._kinds.get(kind) or self._kinds.setdefault(
            kind, _Need(service or "changes", kind)
        )
        if service is not None:
            self.lacks_service[service] = not is_ok
        # A node that was slow to start counts once it has served along with all others for a while.
        is_calm = need.served.get(call.node, 0) > self._failed_op + CALLS_MIN
        if (self._is_before or (is_calm and need.nodes_before > 1)) and service is not None:
            self._count_nodes_before(need, call, is_ok=is_ok)
        self._hanging.discard(call.node)
        if not isinstance(outcome, Ok):
            self._failed_op = max(self._failed_op, call.op)
            if outcome.code is Code.TIMED_OUT:
                self._hanging.add(call.node)
        is_served = is_ok and now < call.due
        if self._is_before or call.op >= self._healed_op:
            began = Nanos(call.due - self._options.operation_timeout)
            attempt = Attempt(call.op, began, has_failed=not is_served)
            self._rates.record(kind, call.node, attempt, is_before=self._is_before)
        self._record(need, call, is_served, has_effect=service is not None)
        for name, is_read in keys_served(call.call):
            key = self._key("reads" if is_read else service or "changes", name)
            self._record(key, call, is_ok, has_effect=is_read or service is not None)
            if is_ok and call.op < self._healed_op:  # What was written must be read, too.
                self._key("reads", name).served[call.node] = call.op

    def awaits_rates(self, now: Nanos, deadline: Nanos) -> bool:
        """Return whether only more calls can show if more of them fail after ``deadline``."""
        recent_op = max((it.tried_op for it in self._kinds.values()), default=0) - OTHER_CALLS_MAX
        # Some workloads make no reads other than the final ones.
        ceased = [it.kind for it in self._kinds.values() if it.tried_op <= recent_op]
        return self._rates.may_have_risen(ceased) and not self._rates.rise(deadline, now)

    def lacks_reads(self, since: Nanos, kind: str | None = None) -> bool:
        """Return whether reads, of any kind or of ``kind``, have failed ``since`` then, in vain."""
        return any(
            need.service == "reads" and kind in (None, need.kind) and failure.began >= since
            for need in self._unmet()
            for failure in self._failures(need)
        )

    def expects(self, kind: str) -> bool:
        """Return whether some node must serve calls of this kind, which has been tried."""
        return self._required(self._kinds[kind]) > 0

    def awaits_calls(
        self, first_op: int, next_op: int, *, only_failing: bool, only_kinds: bool
    ) -> bool:
        """Return whether the workload's calls, made from ``first_op`` on, may yet meet a need."""
        for need in (it for it in self._unmet() if it.kind or not only_kinds):
            failed_ops = [it.op for it in self._failures(need)]
            failed_op = max(failed_ops, default=-1)
            if not need.kind and need.service == "reads" and failed_op < first_op:
                continue  # The final reads look after these.
            # A key may have been retired since it failed, but a rare kind of call comes again.
            count = sum(bool(need.kind) or op >= first_op for op in failed_ops)
            limit = OTHER_CALLS_MAX * min(10, 1 + 2 * count)
            is_offered = next_op - max(need.tried_op, first_op) < limit
            if is_offered and (failed_op >= 0 or not only_failing):
                return True
        return not (only_failing or only_kinds) and next_op - first_op < CALLS_MIN

    def violation(self, now: Nanos, deadline: Nanos, timeout_ns: int) -> NotRecovered | None:
        """Return the broadest need that has failed from healing until ``deadline``, if one has."""
        failing = [
            need
            for need in (self._unmet() if now >= deadline else ())
            if self._has_failed_often(need)
        ]
        proven = [need for need in failing if self._has_failed_after(need, deadline)]
        if not proven:
            return None
        # Chance decides which need is tried first, but a failure should always get the same name.
        stuck = min((self._stuck(need, now, timeout_ns) for need in failing), key=_narrowness)
        proof = (it.op for it in self._failures(proven[0]) if it.began >= deadline)
        return structs.replace(stuck, ops=tuple(sorted({*stuck.ops, *proof})))

    def doubt(self, now: Nanos, deadline: Nanos) -> NotRecovered | None:
        """Return a need that failed for as long as it could be tried, without a ``violation``."""

        def is_doubtful(need: _Need) -> bool:
            failures = self._failures(need)
            if len(failures) < FAILURES_MIN and self._rates.is_chance(1):
                return False  # Whenever the run ends, some call has just failed by chance.
            in_a_row = sum(it.op > need.served_op for it in failures) if need.kind else 0
            return in_a_row >= FAILURES_KEPT or any(it.began >= deadline for it in failures)

        found = (self._stuck(need, now, 0) for need in self._unmet() if is_doubtful(need))
        return self._rates.rise(deadline, now) or min(found, key=_narrowness, default=None)

    def _has_failed_often(self, need: _Need) -> bool:
        """Return whether ``need`` has failed since healing more often than chance explains.

        A key or a rare kind of call gets only a few tries, which an unreliable system may all fail.
        """
        count = sum(it.op >= self._healed_op for it in self._failures(need))
        return count >= FAILURES_MIN and not self._rates.is_chance(count)

    def _has_failed_after(self, need: _Need, deadline: Nanos) -> bool:
        """Return whether ``need`` is unmet even if the nodes not tried since then would serve."""
        latest = {
            node: it[-1] for node, it in need.failures.items() if it[-1].op >= self._healed_op
        }
        untried = {node for node, it in latest.items() if it.began < deadline}
        could_serve = self._serving(need) | untried
        return bool(latest.keys() - could_serve) and len(could_serve) < self._required(need)

    def _key(self, service: OpClass, key: str) -> _Need:
        name = service, key
        if name not in self._keys:
            is_new = service == "changes" and self._has_faults
            self._keys[name] = _Need(service, key=key, is_new=is_new)
        return self._keys[name]

    def _record(
        self, need: _Need, call: CallInFlight, is_served: bool, *, has_effect: bool
    ) -> None:
        node = call.node
        need.tried_op = call.op
        if is_served and not has_effect:  # A system that cannot write may give such an answer, too.
            need.unchanged[node] += 1
            if need.unchanged[node] < UNCHANGED_MAX:
                return
        if need.unchanged:
            need.unchanged[node] = 0
        if call.op < need.served.get(node, -1):  # A later call has overtaken it.
            return
        if is_served:
            need.failures.pop(node, None)
            need.served[node] = call.op
        else:
            series = need.failures.setdefault(node, deque(maxlen=FAILURES_KEPT))
            began = Nanos(call.due - self._options.operation_timeout)
            series.append(_Failure(call.op, began, series[0].first_began if series else began))

    def _count_nodes_before(self, need: _Need, call: CallInFlight, *, is_ok: bool) -> None:
        """Count the nodes that served between two successes at this one, and so along with it."""
        name = call.node, need.service
        if not is_ok:
            self._failed_before[name] = call.op
        elif (previous := need.served.get(call.node, -1)) > self._failed_before.get(name, -1):
            together = sum(previous <= op < call.op for op in need.served.values())
            need.nodes_before = max(need.nodes_before, together)

    def _end_baseline(self) -> None:
        """Count the nodes that never failed, too, since a first fault may come after few calls."""
        if self._is_before:
            self._is_before = False
            unsteady = {node for node, _ in self._failed_before}
            for need in self._kinds.values():
                need.nodes_before = max(need.nodes_before, len(need.served.keys() - unsteady))

    def _required(self, need: _Need) -> int:
        """Return the number of nodes that must serve ``need``."""
        died_op = max((self._died_op.get(node, -1) for node in self._absent), default=-1)
        if self.lacks_quorum:
            return 0
        if not need.kind:  # A key may be gone with a dead node, unless it was served since.
            return int(need.served_op >= max(died_op, 0) or (need.is_new and died_op < 0))
        # A node that refuses may have a new role.  So may one that hangs, if only one node serves.
        together = max(need.nodes_before, len(self._serving(need) - need.failures.keys()))
        hangs = together > 1 and not self._hanging.isdisjoint(need.served)
        count = len(need.served) if hangs else need.nodes_before
        before = min(count, self._options.serving_nodes_min or count)
        # A fault may be why no read or no change has ever worked; one kind may just be unsupported.
        has_service = any(it.served for it in self._kinds.values() if it.service == need.service)
        can_serve = bool(need.served) or (self._has_faults and not has_service)
        has_leader = died_op < 0 or self._options.awaits_failover
        return max(before - len(self._absent), int(can_serve and has_leader))

    def _serving(self, need: _Need) -> set[int]:
        return {node for node, op in need.served.items() if op >= self._healed_op}

    def _unmet(self) -> Iterator[_Need]:
        needs = (*self._kinds.values(), *self._keys.values())
        return (need for need in needs if len(self._serving(need)) < self._required(need))

    def _failures(self, need: _Need) -> list[_Failure]:
        """Return the latest failures at the nodes that have not met ``need`` since healing."""
        serving = self._serving(need)
        # Any node will do for a key, so what failed before its last success says nothing.
        first_op = 0 if need.kind else need.served_op
        series = (it for node, it in need.failures.items() if node not in serving)
        failures = [failure for it in series for failure in it if failure.op >= first_op]
        is_in_use = need.kind or need.served or len(failures) >= NEW_KEY_FAILURES_MIN
        return failures if is_in_use else []

    def _stuck(self, need: _Need, now: Nanos, timeout_ns: int) -> NotRecovered:
        failures = self._failures(need)
        since_healing = [it for it in failures if it.op >= self._healed_op] or failures
        # A standby has failed from the start, which is not when the trouble began.
        regressions = [
            it[0].first_began for node, it in need.failures.items() if node in need.served
        ]
        return NotRecovered(
            time=now,
            service=need.service,
            kind=need.kind,
            key=need.key,
            serving=len(self._serving(need)),
            required=self._required(need),
            since=min(regressions or [it.first_began for it in failures]),
            ops=tuple(sorted({it.op for it in since_healing})),
            had_served=bool(need.served) or need.is_new,
            timeout_ns=timeout_ns,
        )


def _narrowness(stuck: NotRecovered) -> tuple[bool, bool, bool, bool]:
    return not stuck.had_served, stuck.serving > 0, not stuck.kind, stuck.service != "reads"
