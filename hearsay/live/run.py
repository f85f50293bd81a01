"""Make one live run, from its configuration to its journal."""

from __future__ import annotations

import asyncio
import copy
import resource
import signal
import threading
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Iterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial
from pathlib import Path
from typing import Any, Final, TypeVar

import msgspec

from hearsay.base.errors import BadOption, EnvironmentFailure, ExitCode
from hearsay.base.files import replace_file
from hearsay.base.mistakes import UserCodeFailed, blaming, mistake_in, watched
from hearsay.base.names import Nanos
from hearsay.base.seeds import derive
from hearsay.base.tasks import LoopErrors, in_background
from hearsay.base.wall_clock import RunClock, pause
from hearsay.checker.base import Budget, Checker
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.linearizability.monitor import LinearizabilityMonitor
from hearsay.checker.models.shortcuts import watching
from hearsay.checker.verdict import Anomaly, ForeignCall
from hearsay.driver.driver import Driver, Phase
from hearsay.histories.cluster.event import (
    Completed,
    Down,
    Event,
    Invoked,
    Leading,
    LogSize,
    Note,
    Observation,
    ProxyPort,
    Up,
)
from hearsay.histories.journal import JournalWriter, append_poll, decode_event, encode_event
from hearsay.live.executor import LiveRun, Watcher
from hearsay.live.run_loop import run_in_loop
from hearsay.live.system import LiveSystem
from hearsay.nemesis import schedule as schedules
from hearsay.nemesis.errors import NeedsHosts, ProxyUnavailable
from hearsay.nemesis.schedule import Schedule
from hearsay.planning.driver_setup import as_used, driver_of, opening_of
from hearsay.planning.faults import left_out
from hearsay.planning.resolve import RunSpec
from hearsay.planning.system_file import on_network
from hearsay.runs.options import RunOptions
from hearsay.runs.store import RunDirectory, seal
from hearsay.runs.workload_file import clients_of
from hearsay.system_under_test.definition import recovery_timeout_s
from hearsay.system_under_test.hosts.isolation import Tell, isolated
from hearsay.system_under_test.processes import linux
from hearsay.system_under_test.processes.errors import LiveError, SideEffect
from hearsay.system_under_test.system import System, overrides
from hearsay.system_under_test.user_code.guarded import QUESTION_MAX_S
from hearsay.workloads.base import Workload
from hearsay.workloads.shapes import shapes_of


class EarlyEnd(Enum):
    INTERRUPTED = auto()
    """SIGINT or SIGTERM came."""
    USER_ERROR = auto()
    """The user's code has a bug."""
    ABORTED = auto()
    """Hearsay ended the run: at a violation, or because a fault had a side effect."""


@dataclass(frozen=True, slots=True)
class Incomplete:
    """Why a run ended early: ``reason`` is for people, and ``kind`` for decisions."""

    reason: str
    kind: EarlyEnd

    @property
    def code(self) -> ExitCode:
        """Return the run's exit code, which applies unless the verdict is worse."""
        return ExitCode.BAD_INPUT if self.kind is EarlyEnd.USER_ERROR else ExitCode.INCONCLUSIVE


