"""Find the nodes that lag after healing: they give no status, or have not applied all commits."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from hearsay.base.names import NodeId
from hearsay.base.units import SECOND, Nanos
from hearsay.histories.cluster.event import Wait
from hearsay.histories.cluster.poll import SPARE, StatusPoll

_FIELDS: Final = ("commit_index", "applied_index")
_SPARE_MIN_NS: Final = 3 * SECOND
"""A replica that keeps wiping its data and trying again is spare, too, but only for moments."""


class _Position(NamedTuple):
    """A node has had this ``value`` of an index ``since`` then."""

    value: int
    since: Nanos


class LagTracker:
    """Follows the indexes in a run's statuses.  Those that a node never reports are ignored."""

    def __init__(self) -> None:
        self._positions: dict[str, dict[str, _Position]] = {name: {} for name in _FIELDS}
        self._highest = dict.fromkeys(_FIELDS, 0)
        self._targets: dict[str, int] = {}
        self._polled: set[str] = set()
        self._polled_since_healing: set[str] = set()
        self._spare_since: dict[str, Nanos] = {}
        self._answered_ns: dict[str, Nanos] = {}

    def record(self, poll: StatusPoll) -> None:
        self._polled.add(poll.node)
        self._polled_since_healing.add(poll.node)
        if poll.status.role == SPARE:
            self._answered_ns.pop(poll.node, None)
            since = self._spare_since.setdefault(poll.node, poll.answered)
            if self._targets and poll.answered - since >= _SPARE_MIN_NS:  # Only after healing.
                for positions in self._positions.values():
                    positions.pop(poll.node, None)
            return
        self._spare_since.pop(poll.node, None)
        self._answered_ns[poll.node] = poll.answered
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
        by_field = self._positions.values()
        latest = {NodeId(node): it.value for field in by_field for node, it in field.items()}
        return {node: index for node, index in latest.items() if node not in self._spare_since}

    def record_healing(self) -> None:
        """Fix the goals.  Later entries do not count: followers may learn of them only later."""
        self._targets = dict(self._highest)
        self._polled_since_healing.clear()
        self._spare_since.clear()

    def lagging(self, members: Mapping[str, str], leader: str | None) -> list[Wait]:
        """Return a ``Wait`` for each member that lags or is silent; none before healing.

        ``members`` maps the name of each to its ``Node.role``.
        """
        return list({wait.node: wait for wait in self._waits(members, leader)}.values())

    def _waits(self, members: Mapping[str, str], leader: str | None) -> Iterator[Wait]:
        target = 0
        for name, highest in self._targets.items():
            positions = {node: it for node, it in self._positions[name].items() if node in members}
            ahead = [positions[leader]] if leader in positions else positions.values()
            # A deposed leader may have had entries that are gone; other checkers cover that.  The
            # commit index comes first, and what was committed must be applied, too.
            target = max(target, min(highest, max((it.value for it in ahead), default=0)))
            for node, (value, since) in sorted(positions.items()):
                if value < target:
                    reason = (
                        f"has been at {name.replace('_', ' ')} {value} since {since / 1e9:.3f} s,"
                        f" but the leader had reached {target} at healing"
                    )
                    yield Wait(node, (), reason, lags_since=since)
        # The nodes of some roles, such as routers, have no status at all.
        reporting_roles = {role for node, role in members.items() if node in self._polled}
        for node, role in members.items() if self._targets else ():
            if role in reporting_roles and node not in self._polled:
                yield Wait(node, (), "has never given a status", lags_since=Nanos(0))
        for node, since in sorted(self._answered_ns.items()) if self._targets else ():
            if node in members and node not in self._polled_since_healing:
                reason = f"has given no status since {since / 1e9:.3f} s"
                yield Wait(node, (), reason, lags_since=since)
