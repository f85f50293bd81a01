"""A simulated run is determined by its plan alone, and checked like a live one."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from hearsay.analysis.stored_run import analyze
from hearsay.built_in_cluster.simulated.exploration.swarm import FAULT_FREE_CALLS_MIN, sample_plan
from hearsay.built_in_cluster.simulated.faults import SIMULATED_FAULTS
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan, read_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.histories.calls.call import Ok
from hearsay.histories.cluster.event import Completed, FaultBegan, FaultEnded, LagChecked
from hearsay.nemesis.faults.membership import MembershipFault
from hearsay.nemesis.kinds.kinds import variants_of
from hearsay.nemesis.schedules.schedule import Schedule, heal_at
from hearsay.options.options import RunOptions
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import PlantedBug
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions
from hearsay.system_under_test.gossip_raft.simulation.disk import DiskOptions
from hearsay.system_under_test.gossip_raft.simulation.network import NetworkOptions
from hearsay.system_under_test.gossip_raft.simulation.route import LinkNoise
from tests.hearsay.built_in_cluster.simulated import determinism
from tests.hearsay.built_in_cluster.simulated.determinism import PLANTED, lines
from tests.hearsay.stored import store_run
from tests.processes import python


class NobodyLeads(Rules):
    def wins_election(self, votes: int, voter_count: int) -> bool:
        del votes, voter_count
        return False


NOBODY_LEADS = PlantedBug(name="nobody-leads", summary="", rules=NobodyLeads)


@pytest.mark.full
def test_journals_and_traces_are_the_same_in_every_process_unless_something_is_planted() -> None:
    first, second = (
        json.loads(python("-m", determinism.__name__, PYTHONHASHSEED=seed)) for seed in "12"
    )
    assert [name for name in PLANTED if first[name] == second[name]] == ["nothing"]


@pytest.mark.cpu_allowance(2)
def test_a_run_that_is_stored_says_the_same_and_can_be_run_again(tmp_path: Path) -> None:
    plan = sample_plan(3, {"time_s": 5.0, "rate_hz": 30.0})
    simulated = simulate(plan)
    run = store_run(tmp_path, simulated)
    assert read_plan(run) == plan
    assert list(lines(simulate(read_plan(run)))) == list(lines(simulated))
    assert analyze(run, Budget()).verdicts == simulated.verdicts(Budget())


@pytest.mark.deep
@pytest.mark.parametrize(
    "noisy",
    [
        ClusterOptions(network=NetworkOptions(link_noise=LinkNoise(loss=1.0))),
        ClusterOptions(disk=DiskOptions(hiccup=1.0)),
        ClusterOptions(rare=0.9),
    ],
    ids=["loss", "hiccups", "rare events"],
)
def test_the_background_noise_ends_with_the_healing(noisy: ClusterOptions) -> None:
    options = RunOptions(seed=1, faults=(), time_s=4.0, rate_hz=5.0)
    plan = SimulatedPlan(options=options, schedule=Schedule(steps=(heal_at(0),)), simulation=noisy)
    events = simulate(plan).events
    successes = [isinstance(event.outcome, Ok) for event in events if isinstance(event, Completed)]
    assert not any(successes[:10])
    assert all(successes[-10:])


def test_given_option_is_not_drawn_and_changes_nothing_else() -> None:
    for seed in range(50):
        free, fixed = sample_plan(seed, {}), sample_plan(seed, {"concurrency": 3})
        assert fixed.options.concurrency == 3
        assert fixed.simulation == free.simulation
        assert fixed.schedule == free.schedule


@pytest.mark.deep
def test_seeds_switch_features_off_as_well_as_on() -> None:
    plans = [sample_plan(seed, {}) for seed in range(200)]
    assert {plan.options.nodes for plan in plans} == {3, 4, 5, 6, 7}
    assert {len(plan.options.faults) for plan in plans} >= {0, 1, 4}
    everything = {*SIMULATED_FAULTS.default_kinds()} - {"calls"} | {*variants_of("calls")}
    everything.remove("disk:quota")  # A simulated disk has no files, so that is its disk:full.
    everything -= {"clock-cut", "pause-cut"}  # Each is only two of the others at once.
    assert everything in [{*plan.options.faults} for plan in plans]
    assert {"snapshot_entries_max" in plan.simulation.node for plan in plans} == {True, False}
    assert {plan.simulation.network.link_noise.is_zero for plan in plans} == {True, False}


@pytest.mark.deep
def test_every_seed_draws_a_cluster_that_can_do_what_it_is_asked() -> None:
    # Some plans must still be demanding, with small batches, slow disks and short time-outs.
    plans = [sample_plan(seed, {}) for seed in range(200)]
    for plan in plans:
        network, entries = plan.simulation.network, plan.simulation.node["entries_max"]
        mean_ns = network.latency_max_ns * (1 + network.jitter / 3)
        assert isinstance(entries, int)
        assert entries / (2 * mean_ns / 1e9) >= plan.options.rate_hz
        assert plan.options.operation_timeout_ms >= 8 * mean_ns / 1e6 - 1
    assert {plan.simulation.node["entries_max"] for plan in plans} >= {1, 2, 256}
    assert {plan.simulation.disk.hiccup for plan in plans} == {0.0, 0.001, 0.01}
    assert min(plan.options.operation_timeout_ms for plan in plans) == 500


@pytest.mark.deep
def test_a_run_that_had_hardly_an_answer_while_membership_changes_waited_has_enough_now() -> None:
    # With this seed, replacing a node used to last until the end of the run: a partition blocked
    # the replacement, and was due to be undone only after it.
    plan = sample_plan(400151, {})
    assert {"membership:replace", "partition"} <= set(plan.options.faults)
    assert plan.options.at_once != 1
    assert isinstance(simulate(plan).verdict(Budget()), Valid)


@pytest.mark.deep
def test_every_seed_leaves_its_cluster_time_without_faults() -> None:
    # Undoing a fault may have to wait for a membership change. In such a plan, only the time
    # before the first fault is certain to be free of faults.
    waiting = 0
    for seed in range(200):
        plan = sample_plan(seed, {})
        options, steps = plan.options, plan.schedule.steps
        election_s = int(plan.simulation.node["election_timeout_max_ns"] or 0) / 1e9
        ended_s, quiet_periods_s = 0.0, []
        for step in steps:
            quiet_periods_s.append(step.at_ns / 1e9 - ended_s - election_s)
            ended_s = max(ended_s, (step.at_ns + step.duration_ns) / 1e9)
        if options.at_once != 1 and any(isinstance(s.fault, MembershipFault) for s in steps):
            waiting += 1
            quiet_periods_s = quiet_periods_s[:1]
        else:
            quiet_periods_s.append(options.time_s - ended_s - election_s)
        calls = options.rate_hz * sum(
            max(0.0, quiet_period_s) for quiet_period_s in quiet_periods_s
        )
        assert calls >= FAULT_FREE_CALLS_MIN, f"seed {seed}"
    assert waiting > 10


@pytest.mark.full
def test_correct_nodes_pass_whatever_a_seed_draws_and_faults_do_occur(depth: int) -> None:
    kinds = set()
    for seed in range(5 * depth):
        simulated = simulate(sample_plan(seed, {"time_s": 10.0, "rate_hz": 50.0}))
        assert isinstance(simulated.verdict(Budget()), Valid), f"seed {seed}"
        kinds |= {e.kind for e in simulated.events if isinstance(e, FaultBegan)}
    assert len(kinds) > 5, kinds


@pytest.mark.full
def test_nodes_leave_and_come_back_under_load_and_all_are_voters_in_the_end(depth: int) -> None:
    given = {"workload": "register", "faults": ("membership", "kill"), "time_s": 10.0}
    removed = added = valid = 0
    for seed in range(5 * depth):
        simulated = simulate(sample_plan(seed, given))
        verdict = simulated.verdict(Budget())
        assert not isinstance(verdict, Invalid), f"seed {seed}"
        valid += isinstance(verdict, Valid)
        began = [e.detail for e in simulated.events if isinstance(e, FaultBegan)]
        ended = [e.evidence for e in simulated.events if isinstance(e, FaultEnded)]
        removed += sum("was removed" in detail for detail in began)
        added += sum("was added" in evidence for evidence in ended)
    assert min(removed, added) >= 2 * depth
    # With a few seeds, clients get almost no answers, so the run is inconclusive.
    assert valid >= 0.9 * 5 * depth


@pytest.mark.deep
def test_a_cluster_without_a_majority_never_settles_and_says_who_lacks_what() -> None:
    # A bug keeps every node from leading. The run must not pass just because it broke no safety
    # rule.
    simulated = simulate(sample_plan(1, {"nodes": 3, "time_s": 5.0, "faults": ()}), NOBODY_LEADS)
    (settled,) = (event for event in simulated.events if isinstance(event, LagChecked))
    assert not settled.caught_up
    assert "no node leads" in settled.detail
    assert isinstance(simulated.verdicts(Budget())["liveness"], Invalid)
