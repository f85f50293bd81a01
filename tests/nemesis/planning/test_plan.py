from __future__ import annotations

import random
from itertools import pairwise

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hearsay.base.units import SECOND, Nanos
from hearsay.nemesis.errors import ImpossiblePlan
from hearsay.nemesis.faults.fault import HealAll, kind_of
from hearsay.nemesis.faults.network import Isolate, MajoritiesRing
from hearsay.nemesis.faults.process import Kill, Pause, Terminate
from hearsay.nemesis.faults.target import All, Leader, Named
from hearsay.nemesis.kinds.kinds import (
    FAULT_KINDS,
    KINDS,
    is_usual_variant,
    templates_of,
    variants_of,
)
from hearsay.nemesis.kinds.simulator_catalogue import SIMULATOR_CATALOGUE
from hearsay.nemesis.planning.plan import FaultTiming, plan
from tests.fake_system import node_names

THREE = node_names(3)
HALF_MINUTE = Nanos(30 * SECOND)
ON_NODES = Kill | Pause


@settings(deadline=None)
@given(st.integers())
def test_thirty_seconds_hold_six_faults_of_differing_kinds(seed: int) -> None:
    *faults, last = plan(
        random.Random(seed), ("partition", "kill", "pause"), THREE, HALF_MINUTE
    ).steps
    assert len(faults) == 6
    assert faults[0].at_ns == 3 * SECOND
    assert len({step.fault for step in faults}) == 6
    assert {Isolate(Leader()), Kill(Leader()), Pause(Leader())} <= {s.fault for s in faults[:3]}
    for step, following in zip(faults, [*faults[1:], last], strict=True):
        assert 2 * SECOND <= step.duration_ns <= 5 * SECOND
        ended = step.at_ns + step.duration_ns
        assert following.at_ns - ended >= (1.5 * SECOND if following is not last else 0)
    assert isinstance(last.fault, HealAll)
    assert last.at_ns == 28.5 * SECOND


@settings(deadline=None)
@given(
    st.integers(),
    st.frozensets(st.sampled_from(list(SIMULATOR_CATALOGUE.supported(node_names(2))))),
    st.integers(2, 9),
    st.integers(1, 300 * SECOND),
)
def test_any_plan_is_legal_and_ends_in_time(
    seed: int, kinds: frozenset[str], count: int, until: int
) -> None:
    schedule = plan(random.Random(seed), kinds, node_names(count), Nanos(until))
    assert schedule.steps[-1].at_ns <= until
    assert (len(schedule.steps) > 1) == bool(kinds)
    assert not any(
        isinstance(s.fault, ON_NODES) and isinstance(s.fault.target, All)
        for s in schedule.steps
        if "kill:all" not in kinds
    )


def test_the_seed_alone_decides() -> None:
    def sampled(seed: int) -> str:
        return plan(
            random.Random(seed), SIMULATOR_CATALOGUE.default_kinds(), node_names(5), HALF_MINUTE
        ).describe()

    assert sampled(7) == sampled(7)
    assert len({sampled(seed) for seed in range(20)}) == 20


def test_the_order_in_which_kinds_are_named_does_not_matter() -> None:
    one = plan(random.Random(1), ["kill", "pause"], THREE, HALF_MINUTE)
    assert one == plan(random.Random(1), ["pause", "kill", "pause"], THREE, HALF_MINUTE)


def test_a_long_run_meets_every_variant_of_a_kind() -> None:
    def kinds(count: int) -> set[str]:
        schedule = plan(random.Random(0), ["partition"], node_names(count), Nanos(200 * SECOND))
        return {kind_of(step.fault) for step in schedule.steps} - {"heal-all"}

    three = {
        "partition:isolate",
        "partition:halves",
        "partition:bridge",
        "partition:one-way",
        "partition:shun",
        "partition:sieve",
    }
    assert kinds(5) == {*three, "partition:ring"}
    assert kinds(3) == three
    assert kinds(2) == {"partition:isolate", "partition:one-way"}
    assert MajoritiesRing not in {
        type(step.fault)
        for step in plan(random.Random(0), ["partition"], THREE, Nanos(500 * SECOND)).steps
    }


def test_a_short_run_has_one_fault_over_its_middle_half() -> None:
    fault, heal = plan(random.Random(0), ["kill"], THREE, Nanos(4 * SECOND)).steps
    assert (fault.at_ns, fault.duration_ns) == (1 * SECOND, 2 * SECOND)
    assert heal.at_ns == 3 * SECOND


def test_no_kinds_means_no_faults() -> None:
    (only,) = plan(random.Random(0), [], THREE, HALF_MINUTE).steps
    assert isinstance(only.fault, HealAll)


@pytest.mark.parametrize("kind", FAULT_KINDS)
def test_every_kind_has_a_line_of_its_own_and_different_forms(kind: str) -> None:
    for count in (4 if kind in ("partition:ring", "partition:hub") else 3, 5):
        templates = templates_of(kind, node_names(count), FAULT_KINDS)
        assert len(set(map(repr, templates))) == len(templates) > 0
    assert FAULT_KINDS[kind].summary


