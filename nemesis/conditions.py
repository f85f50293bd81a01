"""The conditions that a fault can impose on one machine's clock or disk, as data.

A condition is imposed and lifted again. Several may be active at the same time, and their effects
combine. In a live run a clock that jumps is the wall clock. A simulated node has only a monotonic
clock, which jumps forward, and stands still instead of going back.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Final, Literal, TypeAlias

from msgspec import Struct

from hearsay.base.errors import BadField
from hearsay.base.units import Nanos


@dataclass(frozen=True, slots=True, order=True)
class Link:
    """Everything that travels from ``source`` to ``target``: both requests and replies.

    ``CLIENTS`` stands for all clients together.
    """

    source: str
    target: str


CLIENTS = "clients"


Tearing: TypeAlias = bool | Literal["prefix", "sectors"]
"""How much of a file's unsynced data survive a power loss.

With ``False``, none; with "prefix", the first part; with "sectors", any of them; and with ``True``,
a part of a kind that the system chooses at random.
"""


Corruption: TypeAlias = Literal["flip-bit", "zero-block", "truncate", "restore"]


class CrashMoment(Enum):
    """A kind of crash point: a step of a node, such as a write, at which it can be killed.

    In a live run, Hearsay finds them among a node's system calls; ``SEND`` exists only in simulated
    runs. ``RARE`` exists only in live runs, and lets Hearsay choose the call (see ``rare_steps``).
    """

    ANY = "any"
    SEND = "send"
    BEFORE_WRITE = "before-write"
    AFTER_WRITE = "after-write"
    BEFORE_SYNC = "before-sync"
    AFTER_SYNC = "after-sync"
    BEFORE_RENAME = "before-rename"
    AFTER_RENAME = "after-rename"
    RARE = "rare"


SYSCALL_MOMENTS: Final = tuple(moment for moment in CrashMoment if moment is not CrashMoment.SEND)
SIMULATED_MOMENTS: Final = tuple(moment for moment in CrashMoment if moment is not CrashMoment.RARE)


class Bumped(Struct, frozen=True, tag_field="condition", tag="bumped"):
    """A clock that was set forward by ``offset_ns`` once, or back if that is negative.

    When the condition is lifted, the clock continues from the time it shows.
    """

    offset_ns: int


class Skewed(Struct, frozen=True, tag_field="condition", tag="skewed"):
    """A clock that is ahead by ``offset_ns``, or behind if negative, until this is lifted."""

    offset_ns: int


DRIFT_MIN_PPM: Final = -500_000
DRIFT_MAX_PPM: Final = 1_000_000
"""A clock runs at least half as fast as it should, and at most twice as fast; a guess."""


class Drifting(Struct, frozen=True, tag_field="condition", tag="drifting"):
    """A clock that runs too fast by ``ppm`` parts per million, or too slow if that is negative."""

    ppm: int

    def __post_init__(self) -> None:
        if not DRIFT_MIN_PPM <= self.ppm <= DRIFT_MAX_PPM:
            raise BadField("ppm", f"{self.ppm} is not in {DRIFT_MIN_PPM}..{DRIFT_MAX_PPM}")


class Strobing(Struct, frozen=True, tag_field="condition", tag="strobing"):
    """A clock that jumps ``offset_ns`` ahead and back again, switching every ``period_ns``."""

    offset_ns: Nanos
    period_ns: Nanos

    def __post_init__(self) -> None:
        for name in ("offset_ns", "period_ns"):
            if getattr(self, name) <= 0:
                raise BadField(name, f"{getattr(self, name)} is not positive")


class Full(Struct, frozen=True, tag_field="condition", tag="full"):
    """A full disk.  With ``reclaims``, a node gets back the room of the files that it deletes."""

    reclaims: bool = False


class SlowToSync(Struct, frozen=True, tag_field="condition", tag="slow-to-sync"):
    """A disk on which every sync takes ``latency_ns`` longer."""

    latency_ns: Nanos

    def __post_init__(self) -> None:
        if self.latency_ns <= 0:
            raise BadField("latency_ns", f"{self.latency_ns} is not positive")


class ReadOnly(Struct, frozen=True, tag_field="condition", tag="read-only"):
    """A disk on which every write fails."""


class FailingSync(Struct, frozen=True, tag_field="condition", tag="failing-sync"):
    """A disk whose next sync fails; the data may or may not be there afterwards."""


ClockCondition: TypeAlias = Bumped | Skewed | Drifting | Strobing
DiskCondition: TypeAlias = Full | SlowToSync | ReadOnly | FailingSync
