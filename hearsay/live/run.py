"""Make one live run, from its configuration to its journal."""

from __future__ import annotations

import asyncio
import copy
import resource
import signal
import threading
from collections.abc import Callable
from contextlib import AsyncExitStack, ExitStack, suppress
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial

from hearsay.base.errors import BadOption, EnvironmentFailure
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import replace_file
from hearsay.base.loop_errors import LoopErrors
from hearsay.base.mistakes import blaming, mistake_in, watched
from hearsay.base.names import Nanos
from hearsay.base.seeds import derive
from hearsay.base.wall_clock import RunClock, pause
from hearsay.driver.driver import Driver
from hearsay.histories.cluster.event import Note
from hearsay.histories.journal import JournalWriter, append_poll
from hearsay.live.executor import LiveRun, Watcher
from hearsay.live.observer import Observer
from hearsay.live.online_check import StopOnViolation, monitor_for
from hearsay.live.system import LiveSystem
from hearsay.nemesis import schedule as schedules
from hearsay.nemesis.errors import NeedsHosts, ProxyUnavailable
from hearsay.nemesis.schedule import Schedule
from hearsay.planning.driver_setup import as_used, driver_of, opening_of
from hearsay.planning.faults import left_out
from hearsay.planning.resolve import RunSpec
from hearsay.planning.system_file import on_network
from hearsay.runs.options import RunOptions
from hearsay.runs.store import RunDirectory
from hearsay.runs.trace_digests import seal
from hearsay.runs.workload_file import clients_of
from hearsay.system_under_test.definition import recovery_timeout_s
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
