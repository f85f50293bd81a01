"""Find entries out of order in polled logs, and tell whether the nodes or ``log`` are to blame."""

from __future__ import annotations

from collections.abc import Sequence, Set
from dataclasses import dataclass
from typing import Final

from hearsay.histories.cluster.poll import LogEntry

_CONTEXT_ENTRIES: Final = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Disorder:
    """The first entry of a log whose ``index`` is not above that of its predecessor.

    ``position`` counts the entries before it, and ``entries`` are those around it.
    """

    position: int
    index: int
    problem: str
    entries: tuple[LogEntry, ...]


class DisorderTracker:
    """Remembers where the log of each node was out of order."""

    def __init__(self) -> None:
        self._found: dict[str, dict[tuple[int, int], Disorder]] = {}
        """The disorders of each node, by their position and index."""

    @property
    def nodes(self) -> Set[str]:
        """Return the nodes that have shown a log long enough to have an order."""
        return self._found.keys()

    def record(self, node: str, log: Sequence[LogEntry]) -> Disorder | None:
        """Note a reading of the log of ``node``, and return its disorder, if it has one."""
        if len(log) < 2:
            return None
        found = self._found.setdefault(node, {})
        if disorder := _first_disorder(log):
            found[disorder.position, disorder.index] = disorder
        return disorder

    def common(self) -> Disorder | None:
        """Return a disorder that all ``nodes`` have had, so that the method is the likely cause.

        A method that returns the newest entry first goes wrong at the same position on every node.
        One that sorts indexes as text (1, 10, 11, 2) goes wrong at the same index.
        """
        by_node = [
            ({position for position, _ in found}, {index for _, index in found})
            for found in self._found.values()
        ]
        # A common disorder must be among those of any one node.
        of_first_node = next(iter(self._found.values()), {})
        for disorder in of_first_node.values():
            if all(disorder.position in positions for positions, _ in by_node):
                return disorder
            if all(disorder.index in indexes for _, indexes in by_node):
                return disorder
        return None


def _first_disorder(log: Sequence[LogEntry]) -> Disorder | None:
    for position in range(1, len(log)):
        before, index = log[position - 1].index, log[position].index
        if index > before:
            continue
        problem = f"entry {index} " + ("twice" if index == before else f"after entry {before}")
        entries = log[max(0, position - _CONTEXT_ENTRIES) : position + _CONTEXT_ENTRIES]
        return Disorder(position=position, index=index, problem=problem, entries=tuple(entries))
    return None
