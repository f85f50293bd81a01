from __future__ import annotations

import pytest

from hearsay.base.names import NodeId
from hearsay.base.units import MS, Nanos
from hearsay.nemesis.errors import MalformedSchedule
from hearsay.nemesis.faults.membership import TransferLeadership
from hearsay.nemesis.faults.network import Isolate, OneWay, SlowLinks
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import All, Follower, Leader, Named
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.kinds import FAULT_KINDS, SAMPLE_NODES, faults_of, templates_of
from hearsay.nemesis.planning.toml_schedule import read, write
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from tests.fake_system import node_names

NODES = node_names(3)
GOOD = """\
# The leader is cut off while everything is slow.
heal_at = "20 s"

[[fault]]
at = "3 s"
lasts = "4 s"
kind = "partition:isolate"
target = "leader"

[[fault]]
at = 4.5
lasts = 1
kind = "kill"
target = ["n0", "n2"]

[[fault]]
at = 2
lasts = "10 s"
kind = "slow"
target = "all"
latency = "30 ms"
jitter = "500 us"

[[fault]]
at = "8 s"
kind = "membership:transfer"
target = "follower"
every = "250 ms"
times = 3

[[fault]]
at = 12
lasts = 2
kind = "partition:one-way"
source = "leader"
dest = "all"
"""


def timed(at_ms: int, lasts_ms: int, fault: object) -> TimedFault:
    return TimedFault(at_ns=Nanos(at_ms * MS), duration_ns=Nanos(lasts_ms * MS), fault=fault)  # type: ignore[arg-type]


