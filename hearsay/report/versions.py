"""Say which version of the system each node ran, and when."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Final

from hearsay.histories.cluster.event import Event, FaultBegan
from hearsay.histories.text.formatting import format_seconds
from hearsay.nemesis.faults.upgrade import Downgrade, Upgrade
from hearsay.options.options import RunOptions
from hearsay.planning.faults import node_names

_DIRECTIONS: Final = {kind.__struct_config__.tag: kind.direction for kind in (Upgrade, Downgrade)}


def version_lines(options: RunOptions, events: Iterable[Event]) -> list[str]:
    """Return a line for each node, if the system names versions; otherwise none."""
    if not (versions := options.versions):
        return []
    lines = {str(node): f"{node} ran version {versions[0]}" for node in node_names(options)}
    for node, time_ns, version in version_changes(options, events):
        lines[node] += f" until {format_seconds(time_ns)}, then {version}"
    return list(lines.values())


def version_changes(options: RunOptions, events: Iterable[Event]) -> Iterator[tuple[str, int, str]]:
    """Yield (node, time in ns, new version) for each upgrade or downgrade."""
    indexes = Counter[str]()  # The position of each node in ``options.versions``; all begin at 0.
    for event in events:
        if isinstance(event, FaultBegan) and event.kind in _DIRECTIONS:
            for node in event.nodes:
                indexes[node] += _DIRECTIONS[event.kind]
                yield node, event.time, options.versions[indexes[node]]
