"""The union of all classes of faults, as data that can be printed, stored and replayed.

A fault does not say how long it lasts; a schedule does.  The class of each fault, in
``nemesis.faults``, says what it does, how it is undone and which capabilities a system needs.  This
module joins them into one union.
"""

from __future__ import annotations

from typing import TypeAlias

from msgspec import Struct

from hearsay.nemesis.faults.clock import AnyClockFault
from hearsay.nemesis.faults.custom import Custom
from hearsay.nemesis.faults.damage import AnyDamageFault
from hearsay.nemesis.faults.disk import AnyDiskFault
from hearsay.nemesis.faults.membership import MembershipFault
from hearsay.nemesis.faults.network import NetworkFault, Partition, degraded_name
from hearsay.nemesis.faults.process import ProcessFault
from hearsay.nemesis.faults.upgrade import Downgrade, Upgrade
from hearsay.nemesis.links.conditions import CUT


class HealAll(Struct, frozen=True, tag_field="kind", tag="heal-all"):
    """The fault that undoes all others.  Every schedule ends with it.

    It heals links, resumes paused nodes, starts stopped ones, and adds removed members back.
    """

    def describe(self) -> str:
        return "heal all"


Fault: TypeAlias = (
    NetworkFault
    | ProcessFault
    | AnyClockFault
    | AnyDiskFault
    | AnyDamageFault
    | MembershipFault
    | Upgrade
    | Downgrade
    | Custom
    | HealAll
)


def kind_of(fault: Fault) -> str:
    """Return the fault's name, as ``--faults`` spells it: "partition:isolate", "kill" ...

    A partition that only degrades its links is named after their condition ("partition:slow"),
    because checkers take the name of a shape to mean a cut.
    """
    if isinstance(fault, Custom):
        return fault.name
    if isinstance(fault, Partition) and fault.how != CUT:
        return degraded_name(fault.how)
    return str(fault.__struct_config__.tag)