async def run_live(
    spec: RunSpec,
    run: RunDirectory,
    clock: RunClock,
    watcher: Watcher,
    *,
    stop_on_violation: bool = False,
    rest_s: float = 0,
    on_begin: Callable[[LiveRun, LiveSystem], None] = lambda *_: None,
) -> Incomplete | None:
    """Run a cluster with clients and faults; write the journal and the traces to ``run``.

    On SIGINT or SIGTERM the faults are healed, the nodes are stopped, and the records are kept.

    Args:
        stop_on_violation: If true, end the run as soon as a violation is certain.
        rest_s: How long the nodes are left alone after their start.
        on_begin: Called when the nodes are ready, before the first call.

    Returns:
        The reason why the run is incomplete ("interrupted"), or ``None`` if it is complete.

    Raises:
        BadInput: The workload does not support ``stop_on_violation``, or the system sends what
            proxies cannot carry.
        UserCodeFailed: The user's code is wrong, and there are no answers to judge.
        EnvironmentFailure: A process or port was not available, the system did not settle before
            the run, or a node could not be killed.
        UnwritableHistory: The journal could not be written.
    """
    options, chosen, schedule = spec.options, spec.workload, spec.schedule
    system = _for_run(spec.system, options)
    monitor = monitor_for(chosen.name, spec.checkers) if stop_on_violation else None
    run.schedule.write_bytes(schedules.encode(schedule))
    driver = driver_of(
        options,
        chosen,
        schedule,
        recovery_max=Nanos(round(recovery_timeout_s(system) * 1e9)),
        first_read=chosen.first_read,
        grace_ms=system.clients.grace_ms,
        interleaves_transactions=system.clients.interleaves_transactions,
    )
    stopper: StopOnViolation | None = None
    _allow_many_connections()
    ports = ExitStack()
    try:
        running = _system(options, chosen, schedule, run, system, clock=clock)
        ports.callback(running.release_ports)
        running.polling.next_fault = driver.next_fault
        with (
            JournalWriter(run.journal, opening_of(options, schedule)) as journal,
            LoopErrors() as errors,
        ):
            notes = left_out(options, spec.catalogue)
            journal.write(*(Note(time=Nanos(0), text=line) for line in notes))
            async with AsyncExitStack() as stopping, errors.cancelling():
                observer = Observer(running, run.observations, clock.now)
                await stopping.enter_async_context(observer.watching_nodes())
                await stopping.enter_async_context(running)
                await pause(rest_s)
                await _await_first_settling(options, run, running)
                driver.extend_recovery(Nanos(round(running.nodes.patience_s * 1e9)))
                live = LiveRun(
                    driver=driver,
                    system=running,
                    schedule=schedule,
                    journal=journal,
                    clock=clock,
                    rng=derive(options.seed, "injection"),
                    watcher=watcher,
                )
                if monitor is not None:
                    live.watcher = stopper = StopOnViolation(watcher, monitor, live.interrupt)
                _report_to(live, running, schedule)
                if running.polling.knows_roles() or overrides(system, "leader"):
                    await stopping.enter_async_context(observer.watching_leader(live.led_by))
                on_begin(live, running)
                problem = await _interruptible(live)
                await running.polling.finish(may_wait=problem is None)
                journal.write(*observer.complaints())
        running.guarded.check()
    except SideEffect as error:
        return Incomplete(str(error), EarlyEnd.ABORTED)
    except NeedsHosts as error:
        raise BadOption("--system", str(error)) from error
    except (LiveError, ProxyUnavailable) as error:
        raise EnvironmentFailure(str(error)) from error
    finally:
        ports.close()
        _store_actual_schedule(spec, run, driver)
    seal(run)
    if mistake := driver.mistake or (stopper and stopper.mistake):
        raise mistake
    if running.guarded.wrong is not None:
        return Incomplete(running.guarded.wrong, EarlyEnd.USER_ERROR)
    if problem is None:
        return None
    return Incomplete(problem, EarlyEnd.INTERRUPTED if live.is_signalled else EarlyEnd.ABORTED)


def _store_actual_schedule(spec: RunSpec, run: RunDirectory, driver: Driver) -> None:
    """Replace the planned schedule if the driver has chosen the times of its faults."""
    if spec.schedule.is_paced or spec.options.fault_time is not None:
        with suppress(OSError):  # The journal reports a full disk.
            replace_file(run.schedule, schedules.encode(as_used(spec.schedule, driver)))


def _report_to(live: LiveRun, running: LiveSystem, schedule: Schedule) -> None:
    """Let ``live`` learn of what happens at the nodes from now on."""
    running.guarded.on_wrong = live.interrupt
    running.disks.on_note = live.note
    running.on_alarm = live.log_alarmed
    awaited = {type(step.when) for step in schedule.steps if step.when is not None}
    running.events.begin(awaited, live.notice)


async def _await_first_settling(options: RunOptions, run: RunDirectory, system: LiveSystem) -> None:
    """Wait until ``system`` has settled: a system that never worked cannot be tested.

    Raises:
        UserCodeFailed: The user's code is wrong.
        EnvironmentFailure: The system did not settle in time.
    """
    timeout_s = recovery_timeout_s(system.guarded.system)
    obstacle = (await system.settle(timeout_s)).reason
    await system.polling.catch_up()  # The first fault may aim at the leader.
    system.guarded.check()
    if obstacle is not None and options.bug is None:  # A planted bug may well be the reason.
        raise EnvironmentFailure(
            f"the system did not settle within {timeout_s:g} s of its start (recovery_timeout_s),"
            f" so nothing was tested: {obstacle}; see the logs in {run.nodes}"
        )


