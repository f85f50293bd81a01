"""Carry out what the driver decides, in real time: calls of clients and steps of the nemesis."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterable
from functools import partial
from typing import Any, Final, TypeAlias, assert_never

from msgspec.structs import replace

from hearsay.base.errors import EnvironmentFailure
from hearsay.base.names import NodeId
from hearsay.base.seeds import RandomStreams, derive_rng
from hearsay.base.units import SECOND, Nanos
from hearsay.base.wall_clock import RunClock, monotonic_ns, pause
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
from hearsay.driver.faults.nemesis_runner import NemesisRunner
from hearsay.driver.run_state import Phase
from hearsay.driver.watcher import Watcher
from hearsay.histories.calls.call import Call, Code, Failed, Indeterminate, Ok, Outcome, Txn
from hearsay.histories.cluster.assertions import Assertion
from hearsay.histories.cluster.event import (
    AssertionFailed,
    Completed,
    Event,
    Interference,
    InterferenceKind,
    LogAlarm,
    Note,
    Topic,
)
from hearsay.histories.journal.journal import JournalWriter
from hearsay.histories.op import ProcessId
from hearsay.nemesis.schedules.schedule import Schedule
from hearsay.nemesis.schedules.trigger import TriggerEvent
from hearsay.system_under_test.nodes.run_channel import RunListener
from hearsay.system_under_test.nodes.user_code.client import RoutedClient
from hearsay.system_under_test.nodes.user_code.guarded import SETUP_TIMEOUT_S
from hearsay.worlds.live.run_loop import paused_ns
from hearsay.worlds.live.system import LiveSystem

NemesisStep: TypeAlias = Inject | Undo | HealCluster | ProbeConnectivity | AwaitCatchUp

STEP_TIMEOUT_S: Final = 40.0
"""The time limit for one step of the nemesis, such as injecting or undoing a fault.

