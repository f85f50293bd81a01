"""Make one live run, from its configuration to its journal."""

from __future__ import annotations

import asyncio
import copy
import random
import resource
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack, ExitStack, contextmanager, suppress
from functools import partial

from hearsay.analysis.workload_state import state_of, state_to_record
from hearsay.base.errors import BadOption, EnvironmentFailure
from hearsay.base.files import write_atomically
from hearsay.base.loop_errors import LoopErrors
from hearsay.base.seeds import RandomStreams
from hearsay.base.units import Nanos
from hearsay.base.user_errors import call_with_watchdog, user_error_in, wrap_user_errors
from hearsay.base.wall_clock import RunClock, pause
from hearsay.driver.driver import Driver
from hearsay.driver.watcher import Watcher
from hearsay.histories.cluster.event import Note, WorkloadState
from hearsay.histories.journal.journal import JournalWriter, append_poll
from hearsay.nemesis.errors import NeedsHosts, ProxyUnavailable
from hearsay.nemesis.schedules import schedule as schedules
from hearsay.nemesis.schedules.schedule import Schedule
from hearsay.nemesis.schedules.trigger import Trigger
from hearsay.options.options import RunOptions
from hearsay.options.workload_file import client_options_of
from hearsay.planning.driver_setup import actual_schedule, make_driver
from hearsay.planning.faults import describe_omitted_faults, scale_of
from hearsay.planning.journal_header import journal_header
from hearsay.planning.system_file import system_directory, with_network
from hearsay.store.incomplete import EarlyEnd, Incomplete
from hearsay.store.store import RunDirectory
from hearsay.store.trace_digests import write_trace_digests
from hearsay.system_under_test.interface.definition import recovery_timeout_s
from hearsay.system_under_test.interface.maelstrom_network import MaelstromNetwork
from hearsay.system_under_test.interface.system import System
from hearsay.system_under_test.nodes.user_code.guarded import QUERY_TIMEOUT_S
from hearsay.system_under_test.programs.processes.errors import (
    HarnessInterference,
    LiveError,
    NotReady,
)
from hearsay.workloads.base import Workload
from hearsay.workloads.shapes import shapes_of
from hearsay.worlds.live.executor import LiveRun
from hearsay.worlds.live.monitors.observer import Observer
from hearsay.worlds.live.monitors.online_check import StopOnViolation, monitor_for
from hearsay.worlds.live.plan import LivePlan
from hearsay.worlds.live.short_directory import short_directory
from hearsay.worlds.live.system import LiveSystem


async def run_live(
    plan: LivePlan,
    run: RunDirectory,
    clock: RunClock,
    watcher: Watcher,
    *,
    stop_on_violation: bool = False,
    start_delay_s: float = 0,
    on_begin: Callable[[LiveRun, LiveSystem], None] = lambda *_: None,
    before_batch: Callable[[LiveRun], None] = lambda _: None,
) -> Incomplete | None:
    """Run a cluster with clients and faults; write the journal and the traces to ``run``.

    On SIGINT or SIGTERM the faults are healed, the nodes are stopped, and the records are kept.

    Args:
        stop_on_violation: If true, end the run as soon as a violation is certain.
        start_delay_s: How long the nodes are left alone after their start.
        on_begin: Called when the nodes are ready, before the first call.
        before_batch: See ``LiveRun``.

    Returns:
        Why the run ended early, or ``None`` if it is complete.

    Raises:
        BadInput: The workload does not support ``stop_on_violation``, or the system sends what
            proxies cannot carry.
        UserCodeFailed: The user's code is wrong, and there are no answers to check.
        EnvironmentFailure: A process or port was not available, the system did not settle before
            the run, or a node could not be killed.
        UnwritableHistory: The journal could not be written.
    """
    options, workload, schedule = plan.options, plan.workload, plan.schedule
    system = _configured_for_run(plan.system, options)
    online_checker = monitor_for(workload.name, plan.checkers) if stop_on_violation else None
    run.schedule.write_bytes(schedules.encode(schedule))
    streams = RandomStreams(options.seed)
    driver = _make_driver(plan, system, streams)

    resources = ExitStack()
    try:
        rng = streams.get("system")
        live_system = _make_live_system(
            plan, run, system, driver=driver, clock=clock, rng=rng, resources=resources
        )
        stopper = None
        if online_checker is not None:
            stopper = StopOnViolation(watcher, online_checker, live_system.channel.interrupt)

        with (
            _open_journal(plan, run, driver, live_system, clock) as journal,
            LoopErrors() as errors,
        ):
            async with AsyncExitStack() as stack, errors.cancel_on_error():
                observer = Observer(live_system, run.observations, clock.now)
                await stack.enter_async_context(observer.watching_nodes())
                await stack.enter_async_context(live_system)
                await pause(start_delay_s)
                await _await_first_settling(options, run, live_system)
                await live_system.connect_first_clients(driver.concurrency)

                executor = LiveRun(
                    driver=driver,
                    system=live_system,
                    schedule=schedule,
                    journal=journal,
                    clock=clock,
                    streams=streams,
                    watcher=stopper or watcher,
                    before_batch=before_batch,
                )
                live_system.events.start(_trigger_types(schedule), executor.fire_triggers)
                if live_system.nodes.reports_leader():
                    await stack.enter_async_context(observer.watching_leader(executor.on_leader))
                on_begin(executor, live_system)

                abort_reason = await _run_interruptibly(executor)
                await live_system.polling.finish(may_wait=abort_reason is None)
                journal.write(*observer.warnings(), *live_system.usage_notes())
        _raise_if_nothing_to_check(live_system, is_complete=abort_reason is None)
    except (HarnessInterference, _FailedAtStart) as error:
        return Incomplete(str(error), EarlyEnd.ABORTED)
    except NeedsHosts as error:
        raise BadOption("--system", str(error)) from error
    except (LiveError, ProxyUnavailable) as error:
        raise EnvironmentFailure(str(error)) from error
    finally:
        resources.close()
        _store_actual_schedule(plan, run, driver)

    write_trace_digests(run)
    if user_error := driver.user_error or (stopper and stopper.user_error):
        raise user_error
    return _early_end(executor, live_system, abort_reason)


