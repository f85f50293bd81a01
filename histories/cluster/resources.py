"""What a system must use for a kind of fault to have any effect on it."""

from __future__ import annotations

from enum import Enum
from typing import Final


class Resource(Enum):
    """Something that faults break.  A live run measures whether its nodes use it at all."""

    FILES = "files"
    PEER_LINKS = "links between nodes"
    QUORUM_LINKS = "links from each client to all nodes"
    """The nodes never talk, and the clients coordinate them.  Partitions then cut these links."""
    CLOCKS = "clocks"


_BROKEN_BY: Final = {
    **dict.fromkeys(("power", "crash", "disk", "damage"), Resource.FILES),
    **dict.fromkeys(("partition", "lossy", "calls:duplicate"), Resource.PEER_LINKS),
    "clock": Resource.CLOCKS,
}
"""The resource that each kind of fault needs.

Other faults of links, such as "slow", are not listed. They also hit the links of the clients, so
they take effect even if the nodes never talk to each other.
"""


def resource_of(kind: str) -> Resource | None:
    """Return what a kind or variant of faults needs; ``None`` if it applies to every system."""
    return _BROKEN_BY.get(kind, _BROKEN_BY.get(kind.partition(":")[0]))
