"""Carry out what the driver decides, in real time: calls of clients and steps of the nemesis."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterable
from functools import partial
from typing import Any, Final, Protocol, TypeAlias, assert_never

from msgspec.structs import replace

from hearsay.base.errors import EnvironmentFailure
from hearsay.base.names import SECOND, Nanos, NodeId
from hearsay.base.wall_clock import RunClock, loop_deadline, monotonic_ns
from hearsay.driver.driver import Driver, Phase
from hearsay.driver.effects import (
    AwaitSettled,
    CloseClient,
    Dispatch,
    Effect,
    Finished,
    HealCluster,
    Hurry,
    Inject,
    OpenClient,
    ProbeConnectivity,
    Undo,
    WaitUntil,
    WriteEvent,
)
from hearsay.driver.nemesis_steps import NemesisSteps
from hearsay.histories.call import Call, Ok, Outcome, Txn
from hearsay.histories.cluster.event import Completed, Event, Note, Stuck
from hearsay.histories.journal import JournalWriter
from hearsay.histories.op import ProcessId
from hearsay.live.run_loop import stalled_ns
from hearsay.live.system import SURVIVORS_MAX_S, LiveSystem
from hearsay.nemesis.schedule import Schedule
from hearsay.nemesis.supervisor.call import AFTERMATH_NS
from hearsay.nemesis.trigger import Occurrence
from hearsay.system_under_test.user_code.client import OperationClient

NemesisStep: TypeAlias = Inject | Undo | HealCluster | ProbeConnectivity | AwaitSettled

STEP_TIMEOUT_S: Final = 40.0
"""The time limit for one step of the nemesis, such as injecting or undoing a fault.

