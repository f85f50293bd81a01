"""Shrinking turns a long failing run into a handful of steps that still fail."""

from __future__ import annotations

import re
from functools import cache
from pathlib import Path

import pytest
from msgspec.structs import replace

from hearsay.base.errors import BadInput
from hearsay.base.names import NodeId
from hearsay.base.stored_data import formats
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.built_in_cluster.simulated.exploration.systematic_runs import pairs
from hearsay.built_in_cluster.simulated.faults import SIMULATED_FAULTS
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan, read_plan
from hearsay.built_in_cluster.simulated.run import SimulationResult, simulate
from hearsay.built_in_cluster.simulated.shrinking.regression import (
    encode,
    pytest_file,
    read_regression,
    regression_of,
    write_regression,
)
from hearsay.built_in_cluster.simulated.shrinking.shrink import (
    BudgetExhausted,
    Shrinker,
    count_steps,
    describe_steps,
)
from hearsay.built_in_cluster.simulated.shrinking.simpler_plans import (
    calls_of,
    end_time_ns,
    event_times_ns,
    faults_of,
    normalize_names,
    round_times,
    scripted_variants,
    shorten_gap,
    with_calls,
    with_faults,
    with_nodes,
)
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.failure import failure_of
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.signature import by_signature, signatures
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.histories.calls.call import Call, CompareAndSet, Read, Write
from hearsay.histories.cluster.event import Completed, FaultBegan, Invoked
from hearsay.nemesis.faults.disk import PowerLoss
from hearsay.nemesis.faults.network import DropReplies, Isolate
from hearsay.nemesis.faults.process import Kill, Pause
from hearsay.nemesis.faults.target import All, Leader, Named, TriggerNode
from hearsay.nemesis.links.conditions import Slow
from hearsay.nemesis.planning.plan import FaultTiming
from hearsay.nemesis.schedules.schedule import TimedFault
from hearsay.nemesis.schedules.trigger import BecomesLeader, Restarts
from hearsay.options.options import RunOptions
from hearsay.planning.faults import plan_faults
from hearsay.shrinking.simplification import simpler_faults, without_triggers
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions
from hearsay.workloads.generators.scripted import ScriptedCall, script_of
from tests.hearsay.stored import store_run
from tests.zoo.renewal import SHRUNK, failing_plan


@cache
def planted() -> SimulationResult:
    """Simulate about 400 operations and 8 faults on nodes that commit without a majority."""
    options = RunOptions(
        seed=6, nodes=5, faults=("partition", "kill"), time_s=19.0, rate_hz=20.0,
        bug="minority-commit", workload_options={"retries": "exactly-once"},
    )  # fmt: skip
    timing = FaultTiming(
        first_ns=2 * SECOND, duration_min_ns=1_300 * MS, duration_max_ns=1_500 * MS,
        recovery_ns=300 * MS, interval_ns=1_900 * MS, tail_ns=SECOND,
    )  # fmt: skip
    schedule = plan_faults(options, SIMULATED_FAULTS, timing=timing)
    return simulate(
        SimulatedPlan(options=options, schedule=schedule, simulation=ClusterOptions(nodes=5))
    )


@cache
def padded() -> SimulationResult:
    """Add twelve irrelevant writes to the shrunk run of ``forgets-vote``, and simulate it."""
    plan = failing_plan("forgets-vote")
    more = (call(50 + 40 * number, number % 3, Write("k9", number)) for number in range(12))
    calls = sorted((*calls_of(plan), *more), key=lambda one: one.at_ns)
    return simulate(with_calls(plan, calls))


def search_from(simulated: SimulationResult) -> Shrinker:
    verdicts = simulated.verdicts(Budget())
    shrinking = Shrinker(
        simulated.plan, verdicts, make_budget=Budget, should_continue=lambda _: True
    )
    shrinking.search()
    return shrinking


@cache
def shrunk() -> Shrinker:
    return search_from(padded())


def written_down() -> SimulatedPlan:
    plan = planted().plan
    return next(scripted_variants(plan, script_of(planted().events, plan.options.concurrency)))


def with_final_reads(options: RunOptions) -> SimulatedPlan:
    """Return a plan like that of a live run: a script, and then the workload's final reads."""
    sampled = SimulatedPlan(
        options=options,
        schedule=plan_faults(options, SIMULATED_FAULTS),
        simulation=ClusterOptions(nodes=3),
    )
    listed = scripted_variants(sampled, script_of(simulate(sampled).events, options.concurrency))
    return next(plan for plan in listed if plan.script and plan.script.final_reads)