def _make_driver(plan: LivePlan, system: System, streams: RandomStreams) -> Driver:
    return make_driver(
        plan.options,
        plan.workload,
        plan.schedule,
        recovery_max=Nanos(round(recovery_timeout_s(system) * 1e9)),
        start_max_ns=round(system.start_timeout_s * 1e9),
        workload_rng=streams.get("workload"),
        first_read=plan.workload.first_read,
        grace_ms=system.clients.grace_ms,
        interleaves_transactions=system.clients.interleaves_transactions,
        serving_nodes_min=system.serving_nodes_min or 0,
        cutoff=plan.cutoff,
    )


def _trigger_types(schedule: Schedule) -> set[type[Trigger]]:
    return {type(step.when) for step in schedule.steps if step.when is not None}


def _early_end(
    executor: LiveRun, live_system: LiveSystem, abort_reason: str | None
) -> Incomplete | None:
    """Return why the run is incomplete, or ``None`` if it is complete."""
    if live_system.guarded.user_error is not None:  # It came after answers that can be checked.
        return Incomplete(live_system.guarded.user_error, EarlyEnd.USER_ERROR)
    if abort_reason is None:
        return None
    return Incomplete(
        abort_reason, EarlyEnd.INTERRUPTED if executor.is_signalled else EarlyEnd.ABORTED
    )


@contextmanager
def _open_journal(
    plan: LivePlan, run: RunDirectory, driver: Driver, live_system: LiveSystem, clock: RunClock
) -> Iterator[JournalWriter]:
    """Open the run's journal; before it is closed, add what is known only at the end."""
    system = live_system.guarded.system
    # A smart client may write at n2, time out, and try the isolated n0, which the journal then
    # names. And as in Maelstrom, no partition cuts a node off from services such as lin-kv.
    has_way_around_cuts = system.clients.smart or isinstance(system.messages, MaelstromNetwork)
    header = journal_header(
        plan.options,
        plan.schedule,
        is_live=True,
        has_smart_clients=system.clients.smart,
        must_separate=not has_way_around_cuts,
        file_checks=("raft", "inspector") if system.inspector else ("raft",),
    )
    with (
        JournalWriter(run.journal, header) as journal,
        _journaling_state(plan.workload, journal, clock),
        _journaling_user_error(driver, live_system, journal, clock),
        _journaling_last_assertions(live_system, journal, clock),
        _explaining_starvation(live_system, clock),
    ):
        notes = describe_omitted_faults(plan.options, plan.catalogue)
        journal.write(*(Note(time=Nanos(0), text=line) for line in notes))
        yield journal


class _FailedAtStart(Exception):
    """The system did not start, and has violated an assertion; so the run can be checked."""


@contextmanager
def _journaling_last_assertions(
    live_system: LiveSystem, journal: JournalWriter, clock: RunClock
) -> Iterator[None]:
    """Journal the assertions that nodes violated as they shut down.

    If the system failed to start and a node violated one, raise ``_FailedAtStart``.
    """
    try:
        yield
    except (LiveError, EnvironmentFailure) as error:
        if live_system.channel.has_begun:
            raise
        violations = live_system.assertions.new_violations()
        if not violations:
            raise
        journal.write(*(failed.as_event(node, clock.now()) for node, failed in violations))
        raise _FailedAtStart(str(error)) from error
    live_system.report_failed_assertions()


@contextmanager
def _explaining_starvation(live_system: LiveSystem, clock: RunClock) -> Iterator[None]:
    """Add a lack of CPU to the error of a system that was not ready in time."""
    try:
        yield
    except (NotReady, EnvironmentFailure) as error:
        if starvation := live_system.starvation.check(clock.now()):
            raise EnvironmentFailure(f"{error}; {starvation.description}") from error
        raise


