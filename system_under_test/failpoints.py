"""The faults that a node can inject into itself, as data: see ``System.failpoints``."""

from __future__ import annotations

from typing import TypeAlias

from msgspec import Struct

from hearsay.system_under_test.control import Moment
from hearsay.system_under_test.machine import MachineCondition


class SteadyClock(Struct, frozen=True, tag_field="condition", tag="steady-clock"):
    """The end of all conditions of a clock: it goes on from what it shows, at the right rate."""


class PowerLoss(Struct, frozen=True, tag_field="condition", tag="power-loss"):
    """A loss of power: the node drops the writes that it has not synced, and ends at once.

    If ``torn`` is true, a part of those writes survives.
    """

    torn: bool


class CrashPoint(Struct, frozen=True, tag_field="condition", tag="crash-point"):
    """A crash of the node, the ``count``-th time from now on that it reaches ``moment``."""

    moment: Moment
    count: int


Failpoint: TypeAlias = MachineCondition | SteadyClock | PowerLoss | CrashPoint
