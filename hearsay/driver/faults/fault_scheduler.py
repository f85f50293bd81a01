"""Begin and end the faults of a run, one step of the nemesis at a time, and journal them."""

from __future__ import annotations

import heapq
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from msgspec import UNSET, structs

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.driver.effects import ExpediteUndo, Inject, Undo
from hearsay.driver.faults.failover import FailoverTracker
from hearsay.driver.faults.fault_queue import Due, FaultQueue, FaultTime
from hearsay.driver.faults.pacing import PROOF_MARGIN_NS, PacedStep, Pacer
from hearsay.driver.faults.service import ProgressTracker, StallTracker
from hearsay.driver.options import DriverOptions
from hearsay.driver.outbox import Outbox
from hearsay.histories.calls.call import Call, Ok, Outcome
from hearsay.histories.cluster.event import FaultBegan, FaultEnded, NodeDied, Note
from hearsay.histories.op import FOREVER

LATENESS_MAX: Final = Nanos(2 * SECOND)
"""An instantaneous fault is skipped if it is at least this far behind its schedule; a guess."""

SHIFT_MAX: Final = Nanos(1_500 * MS)
"""A triggered fault that had to wait ends later by that wait, but by no more than this.

A random schedule leaves only this pause before the next fault.
"""


class FaultScheduler:
    """The faults of one run.  This class keeps the driver's guarantees 8 to 11.

    In the methods, ``next_op`` is the number that the next operation gets in the journal.

    Attributes:
        start: The start of the run, from which ``queue`` and the pacing count.  All other times are
            those of the driver's clock.
        injection_steps: How often an ``Inject`` has been issued or confirmed.  By this, generators
            notice both the start and the end of an injection.
    """

    def __init__(self, faults: Sequence[FaultTime], options: DriverOptions, outbox: Outbox) -> None:
        self.start = Nanos(0)
        self._reason_to_skip = ""
        self.injection_steps = 0
        self._planned = faults
        self._outbox = outbox
        self._operation_timeout = options.operation_timeout

        guarantee = options.guarantee
        self.failover = FailoverTracker(
            guarantee.roles, automatic_failover=guarantee.automatic_failover
        )
        self.progress = ProgressTracker()
        self._stalls = StallTracker(guarantee)
        self._pacer: Pacer | None = None
        waits = any(fault.waits_for_recovery or fault.holds_until_reaction for fault in faults)
        if waits or options.late_faults_keep_duration:
            self._pacer = Pacer(
                faults, options, failover=self.failover, stalls=self._stalls, progress=self.progress
            )
        self._follows_stalls = self._pacer is not None or options.cutoff is not None
        """Other runs need not know about stalls, and save that work at every call."""
        # In a paced run the queue starts empty.  The pacer releases each of the planned faults into
        # it, with its actual time.
        self.queue = FaultQueue(() if self._pacer else faults)

        self._nemesis_step: Inject | Undo | ExpediteUndo | None = None
        """The step of the nemesis that is under way; ``ExpediteUndo`` is an expedited ``Undo``."""
        self._pending_undo_at = Nanos(0)
        """The time at which the fault of the latest ``Inject`` is to be undone."""
        self._undo_heap: list[Due] = []

    @property
    def is_paced(self) -> bool:
        return self._pacer is not None

    @property
    def is_injecting(self) -> bool:
        return isinstance(self._nemesis_step, Inject)

    @property
    def prolongs_run(self) -> bool:
        """Return whether the main phase must go on beyond its time limit."""
        if self._pacer is None:
            return False
        # The last fault is neither due nor active while it is injected, but it must be waited for.
        return self._pacer.prolongs_run or self.is_injecting

    @property
    def is_stalled(self) -> bool:
        """Return whether a paced run has tried reads or writes in vain for more than a moment."""
        return self.is_paced and self._stalls.is_stalled

    def awaits_service(self, since: Nanos, now: Nanos) -> bool:
        """Return whether the system must serve after ``since``, and has not done so yet.

        A stall is awaited only until it has lasted long enough to be proved.
        """
        if not self._stalls.must_serve:
            return False
        if (stall_end_ns := self._stalls.stall_end_ns(since - self.start)) is not None:
            return now - self.start < stall_end_ns + self._operation_timeout + PROOF_MARGIN_NS
        # Just after a fault, all clients may wait at the lost node, so that no call has failed yet.
        return self.is_injecting or not self.progress.has_enough_successes

    def begin(self, now: Nanos) -> None:
        """Count the times of the schedule from ``now``."""
        self.start = now

    def skip_new_faults(self, reason: str) -> None:
        """Leave out the faults that have not begun; an empty ``reason`` lets them begin again."""
        self._reason_to_skip = reason

    def next_due(self) -> Nanos:
        """Return when the next fault is due; ``FOREVER`` or later if that is not known."""
        paced_ns = self._pacer.next_due_ns() if self._pacer else FOREVER
        return Nanos(self.start + min(self.queue.next_due_ns(), paced_ns))

    def next_times(self) -> list[Nanos]:
        """Return the times at which ``begin_due_step`` may have something to do."""
        times = [Nanos(self.start + time) for time in self.queue.wakeups_ns()]
        if self._undo_heap:
            times.append(self._undo_heap[0].time)
        if self._pacer is not None:
            times.append(Nanos(self.start + self._pacer.next_due_ns()))
        return times

    def begin_due_step(self, now: Nanos) -> Inject | Undo | None:
        """Add an ``Undo`` or else an ``Inject`` effect if one is due and none is in progress.

        Return the step that has begun, if any.
        """
        elapsed_ns = now - self.start
        for number, reason in self.queue.pop_expired(elapsed_ns):
            self._journal_miss(number, reason, now)

        begun = None
        while self._nemesis_step is None:
            if self._undo_heap and self._undo_heap[0].time <= now:
                number = heapq.heappop(self._undo_heap).fault
                self.queue.arm_repetition(number, elapsed_ns)
                self._undo(number)
            elif (due := self.queue.pop_due(elapsed_ns)) is not None:
                self._inject(due, now)
            elif self._pacer is not None and (step := self._pacer.pop_due(elapsed_ns)) is not None:
                self._take_paced_step(step, now)
            else:
                return None
            begun = self._nemesis_step

        # A fault that is to hit a node while it starts cannot wait until that start is over.
        if isinstance(self._nemesis_step, Undo) and self.queue.has_triggered_due(elapsed_ns):
            self._nemesis_step = ExpediteUndo()
            self._outbox.add(self._nemesis_step)
        return begun

    def finish_step(self) -> None:
        """Record that the nemesis is free for its next step."""
        self._nemesis_step = None

    def record_injection(self, began: FaultBegan, next_op: int, *, in_background: bool) -> None:
        self.injection_steps += 1
        number, elapsed_ns = began.fault, began.time - self.start
        self.progress.record_step(next_op, elapsed_ns)

        if in_background:
            self.queue.arm_repetition(number, elapsed_ns)
        else:
            self.failover.record_fault(began)
            self._stalls.record_event(began)
            if not self._planned[number].holds_until_reaction:
                heapq.heappush(self._undo_heap, Due(self._pending_undo_at, number))

        if (firing := self.queue.firings.get(number)) is not None:
            ago_ms = (elapsed_ns - firing.at_ns) / MS
            details = (f"{ago_ms:.0f} ms after {firing.event.describe()}", began.detail)
            began = structs.replace(began, detail="; ".join(filter(None, details)))
        self._outbox.journal(began)

    def record_miss(self, fault_index: int, reason: str, now: Nanos) -> None:
        self._journal_miss(fault_index, reason, now)
        self.queue.arm_repetition(fault_index, now - self.start)

    def record_end(
        self,
        fault_index: int,
        evidence: str,
        took_effect: bool | None,
        now: Nanos,
        next_op: int,
        *,
        undo_ns: int = 0,
    ) -> None:
        ended = FaultEnded(
            time=now,
            fault=fault_index,
            evidence=evidence,
            effect=took_effect,
            successor=self.failover.successors.get(fault_index, UNSET),
            failover_ns=self.failover.failovers_ns.get(fault_index, UNSET),
            undo_ns=undo_ns or UNSET,
        )
        self._outbox.journal(ended)

        self.failover.record_end(fault_index)
        self._stalls.record_event(ended)
        self.progress.record_step(next_op, now - self.start)

        # Suppose that the nodes share a database, so that an isolated leader goes on serving.  Its
        # answers do not count, which looks like a stall, and would stop all further faults.
        if self._pacer is not None and took_effect is False:
            self._pacer.forget_stall()

    def record_node_event(self, event: NodeDied | Note) -> None:
        """Journal that a node has died, or which nodes are starting: neither counts as healthy."""
        self._outbox.journal(event)
        self._stalls.record_event(event)

    def record_leader(self, leader: str, next_op: int, now: Nanos) -> None:
        is_failover = self.failover.record_leader(leader, now)
        if is_failover:
            # What the old leader served shows nothing about the new one.
            self.progress.count_from(next_op, now - self.start)

    def record_invocation(self, op: int, call: Call, now: Nanos) -> None:
        if self._follows_stalls:
            self._stalls.record_invocation(op, call, now - self.start)

    def record_completion(
        self, op: int, call: Call, outcome: Outcome, node: str, now: Nanos
    ) -> None:
        elapsed_ns = now - self.start
        self.progress.record_call(
            op, call, outcome, node=node, deposed=self.failover.cut_off, now_ns=elapsed_ns
        )
        if self._follows_stalls and isinstance(outcome, Ok):
            self._stalls.record_success(op, call, outcome, node, elapsed_ns)

    def postpone(self, postponed: Callable[[Nanos], Nanos]) -> None:
        """Move each time of the schedule to ``postponed(time)``."""
        self.start = postponed(self.start)
        self._pending_undo_at = postponed(self._pending_undo_at)
        self._undo_heap = [Due(postponed(time), fault) for time, fault in self._undo_heap]

    def end_main_phase(self, now: Nanos) -> None:
        """Fix the durations of the active faults, and journal why the rest never began."""
        for number in self.failover.active:
            self._stop_holding(number, now)
        for number, reason in self.queue.drain(now - self.start):
            self._journal_miss(number, reason, now)

        if self._pacer is not None and self._pacer.has_dropped_required:
            text = "some ways of losing the leader were left out, because the calls had stalled"
            self._outbox.journal(Note(time=now, text=text, topic="untried-faults"))

    def _take_paced_step(self, step: PacedStep, now: Nanos) -> None:
        """End a fault, or queue one that the pacer has released, so that it is injected next."""
        if step.is_injection:
            self.queue.add(replace(self._planned[step.fault_index], at=Nanos(now - self.start)))
        else:
            self._stop_holding(step.fault_index, now)
            self._undo(step.fault_index)

    def _stop_holding(self, number: int, now: Nanos) -> None:
        """Give a fault that awaits a reaction the duration that it has had."""
        fault = self.queue.faults[number]
        if fault.holds_until_reaction:
            duration = Nanos(now - self.start - fault.at)
            self.queue.faults[number] = replace(
                fault, duration=duration, holds_until_reaction=False
            )

    def _inject(self, due: Due, now: Nanos) -> None:
        number = due.fault
        if self._reason_to_skip:
            self.record_miss(number, f"was skipped, because {self._reason_to_skip}", now)
            return

        fault = self._planned[number]
        # An event such as a restart comes during the ``Undo`` that causes it, so its fault must
        # wait.  That wait should neither shorten the fault nor get it skipped.
        begins_at = self.start + due.time
        if fault.trigger is not None:
            begins_at = min(now, begins_at + SHIFT_MAX)

        is_instantaneous = fault.duration == 0
        lateness_max = LATENESS_MAX if is_instantaneous else fault.duration
        if now >= begins_at + lateness_max:
            self.record_miss(number, "was skipped, because the previous fault took too long", now)
            return

        self._pending_undo_at = Nanos(begins_at + fault.duration)
        self.injection_steps += 1
        self._nemesis_step = Inject(number)
        self._outbox.add(self._nemesis_step)

    def _undo(self, number: int) -> None:
        self._nemesis_step = Undo(number)
        self._outbox.add(self._nemesis_step)

    def _journal_miss(self, fault_index: int, reason: str, now: Nanos) -> None:
        self._outbox.journal(Note(time=now, text=reason, fault=fault_index))
