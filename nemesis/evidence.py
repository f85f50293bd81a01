"""The evidence that a fault took effect, or that it had none."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final


@dataclass(frozen=True, slots=True)
class Evidence:
    """The observed effect of a fault on the system.

    For example, ``Evidence("failed 12 writes", effect=True)``.  A fault whose ``effect`` is false
    does not count as tested.

    Attributes:
        description: A description, such as "dropped 812 bytes on 4 links"; "" if there is nothing
            to say.
        effect: True if the fault took effect on the system; ``None`` if that is unknown.
        lost_files: (node, file) for the files whose unsynced changes a power loss has dropped.
        outside_files: The data files that it has kept, because they lie outside the directories.
    """

    description: str = ""
    effect: bool | None = None
    lost_files: tuple[tuple[str, str], ...] = ()
    outside_files: tuple[str, ...] = ()


NO_TRAFFIC: Final = Evidence("there was no traffic on the affected links", effect=False)
"""The ``Evidence`` for a link condition that never affected any traffic."""


def merge_evidence(parts: Iterable[Evidence]) -> Evidence:
    """Merge the evidence from the parts of one fault; the fault took effect if any part did."""
    found = tuple(parts)
    effects = [part.effect for part in found]
    effect: bool | None = None
    if True in effects:
        effect = True
    elif effects and None not in effects:
        effect = False

    # Parts that say the same are mentioned once.
    description = "; ".join(dict.fromkeys(part.description for part in found if part.description))
    lost_files = tuple(file for part in found for file in part.lost_files)
    outside_files = tuple(file for part in found for file in part.outside_files)
    return Evidence(description, effect, lost_files, outside_files)
