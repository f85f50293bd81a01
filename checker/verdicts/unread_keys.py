"""Count the keys that a run has written but not read at its end; their loss would not show."""

from __future__ import annotations

from typing import Final

from hearsay.checker.verdicts.verdict import Verdict, with_left_out
from hearsay.histories.calls.call import (
    Add,
    Append,
    CompareAndSet,
    Dequeue,
    Enqueue,
    Failed,
    Increment,
    Ok,
    Poll,
    Put,
    Read,
    Send,
    Write,
)
from hearsay.histories.final_reads import full_key, steps_of
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op

_WRITES: Final = frozenset({Write, CompareAndSet, Put, Append, Add, Increment, Enqueue, Send})


def with_unread_keys(verdict: Verdict, history: History) -> Verdict:
    """Return ``verdict`` with the number of written keys that a run's final reads did not cover."""
    if history.last_reads_from in (0, FOREVER):
        return verdict  # The history is from a file, or its run ended before the final reads.

    written: set[str] = set()
    read: set[str] = set()
    has_final_reads = False
    for op in history.ops:
        steps = steps_of(op.call)
        if op.invoked < history.last_reads_from:
            for step in steps:
                if type(step) in _WRITES and type(op.outcome) is not Failed:
                    written.add(_object_of(op, step.key))
        elif all(isinstance(step, Read | Poll | Dequeue) for step in steps):
            has_final_reads = True
            if isinstance(op.outcome, Ok):
                read.update(_object_of(op, step.key) for step in steps)

    # Some workloads store nothing that could be read at the end.
    count = len(written - read) if has_final_reads else 0
    reason = "written keys without a final read"
    return with_left_out(verdict, ((reason, count),)) if count else verdict


def _object_of(op: Op, key: str) -> str:
    # The workload "log" appends in ``txn log { append log 1 }``, but reads with ``read log``.
    return key if key == op.call.key else full_key(op, key)