def _for_run(system: System, options: RunOptions) -> System:
    system = copy.copy(system)
    with blaming("--system: for_run()", system.for_run):
        made: object = watched(partial(system.for_run, options), "for_run()", QUESTION_MAX_S)
    if not isinstance(made, System):
        raise mistake_in(system.for_run, f"--system: for_run() returned {made!r}, not a System")
    return on_network(made, system.network)


def _system(
    options: RunOptions,
    chosen: Workload,
    schedule: Schedule,
    run: RunDirectory,
    system: System,
    *,
    clock: RunClock,
) -> LiveSystem:
    running = LiveSystem(
        system,
        options.nodes,
        run.nodes,
        derive(options.seed, "system"),
        contact=clients_of(options).clients,
        workload=chosen.name,
        clock=clock,
        faults=[step.fault for step in schedule.steps],
        messages=run.messages,
    )
    running.guarded.shapes = shapes_of(chosen.answers)
    running.polling.on_poll = partial(append_poll, run.polls)
    return running


def _allow_many_connections() -> None:
    """Raise the limit of open files: a cut link keeps its dead connections open until it heals."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


async def _interruptible(live: LiveRun) -> str | None:
    """Run ``live`` until it ends or gets SIGINT or SIGTERM; return why it is incomplete, if it is.

    Later signals are ignored until the event loop is closed: stopping the nodes takes seconds, and
    the run cannot be judged if that is interrupted.
    """
    if threading.current_thread() is not threading.main_thread():
        return await live.run()  # Only the main thread can handle signals.
    loop = asyncio.get_running_loop()
    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, live.interrupt_by_signal)
    try:
        return await live.run()
    finally:
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, lambda: None)


# --------------------------------------------------------------------------------------
# Record for the report which nodes run, which one leads, and when their logs grow.

LOOK_INTERVAL_S: Final = 0.005
"""The resolution of the stamps.  A look costs the same however much the nodes have logged."""

LEADER_INTERVAL_S: Final = 0.25


class Observer:
    """Appends what changes at the nodes of ``system`` to the file ``path``."""

    def __init__(self, system: LiveSystem, path: Path, now: Callable[[], Nanos]) -> None:
        self._system = system
        self._path = path
        self._now = now
        self._running: frozenset[str] = frozenset()
        self._sizes: dict[str, int] = {}
        self._leader = ""
        self._never_named_leader: bool | None = None
        """True if the system's ``leader`` was asked, always in vain."""

    @asynccontextmanager
    async def watching_nodes(self) -> AsyncIterator[None]:
        """Watch processes and logs; enter this before the nodes start, and leave it after them."""
        ports = self._system.proxy_ports().items()
        self._write(*(ProxyPort(self._now(), node, port) for port, node in ports))
        try:
            async with _repeating(self.look, LOOK_INTERVAL_S):
                yield
        finally:
            await self.look()

    @asynccontextmanager
    async def watching_leader(self, tell: Callable[[str], None]) -> AsyncIterator[None]:
        """Ask the system now and then which node leads, and ``tell`` each answer."""
        async with _repeating(partial(self.ask, tell), LEADER_INTERVAL_S):
            yield

    async def look(self) -> None:
        running = frozenset(filter(self._system.nodes.runs, self._system.names))
        sizes = self._system.logs.sizes()
        now = self._now()
        self._write(
            *(Up(now, node) for node in sorted(running - self._running)),
            *(LogSize(now, n, size) for n, size in sizes.items() if size != self._sizes.get(n, 0)),
            *(Down(now, node) for node in sorted(self._running - running)),
        )
        self._running, self._sizes = running, sizes

    async def ask(self, tell: Callable[[str], None]) -> None:
        system = self._system
        if system.polling.knows_roles() or not overrides(system.guarded.system, "leader"):
            tell(system.polling.leader() or "")
            return
        tell(leader := await system.guarded.presumed_leader(system.nodes.all))
        self._never_named_leader = not leader and self._never_named_leader is not False
        if leader != self._leader:
            self._leader = leader
            self._write(Leading(self._now(), leader))

    def complaints(self) -> Iterator[Note]:
        """Say which of the system's methods never gave a useful answer."""
        for text in self._system.polling.complaints():
            yield Note(time=self._now(), text=text, topic="polls")
        if self._never_named_leader:
            yield Note(time=self._now(), text="leader() never named a node", topic="leader")

    def _write(self, *observations: Observation) -> None:
        if observations:
            # No verdict depends on this file, and the journal reports a full disk.
            with suppress(OSError), self._path.open("ab") as file:
                file.write(msgspec.json.Encoder().encode_lines(observations))