A step that hangs must not delay the healing of other faults. But a step may have to start a node,
so the limit is longer than a usual start; a slower one goes on by itself.  The system's
``stop_timeout_s`` is added.  The value is a guess.
"""

EARLY_CRASHES_MAX: Final = 30
"""A run ends once its client has crashed in this many calls before the first fault; a guess."""

_DISK_CHECK_INTERVAL_NS: Final = SECOND // 4
"""How often the run looks whether the real disk is full; a guess."""

_CLIENT_TROUBLES: Final = {
    Code.CLIENT_STARTING: (
        "the client program was still starting, or busy with an earlier call; see nodes/clients.log"
    ),
    Code.CLIENT_GONE: "the client program had ended, or was replaced; see nodes/clients.log",
    Code.CLIENT_CRASHED: "your client crashed during the call",
}


class LiveRun(RunListener):
    """One live run, which happens in a single event loop.

    Args:
        before_batch: Called each time before the driver chooses calls and faults.
    """

    def __init__(
        self,
        *,
        driver: Driver,
        system: LiveSystem,
        schedule: Schedule,
        journal: JournalWriter,
        clock: RunClock,
        streams: RandomStreams,
        watcher: Watcher,
        before_batch: Callable[[LiveRun], None] = lambda _: None,
    ) -> None:
        self._driver = driver
        self._system = system
        self._journal = journal
        self._clock = clock
        self._streams = streams
        self._watcher = watcher
        self._before_batch = before_batch
        self._clients: dict[ProcessId, RoutedClient] = {}
        self._completions: list[tuple[int, ProcessId, Outcome]] = []
        """(monotonic time, process, outcome) of the calls that the driver has not been told of."""
        self._closing: set[asyncio.Task[None]] = set()
        self._nemesis = NemesisRunner(
            driver=driver,
            controls=system.controls,
            schedule=schedule,
            rng=streams.get("injection"),
            now=clock.now,
            apply_effects=self._apply_and_wake,
            timeout=lambda: asyncio.timeout(STEP_TIMEOUT_S + system.guarded.system.stop_timeout_s),
            spawn=self._spawn,
        )
        self._steps: asyncio.Queue[NemesisStep] = asyncio.Queue()
        self._wakeup = asyncio.Event()
        self._wait_until = Nanos(0)
        self._paused_ns = paused_ns()
        self._failure: BaseException | None = None
        self._abort_reason: str | None = None
        self._interrupt_reasons: set[str] = set()
        self.is_signalled = False
        """Whether the first interrupt of the run came from a signal."""
        self._connect_hangs_in_a_row = 0
        self._has_injected = False
        self._crashes_before_first_fault = 0
        self._has_noted_connect_hang = False
        self._next_shortage_check_ns = 0
        self._next_disk_check_ns = 0
        self._starting_nodes: Collection[NodeId] = []
        self._preemption: Callable[[], Awaitable[None]] | None = None
        self._announced_phase: Phase | None = None
        self._announced_deadline = Nanos(0)

    async def run(self) -> str | None:
        """Run until the driver has finished.

        Returns:
            The reason why the run is incomplete ("interrupted"), or ``None`` if it is complete.

        Raises:
            UnwritableHistory: The journal cannot be written.
            ProcessControlError, UserCodeFailed: A node could not be killed, paused or resumed.
            EnvironmentFailure: The driver gave up by itself, because a stock generator raised.
        """
        nemesis = self._spawn(self._run_nemesis())
        start_watcher = self._spawn(self._watch_starts())
        self._system.channel.begin(self)
        try:
            self._apply_effects(self._driver.start(self._clock.now(), is_live=True))
            while not self._driver.finished:
                self._before_batch(self)
                self._apply_effects(self._next_batch())
                self._announce_phase()
                await self._wait_for_input()
                if self._failure is not None:
                    raise self._failure
                if self._preemption is not None:
                    await self._preemption()
            self._next_disk_check_ns = 0  # The last answers may have come from a full disk, too.
            self._check_disk()
        finally:
            self._system.channel.end()
            nemesis.cancel()
            start_watcher.cancel()
            for client in self._clients.values():
                client.abandon()
            closing = (client.close() for client in self._clients.values())
            await asyncio.gather(*closing, *self._closing, return_exceptions=True)
        # A run may be aborted by ``interrupt``, or by an error in the user's generator.  Any other
        # abort means that one of Hearsay's own generators has raised an error.
        is_expected = (
            self._abort_reason in self._interrupt_reasons or self._driver.user_error is not None
        )
        if self._abort_reason is not None and not is_expected:
            raise EnvironmentFailure(
                f"a bug in Hearsay, so there is no verdict: {self._abort_reason}"
            )
        return self._abort_reason

    def interrupt(self, reason: str) -> None:
        """Make no more calls, heal all faults, and finish."""
        self._interrupt_reasons.add(reason)
        self._apply_and_wake(self._driver.interrupt(reason, self._clock.now()))

    def interrupt_by_signal(self) -> None:
        """Handle SIGINT or SIGTERM."""
        if not self._interrupt_reasons:
            self.is_signalled = True
        self.interrupt("interrupted")

    def preempt(self, work: Callable[[], Awaitable[None]]) -> None:
        """Begin and end no more calls or faults, but await ``work``, which must raise.

        This serves ``replay --until --exec``.  The exception carries the command's output, and
        leaves the run without healing or final reads.
        """
        self._preemption = work
        self._wakeup.set()

    def reseed(self, seed: int, *, new_faults: bool) -> None:
        """Sample all further calls, targets, link delays and file damage from ``seed``."""
        self._streams.reseed(seed)
        self._driver.reseed(derive_rng(seed, "workload"), new_faults=new_faults)

    def on_note(self, text: str, topic: Topic = "") -> None:
        """Write ``text`` into the journal."""
        if topic == "refusal":
            # A node may notice its damaged files only after healing, and then stay down for good.
            self._driver.record_left_down(self._system.disks.absent)
            self._record_absent()
        self._apply_and_wake(self._driver.record_note(text, self._clock.now(), topic))

    def on_log_alarm(self, node: str, line: str, pattern: str) -> None:
        """Record that a node has logged a line that matches an alarm pattern."""
        now = self._journal_interference_and_get_time(NodeId(node))
        alarm = LogAlarm(time=now, node=node, line=line, pattern=pattern)
        self._apply_and_wake(self._driver.record_trouble(alarm))

    def on_failed_assertion(self, node: NodeId, assertion: Assertion) -> None:
        """Record that a node has violated ``assertion``, even after the driver has finished."""
        now = self._journal_interference_and_get_time(node, disk_errors=False)
        self._record_trouble(assertion.as_event(node, now))

    def on_leader(self, leader: str) -> None:
        """Record which node leads; "" if none does."""
        if self._driver.phase is Phase.MAIN:
            self._driver.record_leader(leader, self._clock.now())
            self._wakeup.set()

    def fire_triggers(self, event: TriggerEvent) -> None:
        """Fire the faults that wait for ``event``."""
        if self._driver.fire_triggers(event, self._clock.now()):
            self._wakeup.set()

    # --- effects ---------------------------------------------------------------

    def _next_batch(self) -> list[Effect]:
        """Report the calls that have ended; return the effects of that, and all that are due."""
        self._check_disk()
        effects = self._pause_effects()
        completions = sorted(self._completions)
        self._completions = []
        for at_ns, process, outcome in completions:
            completed = Nanos(at_ns - self._clock.origin_ns)
            client = self._clients.get(process)
            node = self._system.node_of(client, outcome) if client else ""
            effects += self._driver.record_completion(process, outcome, completed, node)
        while True:  # At a high rate, more calls fall due while the driver makes these.
            *due, last = self._driver.poll(self._clock.now())
            effects += (*due, last)
            is_more_due = due and isinstance(last, WaitUntil) and last.time <= self._clock.now()
            if not is_more_due:
                return effects

    def _announce_phase(self) -> None:
        """Notify the watcher if another phase has begun, or if the current one takes longer."""
        phase, deadline = self._driver.phase, self._driver.phase_deadline
        if phase is Phase.FINISHED:  # Of all that stops the nodes, only ``teardown`` may be slow.
            deadline = Nanos(self._clock.now() + round(SETUP_TIMEOUT_S * SECOND))
        has_changed = phase is not self._announced_phase or deadline > self._announced_deadline
        if phase is not None and has_changed:
            self._announced_phase, self._announced_deadline = phase, deadline
            self._watcher.enter_phase(phase, deadline)

    def _check_disk(self) -> None:
        """Journal a full disk even if all calls succeed, because a node may ignore its errors."""
        if (now := self._clock.now()) >= self._next_disk_check_ns:
            self._next_disk_check_ns = now + _DISK_CHECK_INTERVAL_NS
            for interference in self._system.newly_full_disk(now):
                self._record_trouble(interference)

    async def _watch_starts(self) -> None:
        """Journal what starting nodes lack, since there may be no failed call to prompt that."""
        while True:
            await pause(1)
            if self._system.nodes.starting():
                for interference in self._system.shortages(self._clock.now()):
                    self._record_trouble(interference)

    def _pause_effects(self) -> list[Effect]:
        previous_ns = self._paused_ns
        self._paused_ns = paused_ns()
        if self._paused_ns == previous_ns:
            return []
        return [*self._driver.record_pause(self._paused_ns - previous_ns, self._clock.now())]

    def _journal_interference_and_get_time(self, *nodes: NodeId, disk_errors: bool = True) -> Nanos:
        """Journal why Hearsay may have caused the present trouble of ``nodes``; return the time."""
        self._apply_effects(self._pause_effects())
        now = self._clock.now()
        found = self._system.side_effects(nodes, now, disk_errors=disk_errors)
        for interference in (*found, *self._system.shortages(now)):
            self._record_trouble(interference)
        return now

    def _record_trouble(self, event: AssertionFailed | Interference) -> None:
        if self._driver.finished:  # It journals nothing more, but the nodes still run.
            self._journal.write(event)
        else:
            self._apply_and_wake(self._driver.record_trouble(event))

    def _apply_effects(self, effects: Iterable[Effect]) -> None:
        """Perform ``effects``; their events are written at once, and only then are calls sent."""
        events: list[Event] = []
        calls: dict[ProcessId, Call] = {}
        for effect in effects:
            self._apply_effect(effect, events, calls)

        self._journal.write(*events)

        # The final reads must show all that each node has.  Suppose that n1 lacks the end of a log:
        # a roaming client would read the beginning there, and the rest at n2.
        self._system.set_roaming(is_allowed=self._driver.phase is not Phase.FINAL)
        sent_ns = monotonic_ns()
        for process, call in calls.items():
            self._clients[process].send(call, partial(self._on_completion, process, call, sent_ns))
            self._record_route(process)
        for event in events:
            self._watcher.on_event(event)

    def _apply_effect(  # noqa: C901  It is a flat match.
        self, effect: Effect, events: list[Event], calls: dict[ProcessId, Call]
    ) -> None:
        """Perform ``effect``, or add it to the ``events`` or the ``calls`` of its batch."""
        match effect:
            case WriteEvent(event=Completed() as completed):
                events += self._completion_events(completed)
            case WriteEvent():
                events.append(effect.event)
            case Dispatch():
                calls[effect.process] = effect.call
            case OpenClient(process=process, node_index=node_index):
                self._clients[process] = self._system.client(process, node_index)
            case CloseClient(process=process):
                calls.pop(process, None)
                self._close_client(process)
            case Inject():
                self._has_injected = True
                self._steps.put_nowait(effect)
            case Undo() | HealCluster() | ProbeConnectivity() | AwaitCatchUp():
                self._steps.put_nowait(effect)
            case ExpediteUndo():
                self._system.nodes.skip_start_wait.set()
            case WaitUntil(time=time):
                self._wait_until = time
            case Finished(abort_reason=abort_reason):
                self._abort_reason = abort_reason
            case _:
                assert_never(effect)

    def _record_route(self, process: ProcessId) -> None:
        client = self._clients.get(process)
        if self._system.clients_keep_to_their_node and client and client.last_node:
            self._driver.record_route(process, self._system.names.index(NodeId(client.last_node)))

    def _apply_and_wake(self, effects: tuple[Effect, ...]) -> None:
        self._apply_effects(effects)
        self._wakeup.set()

    async def _wait_for_input(self) -> None:
        if self._driver.finished:
            return
        seconds = 0 if self._wakeup.is_set() else (self._wait_until - self._clock.now()) / 1e9
        self._wakeup.clear()  # Even with input at hand, the other tasks get their turn.
        timer = asyncio.get_running_loop().call_later(seconds, self._wakeup.set)
        try:
            await self._wakeup.wait()
        finally:
            timer.cancel()
        self._wakeup.clear()

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.get_running_loop().create_task(work)
        task.add_done_callback(self._on_task_done)
        return task

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        # A bug or a full disk must end the run, and not vanish in a task that nobody awaits.
        if not task.cancelled() and (error := task.exception()) is not None:
            self._failure = self._failure or error
            self._wakeup.set()

    # --- calls -----------------------------------------------------------------

    def _on_completion(
        self, process: ProcessId, call: Call, sent_ns: int, outcome: Outcome, at_ns: int
    ) -> None:
        # An acknowledged write shows that the node has recovered from a disk fault.  Of the steps
        # of a transaction, only the writes have no answer, so fewer values than steps mean a write.
        steps = len(call.micro) if type(call) is Txn else 1
        acknowledges_write = type(outcome) is Ok and len(outcome.values) < steps
        if acknowledges_write and process in self._clients:
            self._system.disks.record_ack(NodeId(self._clients[process].last_node), sent_ns)
        self._record_route(process)  # A new client knows its node only once it has connected.
        self._completions.append((at_ns, process, outcome))
        self._wakeup.set()

    def _completion_events(self, completed: Completed) -> list[Event]:
        """Return what the journal gets for the end of a call; the completion itself comes last."""
        completed = self._with_client_state(completed)
        remarks: list[Event] = [
            *self._connect_hang_notes(completed),
            *self._interferences(completed),
        ]
        self._count_early_crash(completed.outcome)
        return [*remarks, completed]

    def _with_client_state(self, event: Completed) -> Completed:
        """Add what only the client knows: which node got the call, and whether any did."""
        client, outcome = self._clients[event.process], event.outcome
        if type(outcome) is Indeterminate and client.connecting:
            # The driver closes this client in the same batch, so the call is never sent later.
            if self._system.guarded.has_client_programs:
                reason = "not sent: the client program was still starting, or busy with a late call"
                outcome = Failed(reason, code=Code.CLIENT_STARTING)
            else:
                outcome = Failed("not sent: connect() did not return in time", code=outcome.code)
        return replace(event, node=self._system.node_of(client, outcome), outcome=outcome)

    def _count_early_crash(self, outcome: Outcome) -> None:
        """End the run if the client keeps crashing before any fault, since it cannot be valid."""
        if isinstance(outcome, Ok) or outcome.code is not Code.CLIENT_CRASHED or self._has_injected:
            return
        self._crashes_before_first_fault += 1
        if self._crashes_before_first_fault == EARLY_CRASHES_MAX:
            problem = f"{outcome.reason}; your client crashed in {EARLY_CRASHES_MAX} calls"
            # The report writes to the journal, so it must wait for the events of this batch.
            asyncio.get_running_loop().call_soon(self._system.guarded.report_crashes, problem)

    def _connect_hang_notes(self, completed: Completed) -> list[Note]:
        """Return a note, once, if as many calls in a row hung in connect() as there are clients."""
        if type(completed.outcome) is Ok:
            self._connect_hangs_in_a_row = 0
        elif self._clients[completed.process].connecting:
            self._connect_hangs_in_a_row += 1

        if self._has_noted_connect_hang or self._connect_hangs_in_a_row < len(self._clients):
            return []
        if self._driver.phase is not Phase.MAIN:
            return []
        if self._system.are_all_client_nodes_inactive():
            return []  # No client could connect, so the clients are not to blame.

        self._has_noted_connect_hang = True
        when = f"at {completed.time / 1e9:.1f} s, so nothing was tested meanwhile"
        text = (
            f"all client programs were starting or busy with calls that had timed out {when}"
            if self._system.guarded.has_client_programs
            else f"all clients hung in connect() {when}; to give up sooner, lower"
            " Clients.connect_timeout_s"
        )
        return [Note(time=completed.time, text=text, topic="clients")]

    def _interferences(self, completed: Completed) -> list[Interference]:
        """Return why Hearsay may have made this call fail; shortages only once a second."""
        outcome, now = completed.outcome, completed.time
        if isinstance(outcome, Ok):
            return []
        found = []
        if outcome.code in _CLIENT_TROUBLES:
            found.append(
                Interference(
                    time=now,
                    kind=InterferenceKind.CLIENT,
                    since=now,
                    until=now,
                    description=_CLIENT_TROUBLES[outcome.code],
                    op=completed.op,
                )
            )
        if now >= self._next_shortage_check_ns:
            self._next_shortage_check_ns = now + SECOND
            found += self._system.shortages(now)
        return found

    def _close_client(self, process: ProcessId) -> None:
        client = self._clients.pop(process)
        client.abandon()
        closing = self._spawn(client.close())
        self._closing.add(closing)
        closing.add_done_callback(self._closing.discard)

    # --- faults ----------------------------------------------------------------

    async def _run_nemesis(self) -> None:
        """Take the steps of the nemesis one after another; each ends before the next begins."""
        while True:
            await self._run_nemesis_step(await self._steps.get())

    async def _run_nemesis_step(self, step: NemesisStep) -> None:
        now = self._clock.now
        match step:
            case Inject() | Undo() | HealCluster():
                if isinstance(step, HealCluster):
                    self._system.polling.lag.record_healing()
                await self._nemesis.execute(step)
                self._system.nodes.skip_start_wait.clear()
                self.on_starting()
            case ProbeConnectivity():
                problem = await self._system.probe_connectivity()
                if problem is None and self._system.guarded.has_client_programs:
                    await self._system.connect(self._clients.values())  # They start slowly.
                self._record_absent()
                self._apply_and_wake(self._driver.record_probe(problem, now()))
            case AwaitCatchUp(until=until):
                seconds = max(0, until - now()) / 1e9
                state = await self._system.settle(seconds)
                settled = state.reason is None
                time = (
                    now()
                    if settled
                    else self._journal_interference_and_get_time(*self._system.names)
                )
                detail = state.reason or state.summary
                self._apply_and_wake(
                    self._driver.record_lag(detail, time, caught_up=settled, waits=state.waits)
                )
            case _:
                assert_never(step)

    def on_starting(self) -> None:
        """Tell the driver which nodes are starting, if that has changed."""
        if (starting := self._system.nodes.starting()) != self._starting_nodes:
            self._starting_nodes = starting
            self._apply_and_wake(self._driver.record_starting(starting, self._clock.now()))

    def on_death(
        self, node: str, status: str, last_lines: tuple[str, ...], exit_status: int | str | None
    ) -> None:
        now = self._journal_interference_and_get_time(NodeId(node))
        self._record_absent()
        self._apply_and_wake(
            self._driver.record_node_death(node, status, last_lines, now, exit_status=exit_status)
        )

    def _record_absent(self) -> None:
        system = self._system
        absent = {*system.permanently_down(), *system.operator.removed}
        self._driver.record_absent(absent, lacks_quorum=system.lacks_quorum())
