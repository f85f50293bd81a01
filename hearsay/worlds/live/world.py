"""The live world: the nodes are real processes, in real time or in a deterministic machine."""

from __future__ import annotations

import asyncio
import signal
import threading
from collections.abc import Coroutine
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from msgspec import structs

from hearsay.base.units import Nanos
from hearsay.base.wall_clock import RunClock
from hearsay.base.web_proxy import exempt_loopback
from hearsay.driver.options import Cutoff
from hearsay.histories.cluster.event import cut_short_after_ns
from hearsay.histories.errors import HistoryError
from hearsay.histories.journal.journal import read_journal
from hearsay.options.options import GivenOptions, RunOptions
from hearsay.options.user_objects import NO_OBJECTS, UserObjects
from hearsay.planning.faults import describe_omitted_faults, options_for_schedule, read_run_schedule
from hearsay.planning.repeat_command import command_for
from hearsay.planning.system_file import load_catalogue, load_system
from hearsay.store.store import RunDirectory, RunStore
from hearsay.system_under_test.interface.addresses import uses_hosts
from hearsay.system_under_test.interface.definition import with_settings
from hearsay.worlds.live.deterministic.deterministic import VirtualClock, run_deterministic
from hearsay.worlds.live.deterministic.machine_record import read_machine
from hearsay.worlds.live.isolated import run_isolated
from hearsay.worlds.live.plan import (
    LivePlan,
    live_options,
    require_environment,
    resolve,
    with_images,
)
from hearsay.worlds.live.run import run_live
from hearsay.worlds.live.run_loop import run_in_loop
from hearsay.worlds.live.shrink import simplify_live
from hearsay.worlds.world import CreateRun, Execution, RunWatcher, ShrinkOptions, Shrunk, World


@dataclass(frozen=True, slots=True)
class LiveWorld(World[LivePlan]):
    """Runs any system; with ``stop_on_violation``, only until the first certain violation."""

    stop_on_violation: bool = False

    def plan(self, seed: int, given: GivenOptions, objects: UserObjects = NO_OBJECTS) -> LivePlan:
        return resolve(live_options(seed, given), objects=objects)

    def command(self, seed: int, given: GivenOptions) -> str:
        options = live_options(seed, given)
        if options.schedule is not None:
            options = options_for_schedule(options, load_catalogue(options))
        return command_for(options, with_settings(load_system(options.system), options.settings))

    def plan_again(self, run: RunDirectory, continuation: RunOptions | None = None) -> LivePlan:
        record = run.read_record()
        options = continuation or record.options
        if not options.deterministic:
            plan = resolve(options, read_run_schedule(run, options))
            return replace(plan, cutoff=_cutoff_of(run))
        machine = read_machine(run)
        if continuation is not None:  # A continuation goes on where Ctrl-C has ended the original.
            machine = structs.replace(machine, interrupt_ns=None)
        plan = replace(resolve(options, machine.plan), original=machine)
        # ``hearsay run`` cannot make a run that has branches.
        return replace(plan, command=record.command) if options.branches else plan

    def execute(self, plan: LivePlan, create_run: CreateRun, watcher: RunWatcher) -> Execution:
        require_environment(plan)
        exempt_loopback()
        plan = with_images(plan)
        clock = VirtualClock() if plan.options.deterministic else RunClock()
        run = create_run(plan, clock_origin_ns=clock.origin_ns, simulation=None)
        notes = describe_omitted_faults(plan.options, plan.catalogue)
        with watcher.running(plan.options, run, clock.now, notes) as events:
            live = partial(run_live, plan, run, clock, stop_on_violation=self.stop_on_violation)
            if isinstance(clock, VirtualClock):
                incomplete = run_deterministic(
                    plan, run, clock, events, stop_on_violation=self.stop_on_violation
                )
            elif uses_hosts(plan.system):
                incomplete = run_isolated(live, events, run.path)
            else:
                incomplete = _run_sync(live(events))
        return Execution(workload=plan.workload, files=lambda: run, incomplete=incomplete)

    def simplify(self, store: RunStore, run: RunDirectory, options: ShrinkOptions) -> Shrunk:
        return simplify_live(self, store, run, options)


LIVE: Final = LiveWorld()


def _cutoff_of(run: RunDirectory) -> Cutoff | None:
    """Return the cutoff that ends a replay where a campaign has ended ``run``, if one has."""
    try:
        length_ns = cut_short_after_ns(read_journal(run.journal).events)
    except HistoryError:  # A run can be replayed without its journal.
        return None
    return None if length_ns is None else Cutoff(at=Nanos(0), main_phase_min_ns=length_ns)


def _run_sync[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Run ``coroutine`` in a new event loop; in another thread if this one has a loop already."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        pass
    else:
        return _run_in_thread(coroutine)
    handlers = {signum: signal.getsignal(signum) for signum in (signal.SIGINT, signal.SIGTERM)}
    try:
        return run_in_loop(coroutine)
    finally:
        # The run handles these signals, and its loop leaves Python's defaults behind.
        for signum, handler in handlers.items():
            if handler is not None and threading.current_thread() is threading.main_thread():
                signal.signal(signum, handler)


def _run_in_thread[T](coroutine: Coroutine[Any, Any, T]) -> T:
    started: Future[asyncio.Task[T]] = Future()

    async def main() -> T:
        started.set_result(asyncio.create_task(coroutine))
        return await started.result()

    with ThreadPoolExecutor(1, "hearsay run") as pool:
        job = pool.submit(run_in_loop, main())
        try:
            return job.result()
        finally:
            if not job.done():  # Ctrl-C: stop the nodes.  Leaving the pool waits for that.
                task = started.result()
                task.get_loop().call_soon_threadsafe(task.cancel)