A step that hangs must not delay the healing of other faults. But a step may have to start a node,
so the limit is longer than a usual start; a slower one goes on by itself.
"""

LOST_MAX_S: Final = 0.5
"""The seconds that a system gets to recover if too many of its nodes are dead for good."""


class Watcher(Protocol):
    """An observer of a live run, such as a progress display."""

    def saw(self, event: Event) -> None: ...

    def enter_phase(self, phase: Phase, over: Nanos) -> None:
        """Note that ``phase`` begins; ``over`` is its deadline, if it has a time limit."""


class LiveRun:
    """One live run, which happens in a single event loop."""

    def __init__(
        self,
        *,
        driver: Driver,
        system: LiveSystem,
        schedule: Schedule,
        journal: JournalWriter,
        clock: RunClock,
        rng: random.Random,
        watcher: Watcher,
    ) -> None:
        self._driver = driver
        self._system = system
        self._journal = journal
        self._clock = clock
        self.watcher = watcher
        self._clients: dict[ProcessId, OperationClient] = {}
        self._completions: list[tuple[int, ProcessId, Outcome]] = []
        self._closing: set[asyncio.Task[None]] = set()
        self._nemesis = NemesisSteps(
            driver=driver,
            parts=system.parts,
            schedule=schedule,
            rng=rng,
            now=clock.now,
            obey=self._tell,
            patience=lambda: asyncio.timeout(STEP_TIMEOUT_S),
        )
        self._steps: asyncio.Queue[NemesisStep] = asyncio.Queue()
        self._input = asyncio.Event()
        self._wait_until = Nanos(0)
        self._stalled_ns = stalled_ns()
        self._is_stall_over: Callable[[], bool] = lambda: True
        self._failure: BaseException | None = None
        self._problem: str | None = None
        self._interrupts: set[str] = set()
        self.is_signalled = False
        """Whether the first interrupt of the run came from a signal."""
        self._stuck = 0
        self._has_warned = False
        self._overload_due = 0
        self._starting: Collection[NodeId] = []
        self._diversion: Callable[[], Awaitable[None]] | None = None

    async def run(self) -> str | None:
        """Run until the driver has finished.

        Returns:
            The reason why the run is incomplete ("interrupted"), or ``None`` if it is complete.

        Raises:
            UnwritableHistory: The journal cannot be written.
            OutOfControl, UserCodeFailed: A node could not be killed, paused or resumed.
            EnvironmentFailure: The driver gave up by itself, because a stock generator raised.
        """
        nemesis = self._task(self._take_steps())
        self._system.nodes.on_death = self._node_died
        self._system.nodes.on_starting = self._note_starting
        try:
            self._obey(self._driver.start(self._clock.now(), is_live=True))
            phase: Phase | None = None
            while not self._driver.finished:
                self._obey(self._next_batch())
                if self._driver.phase is not phase and self._driver.phase is not None:
                    phase = self._driver.phase
                    self.watcher.enter_phase(phase, self._driver.phase_over)
                await self._wait_for_input()
                if self._failure is not None:
                    raise self._failure
                if self._diversion is not None:
                    await self._diversion()
        finally:
            self._system.nodes.on_death = None
            self._system.nodes.on_starting = lambda: None
            nemesis.cancel()
            for client in self._clients.values():
                client.abandon()
            closing = (client.close() for client in self._clients.values())
            await asyncio.gather(*closing, *self._closing, return_exceptions=True)
        is_explained = self._problem in self._interrupts or self._driver.mistake is not None
        if self._problem is not None and not is_explained:
            raise EnvironmentFailure(f"a bug in Hearsay, so there is no verdict: {self._problem}")
        return self._problem

    def interrupt(self, reason: str) -> None:
        """Make no more calls, heal all faults, and finish."""
        self._interrupts.add(reason)
        self._tell(self._driver.interrupt(reason, self._clock.now()))

    def interrupt_by_signal(self) -> None:
        """Handle SIGINT or SIGTERM."""
        if not self._interrupts:
            self.is_signalled = True
        self.interrupt("interrupted")

    def divert(self, work: Callable[[], Awaitable[None]]) -> None:
        """Begin and end no more calls or faults, but await ``work``, which must raise."""
        self._diversion = work
        self._input.set()

    def note(self, text: str) -> None:
        """Write ``text`` into the journal."""
        self._tell(self._driver.record_note(text, self._clock.now()))

    def log_alarmed(self, node: str, line: str, pattern: str) -> None:
        """Record that a node has logged a line that matches an alarm pattern."""
        excuse = self._excuse(NodeId(node))
        self._tell(self._driver.log_alarmed(node, line, pattern, self._clock.now(), excuse))

    def led_by(self, leader: str) -> None:
        """Record which node leads; "" if none does."""
        if self._driver.phase is Phase.MAIN:
            self._driver.record_leader(leader, self._clock.now())
            self._input.set()

    def notice(self, event: Occurrence) -> None:
        """Fire the faults that wait for ``event``."""
        if self._driver.notice(event, self._clock.now()):
            self._input.set()

    # --- effects ---------------------------------------------------------------

    def _next_batch(self) -> list[Effect]:
        """Report the calls that have ended; return the effects of that, and all that are due."""
        effects = self._allow_for_stalls()
        completions = sorted(self._completions)
        self._completions = []
        for at_ns, process, outcome in completions:
            ended = Nanos(at_ns - self._clock.began_at)
            effects += self._driver.record_completion(process, outcome, ended)
        while True:  # At a high rate, more calls fall due while the driver makes these.
            *due, last = self._driver.poll(self._clock.now())
            effects += (*due, last)
            if not (due and isinstance(last, WaitUntil) and last.time <= self._clock.now()):
                return effects

    def _allow_for_stalls(self) -> list[Effect]:
        known = self._stalled_ns
        self._stalled_ns = stalled_ns()
        if self._stalled_ns == known:
            return []
        self._is_stall_over = loop_deadline(AFTERMATH_NS / 1e9)
        return [*self._driver.record_stall(self._stalled_ns - known, self._clock.now())]

    def _excuse(self, *nodes: NodeId) -> str:
        """Say why Hearsay itself may have caused the present trouble of ``nodes``; mostly ""."""
        self._obey(self._allow_for_stalls())
        if not self._is_stall_over():
            return "Hearsay had not run for a while, and so had held up links and system calls"
        return self._system.excuse(*nodes)

    def _obey(self, effects: Iterable[Effect]) -> None:
        """Perform ``effects``; their events are written at once, and only then are calls sent."""
        events: list[Event] = []
        calls: dict[ProcessId, Call] = {}
        for effect in effects:
            match effect:
                case WriteEvent():
                    if type(event := effect.event) is Completed:
                        event = replace(event, node=self._clients[event.process].asked)
                        events += self._warn_if_stuck(event) + self._note_overload(event)
                    elif type(event) is Stuck:
                        event = replace(event, excuse=self._system.overload())
                    events.append(event)
                case Dispatch():
                    calls[effect.process] = effect.call
                case OpenClient(process=process, contact=contact):
                    self._clients[process] = self._system.client(process, contact)
                case CloseClient(process=process):
                    calls.pop(process, None)
                    self._close(process)
                case Inject() | Undo() | HealCluster() | ProbeConnectivity() | AwaitSettled():
                    self._steps.put_nowait(effect)
                case Hurry():
                    self._system.nodes.hurry.set()
                case WaitUntil(time=time):
                    self._wait_until = time
                case Finished(problem=problem):
                    self._problem = problem
                case _:
                    assert_never(effect)
        self._journal.write(*events)
        sent_ns = monotonic_ns()
        for process, call in calls.items():
            self._clients[process].send(call, partial(self._complete, process, call, sent_ns))
        for event in events:
            self.watcher.saw(event)

    def _tell(self, effects: tuple[Effect, ...]) -> None:
        self._obey(effects)
        self._input.set()

    async def _wait_for_input(self) -> None:
        if self._driver.finished:
            return
        seconds = 0 if self._input.is_set() else (self._wait_until - self._clock.now()) / 1e9
        self._input.clear()  # Even with input at hand, the other tasks get their turn.
        timer = asyncio.get_running_loop().call_later(seconds, self._input.set)
        try:
            await self._input.wait()
        finally:
            timer.cancel()
        self._input.clear()

    def _task(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.get_running_loop().create_task(work)
        task.add_done_callback(self._ended)
        return task

    def _ended(self, task: asyncio.Task[None]) -> None:
        # A bug or a full disk must end the run, and not vanish in a task that nobody awaits.
        if not task.cancelled() and (error := task.exception()) is not None:
            self._failure = self._failure or error
            self._input.set()

    # --- calls -----------------------------------------------------------------

    def _complete(
        self, process: ProcessId, call: Call, sent_ns: int, outcome: Outcome, at_ns: int
    ) -> None:
        # Of a transaction, only the steps that change something have no answer.
        steps = len(call.micro) if type(call) is Txn else 1
        if type(outcome) is Ok and len(outcome.values) < steps and process in self._clients:
            self._system.disks.acknowledged(NodeId(self._clients[process].asked), sent_ns)
        self._completions.append((at_ns, process, outcome))
        self._input.set()

    def _warn_if_stuck(self, ended: Completed) -> list[Note]:
        """Return a note, once, if the calls of all clients in a row have timed out connecting."""
        is_stuck = self._clients[ended.process].connecting
        self._stuck = 0 if type(ended.outcome) is Ok else self._stuck + is_stuck
        if self._stuck < len(self._clients) or self._has_warned or self._system.is_asleep():
            return []
        self._has_warned = True
        text = (
            f"all clients hung in connect() at {ended.time / 1e9:.1f} s, so nothing was tested"
            " meanwhile; give it a time limit, or lower Clients.connect_timeout_s"
        )
        return [Note(time=ended.time, text=text, topic="clients")]

    def _note_overload(self, ended: Completed) -> list[Note]:
        """Return a note, once a second at most, if Hearsay may have made this call fail."""
        if type(ended.outcome) is Ok or ended.time < self._overload_due:
            return []
        self._overload_due = ended.time + SECOND
        text = self._system.overload()
        return [Note(time=ended.time, text=text, topic="overload")] if text else []

    def _close(self, process: ProcessId) -> None:
        client = self._clients.pop(process)
        client.abandon()
        closing = self._task(client.close())
        self._closing.add(closing)
        closing.add_done_callback(self._closing.discard)

    # --- faults ----------------------------------------------------------------

    async def _take_steps(self) -> None:
        """Take the steps of the nemesis one after another; each ends before the next begins."""
        while True:
            await self._take_step(await self._steps.get())

    async def _take_step(self, step: NemesisStep) -> None:
        now = self._clock.now
        match step:
            case Inject() | Undo() | HealCluster():
                if isinstance(step, HealCluster):
                    self._system.polling.lag.record_healing()
                await self._nemesis.take(step)
                self._system.nodes.hurry.clear()
                self._note_starting()
            case ProbeConnectivity():
                self._allow_for_dead()
                self._tell(self._driver.record_probe(await self._system.unreachable(), now()))
            case AwaitSettled(until=until):
                seconds = max(0, until - now()) / 1e9
                state = await self._system.settle(seconds)
                settled = state.reason is None
                detail = state.reason or state.summary
                excuse = ""
                if not settled:
                    excuse = self._excuse(*self._system.names) or self._system.overload()
                self._tell(
                    self._driver.record_settling(settled, detail, now(), state.waits, excuse)
                )
            case _:
                assert_never(step)

    def _note_starting(self) -> None:
        if (starting := self._system.nodes.starting()) != self._starting:
            self._starting = starting
            self._tell(self._driver.record_starting(starting, self._clock.now()))

    def _node_died(
        self, node: str, status: str, last_lines: tuple[str, ...], exit_status: int | str | None
    ) -> None:
        excuse = self._excuse(NodeId(node))
        now = self._clock.now()
        self._tell(
            self._driver.node_died(
                node, status, last_lines, now, excuse=excuse, exit_status=exit_status
            )
        )
        self._allow_for_dead()

    def _allow_for_dead(self) -> None:
        """Tell the driver not to wait for nodes that have died, if there are any."""
        if self._system.nodes.dead_for_good():
            is_lost = self._system.is_lost()
            now = self._clock.now()
            timeout_s = LOST_MAX_S if is_lost else SURVIVORS_MAX_S
            self._driver.shorten_recovery(Nanos(round(timeout_s * SECOND)), now)
            if is_lost:
                self._driver.end_paced_faults(now)