@asynccontextmanager
async def _repeating(
    step: Callable[[], Coroutine[Any, Any, None]], seconds: float
) -> AsyncIterator[None]:
    async def repeat() -> None:
        while True:
            await step()
            await pause(seconds)

    task = in_background(repeat())
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])


# --------------------------------------------------------------------------------------
# Make a live run in the namespaces that hosts need, and watch it from outside.

Answer = TypeVar("Answer")

_SHARED_MEMORY: Final = Path("/dev/shm")  # noqa: S108  No file is made there.


def run_isolated(
    live: Callable[[Watcher], Coroutine[Any, Any, Answer]], watcher: Watcher, directory: Path
) -> Answer:
    """Return the result of ``live``, run in a child process; ``watcher`` is called in this one.

    ``directory`` is that of the run.
    """

    def work(tell: Tell) -> Answer:
        # Programs name shared memory after process IDs, which are the same in parallel runs.
        if _SHARED_MEMORY.is_dir() and not directory.resolve().is_relative_to(_SHARED_MEMORY):
            linux.mount("tmpfs", str(_SHARED_MEMORY), "tmpfs")
        return run_in_loop(live(Reporter(tell)))

    return isolated(work, partial(pass_on, watcher))


def pass_on(watcher: Watcher, news: bytes | tuple[Phase, Nanos]) -> None:
    """Tell ``watcher`` what a ``Reporter`` has told."""
    if isinstance(news, bytes):
        watcher.saw(decode_event(news))
    else:
        watcher.enter_phase(*news)


@dataclass(frozen=True, slots=True)
class Reporter:
    """A watcher that tells another process what it sees."""

    tell: Tell

    def saw(self, event: Event) -> None:
        self.tell(encode_event(event))  # Not every class of a user's calls can be pickled.

    def enter_phase(self, phase: Phase, over: Nanos) -> None:
        self.tell((phase, over))


# --------------------------------------------------------------------------------------
# Stop a live run at its first violation (``hearsay run --stop-on-violation``).

STATES_MAX = 20_000
"""The linearizability check may try at most this many states for each new answer.

The limit is small because the run is blocked during the check.
"""


def monitor_for(workload: str, checkers: Iterable[Checker]) -> LinearizabilityMonitor[Any]:
    """Return a monitor that checks linearizability while a workload runs.

    Raises:
        BadInput: None of ``checkers`` checks linearizability.
    """
    for checker in checkers:
        if isinstance(checker, LinearizabilityChecker):
            return LinearizabilityMonitor(checker.model, Budget(states_max=STATES_MAX))
    raise BadOption("--stop-on-violation", f"{workload} cannot be checked during the run")


class StopOnViolation:
    """A watcher that stops the run when a monitor finds a violation.

    Attributes:
        mistake: The mistake in a user's model that stopped the run, if one did.
    """

    def __init__(
        self,
        watcher: Watcher,
        monitor: LinearizabilityMonitor[Any],
        stop: Callable[[str], None],
    ) -> None:
        """Pass events on to ``watcher``; call ``stop`` with the reason at the first violation."""
        self._watcher = watcher
        self._monitor: LinearizabilityMonitor[Any] | None = monitor
        self._stop = stop
        self.mistake: UserCodeFailed | None = None

    def enter_phase(self, phase: Phase, over: Nanos) -> None:
        self._watcher.enter_phase(phase, over)

    def saw(self, event: Event) -> None:
        self._watcher.saw(event)
        if self._monitor is None:
            return
        try:
            anomaly = watching(self._monitor.model, partial(self._judge, self._monitor, event))
        except ForeignCall:
            # The model does not know this call.  The final check will say so; until then the run
            # goes on without a monitor.
            self._monitor = None
            return
        except UserCodeFailed as mistake:
            self._monitor, self.mistake = None, mistake
            self._stop(str(mistake))
            return
        if anomaly is not None:
            self._monitor = None
            self._stop(f"stopped at a violation: {anomaly.explanation}")

    @staticmethod
    def _judge(monitor: LinearizabilityMonitor[Any], event: Event) -> Anomaly | None:
        match event:
            case Invoked(process=process, call=call, time=time):
                return monitor.record_invocation(process, call, time)
            case Completed(process=process, outcome=outcome, time=time):
                return monitor.record_completion(process, outcome, time)
            case _:
                return None
