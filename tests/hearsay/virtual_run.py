"""Execute a driver's effects in virtual time, with clients and a nemesis of the test's choice."""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import TypeAlias, assert_never

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.driver.driver import Driver
from hearsay.driver.effects import (
    AwaitCatchUp,
    CloseClient,
    Dispatch,
    Effect,
    ExpediteUndo,
    Finished,
    HealCluster,
    Inject,
    OpenClient,
    ProbeConnectivity,
    Undo,
    WaitUntil,
    WriteEvent,
)
from hearsay.driver.faults.fault_queue import FaultTime
from hearsay.driver.options import DriverOptions
from hearsay.histories.calls.call import Call, Ok, Outcome, Read, Write
from hearsay.histories.cluster.event import Completed, Event, FaultBegan, Invoked
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import EachWorker, Generator, once


def answer(call: Call) -> Ok:
    """Return an ok outcome for ``call``: without a value for a write, else with the value None."""
    return Ok() if isinstance(call, Write) else Ok(None)


Client = Callable[[ProcessId, Call, Nanos], Iterable[tuple[int, Outcome]]]
"""A fake client: it returns (delay in nanoseconds, outcome) pairs for a call.

Normally there is one pair. A test may return none, or two, to lose or repeat an answer.
"""


Action: TypeAlias = Callable[[], tuple[Effect, ...] | None]
"""A scheduled step. It returns the driver's effects, or ``None`` if it did not call the driver."""


def instant(process: ProcessId, call: Call, now: Nanos) -> Iterable[tuple[int, Outcome]]:  # noqa: ARG001
    yield 0, answer(call)


def silent(process: ProcessId, call: Call, now: Nanos) -> Iterable[tuple[int, Outcome]]:  # noqa: ARG001
    return ()


def after(delay: int) -> Client:
    """Make a client whose calls succeed after ``delay``."""
    return lambda process, call, now: [(delay, answer(call))]  # noqa: ARG005


def final_reads(calls: Iterable[Call]) -> Generator:
    """Let every worker read the key that the last of ``calls`` used."""
    keys = [call.key for call in calls]
    return EachWorker(once(Read(keys[-1] if keys else "none")))


