"""Time in which Hearsay does not run counts against no deadline."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from functools import partial

import pytest

from hearsay.analysis.checker_choice.check_spec import CheckOptions, check_spec_of
from hearsay.analysis.checks import Evidence, run_checks
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.base.wall_clock import loop_deadline, pause
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Verdict, combine
from hearsay.driver.effects import Effect, Inject
from hearsay.driver.faults.fault_queue import FaultTime
from hearsay.histories.calls.call import Ok, Read
from hearsay.histories.cluster.event import Completed
from hearsay.histories.text.notation_parser import parse_history
from hearsay.workloads.generators.base import Repeat, once
from hearsay.worlds.live.run_loop import TICK_NS, RunLoop, paused_ns
from tests.hearsay.virtual_run import after, virtual_run
from tests.interferences import paused

STALL = 100 * SECOND


@pytest.mark.parametrize(("steps", "is_over"), [([STALL], False), ([SECOND // 2] * 200, True)])
def test_the_clock_of_the_loop_leaves_out_stalls(steps: list[int], *, is_over: bool) -> None:
    times = [0]

    async def main() -> None:
        over, waiting = loop_deadline(30), asyncio.create_task(pause(30))
        for step in (0, *steps, 0, 0):
            times.append(times[-1] + step)
            await pause(0)
        assert over() == waiting.done() == is_over
        assert paused_ns() == (0 if is_over else STALL - TICK_NS)

    with asyncio.Runner(loop_factory=partial(RunLoop, lambda: times[-1])) as runner:
        runner.run(main())


def test_the_driver_puts_off_calls_faults_and_phases() -> None:
    faults = [FaultTime(Nanos(5 * SECOND), Nanos(SECOND))]
    run = virtual_run(Repeat(once(Read("k"))), after(700 * MS), faults=faults)

    def stall() -> tuple[Effect, ...]:
        run.now = Nanos(run.now + STALL)
        run.queue[:] = [(Nanos(time + STALL), n, action) for time, n, action in run.queue]
        run.obey(run.driver.record_pause(STALL, run.now))
        return run.driver.poll(run.now)

    run.at(SECOND, stall)
    run.run()
    assert [at for at, one in run.effects if isinstance(one, Inject)] == [5 * SECOND + STALL]
    assert {type(one.outcome) for one in run.events if isinstance(one, Completed)} == {Ok}


@pytest.mark.parametrize(("read_at", "kind"), [(101, Inconclusive), (110, Invalid)])
def test_a_bound_in_seconds_must_be_broken_without_the_stall(
    read_at: int, kind: type[Verdict]
) -> None:
    history = parse_history(
        "process 0: write k 1 [0.1 s, 0.2 s]\nprocess 0: write k 2 [0.3 s, 0.4 s]\n"
        f"process 1: read k -> 1 [{read_at} s, {read_at}.1 s]"
    )
    requested = CheckOptions(
        model="register", consistency_models=("bounded-staleness",), staleness_max_seconds=5
    )
    evidence = Evidence(history=history, checkers=check_spec_of(requested).checkers)
    assert isinstance(combine(run_checks(evidence, Budget()).values()), Invalid)
    evidence = replace(evidence, events=[paused(SECOND, SECOND + STALL)])
    assert isinstance(combine(run_checks(evidence, Budget()).values()), kind)
