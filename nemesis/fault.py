"""All faults, as data that can be printed, stored, replayed and shrunk.

A fault does not say how long it lasts; a schedule does.  The class of each fault, in
``nemesis.faults``, says what it does, how it is undone and which capabilities a system needs.  This
module joins them into one union, and other packages import them from here.
"""

from __future__ import annotations

from typing import TypeAlias

from msgspec import Struct

from hearsay.nemesis.faults.clock import (
    AnyClockFault,
    BumpClock,
    DriftClock,
    SkewClock,
    StrobeClock,
)
from hearsay.nemesis.faults.disk import (
    AnyDiskFault,
    FailSync,
    FillDisk,
    FlipBit,
    LoseDisk,
    LosePower,
    ReadOnlyDisk,
    SlowDisk,
    TearLog,
)
from hearsay.nemesis.faults.membership import (
    MembershipFault,
    RemoveNode,
    ReplaceNode,
    TransferLeadership,
)
from hearsay.nemesis.faults.network import (
    CUT,
    BadWeather,
    Bridge,
    FlappingPrimary,
    Halves,
    Impair,
    Isolate,
    LeaderSide,
    MajoritiesRing,
    NetworkFault,
    NonTransitive,
    OneWay,
    Partition,
    PartitionFault,
    ResetConnections,
    Shun,
    Sieve,
    SlowLinks,
)
from hearsay.nemesis.faults.process import CrashAt, Kill, Pause, ProcessFault, Terminate
from hearsay.system_under_test.conditions import name_of

__all__ = [
    "BadWeather",
    "Bridge",
    "BumpClock",
    "CrashAt",
    "DriftClock",
    "FailSync",
    "Fault",
    "FillDisk",
    "FlappingPrimary",
    "FlipBit",
    "Halves",
    "HealAll",
    "Impair",
    "Isolate",
    "Kill",
    "LeaderSide",
    "LoseDisk",
    "LosePower",
    "MajoritiesRing",
    "NonTransitive",
    "OneWay",
    "PartitionFault",
    "Pause",
    "ReadOnlyDisk",
    "RemoveNode",
    "ReplaceNode",
    "ResetConnections",
    "Shun",
    "Sieve",
    "SkewClock",
    "SlowDisk",
    "SlowLinks",
    "StrobeClock",
    "TearLog",
    "Terminate",
    "TransferLeadership",
    "kind_of",
]


class HealAll(Struct, frozen=True, tag_field="kind", tag="heal-all"):
    """The fault that undoes all others.  Every schedule ends with it.

    It heals links, resumes paused nodes, starts stopped ones, and adds removed members back.
    """

    def describe(self) -> str:
        return "heal all"


Fault: TypeAlias = (
    NetworkFault | ProcessFault | AnyClockFault | AnyDiskFault | MembershipFault | HealAll
)


def kind_of(fault: Fault) -> str:
    """Return the fault's name in journals: "isolate", "kill" ...

    Checkers assume that a name such as "isolate" means that links were cut. So a partition that
    only degrades its links is named after their condition instead, such as "slow". The same goes
    for an ``Impair``.
    """
    if isinstance(fault, Impair) or (isinstance(fault, Partition) and fault.how != CUT):
        return name_of(fault.condition)
    tag = fault.__struct_config__.tag
    assert isinstance(tag, str)
    return tag
