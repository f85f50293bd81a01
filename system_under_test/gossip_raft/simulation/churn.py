"""An administrator who keeps changing a simulated cluster, whatever faults are under way.

The nemesis makes one change at a time and waits for it, so its changes are few, and hardly ever
meet a rollback, a snapshot or a restart. These changes are so frequent that they meet everything.
By default they are harmless: a learner that never runs joins and leaves again, each time at another
address, and leadership is handed over.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.messages import (
    AddServer,
    AdminRequest,
    Message,
    RemoveServer,
    Status,
    TransferLeadership,
)
from hearsay.system_under_test.gossip_raft.core.types import RequestId, Term
from hearsay.system_under_test.gossip_raft.runtime.wire.admin_client import ADMIN_CLIENT_ID
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler
from hearsay.system_under_test.gossip_raft.simulation.transport import Switchboard, address_of

SPARE: Final = NodeId("n99")
"""The name of the learner that never runs."""
TRANSFER_SHARE: Final = 0.15
"""The probability that a request transfers leadership, and changes no membership; a guess."""
_FIRST_REQUEST: Final = 2**32
"""Our requests have the administrator's name, so they must not have the IDs of its requests."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ChurnOptions:
    """Until ``until_ns``, each node that leads gets a request about every ``interval_ns``.

    With ``changes_voters``, the cluster's own nodes leave and join instead of that learner.
    """

    interval_ns: int
    until_ns: int
    changes_voters: bool = False


class Churn:
    """Sends the requests, and waits for no answer. In the end it restores the membership."""

    def __init__(
        self,
        scheduler: Scheduler,
        switchboard: Switchboard,
        rng: random.Random,
        options: ChurnOptions,
        *,
        nodes: Sequence[NodeId],
        statuses: Callable[[], Mapping[NodeId, Status]],
    ) -> None:
        self._scheduler = scheduler
        self._switchboard = switchboard
        self._rng = rng
        self._options = options
        self._statuses = statuses
        self._nodes = nodes
        self._last_request = _FIRST_REQUEST
        self._plan_next()

    def _plan_next(self) -> None:
        wait_ns = self._rng.randrange(2 * self._options.interval_ns)
        self._scheduler.call_at(self._scheduler.now + wait_ns, self._send)

    def _send(self, _: object) -> None:
        for node, status in self._statuses().items():
            if status.role == "leader" and (request := self._choose(status)) is not None:
                self._last_request += 1
                request_id = RequestId(self._last_request)
                self._switchboard.send(
                    Message(ADMIN_CLIENT_ID, node, request_id, Term(0), (), request)
                )
        self._plan_next()

    def _choose(self, leader: Status) -> AdminRequest | None:
        members = leader.membership.members
        if self._scheduler.now >= self._options.until_ns:
            return self._restoring_change(members)
        if self._rng.random() < TRANSFER_SHARE:
            return TransferLeadership(self._rng.choice((None, *members)))
        node = self._rng.choice(self._nodes) if self._options.changes_voters else SPARE
        return self._add_or_remove(node, members)

    def _restoring_change(self, members: Sequence[NodeId]) -> AdminRequest | None:
        """Remove the spare learner, or add a node that is missing."""
        for node in sorted(set(members).symmetric_difference(self._nodes)):
            if (request := self._add_or_remove(node, members)) is not None:
                return request
        return None

    def _add_or_remove(self, node: NodeId, members: Sequence[NodeId]) -> AdminRequest | None:
        if node in members:
            return RemoveServer(node)
        if node != SPARE and not self._options.changes_voters:
            return None  # The nemesis has removed it, and will add it again.
        # The node comes back at another address, for which any number that changes will do.
        return AddServer(node, address_of(node, moves=self._last_request))
