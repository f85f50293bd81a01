"""Find the nodes that lag after healing: they give no status, or have not applied all commits.

Suppose that the leader reports commit index 90 when the faults are healed. That is the *target*. A
member lags until both its commit index and its applied index have reached 90, however far the
leader has got by then. A node whose role is "spare" holds no replica, and need not catch up.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from hearsay.base.names import NodeId
from hearsay.base.units import SECOND, Nanos
from hearsay.histories.cluster.event import Wait
from hearsay.histories.cluster.poll import SPARE, StatusPoll

_FIELDS: Final = ("commit_index", "applied_index")
_SPARE_MIN_NS: Final = 3 * SECOND
"""A node need not catch up once it has been spare for this long after healing; a guess.

A replica that keeps wiping its data and trying again is spare, too, but only for moments.
"""


class _Position(NamedTuple):
    """A node has had this ``value`` of an index ``since`` then."""

    value: int
    since: Nanos


class LagTracker:
    """Follows the indexes in a run's statuses.  Those that a node never reports are ignored."""

    def __init__(self) -> None:
        self._positions: dict[str, dict[str, _Position]] = {name: {} for name in _FIELDS}
        """The latest position for each of ``_FIELDS``, and then for each node."""
        self._highest = dict.fromkeys(_FIELDS, 0)
        self._targets: dict[str, int] = {}
        """The highest value of each index at healing; empty before then."""
        self._ever_answered: set[str] = set()
        self._answered_since_healing: set[str] = set()
        self._spare_since: dict[str, Nanos] = {}
        self._last_answer_ns: dict[str, Nanos] = {}
        """It leaves out the nodes that are spare."""

    @property
    def _is_healed(self) -> bool:
        return bool(self._targets)

    def record(self, poll: StatusPoll) -> None:
        self._ever_answered.add(poll.node)
        self._answered_since_healing.add(poll.node)
        if poll.status.role == SPARE:
            self._record_spare(poll)
        else:
            self._record_indexes(poll)

    def _record_spare(self, poll: StatusPoll) -> None:
        self._last_answer_ns.pop(poll.node, None)
        since = self._spare_since.setdefault(poll.node, poll.answered)
        if self._is_healed and poll.answered - since >= _SPARE_MIN_NS:
            for positions in self._positions.values():
                positions.pop(poll.node, None)

    def _record_indexes(self, poll: StatusPoll) -> None:
        self._spare_since.pop(poll.node, None)
        self._last_answer_ns[poll.node] = poll.answered
        for name, positions in self._positions.items():
            value = getattr(poll.status, name)
            known = positions.get(poll.node)
            if value is None:
                continue
            if known is None or known.value != value:
                positions[poll.node] = _Position(value, poll.answered)
                self._highest[name] = max(self._highest[name], value)

    def indexes(self) -> dict[NodeId, int]:
        """Return the latest applied index of each node, or else its commit index."""
        latest: dict[NodeId, int] = {}
        for positions in self._positions.values():  # The applied index comes last, and so wins.
            for node, position in positions.items():
                latest[NodeId(node)] = position.value
        return {node: index for node, index in latest.items() if node not in self._spare_since}

    def record_healing(self) -> None:
        """Set the targets.  Later entries do not count: followers may learn of them only later."""
        self._targets = dict(self._highest)
        self._answered_since_healing.clear()
        self._spare_since.clear()

    def lagging(self, members: Mapping[str, str], leader: str | None) -> list[Wait]:
        """Return a ``Wait`` for each member that lags or is silent; none before healing.

        ``members`` maps the name of each to its ``Node.role``.
        """
        if not self._is_healed:
            return []
        waits = (*self._behind(members, leader), *self._silent(members))
        return list({wait.node: wait for wait in waits}.values())  # Keep each node's last reason.

    def _behind(self, members: Mapping[str, str], leader: str | None) -> Iterator[Wait]:
        target = 0
        for name, highest in self._targets.items():
            positions = {
                node: position
                for node, position in self._positions[name].items()
                if node in members
            }
            ahead = [positions[leader]] if leader in positions else positions.values()
            # A deposed leader may have reported entries that are gone; other checkers cover that.
            still_held = max((position.value for position in ahead), default=0)
            reachable = min(highest, still_held)
            # What was committed must be applied, too, so the commit index's target carries over.
            target = max(target, reachable)

            for node, (value, since) in sorted(positions.items()):
                if value < target:
                    reason = (
                        f"has been at {name.replace('_', ' ')} {value} since {since / 1e9:.3f} s,"
                        f" but the leader had reached {target} at healing"
                    )
                    yield Wait(node, (), reason, lags_since=since)

    def _silent(self, members: Mapping[str, str]) -> Iterator[Wait]:
        # The nodes of some roles, such as routers, have no status at all.
        reporting_roles = {role for node, role in members.items() if node in self._ever_answered}
        for node, role in members.items():
            if role in reporting_roles and node not in self._ever_answered:
                yield Wait(node, (), "has never given a status", lags_since=Nanos(0))

        for node, since in sorted(self._last_answer_ns.items()):
            if node in members and node not in self._answered_since_healing:
                reason = f"has given no status since {since / 1e9:.3f} s"
                yield Wait(node, (), reason, lags_since=since)
