"""Say which version of the system each node ran, and when."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from hearsay.histories.cluster.event import Event, FaultBegan
from hearsay.histories.formatting import format_seconds
from hearsay.nemesis.faults.upgrade import Downgrade, Upgrade
from hearsay.runs.options import RunOptions

_DIRECTIONS: Final = {it.__struct_config__.tag: it.direction for it in (Upgrade, Downgrade)}


def version_lines(options: RunOptions, events: Iterable[Event]) -> list[str]:
    """Return a line for each node, if the system names versions; otherwise none."""
    if not (versions := options.versions):
        return []
    indexes = {f"n{number}": 0 for number in range(options.nodes)}
    lines = {node: f"{node} ran version {versions[0]}" for node in indexes}
    for event in events:
        if isinstance(event, FaultBegan) and event.kind in _DIRECTIONS:
            for node in event.nodes:
                indexes[node] += _DIRECTIONS[event.kind]
                lines[node] += (
                    f" until {format_seconds(event.time)}, then {versions[indexes[node]]}"
                )
    return list(lines.values())
