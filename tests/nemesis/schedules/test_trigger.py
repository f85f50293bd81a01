"""Triggers are read from schedules, drawn from seeds, and matched against events."""

from __future__ import annotations

import random
from dataclasses import replace
from itertools import pairwise

import pytest

from hearsay.base.names import NodeId
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.nemesis.errors import MalformedSchedule, NoTarget
from hearsay.nemesis.faults.base import ClusterView
from hearsay.nemesis.faults.disk import PowerLoss
from hearsay.nemesis.faults.fault import kind_of
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import Named, TriggerNode
from hearsay.nemesis.injection.outage import Outage
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.simulator_catalogue import SIMULATOR_CATALOGUE
from hearsay.nemesis.planning import toml_schedule
from hearsay.nemesis.planning.plan import plan
from hearsay.nemesis.schedules import schedule
from hearsay.nemesis.schedules.schedule import TimedFault, check_against_cluster
from hearsay.nemesis.schedules.trigger import (
    BecomesLeader,
    ChangesFile,
    LeaderTracker,
    LogsLine,
    Restarts,
    TriggerEvent,
)

N0, N1, N2 = NODES = tuple(map(NodeId, ("n0", "n1", "n2")))
LIVE = Catalogue(unsupported_triggers={})
KILL = '[[fault]]\nkind = "kill"\ntarget = "there"\n'


def test_trigger_is_read_from_toml_and_survives_json() -> None:
    when = 'when = {event = "log", pattern = "5 s", after = "20 ms"}'
    text = f"heal_at = 9\n{KILL}lasts = 1\ntimes = 2\n{when}"
    read = toml_schedule.read(text, NODES, LIVE)
    first, second, _ = read.steps
    assert first.when == LogsLine("5 s", after_ns=Nanos(20 * MS), within_ns=Nanos(7_980 * MS))
    assert first.describe() == "kill that node 20 ms after a node logs '5 s'"
    assert second.repeats(first)
    assert schedule.decode(schedule.encode(read)) == read


@pytest.mark.parametrize(
    ("when", "error"),
    [
        ("at = 1", "3: target: 'there' is the node of an event"),
        ('when = "leader"', "4: when: 'leader' is not a table"),
        ("when = {}", "4: event: is missing; choose one of log, file, leader, restart"),
        ('when = {event = "lead"}', "4: event: 'lead' is unknown"),
        ('when = {event = "log"}', "4: pattern: is missing"),
        ('[fault.when]\nevent = "log"\npattern = "("', "6: pattern: '(' is not a regular"),
        ('when = {event = "leader", glob = "a"}', "4: glob: unknown field; choose one of after,"),
        ('when = {event = "file", glob = "../a"}', "4: glob: '../a' is not a glob within"),
        ('when = {event = "restart", after = "soon"}', "4: after: 'soon' is not a time"),
        ('when = {event = "restart", after = -1}', "4: after: the time is negative"),
        ('when = {event = "restart", within = 0}', "4: within: the time must be positive"),
        ('when = {event = "restart", count = 0}', "4: count: 0 is too small"),
        ('when = {event = "restart", nodes = ["n7"]}', "4: nodes: 'n7' is not one of n0,"),
        ('when = {event = "file", glob = "a"}', "4: event: file: simulated nodes have neither"),
    ],
)
def test_bad_trigger_is_refused_with_line_and_field(when: str, error: str) -> None:
    with pytest.raises(MalformedSchedule) as raised:
        toml_schedule.read(KILL + when, NODES, SIMULATOR_CATALOGUE)
    assert str(raised.value).startswith(error)


@pytest.mark.parametrize(
    ("glob", "matched"),
    [("epoch", 3), ("./*", 1), ("a/*", 1), ("a/**/epoch", 2), ("a/**", 2), ("*", 3), ("epo", 0)],
)
def test_glob_with_a_slash_starts_at_the_directory_of_the_node(glob: str, matched: int) -> None:
    events = (TriggerEvent(ChangesFile, N0, path) for path in ("epoch", "a/epoch", "a/b/epoch"))
    assert sum(ChangesFile(glob).matches(event, 0) for event in events) == matched


