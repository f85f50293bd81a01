"""Decide whether one fault can be singled out, or whether an earlier one may still be at work.

A worker is killed, and is back at 5.0 s.  When it reconnects at 5.8 s, it wedges the broker.  If a
harmless pause happens to be active just then, it must not be blamed.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from hearsay.base.units import SECOND
from hearsay.histories.history import FaultWindow

AFTERMATH_NS: Final = 3 * SECOND
"""A fault may have effects for this long after its end, while nodes restart or reconnect.

The value is a guess.  It decides only which faults are named or listed, and never a verdict.
"""


def ended_shortly_before(faults: Iterable[FaultWindow], at_ns: int) -> list[FaultWindow]:
    """Return the faults that had ended at ``at_ns``, but may still have had effects."""
    disturbing = (fault for fault in faults if fault.may_have_disturbed)
    return [fault for fault in disturbing if at_ns - AFTERMATH_NS <= fault.ended < at_ns]


def sole_suspect(
    active: Sequence[FaultWindow], faults: Iterable[FaultWindow], since_ns: int
) -> FaultWindow | None:
    """Return the only ``active`` fault, unless a different one ended shortly before ``since_ns``.

    An earlier fault of the same kind on the same nodes is no rival, because whoever looks into the
    one also looks into the other.
    """
    if len(active) != 1:
        return None
    (only,) = active
    recent = ended_shortly_before(faults, since_ns)
    is_alone = all((fault.kind, fault.nodes) == (only.kind, only.nodes) for fault in recent)
    return only if is_alone else None
