"""Test which abstract states a run is found to visit, in hand-made traces and in a whole run."""

from __future__ import annotations

import pytest

from hearsay.checker.raft.coverage import visited_states
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded
from hearsay.histories.cluster.trace import (
    Appended,
    Committed,
    NodeEvent,
    RoleChanged,
    SnapshotInstalled,
    TermAdopted,
    Truncated,
)
from hearsay.histories.op import Nanos
from hearsay.lab.exploration.swarm import draw_plan
from hearsay.lab.simulated.run import simulate
from tests.checker.raft.scripts import booted

Traces = dict[str, list[NodeEvent]]


def appended(at: int, index: int, term: int) -> Appended:
    return Appended(at=at, index=index, term=term, digest=7)


def three(*of_n0: NodeEvent, n1: tuple[NodeEvent, ...] = ()) -> Traces:
    return {"n0": [booted(), *of_n0], "n1": [booted(), *n1], "n2": [booted()]}


def new(traces: Traces, other: Traces, events: list[Event] | None = None) -> int:
    """Count the abstract states that occur in the run ``other`` but not in the run ``traces``."""
    return len(visited_states(other, events or []) - visited_states(traces, []))


LEADS = (TermAdopted(at=1, term=1), RoleChanged(at=1, role="leader", term=1))


def test_coverage_ignores_the_names_of_nodes() -> None:
    first = three(*LEADS, appended(2, 1, 1), n1=(TermAdopted(at=3, term=1),))
    renamed = {"n2": first["n0"], "n0": first["n1"], "n1": first["n2"]}
    assert visited_states(first, []) == visited_states(renamed, [])


def test_events_at_one_instant_are_one_step() -> None:
    at_once = three(TermAdopted(at=1, term=1), RoleChanged(at=1, role="leader", term=1))
    one_by_one = three(TermAdopted(at=1, term=1), RoleChanged(at=2, role="leader", term=1))
    assert visited_states(at_once, []) < visited_states(one_by_one, [])


def test_how_far_apart_is_told_apart_only_as_far_as_it_matters() -> None:
    first = three(*LEADS, appended(2, 1, 1))
    assert new(first, three(*LEADS, appended(2, 1, 1), appended(3, 2, 1))) == 0
    assert new(
        first, three(*LEADS, appended(2, 1, 1), Committed(at=3, index=1, term=1, leader_term=1))
    )


def test_logs_that_differ_are_told_from_those_that_lag() -> None:
    lags = three(*LEADS, appended(2, 1, 1), appended(2, 2, 1), n1=(appended(3, 1, 1),))
    differs = three(*LEADS, appended(2, 1, 1), appended(2, 2, 1), n1=(appended(3, 1, 0),))
    assert new(lags, differs) == 1
    gives_up = (appended(3, 1, 0), Truncated(at=4, from_index=1), appended(5, 1, 1))
    reaches = three(*LEADS, appended(2, 1, 1), appended(2, 2, 1), n1=gives_up)
    assert visited_states(reaches, []) == visited_states(lags, []) | visited_states(differs, [])


def test_a_restart_and_a_snapshot_stand_for_the_log_that_ends_there() -> None:
    log = tuple(appended(2 + index, index, 1) for index in (1, 2, 3))
    pulls = three(*LEADS, *log, n1=(*(appended(9, index, 1) for index in (1, 2, 3)),))
    snapshot = SnapshotInstalled(at=9, index=3, term=1, log_digest=0, image_digest=0)
    # A snapshot also implies that all of its entries are committed.
    learns = (*pulls["n1"][1:], Committed(at=9, index=3, term=1, leader_term=None))
    assert visited_states(three(*LEADS, *log, n1=(snapshot,)), []) == visited_states(
        three(*LEADS, *log, n1=learns), []
    )
    again = three(*LEADS, *log, n1=(*pulls["n1"][1:], booted(10, 0, 3, 1)))
    assert visited_states(again, []) == visited_states(pulls, [])


def test_a_fault_makes_other_states_while_it_holds() -> None:
    began = FaultBegan(time=Nanos(5), fault=0, kind="pause", nodes=("n1",), detail="")
    ended = FaultEnded(time=Nanos(6), fault=0, evidence="")
    quiet = three(*LEADS)
    assert new(quiet, quiet, [began, ended]) == 1
    other = FaultBegan(time=Nanos(5), fault=0, kind="kill", nodes=("n1",), detail="")
    assert visited_states(quiet, [began]) != visited_states(quiet, [other])


def test_the_end_of_one_fault_leaves_the_others() -> None:
    def began(at: int, kind: str, *nodes: str) -> FaultBegan:
        return FaultBegan(time=Nanos(at), fault=at, kind=kind, nodes=nodes, detail="")

    skewed, paused = began(5, "clock:skew", "n1", "n2"), began(6, "pause", "n1")
    healed = FaultEnded(time=Nanos(7), fault=5, evidence="")
    only_paused = visited_states(three(*LEADS), [paused])
    assert not only_paused <= visited_states(three(*LEADS), [skewed, paused])
    assert only_paused <= visited_states(three(*LEADS), [skewed, paused, healed])


@pytest.mark.deep
def test_runs_visit_many_states_and_the_same_ones_again() -> None:
    runs = [simulate(draw_plan(seed, {"time_s": 5.0})) for seed in (1, 2, 2)]
    states = [run.states() for run in runs]
    assert states[1] == states[2]
    assert len(states[0] | states[1]) > max(len(states[0]), len(states[1])) > 20
