"""Inject and undo faults when the driver asks for it, and report the results to the driver."""

from __future__ import annotations

import random
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from dataclasses import replace
from typing import Any, Final, TypeAlias, assert_never

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.driver.driver import Driver
from hearsay.driver.effects import Effect, HealCluster, Inject, Undo
from hearsay.histories.cluster.event import FaultBegan
from hearsay.nemesis.conditions import CLIENTS
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.errors import NemesisError, NoTarget
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.faults.membership import TransferLeadership
from hearsay.nemesis.faults.network import Partition
from hearsay.nemesis.faults.process import StopFault
from hearsay.nemesis.injection.inject import InjectedFault, heal_all, inject, undo
from hearsay.nemesis.schedules.schedule import Schedule
from hearsay.system_under_test.programs.processes.errors import (
    LiveError,
    ProcessControlError,
    ProcessFailed,
)

TimeoutFactory: TypeAlias = Callable[[], AbstractAsyncContextManager[object]]

_NON_FATAL_ERRORS: Final = (NemesisError, LiveError, TimeoutError)
"""The errors of a step that are only noted in the journal, such as that its node has died."""


class NemesisRunner:
    """Performs the ``Inject``, ``Undo`` and ``HealCluster`` steps of one live or simulated run.

    Args:
        driver: Receives the result of each step.
        controls: The interfaces through which faults act on the system.
        schedule: The faults, by number.
        rng: Chooses the nodes that a fault hits.
        now: Returns the time of the run.
        apply_effects: Performs the effects that the driver returns.
        spawn: Starts a task, which waits for the outcome of a transfer while other faults go on.
        timeout: Returns a context manager that raises ``TimeoutError`` if a step takes too long.
    """

    def __init__(
        self,
        *,
        driver: Driver,
        controls: Controls,
        schedule: Schedule,
        rng: random.Random,
        now: Callable[[], Nanos],
        apply_effects: Callable[[tuple[Effect, ...]], None],
        spawn: Callable[[Coroutine[Any, Any, None]], Awaitable[None]],
        timeout: TimeoutFactory = nullcontext,
    ) -> None:
        self._driver = driver
        self._controls = controls
        self._schedule = schedule
        self._rng = rng
        self._now = now
        self._apply_effects = apply_effects
        self._timeout = timeout
        self._injected: dict[int, InjectedFault] = {}
        self._released: tuple[NodeId, ...] = ()
        """The nodes that the latest ``Undo`` has set free."""
        self._spawn = spawn
        self._transfers: list[Awaitable[None]] = []
        self._non_transfer_count = 0

    async def execute(self, step: Inject | Undo | HealCluster) -> None:
        """Inject a fault, undo a fault or heal the cluster, and tell the driver the result.

        Raises:
            ProcessControlError: A node could not be killed or launched.  The run must end, because
                the system would be blamed for whatever follows.
        """
        match step:
            case Inject(fault=number):
                await self._inject(number)
            case Undo(fault=number):
                await self._undo(number)
            case HealCluster():
                await self._heal()
            case _:
                assert_never(step)

    async def _inject(self, number: int) -> None:
        fault = self._schedule.steps[number].fault
        if not isinstance(fault, TransferLeadership):
            self._non_transfer_count += 1

        starts: list[Nanos] = []  # ``inject`` reports here when it begins to act on the system.
        try:
            async with self._timeout():
                injected = await inject(
                    fault,
                    self._controls,
                    self._rng,
                    self._injected.values(),
                    self._driver.trigger_node(number),
                    released=self._released,
                    sole_writer=self._driver.sole_writer,
                    on_start=lambda: starts.append(self._now()),
                )
        except NoTarget as no_target:
            self._report_miss(number, f"was skipped: {no_target}")
        except ProcessControlError:
            raise
        except _NON_FATAL_ERRORS as error:
            self._report_miss(number, f"failed: {_format_error(error)}")
        else:
            self._report_injection(number, injected, started_at=starts[0])

    def _report_miss(self, number: int, reason: str) -> None:
        self._apply_effects(self._driver.record_miss(number, reason, self._now()))

    def _report_injection(self, number: int, injected: InjectedFault, *, started_at: Nanos) -> None:
        step = self._schedule.steps[number]
        # A transfer that fails takes seconds to do so, and must not hold up the other faults.
        in_background = isinstance(step.fault, TransferLeadership) and injected.took_effect is None
        if in_background:
            outcome = self._await_transfer(
                number, injected, count_at_start=self._non_transfer_count
            )
            self._transfers.append(self._spawn(outcome))
        else:
            self._injected[number] = injected

        links = injected.links if isinstance(injected.fault, Partition) else ()
        cuts = sorted((link.source, link.target) for link in links)
        now = self._now()
        began = FaultBegan(
            time=now,
            injection_ns=now - started_at,
            fault=number,
            kind=injected.kind,
            nodes=injected.nodes,
            detail=injected.detail,
            cuts=tuple(cut for cut in cuts if CLIENTS not in cut),
            leader=injected.leader,
            lost_files=injected.lost_files,
        )
        self._apply_effects(
            self._driver.record_injection(began, burst=step.burst, in_background=in_background)
        )

    async def _await_transfer(
        self, number: int, injected: InjectedFault, *, count_at_start: int
    ) -> None:
        """Report the outcome of a transfer; ``count_at_start`` is the ``_non_transfer_count``."""
        try:
            # A transfer has nothing to undo, so this only waits until its outcome is known.
            outcome = await undo(injected, self._controls)
        except _NON_FATAL_ERRORS as error:
            outcome = Evidence(f"failed: {_format_error(error)}", effect=False)

        # Suppose that the leader n0 is to hand over to n1, and is paused meanwhile.  Then n1 may
        # lead because it has won an election.
        has_later_fault = self._non_transfer_count > count_at_start
        if outcome.effect and has_later_fault:
            outcome = Evidence(f"{outcome.description}, but a later fault may have caused that")
        self._apply_effects(
            self._driver.record_background_end(
                number, outcome.description, self._now(), outcome.effect
            )
        )

    async def _undo(self, number: int) -> None:
        """Undo one fault; tell the driver what effect it has had, or why undoing failed."""
        if number not in self._injected:
            return

        started_at = self._now()
        try:
            async with self._timeout():
                result = await undo(self._injected[number], self._controls)
        except ProcessControlError:
            raise
        except _NON_FATAL_ERRORS as error:
            # If the node fails to start again, the fault must have ended it, and so had an effect.
            if isinstance(error, ProcessFailed):
                self._injected[number] = replace(self._injected[number], took_effect=True)
            self._apply_effects(
                self._driver.record_failed_undo(
                    f"undoing fault {number} failed: {_format_error(error)}", self._now()
                )
            )
        else:
            undone = self._injected.pop(number)
            # A later fault with the target ``Released()`` hits the nodes that were set free last.
            # An instantaneous fault sets none free, unless it has stopped them.
            has_lasted = self._schedule.steps[number].duration_ns > 0
            if has_lasted or isinstance(undone.fault, StopFault):
                self._released = undone.nodes
            now = self._now()
            undo_ns = now - started_at if isinstance(undone.fault, Partition) else 0
            self._apply_effects(
                self._driver.record_undo(number, result.description, now, result.effect, undo_ns)
            )

    async def _heal(self) -> None:
        with suppress(TimeoutError):
            async with self._timeout():
                for number in tuple(self._injected):  # One by one, to learn what each did.
                    await self._undo(number)
        evidence = await self._heal_all()

        while self._transfers:  # The leader must not change during the final reads.
            await self._transfers.pop()

        effective = [number for number, fault in self._injected.items() if fault.took_effect]
        self._injected.clear()
        self._apply_effects(self._driver.record_healing(evidence, self._now(), effective))

    async def _heal_all(self) -> str:
        """Undo whatever is left, and return what was done or why that failed."""
        try:
            async with self._timeout():
                return await heal_all(self._controls)
        except TimeoutError as error:
            return f"healing failed: {_format_error(error)}"
        except ExceptionGroup as group:
            for failure in group.exceptions:
                if _is_fatal(failure):
                    raise failure from failure.__cause__
            return f"healing failed: {'; '.join(map(_format_error, group.exceptions))}"


def _is_fatal(error: Exception) -> bool:
    return isinstance(error, ProcessControlError) or not isinstance(error, _NON_FATAL_ERRORS)


def _format_error(error: BaseException) -> str:
    """Return the message of ``error``; a timeout has none, so fall back on "it took too long"."""
    return str(error) or "it took too long"