def small(*calls: ScriptedCall, faults: tuple[TimedFault, ...] = ()) -> SimulatedPlan:
    return with_faults(with_calls(written_down(), calls), faults)


def call(at_ms: int, worker: int, what: Read | Write | CompareAndSet) -> ScriptedCall:
    return ScriptedCall(at_ns=Nanos(at_ms * MS), worker=worker, call=what)


def fault(at_ms: int, lasts_ms: int, what: Kill | Isolate | Pause) -> TimedFault:
    return TimedFault(at_ns=Nanos(at_ms * MS), duration_ns=Nanos(lasts_ms * MS), fault=what)


@pytest.mark.soak
def test_hundreds_of_operations_and_eight_faults_shrink_to_a_handful_that_fails(
    tmp_path: Path,
) -> None:
    calls = [event for event in planted().events if isinstance(event, Invoked)]
    assert len(calls) >= 300
    assert len(faults_of(planted().plan)) >= 8
    shrinking = search_from(planted())
    best = shrinking.best
    assert count_steps(best) <= 8
    assert best.options.workload_options == {}
    regression = regression_of(best, shrinking.failure)
    assert regression.fails()
    regression.assert_fixed(tmp_path)


@pytest.mark.full
def test_the_same_run_shrinks_to_three_idle_nodes_if_an_audit_may_name_the_mistake() -> None:
    verdicts = planted().verdicts(Budget())
    audit = signatures(verdicts)[-1]
    shrinking = Shrinker(
        planted().plan, verdicts, audit, make_budget=Budget, should_continue=lambda _: True
    )
    shrinking.search()
    assert (shrinking.best.options.nodes, count_steps(shrinking.best)) == (3, 0)


@pytest.mark.deep
def test_simulated_faults_at_events_can_be_replaced_by_faults_at_their_times() -> None:
    first = fault(2_000, 1_500, Kill(Leader()))
    triggers = BecomesLeader(), Restarts(after_ns=Nanos(50 * MS)), Restarts(count=9)
    waiting = [replace(first, fault=Pause(TriggerNode()), when=when) for when in triggers]
    waiting[0] = replace(waiting[0], fault=Isolate(TriggerNode()), duration_ns=Nanos(MS))
    options = RunOptions(seed=1, time_s=5.0, rate_hz=5.0)
    plan = SimulatedPlan(
        options=options,
        schedule=plan_faults(options, SIMULATED_FAULTS),
        simulation=ClusterOptions(nodes=3),
    )
    events = simulate(with_faults(plan, (first, *waiting))).events
    began = {event.fault: event for event in events if isinstance(event, FaultBegan)}
    assert began[1].nodes != began[0].nodes == began[2].nodes
    assert "became the leader" in began[1].detail
    _, isolation, pause = without_triggers((first, *waiting), began)
    assert isolation.when is None
    assert pause == fault(3_550, 1_500, Pause(Named((NodeId(began[0].nodes[0]),))))


@pytest.mark.deep
def test_shrunk_plan_fails_and_without_any_one_step_it_does_not() -> None:
    best, failure = shrunk().best, shrunk().failure
    assert count_steps(padded().plan) == 14
    assert count_steps(best) == 2
    assert failure in by_signature(simulate(best).verdicts(Budget()))
    calls, faults = calls_of(best), faults_of(best)
    less = [with_calls(best, calls[:n] + calls[n + 1 :]) for n in range(len(calls))]
    less += [with_faults(best, faults[:n] + faults[n + 1 :]) for n in range(len(faults))]
    for plan in less:
        assert failure not in by_signature(simulate(plan).verdicts(Budget()))


@pytest.mark.full
def test_written_down_a_run_is_the_same_until_its_final_reads() -> None:
    plan = written_down()
    end = round(plan.options.time_s * 1e9)
    before = [e for e in planted().events if isinstance(e, Invoked) and e.time < end]
    again = [e for e in simulate(plan).events if isinstance(e, Invoked)]
    assert again == before


@pytest.mark.full
@pytest.mark.parametrize("seed", range(100, 108))
def test_a_recorded_script_gets_the_same_answers_at_the_same_times(seed: int) -> None:
    """A script cannot order all that happens in one instant, so a few other seeds differ."""
    run = simulate(plan := pairs(seed, {}))
    scripted = next(scripted_variants(plan, script_of(run.events, plan.options.concurrency)))
    before, again = (
        [
            event
            for event in events
            if isinstance(event, Completed) and event.time < end_time_ns(plan)
        ]
        for events in (run.events, simulate(scripted).events)
    )
    assert again == before


