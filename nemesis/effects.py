"""The words in which faults are injected: links, crash points, and the evidence."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum
from typing import Final, Literal, TypeAlias


@dataclass(frozen=True, slots=True, order=True)
class Link:
    """Everything that travels from ``source`` to ``target``: both requests and replies.

    ``CLIENTS`` stands for all clients together.
    """

    source: str
    target: str


CLIENTS = "clients"


@dataclass(frozen=True, slots=True)
class Evidence:
    """The observed effect of a fault on the system.

    For example, ``Evidence("failed 12 writes", effect=True)``.  A fault whose ``effect`` is false
    does not count as tested.

    Attributes:
        words: A description, such as "dropped 812 bytes on 4 links"; "" if there is nothing to say.
        effect: True if the fault took effect on the system; ``None`` if that is unknown.
    """

    words: str = ""
    effect: bool | None = None


UNMET: Final = Evidence("there was no traffic for the fault to disturb", effect=False)
"""The ``Evidence`` for a link condition that never affected any traffic."""


def together(parts: Iterable[Evidence]) -> Evidence:
    """Merge the evidence from the parts of one fault; the fault took effect if any part did."""
    found = tuple(parts)
    effects = [part.effect for part in found]
    known = True in effects or (effects and None not in effects)
    # Parts that say the same are mentioned once.
    words = "; ".join(dict.fromkeys(part.words for part in found if part.words))
    return Evidence(words, True in effects if known else None)


Tearing: TypeAlias = bool | Literal["prefix", "sectors"]
"""How much of a file's unsynced data survive a power loss.

With ``False``, none; with "prefix", the first part; with "sectors", any of them; and with ``True``,
a part of a kind that the system chooses at random.
"""


Corruption: TypeAlias = Literal["flip-bit", "zero-block", "truncate", "restore"]


class Moment(Enum):
    """A kind of crash point: a step of a node, such as a write, at which it can be killed.

    The first four are steps of a simulated node.  In a live run, Hearsay finds ``ANY`` and the rest
    among a node's system calls.
    """

    ANY = "any"
    PERSIST = "persist"
    PERSISTED = "persisted"
    """Crash after a write has reached the disk, but before the node learns that it has."""
    SEND = "send"
    BEFORE_WRITE = "before-write"
    AFTER_WRITE = "after-write"
    BEFORE_SYNC = "before-sync"
    AFTER_SYNC = "after-sync"
    BEFORE_RENAME = "before-rename"
    AFTER_RENAME = "after-rename"


STEPS: Final = (Moment.ANY, Moment.PERSIST, Moment.PERSISTED, Moment.SEND)
CALLS: Final = (Moment.ANY, *(moment for moment in Moment if moment not in STEPS))