def test_a_schedule_written_by_hand_is_read_in_the_order_of_time() -> None:
    named = Named((NodeId("n0"), NodeId("n2")))
    assert read(GOOD, NODES) == Schedule(
        steps=(
            timed(2_000, 10_000, SlowLinks(All(), Nanos(30 * MS), Nanos(MS // 2))),
            timed(3_000, 4_000, Isolate(Leader())),
            timed(4_500, 1_000, Kill(named)),
            timed(8_000, 0, TransferLeadership(Follower())),
            timed(8_250, 0, TransferLeadership(Follower())),
            timed(8_500, 0, TransferLeadership(Follower())),
            timed(12_000, 2_000, OneWay(Leader(), All())),
            heal_at(20_000 * MS),
        )
    )


def test_without_a_time_all_is_healed_when_the_last_fault_ends() -> None:
    text = GOOD.replace('heal_at = "20 s"\n', "")
    assert read(text, NODES).steps[-1].at_ns == 14_000 * MS
    assert read("", NODES) == Schedule(steps=(heal_at(0),))


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ('"partition:isolate"', '"explode"', "7: kind: 'explode' is not one of partition, slow, "),
        ('"partition:isolate"', '"partition"', "7: kind: partition has several variants; choose"),
        ('"kill"', '"kill:loop"', "13: kind: kill:loop is a series; repeat kill with every"),
        ('kind = "kill"\n', "", "10: kind: is missing"),
        ('"leader"', '"boss"', "8: target: 'boss' is not one of leader, follower"),
        ('["n0", "n2"]', '["n0", "n0"]', "14: target: nodes: ('n0', 'n0') must name"),
        ('["n0", "n2"]', '["n99"]', "14: target: 'n99' is not one of n0, n1, n2"),
        ('source = "leader"', 'source = ["n5"]', "35: source: 'n5' is not one of"),
        (
            '"partition:isolate"\ntarget = "leader"',
            '"partition:ring"',
            "7: kind: partition:ring needs",
        ),
        ('["n0", "n2"]', "[]", "14: target: nodes: () must name at least one"),
        ("at = 4.5", "at = true", "11: at: True is not a time"),
        ("at = 4.5\n", "", "10: at: is missing"),
        ('"4 s"', '"4 hours"', "6: lasts: '4 hours' is not a time"),
        ('"4 s"', '"-4 s"', "6: lasts: '-4 s' is negative"),
        ('latency = "30 ms"\n', "", "16: latency: is missing"),
        ('"30 ms"', '"0 ms"', "21: latency: 0 is not positive"),
        ('"30 ms"', "30.5", "21: latency: 30.5 is not a time"),
        (
            'jitter = "500 us"',
            'juttir = "500 us"',
            "22: juttir: unknown field; choose one of at,",
        ),
        ('"leader"', '"leader"\nhow = { condition = "cut", los = 1 }', "9: los: unknown field"),
        ('target = "leader"', "how = {}", "8: condition: is missing; choose one of cut, "),
        ("times = 3", "times = 0", "29: times: 0 is not a positive whole number"),
        ('every = "250 ms"\n', "", "28: times: needs the field 'every'"),
        (
            'heal_at = "20 s"',
            "heal_at = 13",
            "2: heal_at: must not be before 14 s, when the last fault ends",
        ),
        ('target = "leader"', 'taget = "leader"', "8: taget: unknown field; did you mean target?"),
        ("heal_at", "haelat", "2: haelat: unknown field; did you mean heal_at?"),
        ('"kill"', '"heal-all"', "13: kind: heal-all is added"),
        ("at = 2\n", "at = \n", "17: Invalid value"),
        ("at = 4.5", "at = nan", "11: at: nan is not finite"),
        ("at = 4.5", "at = -inf", "11: at: -inf is not finite"),
        ("at = 4.5", "at = 1e308", "11: at: 1e+308 is longer than 168 hours"),
        ("at = 4.5", "at = -1e308", "11: at: -1e+308 is longer than"),
        ("at = 4.5", f"at = 1{5000 * '0'}", "11: a number has too many digits"),
        ("at = 4.5", f"at = {5000 * '['}", "11: values are nested deeper than 64 levels"),
        ('"30 ms"', f'"1{400 * "0"} s"', "21: latency: '1000"),
        ("times = 3", "times = 1000000000", "29: times: 1000000000 is too many; a schedule may"),
        ("times = 3", "times = true", "29: times: True is not a positive whole number"),
        (
            'every = "250 ms"',
            "every = 600000",
            "29: times: 3: the last repetition ends after the limit of 168 hours",
        ),
    ],
)
def test_mistake_is_reported_with_its_line_and_field(old: str, new: str, problem: str) -> None:
    assert old in GOOD
    with pytest.raises(MalformedSchedule) as raised:
        read(GOOD.replace(old, new, 1), NODES)
    assert str(raised.value).startswith(problem)


def test_a_time_in_nanoseconds_is_reported_by_the_name_it_was_given() -> None:
    with pytest.raises(MalformedSchedule) as raised:
        read(GOOD.replace('latency = "30 ms"', "latency_ns = true"), NODES)
    assert str(raised.value).startswith("21: latency_ns: ")


@pytest.mark.parametrize("name", FAULT_KINDS)
def test_the_faults_of_every_name_are_written_and_read_again(name: str) -> None:
    steps = [
        timed(0, 1, fault) for fault in faults_of(templates_of(name, SAMPLE_NODES, FAULT_KINDS))
    ]
    schedule = Schedule(steps=(*steps, heal_at(MS)))
    assert read(write(schedule), SAMPLE_NODES, Catalogue()) == schedule


@pytest.mark.parametrize(
    ("lines", "fault"),
    [
        ('kind = "kill:once"\ntarget = "follower"', Kill(Follower())),
        ('kind = "kill:all"', Kill(All())),
        ('kind = "slow:uniform"\njitter = "0 s"', SlowLinks(Leader(), Nanos(100 * MS))),
    ],
)
def test_a_variant_supplies_the_fields_that_are_left_out(lines: str, fault: object) -> None:
    assert read(f"[[fault]]\nat = 1\n{lines}", NODES).steps[0] == timed(1_000, 0, fault)


def test_faults_may_stand_in_one_line() -> None:
    inline = 'fault = [{ at = 1, lasts = 2, kind = "kill", target = "all" }]\n'
    assert read(inline, NODES).steps[0] == timed(1_000, 2_000, Kill(All()))


def test_a_written_schedule_reads_the_same() -> None:
    schedule = read(GOOD, NODES)
    text = write(schedule)
    assert read(text, NODES) == schedule
    assert 'at = "4.5 s"\nlasts = "1 s"\nkind = "kill"\ntarget = ["n0", "n2"]\n' in text
