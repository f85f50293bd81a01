"""Recognize a read that fell into the middle of a write.

Some stores first remove the old value, and then add the new one.  Suppose that n0 has had a value
for k3 since 1 s, and is paused from 2 s to 3 s.  At 4 s a read finds k3 empty, while a write of k3
is under way.  The pause lies between the last good answer and the bad one, but it explains nothing:
a pause only delays, and n0 was not behind.  The write does.
"""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.checker.losses.missed_writes import accesses_of
from hearsay.checker.verdicts.diagnosis import NO_DIAGNOSIS, Diagnosis
from hearsay.checker.verdicts.proofs import Operations
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.calls.call import Ok
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import Op, precedes
from hearsay.histories.text.notation import describe_call, describe_key


def diagnose_race(
    history: History, anomaly: Anomaly, read: Op, suspects: Sequence[FaultWindow]
) -> Diagnosis:
    """Blame the write during which ``read`` found its key empty, unless a suspect explains that."""
    concurrent = anomaly.proof.concurrent if isinstance(anomaly.proof, Operations) else ()
    writes = [op for op in map(history.op, concurrent) if isinstance(op.outcome, Ok)]
    seen = [access for access in accesses_of(read) if not access.is_write]
    if not writes or len(seen) != 1 or seen[0].value is not None:
        return NO_DIAGNOSIS
    if any(effects_of(fault.kind) != Effect.PAUSES_PROCESS for fault in suspects):
        return NO_DIAGNOSIS

    # A replica that never got the key answers nil, too.  And after a pause, a deposed leader may
    # undo the writes that it took meanwhile.  So the node must have had the key before any pause,
    # unless it is the only one.
    key = seen[0].key
    is_alone = all(op.node in ("", read.node) for op in history.ops)
    began_ns = (fault.began for fault in suspects)
    until_ns = read.invoked if is_alone else min([read.invoked, *began_ns])
    earlier = (op for op in history.ops if precedes(op, read) and op.completed <= until_ns)
    if not any(op.node == read.node and _shows_value(op, key) for op in earlier):
        return NO_DIAGNOSIS

    write = writes[0]
    return Diagnosis(
        f"op {read.index} found {describe_key(key)} empty while op {write.index}"
        f" ({describe_call(write.call)}) was under way, although {read.node or 'the system'} had"
        " a value for it before",
        (read.node,) if read.node else (),
        remarks=("that suggests a race: a write may remove the old value before it adds the new",),
    )


def _shows_value(op: Op, key: str) -> bool:
    accesses = accesses_of(op) if isinstance(op.outcome, Ok) else ()
    return any(access.key == key and access.value is not None for access in accesses)
