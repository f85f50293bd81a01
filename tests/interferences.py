"""Make the journal's records of Hearsay's own trouble."""

from __future__ import annotations

from hearsay.base.units import Nanos
from hearsay.histories.cluster.event import Interference, InterferenceKind


def interference(kind: InterferenceKind, since: int, until: int, node: str = "") -> Interference:
    """Return one that is journaled at its end, and described by the name of its kind."""
    return Interference(
        time=Nanos(until),
        kind=kind,
        since=Nanos(since),
        until=Nanos(until),
        description=kind.value,
        node=node,
    )


def paused(since: int, until: int) -> Interference:
    return interference(InterferenceKind.PAUSE, since, until)
