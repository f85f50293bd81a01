"""Find out whether the nodes of a live run are in touch and at rest, and wait until they are."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Coroutine, Sequence
from dataclasses import replace
from typing import Any, Final, NamedTuple

from hearsay.base.names import NodeId
from hearsay.base.user_errors import UserCodeFailed
from hearsay.base.wall_clock import loop_deadline, pause
from hearsay.histories.cluster.event import Wait
from hearsay.nemesis.disks.disks import Disks
from hearsay.nemesis.injection.operator import Operator
from hearsay.system_under_test.interface.system import Settling, overrides
from hearsay.system_under_test.nodes.nodes import POLL_INTERVAL_S, Nodes
from hearsay.system_under_test.nodes.polling import Poller

# These numbers are guesses.
REBOOTSTRAP_AFTER_S: Final = 6.0
"""The seconds after which a healed cluster without a ready node is bootstrapped again."""

REBOOTSTRAP_AFTER_SHARE: Final = 0.25
"""A system that starts slowly gets this share of its time limit for a restart, if that is more."""

DEGRADED_SETTLING_S: Final = 4.0
"""The seconds that the others get to agree if a node is dead for good: they may wait for it."""


class _Observation(NamedTuple):
    """One look at a system that should come to rest; ``is_hopeless`` if waiting cannot help."""

    state: Settling
    is_hopeless: bool = False
    has_user_code_failed: bool = False


class Settler:
    """Waits for the nodes of a ``LiveSystem``, and bootstraps them again if none gets ready."""

    def __init__(
        self,
        names: Sequence[NodeId],
        nodes: Nodes,
        *,
        polling: Poller,
        disks: Disks,
        operator: Operator,
        permanently_down: Callable[[], Collection[str]],
        lacks_quorum: Callable[[], bool],
        report_alarms: Callable[[], Coroutine[Any, Any, None]],
    ) -> None:
        self._names = names
        self._nodes = nodes
        self._guarded = nodes.guarded
        self._polling = polling
        self._disks = disks
        self._operator = operator
        self._permanently_down = permanently_down
        self._lacks_quorum = lacks_quorum
        self._report_alarms = report_alarms
        self._rebootstrap_timer: Callable[[], bool] | None = None
        """Returns true once no node has been ready for too long; ``None`` while some node is."""
        self._was_rebootstrapped = False

    async def probe_connectivity(self) -> str | None:
        """Say why some nodes are not in touch, or return ``None`` if all are."""
        # A crashed node never comes back, so every probe would fail.  Its death is journaled
        # anyway.
        if self._nodes.crashed():
            return None
        try:
            if overrides(self._guarded.system, "bootstrap") and not self._was_rebootstrapped:
                await self._maybe_rebootstrap()
            return (await self._check_settled()).disconnected
        except UserCodeFailed as error:
            return str(error)

    async def _maybe_rebootstrap(self) -> None:
        """Restart a healed cluster in which no node gets ready, so that it is bootstrapped.

        It may need that although some node ran all the time: one that was only waiting to join.
        """
        reasons = await asyncio.gather(*map(self._nodes.not_ready_reason, self._names))
        is_any_ready = any(reason is None for reason in reasons)
        if is_any_ready:
            self._rebootstrap_timer = None
        elif self._rebootstrap_timer is None:
            slow_start_s = REBOOTSTRAP_AFTER_SHARE * self._nodes.restart_timeout_min_s
            self._rebootstrap_timer = loop_deadline(max(REBOOTSTRAP_AFTER_S, slow_start_s))
        elif self._rebootstrap_timer():
            self._was_rebootstrapped = True
            await self._nodes.kill(*self._names)
            await self._nodes.start(*self._names)

    async def _check_settled(self) -> Settling:
        """Say which node is not ready, or else return the answer of ``System.unsettled``.

        Raises:
            UserCodeFailed: The method timed out or has a bug.
        """
        present = [name for name in self._names if name not in self._permanently_down()]
        for name in present:
            problem = await self._nodes.not_ready_reason(name)
            if problem is None and self._disks.is_down_with_damage(name):
                problem = "it is starting with damaged files"
            if problem is not None:
                return Settling(reason=f"{name}: {problem}", disconnected=f"{name}: {problem}")
        if not present:
            return Settling()
        return await self._guarded.unsettled(tuple(self._nodes[name] for name in present))

    async def settle(self, seconds: float) -> Settling:
        """Wait for at most ``seconds`` until the system is at rest, and say how it is then."""
        is_expired = loop_deadline(seconds)
        is_degraded_expired = loop_deadline(DEGRADED_SETTLING_S)
        while True:
            seen = await self._observe(is_degraded_expired)
            if seen.state.reason is None:
                return self._describe_settled(seen.state)
            if seen.is_hopeless or is_expired() or self._guarded.user_error is not None:
                if seen.has_user_code_failed:  # Then the system is not to blame.
                    self._guarded.report_user_error(seen.state.reason)
                return seen.state
            await pause(POLL_INTERVAL_S)

    async def _observe(self, is_degraded_expired: Callable[[], bool]) -> _Observation:
        """Ask the system how it is, and correct its answer for nodes that lag or are dead."""
        try:
            answer = _Observation(await self._check_settled())
        except UserCodeFailed as error:
            answer = _Observation(Settling(reason=str(error)), has_user_code_failed=True)
        self._nodes.require_no_early_death()
        await self._report_alarms()

        if lagging := self._lagging():
            reasons = (answer.state.reason, *(f"{wait.node} {wait.reason}" for wait in lagging))
            state = Settling(reason="; ".join(filter(None, reasons)), waits=tuple(lagging))
            return answer._replace(state=state)

        if dead := self._nodes.crashed():
            # The system will never be whole again, so wait only while the others may yet agree.
            have_survivors_agreed = answer.state.reason is None
            return _Observation(
                Settling(reason=f"{', '.join(dead)} died for good", waits=answer.state.waits),
                is_hopeless=have_survivors_agreed or self._lacks_quorum() or is_degraded_expired(),
            )
        return answer

    def _describe_settled(self, state: Settling) -> Settling:
        if down := ", ".join(sorted(self._disks.absent)):
            return Settling(summary=f"left down with damaged files: {down}")
        summary = state.summary
        if self._was_rebootstrapped:
            summary += ", after a restart of all nodes and a bootstrap"
        return replace(state, summary=summary, waits=())

    def _lagging(self) -> list[Wait]:
        """Return the members that are behind, unless a death has left them without a leader."""
        leader = self._polling.leader()
        if self._nodes.crashed() and (leader is None or self._lacks_quorum()):
            return []
        absent = {*self._permanently_down(), *self._operator.removed}
        members = {node.name: node.role for node in self._nodes.all if node.name not in absent}
        return self._polling.lag.lagging(members, leader)
