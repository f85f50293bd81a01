"""Name lost writes and stale reads in the same way, whichever workload has shown them.  No I/O.

A store that forgets its last second shows "linearizable: nonlinearizable: lost-write" with
registers, and "set-full: lost-element" with sets.  With transactions it shows "lasting-loss", and
by chance some of the cycles that follow from it.  The *general signature* of all these is
"any: lost-write".
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from hearsay.checker.models.register import CasRegister
from hearsay.checker.signature import by_signature
from hearsay.checker.verdict import Anomaly, Invalid, Verdict
from hearsay.histories.call import CompareAndSet, Dequeue, Increment, Ok, Read
from hearsay.histories.history import History
from hearsay.histories.op import Op, answer_of, precedes

LOST_WRITE: Final = "any: lost-write"
STALE_READ: Final = "any: stale-read"


def _with_client_order(*kinds: str) -> frozenset[str]:
    return frozenset(f"{kind}-{order}" for kind in kinds for order in ("process", "realtime"))


_LOSSES: Final = frozenset({"lost-write", "lost-element", "lost-entry", "lasting-loss"})
_UNSEEN: Final = (
    "G-single",
    "G-nonadjacent",
    "no-atomic-order",
    "no-causal-order",
    "no-snapshot-order",
)
"""In these anomalies, a transaction does not see a write that its snapshot must have."""
_SKEWS: Final = ("G2-item", "G2", "no-serial-order")
"""Old answers lead to these, too, but so does snapshot isolation without any."""
_MISSES: Final = (
    _with_client_order(*_UNSEEN)
    | {"missed-write", "non-monotonic", "write-causally-overwritten", "write-causally-missed"}
    | {"read-your-writes-violation", "monotonic-reads-violation", "missed-past-process"}
)
"""An answer is too old, but the anomaly does not show whether the newer write still exists."""
_CONSEQUENCES: Final = (
    _MISSES
    # A lost write seems to come after the later writes, because no read shows it before them.
    | _with_client_order("G0", "G1c", *_SKEWS)
    | {*_UNSEEN, *_SKEWS, "G-cursor", "G-update", "write-skew", "lost-update", "write-conflict"}
    | {"long-fork", "prefix-violation", "causal-violation", "incompatible-order"}
    | {"diverging-logs", "inconsistent-offsets", "missed-event", "misordered-events"}
)
"""A lost write leads to these, because later calls build on the state before it."""
_DUPLICATES: Final = ("duplicate-element", "duplicated-element")


def general_signatures(verdicts: Mapping[str, Verdict], history: History) -> dict[str, str]:
    """Map each signature of a run to its general signature, or to itself if it has none."""
    found = by_signature(verdicts)
    counted = {name for name, it in verdicts.items() if isinstance(it, Invalid) and it.loss}
    losing = counted | {it.checker for it in found if _name(str(it)) in _LOSSES}
    missing = {it.checker for it in found if it.kind in _MISSES}
    general = {}
    for signature, anomalies in found.items():
        text = str(signature)
        if is_vague(text) and (of_counter := _old_sums(anomalies, history)):
            name = of_counter
        elif signature.checker in losing and all(
            _may_follow_loss(text, it, history) for it in anomalies
        ):
            name = LOST_WRITE
        elif (signature.checker in missing and signature.kind in _with_client_order(*_SKEWS)) or (
            signature.symptom == "lost-write" and not counted and _is_lag(anomalies, history)
        ):
            name = STALE_READ
        else:
            name = generalize(text)
        general[text] = text if _is_other_bug(name, anomalies, history) else name
    return general


def generalize(signature: str) -> str:
    """Return the general signature that ``signature`` has by its name alone, or else itself."""
    if (name := _name(signature)) in _LOSSES:
        return LOST_WRITE
    return STALE_READ if name == "stale-read" or name in _MISSES else signature


def is_vague(signature: str) -> bool:
    """Return whether a signature says only that some answer is wrong, and not in which way."""
    return _name(signature).startswith("impossible-")


def _name(signature: str) -> str:
    return signature.partition(": ")[2].removeprefix("nonlinearizable: ")


def _ops(anomaly: Anomaly, history: History) -> list[Op]:
    return [history.op(index) for index in anomaly.evidence if index < len(history.ops)]


def _has_fault(history: History, since_ns: int, ops: Sequence[Op]) -> bool:
    """Return whether a fault was active between ``since_ns`` and the end of ``ops``."""
    last_ns = max((op.completed for op in ops), default=0)
    return any(since_ns <= fault.ended and fault.began <= last_ns for fault in history.faults)


def _is_other_bug(general: str, anomalies: Sequence[Anomaly], history: History) -> bool:
    """Return whether ``anomalies`` only look like ``general``, as a wrong compare-and-set does."""
    if general == STALE_READ:
        return all(
            it.culprit is not None and _has_swapped(history.op(it.culprit)) for it in anomalies
        )
    return general == LOST_WRITE and (
        not all(_has_fault(history, 0, _ops(it, history)) for it in anomalies)
        or all(_outlived_faults(it, history) for it in anomalies)
    )


def _has_swapped(op: Op) -> bool:
    return type(op.call) is CompareAndSet and not CasRegister().observes_only(
        op.call, answer_of(op)
    )


def _outlived_faults(anomaly: Anomaly, history: History) -> bool:
    """Return whether the node that misses a write had made or read it since the last fault."""
    if anomaly.symptom != "lost-write" or anomaly.culprit is None:
        return False
    culprit = history.op(anomaly.culprit)
    read = Read(culprit.call.key)
    other_reads = (op for op in history.ops if op.call == read and op.outcome != culprit.outcome)
    return any(
        op.node == culprit.node
        and isinstance(op.outcome, Ok)
        and precedes(op, culprit)
        and not _has_fault(history, op.invoked, [culprit])
        for op in (*_ops(anomaly, history), *other_reads)
    )


def _is_lag(anomalies: Sequence[Anomaly], history: History) -> bool:
    """Return whether just one read misses a write, which was made while its node had a fault."""
    if len(anomalies) > 1 or len(ops := _ops(anomalies[0], history)) < 2:
        return False
    *_, write, read = ops
    return type(read.call) is Read and any(
        fault.confirmed <= write.invoked <= fault.ended
        for fault in history.faults
        if read.node in fault.nodes and write.node not in fault.nodes
    )


def _may_follow_loss(signature: str, anomaly: Anomaly, history: History) -> bool:
    ops, name = _ops(anomaly, history), _name(signature)
    is_lost_dequeue = name in _DUPLICATES and any(type(op.call) is Dequeue for op in ops)
    # A weak isolation level shows the same cycles as a loss, but also while no fault is near.
    since_ns = min(op.invoked for op in ops) if len(ops) > 1 and not anomaly.given else 0
    is_consequence = name in _CONSEQUENCES or is_vague(signature) or is_lost_dequeue
    return is_consequence and _has_fault(history, since_ns, ops)


def _old_sums(anomalies: Sequence[Anomaly], history: History) -> str | None:
    """Return the general signature if each anomaly shows a sum that its counter had earlier.

    The increments in between are lost if the next one builds on that old sum, too.
    """
    sums = {op.index: total for op in history.ops if (total := _sum_before(op)) is not None}
    is_lost = []
    for anomaly in anomalies:
        if anomaly.culprit not in sums:
            return None
        culprit, old = history.op(anomaly.culprit), sums[anomaly.culprit]
        ops = [op for op in map(history.op, sums) if op.call.key == culprit.call.key]
        if old != 0 and not any(sums[op.index] == old for op in ops if precedes(op, culprit)):
            return None
        later = [op for op in ops if type(op.call) is Increment and op.index >= culprit.index]
        is_lost += [sums[op.index] == old for op in later[:1]]
    if any(is_lost):
        return LOST_WRITE
    return STALE_READ if is_lost else None


def _sum_before(op: Op) -> int | None:
    """Return the sum that an operation found in its counter, if its answer shows that."""
    match op.call, op.outcome:
        case Read(), Ok(values=(int() | None as total,)):
            return total or 0
        case Increment(by=by), Ok(values=(int(total),)):
            return total - by
        case _:
            return None
