"""A saved failure keeps testing when the nodes' timing changes, and never passes unchecked."""

from __future__ import annotations

import json
import random
from dataclasses import replace
from pathlib import Path

import pytest
from msgspec import structs

from hearsay.base.errors import BadInput
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.built_in_cluster.simulated.shrinking.regression import (
    SEEDS_MAX,
    Regression,
    encode,
    lasting_regression,
    read_regression,
    regression_of,
)
from hearsay.built_in_cluster.simulated.shrinking.shrink import Shrinker
from hearsay.built_in_cluster.simulated.shrinking.simpler_plans import (
    calls_of,
    faults_of,
    with_calls,
    with_faults,
    without_bug,
)
from hearsay.built_in_cluster.simulated.shrinking.variations import first_election
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.signature import Signature
from hearsay.histories.calls.call import Read, Write
from hearsay.histories.cluster.event import FaultBegan
from hearsay.nemesis.faults.process import Kill, Pause
from hearsay.nemesis.faults.target import Leader, Named
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.nemesis.schedules.trigger import LogsLine
from hearsay.options.options import RunOptions
from hearsay.store.record import Script
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.simulation.audits.gossip import GossipAudit
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions
from hearsay.system_under_test.gossip_raft.simulation.transport import SimulatedTransport
from hearsay.workloads.generators.scripted import ScriptedCall

STALE_READ = Signature("linearizable", "nonlinearizable", "stale-read")


def killed_leader() -> SimulatedPlan:
    """Return a plan that calls the first leader right after its election, and kills it by name."""
    idle = SimulatedPlan(
        options=RunOptions(seed=1, nodes=3, concurrency=3, time_s=2.0),
        schedule=Schedule(steps=(heal_at(0),)),
        simulation=ClusterOptions(),
        script=Script(calls=(), final_reads=False, settle_max_ns=10 * SECOND),
    )
    election = first_election(idle)
    assert election is not None
    at_ns, worker = Nanos(election.at_ns + 20 * MS), int(election.leader[1:])
    calls = [
        ScriptedCall(at_ns=at_ns, worker=worker, call=call) for call in (Write("k", 1), Read("k"))
    ]
    kill = Kill(Named((election.leader,)))
    step = TimedFault(at_ns=Nanos(at_ns + 100 * MS), duration_ns=Nanos(MS), fault=kill)
    return with_faults(with_calls(idle, calls), [step])


def saved(plan: SimulatedPlan, seeds: int = 1) -> Regression:
    return structs.replace(regression_of(plan, STALE_READ), seeds=seeds)


def shrinker_with(bug: str) -> Shrinker:
    plan = killed_leader()
    plan = replace(plan, options=structs.replace(plan.options, bug=bug))
    verdicts = simulate(plan).verdicts(Budget())
    return Shrinker(plan, verdicts, make_budget=Budget, should_continue=lambda _: True)


def test_the_first_replay_is_the_saved_run() -> None:
    assert list(saved(killed_leader()).replays()) == [killed_leader()]


