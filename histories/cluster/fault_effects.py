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
    DISTURBS_LINKS = auto()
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
    HINDERS_DISK = auto()
    """Writes are slow or fail, and the node is told so."""
    FORGETS = auto()
    """Data that the disk had confirmed as durable may be lost."""
    CHANGES_MEMBERS = auto()
    HANDS_OVER = auto()
    """A working leader gives up its leadership to another node."""


_ENDS: Final = Effect.ENDS_PROCESS

EFFECTS: Final = {
    "partition": Effect.CUTS_LINKS,
    "partition:slow": Effect.DISTURBS_LINKS,
    "slow": Effect.DISTURBS_LINKS,
    "lossy": Effect.DISTURBS_LINKS,
    "connections": Effect.DISTURBS_LINKS,
    "calls": Effect.DISTURBS_LINKS,
    "kill": _ENDS,
    "kill:terminate": _ENDS | Effect.HANDS_OVER,
    "pause": Effect.PAUSES_PROCESS,
    "crash": Effect.MAY_END_PROCESS,
    "crash:torn": _ENDS,
    "power": _ENDS,
    "disk": Effect.HINDERS_DISK,
    "damage": _ENDS | Effect.FORGETS,
    "clock": Effect.SHIFTS_CLOCK | Effect.TURNS_CLOCK_BACK,
    "clock:rate": Effect.SHIFTS_CLOCK,
    "clock:drift": Effect.SHIFTS_CLOCK,
    "membership": Effect.CHANGES_MEMBERS,
    "membership:transfer": Effect.HANDS_OVER,
    "membership:replace": _ENDS | Effect.FORGETS | Effect.CHANGES_MEMBERS,
}
"""The effects of each kind of fault, and of those variants that differ from their kind."""


def effects_of(kind: str, unknown: Effect = Effect.NOTHING) -> Effect:
    """Return what the fault that a journal calls ``kind`` does; ``unknown`` for no stock fault."""
    return EFFECTS.get(kind, EFFECTS.get(kind.partition(":")[0], unknown))


def may_forget(kind: str) -> bool:
    """Return whether the fault may destroy synced data, as any that is not a stock fault may."""
    return Effect.FORGETS in effects_of(kind, Effect.FORGETS)


FAILURE_MODES: Final = Effect.ENDS_PROCESS | Effect.PAUSES_PROCESS | Effect.CUTS_LINKS
"""The ways to lose a leader.  A system may notice one at once, and another only by a time-out."""


def failure_mode(kind: str) -> Effect:
    """Return the one of ``FAILURE_MODES`` that a kind of fault causes without warning, if any."""
    effects = effects_of(kind)
    return Effect.NOTHING if effects & Effect.HANDS_OVER else effects & FAILURE_MODES
