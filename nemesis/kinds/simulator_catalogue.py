"""The stock faults that the simulator supports."""

from __future__ import annotations

from typing import Final

from hearsay.base.units import MS, SECOND
from hearsay.nemesis.conditions import CrashMoment
from hearsay.nemesis.faults.clock import ClockSkew
from hearsay.nemesis.faults.damage import needs_files
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.network import LinkConditionFault
from hearsay.nemesis.faults.process import CrashAt
from hearsay.nemesis.faults.target import AnyNode, Follower, Leader, Minority
from hearsay.nemesis.faults.upgrade import Upgrade
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.kinds import (
    FAULT_KINDS,
    SAMPLE_NODES,
    FaultKind,
    fixed_templates,
    templates_of,
)
from hearsay.nemesis.links.conditions import ByteCondition


def _why_not_simulated(fault: Fault) -> str | None:
    if isinstance(fault, Upgrade):
        return "simulated nodes have only one version"
    if needs_files(fault):
        return "the simulator damages files only by flipping a bit of its choice"
    if isinstance(fault, LinkConditionFault) and isinstance(fault.condition, ByteCondition):
        return "simulated messages have no bytes"
    if isinstance(fault, CrashAt) and (reason := fault.unsupported_reason(at_syscalls=False)):
        return f"the simulator {reason}"
    return None


CRASHES_AT_STEPS: Final = FaultKind(
    FAULT_KINDS["crash"].summary,
    fixed_templates(
        CrashAt(Leader(), CrashMoment.AFTER_SYNC),
        CrashAt(Leader(), CrashMoment.SEND, count=2),
        CrashAt(AnyNode(), CrashMoment.BEFORE_SYNC, count=3),
        CrashAt(Follower(), CrashMoment.AFTER_SYNC, count=2),
        CrashAt(AnyNode(), CrashMoment.ANY, count=25),
        CrashAt(AnyNode(), CrashMoment.AFTER_RENAME),
    ),
)
"""Replaces the stock kind "crash", whose moments are system calls.

A simulated node crashes at steps of its host, such as between two sends.  The counts are guesses.
"""

_SMALL_SKEWS: Final = FaultKind(
    FAULT_KINDS["clock:skew"].summary,
    fixed_templates(
        ClockSkew(Leader(), 3 * SECOND),
        ClockSkew(AnyNode(), -1 * SECOND),
        ClockSkew(Minority(), 500 * MS),
    ),
)
"""Replaces the stock kind, which skews clocks by up to an hour.  The offsets are guesses.

A simulated clock never goes back: it stands still until the true time has caught up.  Undoing a
skew of an hour would thus stop the node's timers for the rest of the run.
"""

_ANY_WRONG_CLOCK: Final = FaultKind(
    "clocks are set forward or back, or run far too fast or slow",
    fixed_templates(
        *templates_of("clock", SAMPLE_NODES, FAULT_KINDS),
        *templates_of("clock:rate", SAMPLE_NODES, FAULT_KINDS),
    ),
)
"""Replaces the stock kind.  A simulated node has one clock, so a jump breaks its leases, too."""

SIMULATOR_CATALOGUE: Final = Catalogue(
    kinds={
        **FAULT_KINDS,
        "crash": CRASHES_AT_STEPS,
        "clock": _ANY_WRONG_CLOCK,
        "clock:skew": _SMALL_SKEWS,
    },
    unsupported_reason=_why_not_simulated,
)
"""The stock faults that the simulator injects."""
