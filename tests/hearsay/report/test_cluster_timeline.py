"""Each node gets a row, from the best record that the run has of it."""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.base.units import Nanos
from hearsay.checker.raft.timeline import ClusterTimeline, Point, cluster_timeline
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded, NodeDied
from hearsay.histories.cluster.observation import Down, Leading, Observation, Up
from hearsay.histories.cluster.poll import Status, StatusPoll
from hearsay.histories.cluster.trace import NodeEvent, RoleChanged
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import FOREVER
from hearsay.report.cluster_timeline import NO_ROLE, build_timeline
from hearsay.report.html.payload import cluster_payload
from hearsay.report.html.script_json import StringTable


def fault(number: int, kind: str, began: int, ended: int, *, effect: bool = True) -> list[Event]:
    return [
        FaultBegan(time=Nanos(began), fault=number, kind=kind, nodes=("n0",), detail=""),
        FaultEnded(time=Nanos(ended), fault=number, evidence="", effect=effect),
    ]


EVENTS = (
    *fault(0, "kill", 10, 20),
    *fault(1, "crash", 22, 26, effect=False),
    *fault(2, "crash", 30, 50),
    *fault(3, "partition:isolate", 55, 60),
    NodeDied(time=Nanos(70), node="n0", status="exit status 3", last_lines=()),
)


def timeline_of(
    observations: Sequence[Observation],
    *statuses: tuple[int, Status],
    trace: Sequence[NodeEvent] = (),
) -> ClusterTimeline:
    polls = [
        StatusPoll(node="n0", incarnation=1, requested=Nanos(at), answered=Nanos(at), status=status)
        for at, status in statuses
    ]
    return build_timeline(
        ("n0", "n1"),
        cluster_timeline({"n0": trace}),
        events=EVENTS,
        faults=pair_events(EVENTS).faults,
        polls=polls,
        observations=observations,
    )


def outages(cluster: ClusterTimeline) -> list[object]:
    nodes = cluster_payload(cluster, pair_events(EVENTS).faults, StringTable(), 100)["nodes"]
    assert isinstance(nodes, list)
    return [node["down"] for node in nodes]


def test_the_journal_alone_shows_when_a_node_was_down() -> None:
    down = [[10, 20, "kill"], [30, 50, "crash"], [70, 100, "exit status 3"]]
    assert outages(timeline_of(())) == [down, []]


def test_observations_show_when_a_crash_really_came() -> None:
    seen: list[Observation] = [Up(Nanos(at), "n0") for at in (1, 18, 48)]
    seen += [Down(Nanos(at), "n0") for at in (9, 41, 71)]
    down = [[9, 18, "kill"], [41, 48, "crash"], [71, 100, "exit status 3"]]
    assert outages(timeline_of(sorted(seen, key=lambda observation: observation.time))) == [
        down,
        [],
    ]


def test_without_a_role_in_its_status_a_node_leads_when_the_system_names_it() -> None:
    named = [Leading(Nanos(2), "n0"), Leading(Nanos(11), ""), Leading(Nanos(14), "n1")]
    cluster = timeline_of(named, (3, Status(term=4)))
    assert cluster.roles["n0"] == (Point(2, "leader"), Point(11, NO_ROLE))
    assert cluster.terms == {"n0": (Point(3, 4),), "n1": ()}
    periods = [(led.node, led.since_ns, led.until_ns) for led in cluster.leaderships]
    assert periods == [("n0", 2, 11), ("n1", 14, FOREVER)]


def test_a_trace_of_roles_alone_comes_first_and_gets_its_outages_from_the_journal() -> None:
    cluster = timeline_of((), (3, Status(role="follower")), trace=[RoleChanged(2, "leader", 1)])
    assert cluster.roles["n0"] == (Point(0, NO_ROLE), Point(2, "leader"), Point(20, NO_ROLE))
    assert outages(cluster) == outages(timeline_of(()))


def test_a_polled_role_beats_the_named_leader_and_does_not_outlive_the_process() -> None:
    leads = Status(role="leader", term=1, commit_index=2**63)
    cluster = timeline_of([Leading(Nanos(1), "n1")], (3, leads), (5, leads), (25, leads))
    roles = [(point.at, point.value) for point in cluster.roles["n0"]]
    assert roles == [(0, NO_ROLE), (3, "leader"), (20, NO_ROLE), (25, "leader"), (50, NO_ROLE)]
    assert cluster.commit_points["n0"] == ()
