"""Measure the longest time in which clients saw no write succeed, whatever the faults were.

This is a measurement and no verdict: a run that kills all nodes has a long stall, and is valid.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from msgspec import Struct

from hearsay.checker.liveness.stalls import STALL_MIN_NS, ok_completion_times
from hearsay.histories.calls.op_classes import ops_by_class
from hearsay.histories.cluster.event import Event, Note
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
    successes_ns = [time_ns for time_ns in ok_completion_times(writes) if time_ns < until_ns]
    gaps = pairwise((writes[0].invoked, *successes_ns, until_ns))
    began_ns, ended_ns = max(gaps, key=lambda gap: gap[1] - gap[0])

    faults = dict.fromkeys(
        f"{fault.kind} of {list_names(fault.nodes)}" if fault.nodes else fault.kind
        for fault in history.faults
        if fault.began < ended_ns and fault.ended > began_ns
    )
    return LongestStall(max(0, ended_ns - began_ns), tuple(faults))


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
