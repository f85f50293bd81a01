"""Decide when each fault of a schedule is due: at its time, or at the event that it waits for."""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from hearsay.base.units import Nanos
from hearsay.histories.op import FOREVER
from hearsay.nemesis.schedules.trigger import ChangesFile, Trigger, TriggerEvent


@dataclass(frozen=True, slots=True)
class FaultTime:
    """The start of a scheduled fault, counted from the start of the run, and its duration.

    With a ``trigger``, the fault begins to wait at ``at``.  If it repeats the fault before it
    (``repeats_previous``), it begins to wait only when that is over.  The last three fields are
    ``waits``, ``holds`` and ``is_required`` of ``TimedFault``.
    """

    at: Nanos
    duration: Nanos
    trigger: Trigger | None = None
    repeats_previous: bool = False
    waits_for_recovery: bool = False
    holds_until_reaction: bool = False
    is_required: bool = False


class Due(NamedTuple):
    """A time, and the number of the fault that it applies to."""

    time: Nanos
    fault: int


class Firing(NamedTuple):
    """The event that has fired the trigger of a fault, and its time."""

    event: TriggerEvent
    at_ns: int


class FaultQueue:
    """The faults of one run that have not begun.  All times count from the start of the run.

    Every fault that was added is handed out exactly once: by ``pop_due``, ``pop_expired`` or
    ``drain``.
    """

    def __init__(self, faults: Iterable[FaultTime] = ()) -> None:
        self.firings: dict[int, Firing] = {}
        self.faults: list[FaultTime] = []
        self._remaining: set[int] = set()
        self._timed: list[Due] = []
        """A heap of the faults without a trigger."""
        self._fired: list[Due] = []
        """The same for the faults whose events have happened."""
        self._to_arm: list[Due] = []
        """A heap of the other faults with a trigger, by when they begin to wait."""
        self._armed: dict[int, int] = {}
        """The faults that wait for an event, and how many matching ones each has seen."""
        self._changed_at_ns: dict[TriggerEvent, int] = {}
        """When each file last changed, for triggers that wait for a change after a quiet time."""
        for fault in faults:
            self.add(fault)

    def add(self, fault: FaultTime) -> None:
        """Add the next fault, which must not be due before those that are there."""
        assert not self.faults or self.faults[-1].at <= fault.at, fault
        number = len(self.faults)
        self.faults.append(fault)
        self._remaining.add(number)

        if fault.repeats_previous:
            return  # It waits for ``arm_repetition``.
        heap = self._timed if fault.trigger is None else self._to_arm
        heapq.heappush(heap, Due(fault.at, number))

    def fire_triggers(self, event: TriggerEvent, now_ns: int) -> bool:
        """Fire the triggers that wait for ``event``; return whether there was one."""
        self._arm(now_ns)
        quiet_ns = self._record_quiet_time(event, now_ns)

        has_fired = False
        for number in tuple(self._armed):
            trigger = self._trigger(number)
            if now_ns >= self._deadline_ns(number) or not trigger.matches(event, quiet_ns):
                continue
            self._armed[number] += 1
            if self._armed[number] == trigger.count:
                del self._armed[number]
                self.firings[number] = Firing(event, now_ns)
                heapq.heappush(self._fired, Due(Nanos(now_ns + trigger.after_ns), number))
                has_fired = True
        return has_fired

    def has_triggered_due(self, now_ns: int) -> bool:
        """Return whether a fault is due that an event has fired."""
        return bool(self._fired) and self._fired[0].time <= now_ns

    def pop_due(self, now_ns: int) -> Due | None:
        """Hand out the first due fault of the schedule, with the time when it became due."""
        heaps = [heap for heap in (self._timed, self._fired) if heap and heap[0].time <= now_ns]
        if not heaps:
            return None
        # If both heaps have a due fault, the one with the lower number goes first.
        due = heapq.heappop(min(heaps, key=lambda heap: heap[0].fault))
        self._remaining.remove(due.fault)
        return due

    def arm_repetition(self, number: int, now_ns: int) -> None:
        """Note that a fault is being undone or was left out, so that its repetition may wait."""
        following = number + 1
        if following < len(self.faults) and self.faults[following].repeats_previous:
            heapq.heappush(self._to_arm, Due(Nanos(now_ns), following))

    def pop_expired(self, now_ns: int) -> Iterator[tuple[int, str]]:
        """Hand out the faults whose triggers have reached their limits, each with the reason."""
        self._arm(now_ns)
        # The repetition of an expired fault is armed only now, and may have expired, too.
        while overdue := [number for number in self._armed if now_ns >= self._deadline_ns(number)]:
            for number in overdue:
                within_ns = self._deadline_ns(number) - self.faults[number].at
                yield number, self._never_fired(number, f"within {within_ns / 1e9:g} s")
                del self._armed[number]
                self._remaining.remove(number)
                self.arm_repetition(number, now_ns)
            self._arm(now_ns)

    def drain(self, now_ns: int) -> Iterator[tuple[int, str]]:
        """Hand out all faults that are left when the workload ends, each with the reason."""
        for number in sorted(self._remaining):
            fault = self.faults[number]
            has_waited = fault.trigger is not None and now_ns >= fault.at
            if has_waited and number not in self.firings:
                yield number, self._never_fired(number, "before the workload ended")
            else:
                yield number, "was skipped, because the workload ended before the fault was due"
        self._remaining.clear()

    def next_due_ns(self) -> int:
        """Return when the next fault is due, as far as that is known; else ``FOREVER``."""
        return min((heap[0].time for heap in (self._timed, self._fired) if heap), default=FOREVER)

    def wakeups_ns(self) -> Iterator[int]:
        """Yield times among which is the next at which a fault is due or gives up."""
        for heap in (self._timed, self._fired, self._to_arm):
            if heap:
                yield heap[0].time
        yield from map(self._deadline_ns, self._armed)

    def _arm(self, now_ns: int) -> None:
        while self._to_arm and self._to_arm[0].time <= now_ns:
            number = heapq.heappop(self._to_arm).fault
            self._armed[number] = 0

    def _record_quiet_time(self, event: TriggerEvent, now_ns: int) -> int:
        """Return for how long the file of ``event`` had not changed; ``FOREVER`` if it has none."""
        if event.kind is not ChangesFile:
            return FOREVER
        previous_ns = self._changed_at_ns.get(event, -FOREVER)
        self._changed_at_ns[event] = now_ns
        return now_ns - previous_ns

    def _never_fired(self, number: int, until: str) -> str:
        if seen := self._armed.get(number):
            count = self._trigger(number).count
            return f"never began, because its event happened only {seen} of {count} times {until}"
        return f"never began, because its event did not happen {until}"

    def _deadline_ns(self, number: int) -> int:
        within_ns = self._trigger(number).within_ns
        return FOREVER if within_ns is None else self.faults[number].at + within_ns

    def _trigger(self, number: int) -> Trigger:
        trigger = self.faults[number].trigger
        assert trigger is not None, number
        return trigger