@pytest.mark.full
def test_final_reads_are_shrunk_and_reported_like_other_calls() -> None:
    plan = with_final_reads(RunOptions(seed=1, time_s=3.0, faults=(), bug="stale-read"))
    best = search_from(simulate(plan)).best
    simulated = simulate(best)
    # The last read shows that the first one was only stale.
    expected: list[Call] = [Write("k0", 1), Read("k0"), Read("k0")]
    assert [op.call for op in simulated.history()] == expected
    assert len(describe_steps(best, simulated.history())) == 3


@pytest.mark.full
@pytest.mark.parametrize(
    ("bug", "severity", "has_logs"),
    [("stale-read", Severity.STALE_READ, False), ("minority-commit", Severity.LOSS, True)],
)
def test_a_shrunk_run_keeps_its_harm_its_two_logs_and_its_cause(
    bug: str, severity: Severity, has_logs: bool
) -> None:
    options = (
        RunOptions(seed=seed, time_s=6.0, rate_hz=10.0, faults=("partition",), bug=bug)
        for seed in range(30)
    )

    def outline(simulated: SimulationResult) -> tuple[Severity, bool, bool] | None:
        if not isinstance(verdict := simulated.verdict(Budget()), Invalid):
            return None
        failure = failure_of(verdict)
        return failure.headline.severity, bool(failure.rule_breaker.logs), bool(failure.step)

    runs = (simulate(with_final_reads(option)) for option in options)
    whole = next(run for run in runs if outline(run) == (severity, has_logs, True))
    best = search_from(whole).best
    assert count_steps(best) <= 10 < count_steps(whole.plan)
    assert outline(simulate(best)) == (severity, has_logs, True)


@pytest.mark.deep
def test_a_search_that_is_cut_short_keeps_the_best_so_far() -> None:
    shrinking = Shrinker(
        padded().plan,
        padded().verdicts(Budget()),
        make_budget=Budget,
        should_continue=lambda now: now.runs < 12,
    )
    with pytest.raises(BudgetExhausted):
        shrinking.search()
    assert shrinking.runs == 12
    assert count_steps(shrinking.best) < 14
    assert regression_of(shrinking.best, shrinking.failure).fails()


@pytest.mark.deep
def test_a_shrunk_run_is_stored_and_read_again(tmp_path: Path) -> None:
    best = shrunk().best
    run = store_run(tmp_path, simulate(best))
    assert read_plan(run) == best


@pytest.mark.deep
def test_a_record_of_before_there_were_scripts_is_still_read(tmp_path: Path) -> None:
    plan = planted().plan
    run = store_run(tmp_path, planted())
    text = run.record.read_bytes()
    assert b'"script": null' in text
    run.record.write_bytes(text.replace(b',\n  "script": null', b""))
    assert read_plan(run) == plan


@pytest.mark.deep
def test_a_regression_test_holds_its_plan_and_says_what_happens(tmp_path: Path) -> None:
    made = regression_of(shrunk().best, shrunk().failure)
    path = tmp_path / "shrunk.json"
    write_regression(path, made)
    assert read_regression(path) == made
    assert made.plan == shrunk().best
    assert path.read_bytes() == encode(made)
    for line in made.story:
        assert line in path.read_text(encoding="utf-8")
        assert line in pytest_file(made, path.name)


def test_a_generated_test_imports_only_public_names() -> None:
    # Users commit these files, so they must go on working when a module of Hearsay moves.
    source = pytest_file(read_regression(SHRUNK / "stale-read.json"), "shrunk.json")
    imports = [line for line in source.splitlines() if re.match(r"(from|import) hearsay", line)]
    assert imports == ["from hearsay import read_regression"]


@pytest.mark.deep
def test_a_regression_test_that_is_none_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "shrunk.json"
    with pytest.raises(BadInput, match="No such file"):
        read_regression(path)
    path.write_bytes(formats.REGRESSION.encode({}))
    with pytest.raises(BadInput, match="missing required field"):
        read_regression(path)


@pytest.mark.deep
def test_the_steps_list_faults_and_calls_in_the_order_of_time() -> None:
    plan = small(
        call(300, 1, Write("k0", 1)), faults=(fault(200, 500, Isolate(Named((NodeId("n0"),)))),)
    )
    assert describe_steps(plan, simulate(plan).history()) == (
        "0.2 s  isolate n0 for 0.5 s",
        "0.3 s  process 1: write k0 1",
    )