def test_a_single_fault_may_be_requested_by_its_name() -> None:
    schedule = plan(random.Random(0), ["damage:flip-bit", "partition:isolate"], THREE, HALF_MINUTE)
    assert {kind_of(step.fault) for step in schedule.fault_steps} == {
        "damage:flip-bit",
        "partition:isolate",
    }


def test_a_series_goes_on_for_its_window_and_hits_each_node_in_its_turn() -> None:
    schedule = plan(random.Random(0), ["kill:rolling"], node_names(5), HALF_MINUTE)
    rounds = [step for step in schedule.fault_steps if isinstance(step.fault, Terminate)]
    assert [step.fault for step in rounds][:5] == [Terminate(Named((n,))) for n in node_names(5)]
    for step, following in pairwise(schedule.steps):
        assert step.at_ns + step.duration_ns <= following.at_ns


@settings(deadline=None)
@given(st.integers(), st.integers(2, 4))
def test_faults_overlap_when_requested(seed: int, at_once: int) -> None:
    rng = random.Random(seed)
    steps = plan(
        rng, ("partition", "kill", "pause"), THREE, Nanos(60 * SECOND), at_once=at_once
    ).steps[:-1]
    begun = [step.at_ns for step in steps]
    holding = [sum(s.at_ns <= at < s.at_ns + s.duration_ns for s in steps) for at in begun]
    assert 1 < max(holding) <= at_once


@pytest.mark.parametrize("is_paced", [False, True])
def test_a_follower_falls_behind_and_is_not_heard_until_it_is_the_hub(is_paced: bool) -> None:
    schedule = plan(
        random.Random(1), ["partition:hub"], node_names(5), HALF_MINUTE, is_paced=is_paced
    )
    _, mute, shun, hub, *_ = schedule.steps
    assert (kind_of(mute.fault), kind_of(shun.fault)) == ("partition:one-way", "partition:shun")
    assert mute.at_ns < shun.at_ns < hub.at_ns < mute.end_ns < shun.end_ns < hub.end_ns
    assert (mute.holds, shun.holds, hub.holds) == (False, False, is_paced)


def test_an_unknown_kind_is_refused_with_those_known() -> None:
    with pytest.raises(ImpossiblePlan, match="'comet' is not one of partition, slow, lossy, "):
        plan(random.Random(0), ["comet"], THREE, HALF_MINUTE)


def test_a_kind_alone_chooses_among_its_usual_variants() -> None:
    usual = {
        kind: " ".join(
            name.partition(":")[2] for name in filter(is_usual_variant, variants_of(kind))
        )
        for kind in KINDS
    }
    assert usual == {
        "partition": "isolate one-way halves bridge ring shun sieve",
        "slow": "uniform",
        "lossy": "",
        "connections": "reset",
        "calls": "drop-request drop-reply duplicate delay reorder fail",
        "kill": "once",
        "pause": "",
        "crash": "at-call",
        "power": "",
        "disk": "full slow read-only fail-sync",
        "damage": "flip-bit zero-block truncate restore wipe",
        "clock": "bump",
        "membership": "remove transfer",
        "upgrade": "forward",
    }


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("kill:lop", "did you mean kill:loop. If not, choose one of kill:once, kill:terminate"),
        ("partition:ring", "partition:ring: needs at least 4 nodes; this run has 3"),
        ("gossip-cut", "is not one of partition"),
    ],
)
def test_a_wrong_variant_is_refused_with_advice(name: str, message: str) -> None:
    with pytest.raises(ImpossiblePlan, match=message):
        plan(random.Random(0), [name], THREE, HALF_MINUTE)


def test_no_stock_fault_names_an_rpc() -> None:
    assert "RPC'" not in repr(
        [templates_of(name, node_names(5), FAULT_KINDS) for name in FAULT_KINDS]
    )


def test_one_node_cannot_be_partitioned() -> None:
    with pytest.raises(ImpossiblePlan, match="partition: needs at least 2 nodes; this run has 1"):
        plan(random.Random(0), ["partition"], node_names(1), HALF_MINUTE)


def test_no_time_is_refused() -> None:
    with pytest.raises(ImpossiblePlan, match="until_ns: 0 is not positive"):
        plan(random.Random(0), ["kill"], THREE, Nanos(0))


def test_an_impossible_pace_is_refused() -> None:
    with pytest.raises(ImpossiblePlan, match=r"duration: the minimum \(5 ns"):
        FaultTiming(duration_min_ns=5, duration_max_ns=4)
    with pytest.raises(ImpossiblePlan, match="interval: 3 ns has no room"):
        FaultTiming(interval_ns=3)
    with pytest.raises(ImpossiblePlan, match="must not be negative"):
        FaultTiming(first_ns=-1)
