"""Inject and undo faults when the driver asks for it, and report the results to the driver."""

from __future__ import annotations

import random
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from dataclasses import replace
from typing import Final, TypeAlias, assert_never

from hearsay.base.names import Nanos
from hearsay.driver.driver import Driver
from hearsay.driver.effects import Effect, HealCluster, Inject, Undo
from hearsay.histories.cluster.event import FaultBegan
from hearsay.nemesis.conditions import CLIENTS
from hearsay.nemesis.errors import NemesisError, NobodyToHit
from hearsay.nemesis.faults.network import Partition
from hearsay.nemesis.inject import Injected, heal_all, inject, undo
from hearsay.nemesis.parts import Parts
from hearsay.nemesis.schedule import Schedule
from hearsay.system_under_test.processes.errors import LiveError, OutOfControl, ProcessFailed

Patience: TypeAlias = Callable[[], AbstractAsyncContextManager[object]]

_MISSES: Final = (NemesisError, LiveError, TimeoutError)
"""The errors of a step that are only noted in the journal, such as that its node has died."""


class NemesisSteps:
    """Performs the ``Inject``, ``Undo`` and ``HealCluster`` steps of one live or simulated run.

    Args:
        driver: Receives the result of each step.
        parts: Those of the system into which the faults are injected.
        schedule: The faults, by number.
        rng: Chooses the nodes that a fault hits.
        now: Returns the time of the run.
        obey: Performs the effects that the driver returns.
        patience: Returns a context manager that raises ``TimeoutError`` if a step takes too long.
    """

    def __init__(
        self,
        *,
        driver: Driver,
        parts: Parts,
        schedule: Schedule,
        rng: random.Random,
        now: Callable[[], Nanos],
        obey: Callable[[tuple[Effect, ...]], None],
        patience: Patience = nullcontext,
    ) -> None:
        self._driver = driver
        self._parts = parts
        self._schedule = schedule
        self._rng = rng
        self._now = now
        self._obey = obey
        self._patience = patience
        self._injected: dict[int, Injected] = {}

    async def take(self, step: Inject | Undo | HealCluster) -> None:
        """Inject a fault, undo a fault or heal the cluster, and tell the driver the result.

        Raises:
            OutOfControl: A node could not be killed or launched.  The run must end, because the
                system would be blamed for whatever follows.
        """
        match step:
            case Inject(fault=number):
                await self._inject(number)
            case Undo(fault=number):
                await self._undo(number)
            case HealCluster():
                with suppress(TimeoutError):
                    async with self._patience():
                        for number in tuple(self._injected):  # One by one, to learn what each did.
                            await self._undo(number)
                evidence = await self._heal()
                effective = [number for number, it in self._injected.items() if it.effect]
                self._injected.clear()
                self._obey(self._driver.record_healing(evidence, self._now(), effective))
            case _:
                assert_never(step)

    async def _inject(self, number: int) -> None:
        fault = self._schedule.steps[number].fault
        held = self._injected.values()
        there = self._driver.place_of_event(number)
        try:
            async with self._patience():
                done = await inject(fault, self._parts, self._rng, held, there)
        except NobodyToHit as left:
            self._obey(self._driver.record_miss(number, f"left out: {left}", self._now()))
        except OutOfControl:
            raise
        except _MISSES as error:
            self._obey(
                self._driver.record_miss(number, f"failed: {_format_error(error)}", self._now())
            )
        else:
            self._injected[number] = done
            links = done.links if isinstance(fault, Partition) else ()
            cuts = sorted((link.source, link.target) for link in links)
            began = FaultBegan(
                time=self._now(),
                fault=number,
                kind=done.kind,
                nodes=done.nodes,
                detail=done.detail,
                cuts=tuple(cut for cut in cuts if CLIENTS not in cut),
                leader=done.leader,
            )
            self._obey(self._driver.record_injection(began))

    async def _undo(self, number: int) -> None:
        """Undo one fault; tell the driver what effect it has had, or why undoing failed."""
        if number not in self._injected:
            return
        try:
            async with self._patience():
                did = await undo(self._injected[number], self._parts)
        except OutOfControl:
            raise
        except _MISSES as error:
            if isinstance(error, ProcessFailed):  # The fault had ended a node that does not return.
                self._injected[number] = replace(self._injected[number], effect=True)
            self._obey(
                self._driver.record_note(
                    f"undoing fault {number} failed: {_format_error(error)}", self._now()
                )
            )
        else:
            del self._injected[number]
            self._obey(self._driver.undone(number, did.words, self._now(), did.effect))

    async def _heal(self) -> str:
        try:
            async with self._patience():
                return await heal_all(self._parts)
        except TimeoutError as error:
            return f"healing failed: {_format_error(error)}"
        except ExceptionGroup as group:
            for each in group.exceptions:
                if isinstance(each, OutOfControl) or not isinstance(each, _MISSES):
                    raise each from each.__cause__
            return f"healing failed: {'; '.join(map(_format_error, group.exceptions))}"


def _format_error(error: BaseException) -> str:
    """Return the message of ``error``; a timeout has none, so fall back on "it took too long"."""
    return str(error) or "it took too long"
