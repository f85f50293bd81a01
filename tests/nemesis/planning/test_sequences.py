"""Overlapping faults of few kinds come in sequences that repeat, and aim at each other's nodes."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Sequence
from itertools import pairwise
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hearsay.base.names import NodeId
from hearsay.base.units import SECOND, Nanos
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.errors import MalformedSchedule, NoTarget
from hearsay.nemesis.faults.custom import Custom
from hearsay.nemesis.faults.fault import kind_of
from hearsay.nemesis.faults.membership import TransferLeadership
from hearsay.nemesis.faults.network import Isolate
from hearsay.nemesis.faults.process import Kill, Pause
from hearsay.nemesis.faults.target import Held, Lagging, Leader, Named, Released, Victim
from hearsay.nemesis.injection.inject import inject
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.kinds import (
    FAULT_KINDS,
    SAMPLE_NODES,
    FaultKind,
    fixed_templates,
    names_in,
)
from hearsay.nemesis.planning import toml_schedule
from hearsay.nemesis.planning.plan import plan
from hearsay.nemesis.schedules.schedule import TimedFault, check_against_cluster
from tests.fake_system import FakeSystem

NODES = N0, N1, N2 = SAMPLE_NODES[:3]
LIVE = Catalogue(unsupported_triggers={})
MINUTE = Nanos(60 * SECOND)


def planned(
    seed: int, *kinds: str, nodes: Sequence[NodeId] = NODES, **more: Any
) -> Sequence[TimedFault]:
    options: dict[str, Any] = {"at_once": 2, "is_paced": True, "catalogue": LIVE} | more
    schedule = plan(random.Random(seed), kinds, nodes, MINUTE, **options)
    check_against_cluster(schedule, nodes)
    assert schedule.steps[-1].at_ns <= MINUTE
    return schedule.fault_steps


def active_at(step: TimedFault, steps: Sequence[TimedFault]) -> list[TimedFault]:
    return [
        other for other in steps if other is not step and other.at_ns <= step.at_ns < other.end_ns
    ]


@given(
    st.integers(),
    st.sets(st.sampled_from(list(FAULT_KINDS)), min_size=1, max_size=3),
    st.integers(2, 3),
    st.booleans(),
    st.sampled_from((0.3, 1)),
)
def test_a_plan_has_each_of_its_kinds_and_no_other(
    seed: int, kinds: set[str], at_once: int, at_events: bool, scale: float
) -> None:
    steps = planned(
        seed, *kinds, nodes=SAMPLE_NODES, at_once=at_once, at_events=at_events, scale=scale
    )
    found = {kind_of(step.fault) for step in steps}
    names = [{*names_in(LIVE.templates(kind, SAMPLE_NODES))} for kind in kinds]
    assert found <= set().union(*names)
    assert all(found & of_kind for of_kind in names)


@pytest.mark.parametrize(("at_once", "at_events"), [(2, False), (2, True), (3, False), (3, True)])
def test_no_more_faults_overlap_than_allowed(at_once: int, at_events: bool) -> None:
    most = 0
    for seed in range(20):
        steps = planned(seed, "partition", "kill", "pause", at_once=at_once, at_events=at_events)
        most = max(most, *(1 + len(active_at(step, steps)) for step in steps))
    assert most == at_once


def test_a_sequence_is_repeated_with_other_gaps() -> None:
    steps = planned(1, "partition", "kill")
    starts = [number for number, step in enumerate(steps) if step.waits]
    rounds = [steps[start:end] for start, end in pairwise(starts[:4])]
    assert len({tuple(step.fault for step in round_steps) for round_steps in rounds}) == 1
    assert len({round_steps[1].at_ns - round_steps[0].at_ns for round_steps in rounds}) == 3


def test_faults_aim_at_the_nodes_of_others_only_where_there_are_such() -> None:
    seen = Counter[object]()
    for seed in range(20):
        for step in (steps := planned(seed, "partition:isolate", "membership:transfer")):
            seen.update((target := getattr(step.fault, "target", None), step.burst))
            assert not (isinstance(target, Victim) and step.waits)
            if step.fault == TransferLeadership(Held()):
                assert active_at(step, steps)[-1].fault != Isolate(Leader())
    assert seen.keys() >= {Held(), Released(), Lagging(), True, False}


@pytest.mark.parametrize(("kind", "rotates"), [("kill", False), ("kill:all", True)])
def test_kills_rotate_only_if_the_system_survives_without_a_majority(
    kind: str, rotates: bool
) -> None:
    steps = planned(1, kind, at_once=3, at_events=True)
    named = [step for step in steps if isinstance(getattr(step.fault, "target", None), Named)]
    assert bool(named) == rotates
    if rotates:
        first, second, again, third = named[:4]
        assert len({first.fault, second.fault, third.fault}) == 3
        assert again.when is not None
        assert again.fault == first.fault == Kill(Named(again.when.nodes))
        assert second.at_ns < first.end_ns < again.at_ns < third.at_ns < second.end_ns


def test_a_rotation_does_not_crowd_out_other_kinds() -> None:
    for seed in range(20):
        steps = planned(seed, "kill", "pause", at_once=3, at_events=True)
        assert {kind_of(step.fault) for step in steps[:2]} == {"kill", "pause"}


def test_a_fault_of_the_system_is_undone_after_those_that_stop_its_node() -> None:
    own = Custom(Leader(), "drain")
    catalogue = Catalogue(kinds={**FAULT_KINDS, "drain": FaultKind("", fixed_templates(own))})
    margins_ns = [
        outer.end_ns - step.end_ns
        for steps in (planned(seed, "kill", "drain", catalogue=catalogue) for seed in range(10))
        for step in steps
        for outer in active_at(step, steps)
        if outer.fault == own and isinstance(step.fault, Kill)
    ]
    assert min(margins_ns) >= 0


@given(
    st.integers(),
    st.sets(st.sampled_from(list(FAULT_KINDS)), max_size=4),
    st.sampled_from((0.2, 1)),
)
def test_pressure_on_the_leader_has_only_the_kinds_that_were_named(
    seed: int, kinds: set[str], scale: float
) -> None:
    steps = planned(seed, *kinds, nodes=SAMPLE_NODES, at_leader=True, scale=scale)
    names = {name for kind in kinds for name in names_in(LIVE.templates(kind, SAMPLE_NODES))}
    assert {kind_of(step.fault) for step in steps} <= names


@pytest.mark.parametrize("at_once", [1, 2])
def test_pressure_awaits_many_failovers_and_still_tries_the_other_kinds(at_once: int) -> None:
    kinds = ("partition:isolate", "pause", "kill", "disk:full", "membership:transfer")
    usual, pressed = (
        planned(1, *kinds, at_once=at_once, at_leader=at_leader) for at_leader in (False, True)
    )
    strikes = (Isolate(Leader()), Pause(Leader()), Kill(Leader()))
    few, many = (
        sum(step.holds and step.fault in strikes for step in plan) for plan in (usual, pressed)
    )
    assert many > 2 * few
    assert {kind_of(step.fault) for step in pressed[:20]} == {*kinds}
    assert max(1 + len(active_at(step, pressed)) for step in pressed) == at_once


@pytest.mark.parametrize("seed", range(5))
def test_pressure_soon_holds_one_fault_for_long(seed: int) -> None:
    kinds = ("kill", "partition:isolate", "membership:transfer")
    steps = planned(seed, *kinds, at_leader=True, lasting_ns=5 * SECOND)
    lasting = [step for step in steps if step.duration_ns == 5 * SECOND]
    assert lasting[0] in [step for step in steps if not step.is_required][:5]
    assert 0 < len(lasting) < len(steps) / 5
    assert not any(active_at(step, steps) for step in lasting)


class Replicas(FakeSystem):
    def indexes(self) -> dict[NodeId, int]:
        return {N0: 1, N1: 9, N2: 5}


async def test_the_targets_follow_the_other_faults() -> None:
    controls, rng = Controls.of(Replicas(3, N0)), random.Random(1)
    cut = await inject(Isolate(Lagging()), controls, rng)
    assert cut.nodes == (N2,)
    assert (await inject(Pause(Held()), controls, rng, [cut])).nodes == (N2,)
    assert (await inject(Isolate(Lagging()), controls, rng, [cut])).nodes == (N1,)
    controls = Controls.of(FakeSystem(3, N0))
    for target in (Released(), Lagging()):
        assert (await inject(Isolate(target), controls, rng, released=[N1])).nodes == (N1,)


@pytest.mark.parametrize("target", [Held(), Released(), Lagging()])
async def test_a_fault_without_its_victim_is_left_out(target: Victim) -> None:
    with pytest.raises(NoTarget):
        await inject(Kill(target), Controls.of(FakeSystem(3, N0)), random.Random(1))


def test_a_burst_is_read_and_written() -> None:
    text = '[[fault]]\nat = "1 s"\nkind = "pause"\ntarget = "released"\nburst = true\n'
    schedule = toml_schedule.read(text, NODES)
    assert (schedule.steps[0].fault, schedule.steps[0].burst) == (Pause(Released()), True)
    assert toml_schedule.read(toml_schedule.write(schedule), NODES) == schedule
    with pytest.raises(MalformedSchedule, match="5: burst"):
        toml_schedule.read(text.replace("true", "20"), NODES)
