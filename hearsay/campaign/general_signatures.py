"""Name lost writes and stale reads in the same way, whichever workload has shown them.  No I/O.

A store that forgets its last second shows "linearizable: nonlinearizable: lost-write" with
registers, and "set-full: lost-element" with sets.  With transactions it shows "lasting-loss", and
by chance some of the cycles that follow from it.  The *general signature* of all these is
"any: lost-write".
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from hearsay.checker.signature import by_signature
from hearsay.checker.verdict import Anomaly, Invalid, Verdict
from hearsay.histories.history import History

LOST_WRITE: Final = "any: lost-write"
STALE_READ: Final = "any: stale-read"

_LOSSES: Final = frozenset({"lost-write", "lost-element", "lost-entry", "lasting-loss"})
_MISSING_CYCLES: Final = ("G-single", "G-nonadjacent", "G2-item", "G2")
"""In these cycles, some transaction misses a write."""
_MISSES: Final = frozenset(
    {"missed-write", "non-monotonic", "write-causally-overwritten", "write-causally-missed"}
    | {"read-your-writes-violation", "monotonic-reads-violation"}
    | {f"{cycle}-{order}" for cycle in _MISSING_CYCLES for order in ("process", "realtime")}
)
"""An answer is too old, but the anomaly does not show whether the newer write still exists."""
_CONSEQUENCES: Final = (
    _MISSES
    | {*_MISSING_CYCLES, "lost-update", "incompatible-order"}
    | {"diverging-logs", "inconsistent-offsets", "missed-event", "misordered-events"}
    | {"impossible-read", "impossible-txn", "impossible-increment"}
)
"""A lost write leads to these, because later calls build on the state before it."""


def general_signatures(verdicts: Mapping[str, Verdict], history: History) -> dict[str, str]:
    """Map each signature of a run to its general signature, or to itself if it has none."""
    found = by_signature(verdicts)
    losing = {it.checker for it in found if _name(str(it)) in _LOSSES}
    losing |= {name for name, it in verdicts.items() if isinstance(it, Invalid) and it.loss}
    general = {}
    for signature, anomalies in found.items():
        text = str(signature)
        follows_loss = (
            signature.checker in losing
            and _name(text) in _CONSEQUENCES
            and all(_spans_a_fault(it, history) for it in anomalies)
        )
        general[text] = LOST_WRITE if follows_loss else generalize(text)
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


def _spans_a_fault(anomaly: Anomaly, history: History) -> bool:
    """Return whether a fault came between the operations of a proof, or before its only one.

    A weak isolation level shows the same cycles as a loss, but also while no fault is near.
    """
    ops = [history.op(index) for index in anomaly.evidence if index < len(history.ops)]
    first_ns = min(op.invoked for op in ops) if len(ops) > 1 and not anomaly.given else 0
    last_ns = max((op.completed for op in ops), default=0)
    return any(first_ns <= fault.ended and fault.began <= last_ns for fault in history.faults)
