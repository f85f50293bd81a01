"""A run ends when its campaign is out of time, unless its system is failing then."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

import pytest

from hearsay.base.units import SECOND, Nanos
from hearsay.driver.driver import Driver
from hearsay.driver.effects import AwaitCatchUp, HealCluster, Inject
from hearsay.driver.faults.fault_queue import FaultTime
from hearsay.driver.options import MAIN_PHASE_MIN_NS, Cutoff
from hearsay.histories.calls.call import Call, Failed, Outcome, Read, Write
from hearsay.histories.cluster.event import cut_short_after_ns
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import Calls, Repeat
from tests.hearsay.driver.faults.test_pacing import CALL_NS, Cluster, cluster, dense
from tests.hearsay.virtual_run import Run, answer, final_reads, some_options

AT_15_S = Cutoff(at=Nanos(15 * SECOND))


def healed_s(run: Run) -> int:
    return round(run.times(HealCluster)[0] / SECOND)


def is_cut_short(run: Run) -> bool:
    return cut_short_after_ns(run.events) is not None


def one_kill(*, at_s: float, is_paced: bool) -> list[FaultTime]:
    duration = Nanos(SECOND if is_paced else 20 * SECOND)
    return [FaultTime(Nanos(round(at_s * SECOND)), duration, holds_until_reaction=is_paced)]


@pytest.mark.parametrize(
    ("cutoff_s", "end_s"), [(15, 15), (-5, MAIN_PHASE_MIN_NS // SECOND), (30, 30), (99, 30)]
)
def test_a_healthy_run_ends_at_the_cutoff_and_is_still_checked(cutoff_s: int, end_s: int) -> None:
    run = cluster([], cutoff=Cutoff(at=Nanos(cutoff_s * SECOND))).run()
    assert healed_s(run) == end_s
    assert is_cut_short(run) == (end_s < 30)
    assert run.times(AwaitCatchUp)
    assert run.finished().abort_reason is None


def test_required_faults_do_not_prolong_a_run_beyond_the_cutoff() -> None:
    faults = [replace(fault, is_required=True) for fault in dense()]
    assert healed_s(cluster(faults).run()) > 40

    run = cluster(faults, cutoff=AT_15_S).run()
    assert max(run.times(Inject)) <= 15 * SECOND
    assert healed_s(run) <= 17


@pytest.mark.parametrize("is_paced", [True, False])
@pytest.mark.parametrize("at_s", [12, 14.9995, 14.99])
def test_a_run_goes_on_until_a_majority_that_stalls_serves_again(
    at_s: float, *, is_paced: bool
) -> None:
    run = cluster(one_kill(at_s=at_s, is_paced=is_paced), cutoff=AT_15_S)
    run.election = 8 * SECOND
    assert healed_s(run.run()) == round(at_s) + 8


def test_a_stall_is_held_only_until_it_is_proved() -> None:
    run = cluster(one_kill(at_s=12, is_paced=False), cutoff=AT_15_S, stall_max_ns=6 * SECOND)
    run.election = 99 * SECOND
    assert 12 + 6 < healed_s(run.run()) <= 12 + 6 + 3


def test_a_run_does_not_wait_for_a_system_that_may_stall() -> None:
    run = cluster(one_kill(at_s=12, is_paced=False), cutoff=AT_15_S, automatic_failover=False)
    run.election = 8 * SECOND
    assert healed_s(run.run()) == 15


def test_a_run_goes_on_while_only_writes_stall_but_begins_no_fault() -> None:
    def client(process: ProcessId, call: Call, now: Nanos) -> Iterable[tuple[int, Outcome]]:
        del process
        is_refused = isinstance(call, Write) and 12 * SECOND < now < 22 * SECOND
        yield CALL_NS, Failed("not now") if is_refused else answer(call)

    options = replace(some_options(time_limit=30 * SECOND), cutoff=AT_15_S)
    calls = Repeat(Calls((Read("k"), Write("k", 1))))
    run = Cluster(Driver(options, calls, final_reads, one_kill(at_s=18, is_paced=False)), client)
    assert healed_s(run.run()) == 22
    assert not run.times(Inject)
    assert is_cut_short(run)