def test_leader_is_new_if_it_is_another_or_has_restarted() -> None:
    succession = LeaderTracker()
    assert [succession.record_leader(node) for node in (N0, N0, N1, N1)] == [
        False,
        False,
        True,
        False,
    ]
    succession.record_restart(N0)
    assert not succession.record_leader(N1)
    succession.record_restart(N1)
    assert succession.record_leader(N1)


def test_starting_node_can_be_hit_but_makes_no_majority() -> None:
    outage, view = (
        Outage.of((), starting=[N0]),
        ClusterView(NODES, None, random.Random(0), trigger_node=N0),
    )
    assert outage.choose(Kill(TriggerNode()), view).nodes == (N0,)
    with pytest.raises(NoTarget, match="no majority"):
        outage.choose(Kill(TriggerNode()), replace(view, trigger_node=N1))


@pytest.mark.parametrize(
    ("catalogue", "events"),
    [
        (LIVE, {LogsLine, ChangesFile, BecomesLeader, Restarts}),
        (SIMULATOR_CATALOGUE, {BecomesLeader, Restarts}),
    ],
)
def test_drawn_faults_wait_for_visible_events_and_never_overlap(
    catalogue: Catalogue, events: set[type]
) -> None:
    sampled = set[type]()
    for seed in range(30):
        until = Nanos((1 + 2 * seed) * SECOND)
        kinds = ("kill", "partition")
        made = plan(random.Random(seed), kinds, NODES, until, at_events=True, catalogue=catalogue)
        check_against_cluster(made, NODES)
        assert all(one.end_ns <= other.at_ns <= until for one, other in pairwise(made.steps))
        assert all(step.when is not None and step.when.within_ns for step in made.steps[1::2])
        sampled |= {type(step.when) for step in made.steps[1::2]}
    assert sampled == events


@pytest.mark.parametrize(
    "kinds", [("kill:rolling",), ("connections:slow-close",), ("kill:rolling", "power")]
)
def test_a_series_keeps_all_its_steps_also_when_an_event_sets_it_off(
    kinds: tuple[str, ...],
) -> None:
    waits = set[bool]()
    for seed in range(20):
        until = Nanos((20 + seed) * SECOND)
        made = plan(random.Random(seed), kinds, NODES, until, at_events=True, catalogue=LIVE)
        check_against_cluster(made, NODES)
        assert made.steps[-1].at_ns <= until
        steps = [step for step in made.steps[:-1] if not isinstance(step.fault, PowerLoss)]
        waits |= {step.when is not None for step in steps if isinstance(step.fault, Kill)}
        if "kill:rolling" in kinds:
            hit = [getattr(step.fault, "target", None) for step in steps]
            assert hit[: len(NODES)] == [Named((node,)) for node in NODES]
            assert hit[-1] == Named(NODES[-1:])
            assert all(begins(a) + a.duration_ns <= begins(b) for a, b in pairwise(steps))
        else:
            kills = [(a, b) for a, b in pairwise(steps) if isinstance(b.fault, Kill)]
            leads = {(kind_of(a.fault), begins(b) - begins(a)) for a, b in kills}
            assert leads == {("connections:slow-close", 600 * MS)}
    assert waits == {False, True}


def begins(step: TimedFault) -> int:
    """Return when a step begins if its event comes at once."""
    return step.at_ns + (0 if step.when is None else step.when.after_ns)


def test_drawn_triggers_use_the_lines_that_the_system_names() -> None:
    catalogue = replace(LIVE, log_events=("mine",))
    until = Nanos(200 * SECOND)
    made = plan(random.Random(1), ("kill",), NODES, until, at_events=True, catalogue=catalogue)
    assert {step.when.pattern for step in made.steps if isinstance(step.when, LogsLine)} == {"mine"}


def test_a_trigger_is_described_without_a_regular_expression() -> None:
    assert LogsLine("became leader").describe() == "when a node logs 'became leader'"
    assert LogsLine(r"(?i)elect|snap\w+").describe() == "when a node logs the awaited line"
