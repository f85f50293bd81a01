"""Begin and end the faults of a run, one step of the nemesis at a time, and journal them."""

from __future__ import annotations

import heapq
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from msgspec import UNSET, structs

from hearsay.base.units import Nanos
from hearsay.driver.effects import ExpediteUndo, Inject, Undo
from hearsay.driver.faults.fault_queue import FaultQueue, FaultTime
from hearsay.driver.faults.pacing import FailoverTracker, Pacer
from hearsay.driver.options import DriverOptions
from hearsay.driver.outbox import Outbox
from hearsay.histories.cluster.event import FaultBegan, FaultEnded, Note
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.op import FOREVER

LATENESS_MAX: Final = Nanos(2_000_000_000)
"""An instantaneous fault is skipped if it is at least this many ns behind its schedule."""

SHIFT_MAX: Final = Nanos(1_500_000_000)
"""The most that a triggered fault ends late: the pause that a random schedule leaves after it."""


class FaultScheduler:
    """The faults of one run.  This class keeps the driver's laws 8 to 11.

    In the methods, ``next_op`` is the number that the next operation gets in the journal.

    Attributes:
        start: The start of the run, from which ``queue``, ``failover`` and the pacer count.  All
            other times are those of the driver's clock.
        injection_steps: How often an ``Inject`` has been issued or confirmed.
        undo_count: How often an ``Undo`` has been issued.
    """

    def __init__(self, faults: Sequence[FaultTime], options: DriverOptions, outbox: Outbox) -> None:
        self.start = Nanos(0)
        self.begins_faults = True
        self.injection_steps = self.undo_count = 0
        roles = Roles.of([f"n{number}" for number in range(options.node_count)], options.role_sizes)
        self.failover = FailoverTracker(roles, awaits_failover=options.awaits_failover)
        self._pacer: Pacer | None = None
        if options.late_faults_keep_duration or any(
            fault.waits_for_recovery or fault.holds_until_reaction for fault in faults
        ):
            self._pacer = Pacer(faults, self.failover, options)
        self.queue = FaultQueue(() if self._pacer else faults)
        self._faults = faults
        self._outbox = outbox
        self._nemesis_step: Inject | Undo | ExpediteUndo | None = None
        """The step of the nemesis that is under way; ``ExpediteUndo`` is an expedited ``Undo``."""
        self._pending_undo_at = Nanos(0)
        """The time at which the fault of the latest ``Inject`` is to be undone."""
        self._undo_due: list[tuple[Nanos, int]] = []

    @property
    def is_paced(self) -> bool:
        return self._pacer is not None

    @property
    def is_injecting(self) -> bool:
        return isinstance(self._nemesis_step, Inject)

    @property
    def prolongs_run(self) -> bool:
        """Return whether the main phase must go on beyond its time limit."""
        return self._pacer is not None and self._pacer.prolongs_run

    def next_due(self) -> Nanos:
        """Return when the next fault is due; ``FOREVER`` or later if that is not known."""
        due = min(self.queue.next_due_ns(), self._pacer.next_due_ns() if self._pacer else FOREVER)
        return Nanos(self.start + due)

    def next_times(self) -> list[Nanos]:
        """Return the times at which ``undo_and_inject`` may have something to do."""
        times = [Nanos(self.start + time) for time in self.queue.wakeups_ns()]
        if self._undo_due:
            times.append(self._undo_due[0][0])
        if self._pacer is not None:
            times.append(Nanos(self.start + self._pacer.next_due_ns()))
        return times

    def undo_and_inject(self, now: Nanos) -> None:
        """Add an ``Undo`` or else an ``Inject`` effect if one is due and none is in progress."""
        elapsed_ns = now - self.start
        for number, reason in self.queue.pop_expired(elapsed_ns):
            self._journal_miss(number, reason, now)
        while self._nemesis_step is None:
            if self._undo_due and self._undo_due[0][0] <= now:
                number = heapq.heappop(self._undo_due)[1]
                self.queue.arm_repetition(number, elapsed_ns)
                self._start_nemesis_step(Undo(number))
            elif (due := self.queue.pop_due(elapsed_ns)) is not None:
                self._inject(*due, now)
            elif self._pacer is not None and (step := self._pacer.pop_due(elapsed_ns)) is not None:
                number, begins = step
                if begins:
                    self.queue.add(replace(self._faults[number], at=Nanos(elapsed_ns)))
                else:
                    self._stop_holding(number, now)
                    self._start_nemesis_step(Undo(number))
            else:
                return
        if isinstance(self._nemesis_step, Undo) and self.queue.has_triggered_due(elapsed_ns):
            self._start_nemesis_step(ExpediteUndo())

    def finish_step(self) -> None:
        """Record that the nemesis is free for its next step."""
        self._nemesis_step = None

    def record_injection(self, began: FaultBegan, next_op: int, *, in_background: bool) -> None:
        self.injection_steps += 1
        fault = began.fault
        elapsed_ns = began.time - self.start
        self.failover.reset(elapsed_ns, next_op)
        if in_background:
            self.queue.arm_repetition(fault, elapsed_ns)
        else:
            self.failover.record_fault(began)
            if not self._faults[fault].holds_until_reaction:
                heapq.heappush(self._undo_due, (self._pending_undo_at, fault))
        if (cause := self.queue.trigger_events.get(fault)) is not None:
            event, time = cause
            ago_ms = (elapsed_ns - time) / 1e6
            details = (f"{ago_ms:.0f} ms after {event.describe()}", began.detail)
            began = structs.replace(began, detail="; ".join(filter(None, details)))
        self._outbox.journal(began)

    def record_miss(self, fault_index: int, reason: str, now: Nanos) -> None:
        self._journal_miss(fault_index, reason, now)
        self.queue.arm_repetition(fault_index, now - self.start)

    def record_end(
        self, fault_index: int, evidence: str, took_effect: bool | None, now: Nanos, next_op: int
    ) -> None:
        del self.failover.active[fault_index]
        self.failover.reset(now - self.start, next_op)
        ended = FaultEnded(time=now, fault=fault_index, evidence=evidence, effect=took_effect)
        successor = self.failover.successors.get(fault_index, UNSET)
        failover_ns = self.failover.failovers_ns.get(fault_index, UNSET)
        self._outbox.journal(structs.replace(ended, successor=successor, failover_ns=failover_ns))

    def postpone(self, postponed: Callable[[Nanos], Nanos]) -> None:
        """Move each time of the schedule to ``postponed(time)``."""
        self.start = postponed(self.start)
        self._pending_undo_at = postponed(self._pending_undo_at)
        self._undo_due = [(postponed(time), fault) for time, fault in self._undo_due]

    def end_main_phase(self, now: Nanos) -> None:
        """Fix the durations of the active faults, and journal why the rest never began."""
        for fault in self.failover.active:
            self._stop_holding(fault, now)
        for fault, reason in self.queue.drain(now - self.start):
            self._journal_miss(fault, reason, now)

    def _stop_holding(self, number: int, now: Nanos) -> None:
        """Give a fault that awaits a reaction the duration that it has had."""
        if (fault := self.queue.faults[number]).holds_until_reaction:
            duration = Nanos(now - self.start - fault.at)
            self.queue.faults[number] = replace(
                fault, duration=duration, holds_until_reaction=False
            )

    def _inject(self, at: Nanos, number: int, now: Nanos) -> None:
        duration = self._faults[number].duration
        if self._faults[number].trigger is not None:  # Events come just when the nemesis is busy.
            at = Nanos(min(now - self.start, at + SHIFT_MAX))
        if not self.begins_faults:
            self.record_miss(number, "was skipped, because no new fault begins in a bisection", now)
        elif now >= self.start + at + (duration or LATENESS_MAX):
            self.record_miss(number, "was skipped, because the previous fault took too long", now)
        else:
            self._pending_undo_at = Nanos(self.start + at + duration)
            self._start_nemesis_step(Inject(number))

    def _start_nemesis_step(self, step: Inject | Undo | ExpediteUndo) -> None:
        self._nemesis_step = step
        self.injection_steps += isinstance(step, Inject)
        self.undo_count += isinstance(step, Undo)
        self._outbox.add(step)

    def _journal_miss(self, fault_index: int, reason: str, now: Nanos) -> None:
        self._outbox.journal(Note(time=now, text=reason, fault=fault_index))
