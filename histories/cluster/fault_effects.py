"""The effects of each kind of fault on nodes and links, for use by checkers and reports.

A journal names a fault by its kind only.  Everything that depends on the kind (what may still be
expected of the cluster, the fault's colour in reports) is derived from the one table here.
"""

from __future__ import annotations

from enum import Flag, auto
from typing import Final


class Effect(Flag):
    """The effect that a fault has while it is active, or leaves behind."""

    NOTHING = 0
    """No known effect.  Histories of other tools have kinds of faults that are not listed here."""
    CUTS_LINKS = auto()
    """Links are cut, in one direction or both."""
    DEGRADES_LINKS = auto()
    """Links are slow, lose, repeat or reorder messages, or refuse connections."""
    ENDS_PROCESS = auto()
    """The node's process ends when the fault begins."""
    MAY_END_PROCESS = auto()
    """The node's process may end while the fault is active, but need not."""
    PAUSES_PROCESS = auto()
    SHIFTS_CLOCK = auto()
    """The node's clock jumps or runs at a wrong rate."""
    TURNS_CLOCK_BACK = auto()
    """The clock may go backwards."""
    DEGRADES_DISK = auto()
    """Writes are slow or fail, and the node gets the errors."""
    LOSES_DATA = auto()
    """Data that the disk had confirmed as durable may be lost."""
    CHANGES_MEMBERS = auto()
    TRANSFERS_LEADERSHIP = auto()
    """A working leader gives up its leadership to another node."""


_ENDS: Final = Effect.ENDS_PROCESS

EFFECTS: Final = {
    "partition": Effect.CUTS_LINKS,
    "partition:slow": Effect.DEGRADES_LINKS,
    "slow": Effect.DEGRADES_LINKS,
    "lossy": Effect.DEGRADES_LINKS,
    "connections": Effect.DEGRADES_LINKS,
    "calls": Effect.DEGRADES_LINKS,
    "kill": _ENDS,
    "kill:terminate": _ENDS | Effect.TRANSFERS_LEADERSHIP,
    "upgrade": _ENDS | Effect.TRANSFERS_LEADERSHIP,
    "pause": Effect.PAUSES_PROCESS,
    "crash": Effect.MAY_END_PROCESS,
    "crash:torn": _ENDS,
    "power": _ENDS,
    "disk": Effect.DEGRADES_DISK,
    "damage": _ENDS | Effect.LOSES_DATA,
    "clock": Effect.SHIFTS_CLOCK | Effect.TURNS_CLOCK_BACK,
    "clock:rate": Effect.SHIFTS_CLOCK,
    "clock:drift": Effect.SHIFTS_CLOCK,
    "membership": Effect.CHANGES_MEMBERS,
    "membership:transfer": Effect.TRANSFERS_LEADERSHIP,
    "membership:replace": _ENDS | Effect.LOSES_DATA | Effect.CHANGES_MEMBERS,
}
"""The effects of each kind of fault, and of those variants that differ from their kind."""


def effects_of(kind: str, default: Effect = Effect.NOTHING) -> Effect:
    """Return what the fault that a journal calls ``kind`` does; ``default`` for no stock fault."""
    return EFFECTS.get(kind, EFFECTS.get(kind.partition(":")[0], default))


def may_lose_data(kind: str) -> bool:
    """Return whether the fault may destroy synced data, as any that is not a stock fault may."""
    return Effect.LOSES_DATA in effects_of(kind, Effect.LOSES_DATA)


FAILURE_MODES: Final = Effect.ENDS_PROCESS | Effect.PAUSES_PROCESS | Effect.CUTS_LINKS
"""The ways to lose a leader.  A system may notice one at once, and another only by a time-out."""


def failure_mode(kind: str) -> Effect:
    """Return the one of ``FAILURE_MODES`` that a kind of fault causes without warning, if any."""
    effects = effects_of(kind)
    # A leader that is asked to end may hand over first, so that is no loss without warning.
    return Effect.NOTHING if effects & Effect.TRANSFERS_LEADERSHIP else effects & FAILURE_MODES
