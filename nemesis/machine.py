"""The conditions that a fault can impose on one machine's clock or disk, as data.

A condition is imposed and lifted again. Several may be active at the same time, and their effects
combine. In a live run a clock that jumps is the wall clock. A simulated node has only a monotonic
clock, which jumps forward, and stands still instead of going back.
"""

from __future__ import annotations

from typing import TypeAlias

from msgspec import Struct

from hearsay.base.errors import WrongField
from hearsay.base.names import Nanos


class Bumped(Struct, frozen=True, tag_field="condition", tag="bumped"):
    """A clock that was set forward by ``offset_ns`` once, or back if that is negative.

    When the condition is lifted, the clock continues from the time it shows.
    """

    offset_ns: int


class Skewed(Struct, frozen=True, tag_field="condition", tag="skewed"):
    """A clock that is ahead by ``offset_ns``, or behind if negative, until this is lifted."""

    offset_ns: int


class Drifting(Struct, frozen=True, tag_field="condition", tag="drifting"):
    """A clock that runs too fast by ``ppm`` parts per million, or too slow if that is negative."""

    ppm: int

    def __post_init__(self) -> None:
        if not -500_000 <= self.ppm <= 1_000_000:
            raise WrongField("ppm", f"{self.ppm} is not in -500000..1000000")


class Strobing(Struct, frozen=True, tag_field="condition", tag="strobing"):
    """A clock that jumps ``offset_ns`` ahead and back again, switching every ``period_ns``."""

    offset_ns: Nanos
    period_ns: Nanos

    def __post_init__(self) -> None:
        for name in ("offset_ns", "period_ns"):
            if getattr(self, name) <= 0:
                raise WrongField(name, f"{getattr(self, name)} is not positive")


class Full(Struct, frozen=True, tag_field="condition", tag="full"):
    """A full disk: a node can write only as many bytes as it frees."""


class SlowToSync(Struct, frozen=True, tag_field="condition", tag="slow-to-sync"):
    """A disk on which every sync takes ``latency_ns`` longer."""

    latency_ns: Nanos

    def __post_init__(self) -> None:
        if self.latency_ns <= 0:
            raise WrongField("latency_ns", f"{self.latency_ns} is not positive")


class ReadOnly(Struct, frozen=True, tag_field="condition", tag="read-only"):
    """A disk on which every write fails."""


class FailingSync(Struct, frozen=True, tag_field="condition", tag="failing-sync"):
    """A disk whose next sync fails; the data may or may not be there afterwards."""


ClockCondition: TypeAlias = Bumped | Skewed | Drifting | Strobing
DiskCondition: TypeAlias = Full | SlowToSync | ReadOnly | FailingSync