@dataclass
class Run:
    """The record of what a driver did, and when."""

    driver: Driver
    client: Client
    connected: Callable[[Nanos], bool] = lambda now: True  # noqa: ARG005
    is_settled: Callable[[], bool] = lambda: True
    confirm_after: int = MS
    settle_after: int = 0
    confirms_heal: bool = True
    now: Nanos = Nanos(0)  # noqa: RUF009
    effects: list[tuple[Nanos, Effect]] = field(default_factory=list)
    open: dict[ProcessId, int] = field(default_factory=dict)
    opened: int = 0
    closed: int = 0
    polls: int = 0
    queue: list[tuple[Nanos, int, Action]] = field(default_factory=list)
    planned: int = 0
    wake_at: Nanos = Nanos(0)  # noqa: RUF009
    nemesis_free: Nanos = Nanos(0)  # noqa: RUF009

    def at(self, time: int, action: Action) -> None:
        self.planned += 1
        heapq.heappush(self.queue, (Nanos(time), self.planned, action))

    def run(self, polls_max: int = 2_000_000) -> Run:
        self.obey(self.driver.start(self.now))
        while not self.driver.finished:
            self.polls += 1
            assert self.polls < polls_max, "the driver does not finish"
            self.obey(self.driver.poll(self.now))
            if not self.driver.finished:
                assert self.wake_at > self.now
                self._wait()
        return self

    def _wait(self) -> None:
        """Advance time until a queued action calls the driver, or the driver is due to wake up."""
        until = self.wake_at
        while self.queue and self.queue[0][0] <= until:
            time, _, action = heapq.heappop(self.queue)
            self.now = max(self.now, time)
            effects = action()
            if effects is not None:
                self.obey(effects)
                until = self.now
        self.now = until

    def obey(self, effects: tuple[Effect, ...]) -> None:  # noqa: C901  It is a flat match.
        for effect in effects:
            assert not (self.effects and isinstance(self.effects[-1][1], Finished))
            self.effects.append((self.now, effect))
            match effect:
                case WriteEvent() | Finished():  # The most frequent ones come first.
                    pass
                case ExpediteUndo():
                    pass
                case WaitUntil(time=time):
                    self.wake_at = time
                case Dispatch(process=process, call=call):
                    assert process in self.open
                    for delay, outcome in self.client(process, call, self.now):
                        self.at(self.now + delay, self._completion(process, outcome))
                case OpenClient(process=process, node_index=contact):
                    self.open[process] = contact
                    self.opened += 1
                case CloseClient(process=process):
                    del self.open[process]
                    self.closed += 1
                case Inject() | Undo() | HealCluster() | ProbeConnectivity() | AwaitCatchUp():
                    if self.confirms_heal or not isinstance(effect, HealCluster):
                        settling = self.settle_after if isinstance(effect, AwaitCatchUp) else 0
                        self.nemesis_free = Nanos(
                            max(self.nemesis_free, self.now) + self.confirm_after + settling
                        )
                        self.at(self.nemesis_free, self._confirmation(effect))
                case _:
                    assert_never(effect)

    def _completion(self, process: ProcessId, outcome: Outcome) -> Callable[[], tuple[Effect, ...]]:
        return lambda: self.driver.record_completion(process, outcome, self.now)

    def _confirmation(self, effect: Effect) -> Callable[[], tuple[Effect, ...]]:
        def confirm() -> tuple[Effect, ...]:
            match effect:
                case Inject(fault=fault):
                    began = FaultBegan(
                        time=self.now, fault=fault, kind="kill", nodes=("n0",), detail=""
                    )
                    return self.driver.record_injection(began)
                case Undo(fault=fault):
                    return self.driver.record_undo(fault, "restarted", self.now)
                case HealCluster():
                    return self.driver.record_healing("healed", self.now)
                case ProbeConnectivity():
                    problem = None if self.connected(self.now) else "n1 does not answer"
                    return self.driver.record_probe(problem, self.now)
                case AwaitCatchUp():
                    return self.driver.record_lag(
                        "one leader", self.now, caught_up=self.is_settled()
                    )
                case _:
                    raise AssertionError(effect)

        return confirm

    # --- what happened -----------------------------------------------------------

    @property
    def events(self) -> list[Event]:
        return [effect.event for _, effect in self.effects if isinstance(effect, WriteEvent)]

    @property
    def invoked(self) -> list[Invoked]:
        return [event for event in self.events if isinstance(event, Invoked)]

    @property
    def completed(self) -> list[Completed]:
        return [event for event in self.events if isinstance(event, Completed)]

    def times(self, kind: type[Effect]) -> list[Nanos]:
        return [time for time, effect in self.effects if isinstance(effect, kind)]

    def finished(self) -> Finished:
        last = self.effects[-1][1]
        assert isinstance(last, Finished)
        return last


def virtual_run(
    generator: Generator,
    client: Client = instant,
    *,
    options: DriverOptions | None = None,
    faults: Sequence[FaultTime] = (),
    final_generator: Callable[[Sequence[Call]], Generator] = final_reads,
) -> Run:
    """Prepare a run without starting it; by default with 3 clients and 10 s."""
    return Run(Driver(options or some_options(), generator, final_generator, faults), client)


def some_options(
    *, concurrency: int = 3, time_limit: int = 10 * SECOND, operation_timeout: int = SECOND
) -> DriverOptions:
    """Return options for three nodes; recovery, settling and final reads may each take 5 s."""
    return DriverOptions(
        concurrency=concurrency,
        node_count=3,
        time_limit=Nanos(time_limit),
        operation_timeout=Nanos(operation_timeout),
        recovery_max=Nanos(5 * SECOND),
        final_max=Nanos(5 * SECOND),
    )
