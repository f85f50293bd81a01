"""Random faults get random parameters, which are stored, replayed and shrunk like any others."""

from __future__ import annotations

import random
from collections.abc import Sequence

import pytest

from hearsay.base.units import MS, Nanos
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.faults.clock import breaks_leases
from hearsay.nemesis.faults.network import Direction, SlowLinks, Throttle
from hearsay.nemesis.faults.target import Leader
from hearsay.nemesis.injection.inject import inject
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.kinds import FAULT_KINDS, SAMPLE_NODES, faults_of, names_in, templates_of
from hearsay.nemesis.planning import toml_schedule
from hearsay.nemesis.planning.parameters import sample_parameters
from hearsay.nemesis.schedules import schedule as schedules
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.options.options import RunOptions
from hearsay.planning.faults import plan_faults
from hearsay.shrinking.simplification import simpler_faults
from tests.fake_system import FakeSystem

VARIED = {
    *("partition:non-transitive", "partition:flapping", "partition:slow"),
    *("slow", "slow:uniform", "slow:random", "slow:throttle", "lossy"),
    *("connections:slow-close", "connections:split", "connections:cut"),
    *(name for name in FAULT_KINDS if name.startswith("calls")),
    *("kill:restart", "kill:loop", "kill:rolling", "membership:storm", "disk", "disk:slow"),
    *("clock", "clock:bump", "clock:rate", "clock:strobe", "clock:skew"),
}


def planned(seed: int, *kinds: str) -> Schedule:
    return plan_faults(RunOptions(seed=seed, faults=kinds, time_s=60), Catalogue())


@pytest.mark.parametrize("name", FAULT_KINDS)
def test_sampling_changes_only_numbers_and_they_can_be_stored(name: str) -> None:
    rng = random.Random(1)
    templates = templates_of(name, SAMPLE_NODES, FAULT_KINDS)
    sampled = [sample_parameters(rng, template) for template in templates]
    assert (sampled != templates) == (name in VARIED)
    for template, one in zip(templates, sampled, strict=True):
        assert names_in([one]) == names_in([template])
        assert {*map(breaks_leases, faults_of([one]))} == {
            *map(breaks_leases, faults_of([template]))
        }
    steps = (
        TimedFault(at_ns=Nanos(0), duration_ns=Nanos(0), fault=fault)
        for fault in faults_of(sampled)
    )
    schedule = Schedule(steps=(*steps, heal_at(0)))
    assert schedules.decode(schedules.encode(schedule)) == schedule
    assert toml_schedule.read(toml_schedule.write(schedule), SAMPLE_NODES, Catalogue()) == schedule


def test_the_links_of_the_leader_get_every_direction_and_very_different_delays() -> None:
    faults = (step.fault for seed in range(5) for step in planned(seed, "slow").steps)
    slow = [fault for fault in faults if isinstance(fault, SlowLinks) and fault.target == Leader()]
    assert {fault.direction for fault in slow} == set(Direction)
    assert (
        min(fault.latency_ns for fault in slow)
        < 20 * MS
        < 500 * MS
        < max(fault.latency_ns for fault in slow)
    )


def test_a_seed_always_gives_the_same_parameters() -> None:
    assert planned(1, "slow", "clock") == planned(1, "slow", "clock")


@pytest.mark.parametrize(
    ("direction", "ends"),
    [
        (Direction.IN, ["target"]),
        (Direction.OUT, ["source"]),
        (Direction.BOTH, ["source", "target"]),
    ],
)
async def test_a_direction_chooses_the_links(direction: Direction, ends: Sequence[str]) -> None:
    others = ("n1", "n2", CLIENTS)
    links = {
        "target": {Link(other, "n0") for other in others},
        "source": {Link("n0", other) for other in others},
    }
    for fault in (
        SlowLinks(Leader(), Nanos(MS), direction=direction),
        Throttle(Leader(), 100, direction=direction),
    ):
        injected = await inject(fault, Controls.of(FakeSystem(3, "n0")), random.Random(1))
        assert injected.links == {link for end in ends for link in links[end]}


def test_shrinking_keeps_the_direction() -> None:
    fault = SlowLinks(Leader(), Nanos(730 * MS), Nanos(360 * MS), direction=Direction.IN)
    assert {getattr(simpler, "direction", None) for simpler in simpler_faults(fault)} == {
        Direction.IN
    }