@contextmanager
def _journaling_state(
    workload: Workload, journal: JournalWriter, clock: RunClock
) -> Iterator[None]:
    """Journal what the workload notes for its checkers."""
    before = state_of(workload)
    yield
    if state := state_to_record(workload, before):
        journal.write(WorkloadState(time=clock.now(), values=state))


@contextmanager
def _journaling_user_error(
    driver: Driver, live_system: LiveSystem, journal: JournalWriter, clock: RunClock
) -> Iterator[None]:
    """Journal a bug in the user's code, so that every later check of the run names it, too."""
    yield
    if problem := driver.user_error or live_system.guarded.user_error:
        journal.write(Note(time=clock.now(), text=str(problem), topic="user-error"))


def _raise_if_nothing_to_check(live_system: LiveSystem, *, is_complete: bool) -> None:
    """Raise ``UserCodeFailed`` if the user's code has left the ended run nothing to check."""
    live_system.guarded.raise_user_error()
    if is_complete and not live_system.guarded.has_node_died:  # A death explains silence.
        live_system.guarded.require_program_answer()


def _store_actual_schedule(plan: LivePlan, run: RunDirectory, driver: Driver) -> None:
    """Replace the planned schedule if the driver has chosen the times of its faults."""
    if plan.schedule.is_paced or plan.options.fault_time is not None:
        with suppress(OSError):  # The journal reports a full disk.
            write_atomically(run.schedule, schedules.encode(actual_schedule(plan.schedule, driver)))


async def _await_first_settling(
    options: RunOptions, run: RunDirectory, live_system: LiveSystem
) -> None:
    """Wait until the system has settled: a system that never worked cannot be tested.

    Raises:
        UserCodeFailed: The user's code is wrong.
        EnvironmentFailure: The system did not settle in time.
    """
    # A short limit for the recovery says nothing about how long the first start may take.
    system = live_system.guarded.system
    timeout_s = max(recovery_timeout_s(system), system.start_timeout_s)
    reason = (await live_system.settle(timeout_s)).reason
    await live_system.polling.catch_up()  # The first fault may aim at the leader.
    live_system.guarded.raise_user_error()
    if reason is not None and options.bug is None:  # A planted bug may well be the reason.
        raise EnvironmentFailure(
            f"the system was not ready for the test within {timeout_s:g} s of its start"
            f" (start_timeout_s or recovery_timeout_s), so nothing was tested:"
            f" {live_system.with_no_leader_hint(reason)}; see the logs in {run.nodes}"
        )


def _configured_for_run(system: System, options: RunOptions) -> System:
    system = copy.copy(system)
    with wrap_user_errors("error in your code: for_run()", system.for_run):
        configured: object = call_with_watchdog(
            partial(system.for_run, options), "for_run()", QUERY_TIMEOUT_S
        )
    if not isinstance(configured, System):
        raise user_error_in(
            system.for_run, f"error in your code: for_run() returned {configured!r}, not a System"
        )
    return with_network(configured, system.network)


def _make_live_system(
    plan: LivePlan,
    run: RunDirectory,
    system: System,
    *,
    driver: Driver,
    clock: RunClock,
    rng: random.Random,
    resources: ExitStack,
) -> LiveSystem:
    options, workload, schedule = plan.options, plan.workload, plan.schedule
    _raise_nofile_limit()
    live_system = LiveSystem(
        system,
        options.nodes,
        resources.enter_context(short_directory(run.nodes)),
        rng,
        routing=client_options_of(options).clients,
        workload=workload.name,
        clock=clock,
        faults=[step.fault for step in schedule.steps],
        messages=run.messages,
        images=plan.images,
        system_directory=system_directory(options.system),
        shapes=shapes_of(workload.answers),
        connect_client=workload.connect_client,
        time_scale=scale_of(options),
        on_poll=partial(append_poll, run.polls),
        next_fault_ns=driver.next_fault_ns,
        cut_off=lambda: driver.cut_off,
    )
    resources.callback(live_system.release_ports)
    return live_system


def _raise_nofile_limit() -> None:
    """Raise the limit of open files: a cut link keeps its dead connections open until it heals."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


async def _run_interruptibly(executor: LiveRun) -> str | None:
    """Run ``executor`` until it ends or gets SIGINT or SIGTERM; return why it is incomplete.

    Later signals are ignored until the event loop is closed: stopping the nodes takes seconds, and
    the run cannot be checked if that is interrupted.
    """
    if threading.current_thread() is not threading.main_thread():
        return await executor.run()  # Only the main thread can handle signals.
    loop = asyncio.get_running_loop()
    for signum in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(signum, executor.interrupt_by_signal)
    try:
        return await executor.run()
    finally:
        for signum in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(signum, lambda: None)