@pytest.mark.deep
def test_the_steps_number_the_clients_as_the_proof_does() -> None:
    calls = call(2000, 1, Write("k0", 1)), call(9000, 1, Read("k0"))
    plan = small(*calls, faults=(fault(1900, 6000, Pause(All())),))
    history = simulate(plan).history()
    assert history.ops[1].process != 1, "the write must time out, which retires its process"
    assert describe_steps(plan, history)[-1] == f"9 s  process {history.ops[1].process}: read k0"


@pytest.mark.deep
def test_keys_and_values_are_named_in_the_order_of_their_first_use() -> None:
    plan = small(
        call(1, 0, Write("k17", 40)),
        call(2, 0, CompareAndSet("k17", 40, 99)),
        call(3, 0, Read("k2")),
    )
    assert [scripted.call for scripted in calls_of(normalize_names(plan))] == [
        Write("k0", 1),
        CompareAndSet("k0", 1, 2),
        Read("k1"),
    ]


@pytest.mark.deep
def test_plain_names_do_not_make_the_final_reads_blame_correct_nodes() -> None:
    plan = with_final_reads(RunOptions(seed=1, workload="append", time_s=2.0, rate_hz=5.0))
    assert isinstance(simulate(normalize_names(plan)).verdict(Budget()), Valid)


@pytest.mark.deep
def test_times_come_nearer_and_become_round_in_their_order() -> None:
    kill = Kill(Named((NodeId("n1"),)))
    plan = small(call(1234, 0, Read("k")), faults=(fault(2345, 1111, kill),))
    closer = shorten_gap(plan, 1, 10 * MS)
    assert event_times_ns(closer)[:3] == (1234 * MS, 1244 * MS, 2355 * MS)
    assert event_times_ns(closer)[-1] == event_times_ns(plan)[-1] - 1101 * MS
    assert event_times_ns(round_times(plan, 100 * MS))[:3] == (1200 * MS, 2300 * MS, 3500 * MS)


@pytest.mark.deep
def test_faults_on_nodes_that_are_gone_hit_others() -> None:
    kill = Kill(Named((NodeId("n1"), NodeId("n4"))))
    fewer = with_nodes(small(faults=(fault(1000, 1000, kill),)), 3)
    assert fewer.simulation.nodes == fewer.options.nodes == 3
    assert [step.fault for step in faults_of(fewer)] == [Kill(Named((NodeId("n1"),)))]


@pytest.mark.deep
def test_a_power_loss_becomes_a_kill_if_that_suffices() -> None:
    plan = failing_plan("nothing-on-disk")
    harsher = [replace(step, fault=PowerLoss(All(), torn=True)) for step in faults_of(plan)]
    best = search_from(simulate(with_faults(plan, harsher))).best
    assert [type(step.fault) for step in faults_of(best)] == [Kill]


def test_a_fault_keeps_its_variant() -> None:
    seldom = DropReplies(All(), probability=0.1)
    slowed = Isolate(Leader(), how=Slow(Nanos(5)))
    assert [*simpler_faults(seldom), *simpler_faults(slowed)] == []


def test_a_failure_with_another_signature_is_none() -> None:
    regression, plan = read_regression(SHRUNK / "stale-read.json"), failing_plan("stale-read")
    assert not replace(regression, symptom="lost-write").shows_in(plan)
    assert not replace(regression, kind="log matching").shows_in(plan)


@pytest.mark.deep
def test_the_harm_comes_before_the_invariants_and_the_audit_last() -> None:
    checkers = [signature.checker for signature in by_signature(planted().verdicts(Budget()))]
    assert [*dict.fromkeys(checker for checker in checkers if checker != "liveness")] == [
        "linearizable",
        "raft",
        "audits",
    ]


@pytest.mark.deep
def test_correct_nodes_pass_a_script_of_versioned_puts_that_lacks_some() -> None:
    plan = with_final_reads(RunOptions(seed=1, workload="versioned-kv", time_s=4.0, rate_hz=20.0))
    calls = [step for step in calls_of(plan) if getattr(step.call, "version", None) != 1]
    assert any(getattr(step.call, "version", 0) > 1 for step in calls)
    assert not isinstance(simulate(with_calls(plan, calls)).verdict(Budget()), Invalid)