@pytest.mark.full
def test_faults_and_calls_follow_the_leader_when_elections_change(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def latest_of_five(_: Rules, shortest: int, longest: int, rng: random.Random) -> int:
        return max(rng.randint(shortest, longest) for _ in range(5))

    regression = saved(killed_leader(), seeds=8)
    monkeypatch.setattr(Rules, "election_timeout", latest_of_five)
    leaders = set()
    for plan in regression.replays():
        (kill,) = (event for event in simulate(plan).events if isinstance(event, FaultBegan))
        assert kill.nodes == (kill.leader,) == (f"n{calls_of(plan)[0].worker}",)
        leaders.add(kill.leader)
    assert len(leaders) > 1


@pytest.mark.full
def test_shrinking_aims_a_fault_at_the_leader_instead_of_its_name() -> None:
    shrinker = shrinker_with("nothing-on-disk")
    shrinker.search()
    assert [step.fault for step in faults_of(shrinker.best)] == [Kill(Leader())]


@pytest.mark.full
def test_a_larger_plan_is_saved_if_the_smallest_needs_its_own_seed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    shrinker = shrinker_with("nothing-on-disk")
    larger = with_calls(shrinker.best, 10 * calls_of(shrinker.best))
    shrinker.trail.append(larger)
    assert lasting_regression(shrinker, lambda: False).plan == shrinker.best
    assert lasting_regression(shrinker, lambda: True).seeds == SEEDS_MAX
    monkeypatch.setattr(
        "hearsay.built_in_cluster.simulated.shrinking.regression.simulate",
        lambda plan: simulate(plan if len(calls_of(plan)) > 2 else without_bug(plan)),
    )
    assert lasting_regression(shrinker, lambda: False).plan == larger


@pytest.mark.full
def test_a_mistake_fails_the_test_with_its_proof(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    regression = saved(killed_leader())
    regression.assert_fixed(tmp_path)
    monkeypatch.setattr(Rules, "election_timeout", lambda *_: 1 // 0)
    with pytest.raises(AssertionError, match=r"Invalid: n\d died by itself.*ZeroDivisionError"):
        regression.assert_fixed(tmp_path)


@pytest.mark.full
def test_an_inconclusive_replay_is_no_pass(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(AssertionError, match="Inconclusive"):
        saved(with_calls(killed_leader(), ())).assert_fixed(tmp_path)
    monkeypatch.setattr(GossipAudit, "on_message", lambda *_: 1 // 0)
    with pytest.raises(AssertionError, match=r"Inconclusive.*ZeroDivisionError"):
        saved(killed_leader()).assert_fixed(tmp_path)


@pytest.mark.full
def test_quiet_audits_are_no_pass_if_calls_or_faults_reach_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    regression = structs.replace(saved(killed_leader()), checker="audits")
    regression.assert_fixed(tmp_path)
    never = structs.replace(regression.faults[0], when=LogsLine(pattern="never"))
    with pytest.raises(AssertionError, match="tested nothing"):
        structs.replace(regression, faults=(never,)).assert_fixed(tmp_path)
    monkeypatch.setattr(SimulatedTransport, "reaches", lambda *_: False)
    with pytest.raises(AssertionError, match="has no successful read"):
        regression.assert_fixed(tmp_path)


@pytest.mark.full
def test_successful_reads_are_no_pass_if_all_writes_are_refused(tmp_path: Path) -> None:
    plan = killed_leader()
    refusing = replace(plan, simulation=ClusterOptions(node={"request_bytes_max": 250}))
    write, read = calls_of(plan)
    calls = (replace(write, call=Write("k", "x" * 1_000)), read)
    saved(with_calls(plan, calls)).assert_fixed(tmp_path)
    with pytest.raises(AssertionError, match="has no successful write"):
        saved(with_calls(refusing, calls)).assert_fixed(tmp_path)


@pytest.mark.full
@pytest.mark.parametrize(("first", "role"), [(Kill, "leader"), (Pause, "new leader")])
def test_a_fault_that_no_longer_finds_its_leader_is_no_pass(
    first: type[Kill | Pause], role: str, tmp_path: Path
) -> None:
    plan = killed_leader()
    plan = replace(plan, options=structs.replace(plan.options, time_s=5.0))
    start_ns = faults_of(plan)[0].at_ns
    faults = [
        TimedFault(at_ns=start_ns, duration_ns=Nanos(2_500 * MS), fault=first(Leader())),
        # This one comes before the next election, so it finds no leader in the saved run.
        TimedFault(at_ns=Nanos(start_ns + 50 * MS), duration_ns=Nanos(MS), fault=Pause(Leader())),
        TimedFault(at_ns=Nanos(start_ns + 3 * SECOND), duration_ns=Nanos(MS), fault=Kill(Leader())),
    ]
    regression = saved(with_faults(plan, faults), seeds=2)
    assert regression.leader_hits == ((0, "leader"), (2, "leader"), (2, "new leader"))
    regression.assert_fixed(tmp_path)
    slow = {"election_timeout_min_ns": 4 * SECOND, "election_timeout_max_ns": 5 * SECOND}
    with pytest.raises(AssertionError, match=rf"finds no {role} for faults\[2\]"):
        structs.replace(regression, world=ClusterOptions(node=slow)).assert_fixed(tmp_path)


@pytest.mark.parametrize("hit", [(1, "leader"), (0, "leeder")])
def test_a_wrong_entry_of_leader_hits_is_bad_input(hit: tuple[int, str], tmp_path: Path) -> None:
    path = tmp_path / "shrunk.json"
    path.write_text(json.dumps(json.loads(encode(saved(killed_leader()))) | {"leader_hits": [hit]}))
    with pytest.raises(BadInput, match=r"shrunk\.json.*leader_hits.*a position in faults"):
        read_regression(path)
