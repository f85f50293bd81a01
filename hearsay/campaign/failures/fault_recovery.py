"""Find in a history when the system had recovered from each fault.  No I/O.

A failover is not over when its fault is.  Here the old leader n0 goes on until it hears of n1, and
what it has acknowledged after the partition is lost, too::

    partition   [-----------]
    n0          ok  ok  ok  ok  ok  ok  refused  refused
    n1                  ok  ok  ok  ok  ok  ok  ok  ok
                                      ^ recovered

The system has recovered once only one of the nodes that acknowledged writes still serves.  If
followers pass calls on, all nodes keep serving.  It has then recovered once they read each other's
writes again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.checker.interface.observations import elements_of, identities_of
from hearsay.checker.liveness.fault_timeline import SETTLING_MIN_NS
from hearsay.checker.losses.missed_writes import accesses_of
from hearsay.histories.calls.call import Ok
from hearsay.histories.calls.op_classes import class_of
from hearsay.histories.calls.values import fast_value_key
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import FOREVER, Op

_RIVAL_WRITES_MIN: Final = 10
"""A node whose writes fail has stepped down once the others have acknowledged this many.

One failure is too little, because a leader may abort a transaction, too.  The value is a guess.
"""


def recovery_windows(history: History, faults: Iterable[FaultWindow]) -> list[tuple[int, int]]:
    """Return (began, recovered) for each series of overlapping ``faults``, in order.

    A window ends with its faults, unless the answers show that the system took longer.
    """
    spans = _merged(faults)
    if not spans:
        return []

    # First test whether the nodes read each other's writes before any fault; they may never do so.
    # The shards of a store never read each other's writes, and the value of a counter does not say
    # who wrote it.  Such nodes always look apart, so their answers say nothing about a recovery.
    write_of_value = _unique_writes(history)
    first_fault_ns, _ = spans[0]
    healthy = [op for op in history.ops if op.completed < first_fault_ns]
    writers = {op.node for op in healthy if _is_acknowledged_write(op)}
    if not writers or _reunited_ns(writers, healthy, write_of_value, since_ns=0) == FOREVER:
        return spans

    windows = []
    previous_recovery_ns = 0
    next_starts_ns = [*(began_ns for began_ns, _ in spans[1:]), FOREVER]
    for (began_ns, ended_ns), until_ns in zip(spans, next_starts_ns, strict=True):
        ops = [op for op in history.ops if previous_recovery_ns <= op.invoked < until_ns]
        recovered_ns = _recovered_ns(ops, write_of_value, began_ns=began_ns, ended_ns=ended_ns)
        # The final reads are made after the system has settled, so they always count.
        recovered_ns = max(ended_ns, min(recovered_ns, history.last_reads_from))
        windows.append((began_ns, recovered_ns))
        previous_recovery_ns = recovered_ns
    return windows


def _recovered_ns(
    ops: Sequence[Op],
    write_of_value: Mapping[tuple[str, Hashable], Op],
    *,
    began_ns: int,
    ended_ns: int,
) -> int:
    """Return when, after one series of faults, one writer served alone or all were reunited."""
    # An election that began under the fault may end after it.  A much later one has another cause,
    # so its losses are not those of the fault.
    takeover_deadline_ns = ended_ns + max(ended_ns - began_ns, SETTLING_MIN_NS)
    last_answers_ns = _last_answers_ns(ops, takeover_deadline_ns)
    rivals = {node: last for node, last in last_answers_ns.items() if last > ended_ns}
    if len(rivals) <= 1:
        return ended_ns

    # If n0 last answers at 9 s and n1 at 20 s, then n1 serves alone from 9 s on.
    alone_ns = sorted(rivals.values())[-2]
    return min(alone_ns, _reunited_ns(rivals, ops, write_of_value, since_ns=ended_ns))


def _merged(faults: Iterable[FaultWindow]) -> list[tuple[int, int]]:
    spans: list[tuple[int, int]] = []
    for began_ns, ended_ns in sorted((fault.began, fault.ended) for fault in faults):
        if spans and began_ns <= spans[-1][1]:
            spans[-1] = (spans[-1][0], max(spans[-1][1], ended_ns))
        else:
            spans.append((began_ns, ended_ns))
    return spans


@dataclass(slots=True)
class _Writer:
    """A node that acknowledges writes.  Each such write replaces this record by a new one."""

    last_answer_ns: int
    has_failed_since_write: bool = False
    rival_writes_since: int = 0

    @property
    def has_stepped_down(self) -> bool:
        return self.has_failed_since_write and self.rival_writes_since >= _RIVAL_WRITES_MIN


def _last_answers_ns(ops: Sequence[Op], takeover_deadline_ns: int) -> dict[str, int]:
    """Map each node that acknowledged a write by the deadline to the time of its last answer."""
    writers: dict[str, _Writer] = {}
    for op in ops:
        writer = writers.get(op.node)
        if _is_acknowledged_write(op):
            for rival in writers.keys() - {op.node}:
                writers[rival].rival_writes_since += 1
            # After the deadline no node becomes a writer, but one that still is goes on.
            if op.invoked <= takeover_deadline_ns or (writer and not writer.has_stepped_down):
                writers[op.node] = _Writer(op.completed)
        elif writer is None or writer.has_failed_since_write:
            continue  # What a follower answers to reads does not prolong the failover.
        elif isinstance(op.outcome, Ok):
            writer.last_answer_ns = max(writer.last_answer_ns, op.completed)
        elif not op.call.read_only:
            writer.has_failed_since_write = True
    return {node: writer.last_answer_ns for node, writer in writers.items()}


def _reunited_ns(
    nodes: Collection[str],
    ops: Sequence[Op],
    write_of_value: Mapping[tuple[str, Hashable], Op],
    *,
    since_ns: int,
) -> int:
    """Return when all ``nodes`` were joined, directly or through others; or FOREVER.

    Two nodes are *joined* once one reads a write that the other took after ``since_ns``.
    """
    if len(nodes) == 1:
        return since_ns
    group_of = {op.node: {op.node} for op in ops}
    for op in ops:
        for write in _writes_read_by(op, write_of_value):
            if write.invoked >= since_ns and write.node not in group_of[op.node]:
                joined = group_of[op.node] | group_of.get(write.node, set())
                group_of.update(dict.fromkeys(joined, joined))
                if joined.issuperset(nodes):
                    return op.completed
    return FOREVER


def _writes_read_by(op: Op, write_of_value: Mapping[tuple[str, Hashable], Op]) -> Iterator[Op]:
    for access in accesses_of(op):
        if not access.is_write:
            values = identities_of(elements_of(access.value))
            yield from filter(None, (write_of_value.get((access.key, value)) for value in values))


def _unique_writes(history: History) -> dict[tuple[str, Hashable], Op]:
    """Map each key and value to the operation that wrote it, if only one did."""
    writes = [
        ((access.key, fast_value_key(access.value)), op)
        for op in history.ops
        for access in accesses_of(op)
        if access.is_write
    ]
    counts = Counter(written for written, _ in writes)
    return {written: op for written, op in writes if counts[written] == 1}


def _is_acknowledged_write(op: Op) -> bool:
    return isinstance(op.outcome, Ok) and class_of(op.call, op.outcome) == "writes"
