"""Measure the longest time in which clients tried to write in vain, whatever the faults were.

A stall begins with a write, and lasts for as long as writes wait or keep failing.  If the write at
1.0 s succeeds, and the next one is made at 3.7 s and succeeds at once, there was no stall.

This is a measurement and no verdict: a run that kills all nodes has a long stall, and is valid.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum, auto
from itertools import takewhile

from msgspec import Struct

from hearsay.checker.liveness.stalls import STALL_MIN_NS, ok_completion_times
from hearsay.histories.calls.call import Ok
from hearsay.histories.calls.op_classes import class_of, ops_by_class
from hearsay.histories.cluster.event import Completed, Event, Note
from hearsay.histories.history import History
from hearsay.histories.op import Op
from hearsay.histories.text.formatting import join_names, list_names

_FAULTS_SHOWN_MAX = 3


class LongestStall(Struct, frozen=True, order=True):
    """A time without a successful write, and the faults that were active in it: "kill of n0"."""

    duration_ns: int = 0
    faults: tuple[str, ...] = ()

    @property
    def length(self) -> str:
        return f"{self.duration_ns / 1e9:.1f} s without a successful write"

    def __str__(self) -> str:
        faults = self.faults
        if len(faults) > _FAULTS_SHOWN_MAX:
            shown = _FAULTS_SHOWN_MAX - 1
            faults = (*faults[:shown], f"{len(faults) - shown} more faults")
        during = f"during {join_names(faults)}" if faults else "while no fault was active"
        return f"{self.length}, {during}"


def longest_stall(events: Sequence[Event], history: History) -> LongestStall:
    """Return the longest stall of writes in the run with this journal; it is 0 without writes."""
    writes = ops_by_class(history)["writes"]
    if not writes:
        return LongestStall()

    until_ns = _end_of_measurement_ns(events, history, writes)
    stalls = _stalls(_steps(events, history), until_ns)
    began_ns, ended_ns = max(stalls, key=lambda stall: stall[1] - stall[0], default=(0, 0))

    faults = dict.fromkeys(
        f"{fault.kind} of {list_names(fault.nodes)}" if fault.nodes else fault.kind
        for fault in history.faults
        if fault.began < ended_ns and fault.ended > began_ns
    )
    return LongestStall(ended_ns - began_ns, tuple(faults))


class _Step(IntEnum):
    """What happens to a call.  Steps at the same time are taken in this order."""

    WRITE_BEGINS = auto()
    WRITE_FAILS = auto()
    OTHER_CALL_FAILS = auto()
    OTHER_CALL_SUCCEEDS = auto()
    WRITE_SUCCEEDS = auto()


def _steps(events: Sequence[Event], history: History) -> list[tuple[int, _Step]]:
    """Return (time, step) for the calls of a run, in order."""
    # A call of unknown outcome has no end in the history, but its client did give up at some time.
    ended_ns = {event.op: event.time for event in events if type(event) is Completed}
    steps: list[tuple[int, _Step]] = []
    for op in history.ops:
        is_ok = type(op.outcome) is Ok
        if class_of(op.call, op.outcome) == "writes":
            steps.append((op.invoked, _Step.WRITE_BEGINS))
            end = _Step.WRITE_SUCCEEDS if is_ok else _Step.WRITE_FAILS
        else:
            end = _Step.OTHER_CALL_SUCCEEDS if is_ok else _Step.OTHER_CALL_FAILS
        steps.append((ended_ns.get(op.index, op.completed), end))
    return sorted(steps)


def _stalls(steps: Iterable[tuple[int, _Step]], until_ns: int) -> Iterator[tuple[int, int]]:
    """Yield (start, end) each time a stall is seen to go on, up to ``until_ns``."""
    waiting = 0  # The number of writes in flight.
    began_ns: int | None = None  # When the first write since the latest success was tried.
    busy_since_ns = 0  # Since when some write has always been in flight, without a success.
    failed_ns = -1  # When a call last failed during a stall.
    is_outage = False  # Whether no call at all has succeeded since a write failed.

    for time_ns, step in takewhile(lambda timed: timed[0] <= until_ns, steps):
        if began_ns is None:
            if step is _Step.WRITE_BEGINS:
                began_ns = busy_since_ns = time_ns
                waiting = 1
            continue

        match step:
            case _Step.WRITE_BEGINS:
                if not waiting:
                    busy_since_ns = time_ns
                waiting += 1
            case _Step.WRITE_FAILS:
                waiting -= 1
                is_outage, failed_ns = True, time_ns
                yield began_ns, time_ns
            case _Step.OTHER_CALL_FAILS if is_outage:
                # After an unknown outcome, many clients only read until they get an answer again.
                failed_ns = time_ns
                yield began_ns, time_ns
            case _Step.WRITE_SUCCEEDS:
                # If nobody tried between the last failure and this write, that time does not count.
                yield began_ns if busy_since_ns <= failed_ns else busy_since_ns, time_ns
                waiting -= 1
                is_outage, busy_since_ns = False, time_ns
                began_ns = time_ns if waiting else None
            case _:
                is_outage = False

    if waiting and began_ns is not None:
        yield began_ns if busy_since_ns <= failed_ns else busy_since_ns, until_ns


def _end_of_measurement_ns(events: Sequence[Event], history: History, writes: Sequence[Op]) -> int:
    """Return the time until which a lack of successful writes counts as a stall.

    That is normally when healing begins, because no writes are made while the cluster is healed and
    read.  But if the calls after that go on failing, or only the writes among them, the stall lasts
    until they succeed.
    """
    notes = (event for event in events if isinstance(event, Note) and event.topic == "healing")
    healing_ns = next((note.time for note in notes), history.ops[-1].invoked)

    end_ns: int = healing_ns
    for ops in (history.ops, writes):
        later = [op for op in ops if op.invoked >= healing_ns]
        if not later:
            continue
        failing_until_ns = min(ok_completion_times(later), default=later[-1].invoked)
        if failing_until_ns - later[0].invoked > STALL_MIN_NS:
            end_ns = max(end_ns, failing_until_ns)
    return end_ns
