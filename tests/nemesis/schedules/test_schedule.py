from __future__ import annotations

import pytest
from hypothesis import given

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.nemesis.errors import MalformedSchedule
from hearsay.nemesis.faults.fault import Fault, HealAll, kind_of
from hearsay.nemesis.faults.network import (
    Bridge,
    Halves,
    Isolate,
    LeaderSide,
    MajoritiesRing,
    OneWay,
    ResetConnections,
    SlowLinks,
)
from hearsay.nemesis.faults.process import Kill, Pause
from hearsay.nemesis.faults.target import All, AnyNode, Follower, Leader, Minority, Named
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, decode, encode
from hearsay.strategies import schedules_of
from tests.fake_system import node_names
from tests.nemesis.any_fault import faults

EVERY_FAULT: tuple[Fault, ...] = (
    Isolate(Named((NodeId("n0"), NodeId("n2")))),
    Halves(LeaderSide.MINORITY),
    MajoritiesRing(),
    Bridge(),
    OneWay(Leader(), All()),
    Kill(Minority()),
    Pause(Follower()),
    SlowLinks(AnyNode(), Nanos(2_000_000), Nanos(1_000_000)),
    ResetConnections(All()),
)


def timed(at: int, duration: int, fault: Fault) -> TimedFault:
    return TimedFault(at_ns=Nanos(at), duration_ns=Nanos(duration), fault=fault)


def schedule_of(*faults: Fault) -> Schedule:
    steps = [timed(i * 10, 10, fault) for i, fault in enumerate(faults)]
    return Schedule(steps=(*steps, timed(len(faults) * 10, 0, HealAll())))


def test_a_schedule_of_every_fault_survives_json() -> None:
    schedule = schedule_of(*EVERY_FAULT)
    assert decode(encode(schedule)) == schedule
    assert encode(decode(encode(schedule))) == encode(schedule)


@given(schedules_of(faults(node_names(5)), 60_000_000_000, faults_max=20))
def test_any_schedule_survives_json_and_prints_a_line_a_step(schedule: Schedule) -> None:
    assert decode(encode(schedule)) == schedule
    assert len(schedule.describe().splitlines()) == len(schedule.steps)


def test_a_schedule_prints_one_line_a_step() -> None:
    schedule = Schedule(
        steps=(
            timed(3_000_000_000, 2_500_000_000, Isolate(Leader())),
            timed(12_000_000_000, 0, HealAll()),
        )
    )
    assert schedule.describe().splitlines() == [
        "   3.0 s  for  2.5 s  isolate the leader",
        "  12.0 s              heal all",
    ]


def test_every_fault_has_a_name_and_words_of_its_own() -> None:
    faults = (*EVERY_FAULT, HealAll())
    assert len({kind_of(fault) for fault in faults}) == len(faults)
    assert len({fault.describe() for fault in faults}) == len(faults)
    assert EVERY_FAULT[0].describe() == "isolate n0 and n2"
    assert EVERY_FAULT[7].describe() == "make the links of a random node slower by 2 ± 1 ms"


def test_faults_may_overlap() -> None:
    steps = (timed(0, 9, Kill(Leader())), timed(3, 2, Bridge()), timed(3, 6, Pause(AnyNode())))
    schedule = Schedule(steps=(*steps, timed(9, 0, HealAll())))
    assert decode(encode(schedule)) == schedule


@pytest.mark.parametrize(
    ("steps", "problem"),
    [
        ((), "steps: the list is empty"),
        (
            (timed(0, 5, Bridge()),),
            "step 0: fault: the last step must be heal-all",
        ),
        ((timed(-1, 0, HealAll()),), "step 0: at_ns: -1 is before 0, the start"),
        ((timed(0, 1, HealAll()),), "step 0: duration_ns: 1, but must be 0 for heal-all"),
        (
            (timed(0, 5, Bridge()), timed(4, 0, HealAll())),
            "step 1: at_ns: 4 is before 5, when the last fault ends",
        ),
        (
            (timed(3, 5, Bridge()), timed(2, 1, Bridge()), timed(9, 0, HealAll())),
            "step 1: at_ns: 2 is before 3, when the previous step begins",
        ),
        (
            (timed(0, -5, Bridge()), timed(4, 0, HealAll())),
            "step 0: duration_ns: -5 is negative",
        ),
        (
            (timed(0, 0, HealAll()), timed(4, 0, HealAll())),
            "step 0: fault: only the last step can be heal-all",
        ),
    ],
)
def test_a_broken_law_names_step_and_field(steps: tuple[TimedFault, ...], problem: str) -> None:
    with pytest.raises(MalformedSchedule) as raised:
        Schedule(steps=steps)
    assert str(raised.value).startswith(problem)


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ("{", "", "must be a table, but is a string"),
        ("}", "", "not JSON: "),
        (
            '"schema_version": 1',
            '"schema_version": 9',
            "a newer version of Hearsay wrote this file (schema_version 9,",
        ),
        ('"at_ns": 10', '"at_ns": "x"', "step 1: at_ns: must be an integer, but is a string"),
        ('"at_ns": 20', '"at_ns": 19', "step 2: at_ns: 19 is before 20"),
        ('"at_ns": 10,', "", "step 1: at_ns: is missing"),
        ('"partition:isolate"', '"explode"', "step 0: fault.kind: Invalid value 'explode'"),
        ('"leader"', '"boss"', "step 0: fault.target.role: Invalid value 'boss'"),
        ('"latency_ns": 5', '"latency_ns": 0', "step 1: fault: latency_ns: 0 is not positive"),
        ('"jitter_ns": 0', '"jitter_ns": 6', "step 1: fault: jitter_ns: must be between 0 and the"),
        ('"steps": [', '"steps": 3, "x": [', "steps: must be a list, but is an integer"),
    ],
)
def test_a_bad_file_names_step_and_field(old: str, new: str, problem: str) -> None:
    text = encode(schedule_of(Isolate(Leader()), SlowLinks(Leader(), Nanos(5)))).decode()
    assert old in text
    with pytest.raises(MalformedSchedule) as raised:
        decode(text.replace(old, new, 1).encode())
    assert str(raised.value).startswith(problem)
