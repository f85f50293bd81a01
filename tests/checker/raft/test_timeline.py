from __future__ import annotations

import pytest

from hearsay.checker.raft.timeline import (
    Boot,
    Leadership,
    Point,
    ProcessExit,
    cluster_timeline,
    value_at,
)
from hearsay.histories.cluster.trace import (
    Appended,
    NodeEvent,
    Persisted,
    RoleChanged,
    SourceChosen,
    Stopped,
    TermAdopted,
    Voted,
)
from tests.checker.raft.scripts import booted, healthy


def test_a_leadership_lasts_from_election_to_stepping_down() -> None:
    n0, n1, n2 = healthy()
    since = 60
    n0.adopt(2)
    timeline = cluster_timeline({node.name: node.events for node in (n0, n1, n2)})
    assert timeline.leaderships == (
        Leadership(node="n0", term=1, since_ns=since, until_ns=n0.events[-1].at),
    )


def test_a_dead_leader_led_until_its_last_event() -> None:
    n0, n1, n2 = healthy()
    last = n0.events[-1].at
    n0.at += 10_000
    n0.boot()
    timeline = cluster_timeline({node.name: node.events for node in (n0, n1, n2)})
    assert [led.until_ns for led in timeline.leaderships] == [last]
    assert timeline.boots == (
        Boot(node="n0", at=10, incarnation=1, term=0),
        Boot(node="n1", at=10, incarnation=1, term=0),
        Boot(node="n2", at=10, incarnation=1, term=0),
        Boot(node="n0", at=last + 10_010, incarnation=2, term=1),
    )


def test_a_leader_at_the_end_led_until_its_last_event() -> None:
    nodes = healthy()
    timeline = cluster_timeline({node.name: node.events for node in nodes})
    assert timeline.leaderships[0].until_ns == nodes[0].events[-1].at


def test_terms_and_commit_points_are_steps() -> None:
    n0, n1, n2 = healthy()
    n1.adopt(2)
    timeline = cluster_timeline({node.name: node.events for node in (n0, n1, n2)})
    assert [point.value for point in timeline.terms["n1"]] == [0, 1, 2]
    assert [point.value for point in timeline.commit_points["n1"]] == [0, 3]


def test_long_series_are_thinned_and_keep_both_ends() -> None:
    n0, n1, n2 = healthy()
    for term in range(2, 1_000):
        n1.adopt(term)
    timeline = cluster_timeline({node.name: node.events for node in (n0, n1, n2)}, points_max=50)
    assert len(timeline.terms["n1"]) == 50
    assert timeline.terms["n1"][0] == Point(10, 0)
    assert timeline.terms["n1"][-1] == Point(n1.events[-1].at, 999)


def test_no_traces_have_no_timeline() -> None:
    timeline = cluster_timeline({})
    assert (timeline.leaderships, timeline.boots, timeline.terms) == ((), (), {})


def test_an_incarnation_ends_with_its_last_event_or_with_its_own_word() -> None:
    n0, n1, n2 = healthy()
    died = n0.events[-1].at
    n0.at += 10_000
    n0.boot()
    n1.events.append(Stopped(at=n1.now(), reason="shut down"))
    timeline = cluster_timeline({node.name: node.events for node in (n0, n1, n2)})
    assert timeline.ends == (
        *sorted(
            (
                ProcessExit(node="n0", at=died, reason=""),
                ProcessExit(node="n1", at=n1.at, reason="shut down"),
            ),
            key=lambda end: end.at,
        ),
    )


def test_roles_logs_and_sources_are_steps() -> None:
    n0, n1, n2 = healthy()
    n1.events.append(SourceChosen(at=n1.now(), source="n0"))
    n1.events.append(SourceChosen(at=n1.now(), source="n0"))
    n1.events.append(SourceChosen(at=n1.now(), source="n2"))
    timeline = cluster_timeline({node.name: node.events for node in (n0, n1, n2)})
    assert [point.value for point in timeline.roles["n0"]][-1] == "leader"
    assert [point.value for point in timeline.roles["n1"]] == ["follower"]
    assert [point.value for point in timeline.logs["n1"]][-1] == (3, 1)
    assert [point.value for point in timeline.sources["n1"]] == ["n0", "n2"]


@pytest.mark.parametrize(
    ("event", "term", "last", "led_until"),
    [
        (TermAdopted(at=2, term=2), 2, (4, 1), 2),
        (RoleChanged(at=2, role="follower", term=2), 2, (4, 1), 2),
        (Stopped(at=2, reason=""), 1, (4, 1), 2),
        (Voted(at=2, term=2, candidate="n1"), 2, (4, 1), 3),
        (Persisted(at=2, term=2, vote=None, last_term=1, last_index=3), 2, (3, 1), 3),
        (Appended(2, 5, 1, 0), 1, (5, 1), 3),
    ],
)
def test_each_event_changes_what_it_tells_of(
    event: NodeEvent, term: int, last: tuple[int, int], led_until: int
) -> None:
    leads: list[NodeEvent] = [
        booted(term=1, index=4, last_term=1),
        RoleChanged(at=1, role="leader", term=1),
    ]
    timeline = cluster_timeline(
        {"n0": [*leads, event, SourceChosen(at=3, source="n1")]}, points_max=None
    )
    assert [value_at(timeline.terms["n0"], at, 0) for at in (-1, 1, 2)] == [0, 1, term]
    assert timeline.logs["n0"][-1].value == last
    assert [led.until_ns for led in timeline.leaderships] == [led_until]


def test_a_node_that_has_stopped_does_not_end_again_when_it_restarts() -> None:
    timeline = cluster_timeline({"n0": [booted(), Stopped(at=1, reason="told to"), booted(at=2)]})
    assert timeline.ends == (ProcessExit(node="n0", at=1, reason="told to"),)
