"""What nodes answer when they are asked for their status or their log, and how a run stores it.

A run's ``polls.jsonl`` has one ``NodePoll`` on each line after its version.  The polls of one node
are in the order in which it was asked, and never overlap; those of different nodes are not
simultaneous.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Sequence
from operator import attrgetter
from typing import TYPE_CHECKING, Final, TypeAlias

from msgspec import Struct

from hearsay.base.units import Nanos

LEADER: Final = "leader"
"""The role of a leader in a stored poll, however the system spells it."""
SPARE: Final = "spare"
"""The role of a node that holds no replica."""

_LEADER_ALIASES: Final = frozenset({LEADER, "leading", "primary", "master"})
_ROLE_PREFIX: Final = re.compile(r"^(.*[.:]|(raft|state|role|_)+)")
"""What enumerations put before a role: "Role.LEADER", "StateLeader", "RAFT_STATE_LEADER"."""


if TYPE_CHECKING:
    Digest: TypeAlias = int | str | bytes
else:  # What is stored: JSON cannot tell bytes from text.
    Digest = int | str


class Status(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What a node says about itself, as ``Replicated.status`` returns it.  Give what you have.

    The fields need not be read at one instant, and need not be durable.

    Attributes:
        term: The node's current term (its epoch or view).
        role: "leader" (or "primary", "master", "leading"), in any case; any other word, such as
            "follower" or "candidate", means that the node does not lead.  A "spare" holds no
            replica, and so need not catch up.
        commit_index: The index of the last entry that the node knows to be committed.
        applied_index: The index of the last entry that its state reflects.  Entries that change
            nothing count, too; otherwise an idle node would seem to lag behind its commit index.
        digest: Any int, str or bytes that is equal for equal states, on every node.
        atomic: True if the node read all these fields at one instant, under one lock for example.
            Two such statuses that contradict each other are a violation, and not just a warning.
    """

    term: int | None = None
    role: str | None = None
    commit_index: int | None = None
    applied_index: int | None = None
    digest: Digest | None = None
    atomic: bool = False


class LogEntry(Struct, frozen=True, array_like=True):
    """One entry of a node's log, as ``Replicated.log`` returns them: ``LogEntry(7, 2, "put x 1")``.

    Attributes:
        index: Its position in the log.
        term: The term in which a leader created it.
        digest: Any int, str or bytes that is equal for equal contents, on every node.
    """

    index: int
    term: int
    digest: Digest


class _Poll(Struct, frozen=True, kw_only=True, tag_field="poll"):
    """An answer that ``node`` gave at some time between ``requested`` and ``answered``.

    Both times are on the journal's clock.  ``incarnation`` is the number of the node's starts so
    far, from 1; the whole answer comes from that incarnation.
    """

    node: str
    incarnation: int
    requested: Nanos
    answered: Nanos


class StatusPoll(_Poll, frozen=True, kw_only=True, tag="status"):
    """A node's status.  Its role is ``LEADER``, another word in lower case, or ``None``."""

    status: Status


class LogPoll(_Poll, frozen=True, kw_only=True, tag="log"):
    """A node's log, as its difference from the node's previous ``LogPoll``, of any incarnation.

    The log consists of the previous log's entries with indexes in ``range(*kept)``, and then
    ``added``.  Its indexes ascend.  They may begin anywhere (after a snapshot, say), and have gaps,
    as ZAB's zxids and an oplog's timestamps do.  If the system has a status, that is asked right
    before and right after the log.
    """

    kept: tuple[int, int]
    added: tuple[LogEntry, ...]

    def log(self, previous: Sequence[LogEntry]) -> list[LogEntry]:
        """Return the whole log, given the one of the node's previous ``LogPoll``."""
        return [*slice_log(previous, *self.kept), *self.added]


class DisorderedLogPoll(_Poll, frozen=True, kw_only=True, tag="disordered-log"):
    """A log whose indexes do not ascend.  It has only the ``entries`` around the first such place.

    ``problem`` describes that place: "entry 4 twice".
    """

    entries: tuple[LogEntry, ...]
    problem: str


NodePoll: TypeAlias = StatusPoll | LogPoll | DisorderedLogPoll


def normalize_role(role: str) -> str:
    """Return ``LEADER`` for any spelling, such as "StateLeader"; other roles in lower case."""
    role = _ROLE_PREFIX.sub("", role.strip().lower())
    return LEADER if role in _LEADER_ALIASES else role


def diff_logs(
    previous: Sequence[LogEntry], log: Sequence[LogEntry]
) -> tuple[tuple[int, int], tuple[LogEntry, ...]]:
    """Return ``kept`` and ``added`` of the ``LogPoll`` that turns ``previous`` into ``log``."""
    if not log:
        return (0, 0), ()
    common = 0
    for old, new in zip(slice_log(previous, log[0].index, log[-1].index + 1), log, strict=False):
        if old != new:
            break
        common += 1
    kept = (log[0].index, log[common - 1].index + 1) if common else (0, 0)
    return kept, tuple(log[common:])


def slice_log(log: Sequence[LogEntry], start: int, stop: int) -> Sequence[LogEntry]:
    """Return the entries of ``log`` whose indexes are in ``range(start, stop)``."""
    index = attrgetter("index")
    return log[bisect_left(log, start, key=index) : bisect_left(log, stop, key=index)]
