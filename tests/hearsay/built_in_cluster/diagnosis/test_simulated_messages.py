"""Capturing a run's messages does not change the run, and the messages match the nodes' traces."""

from __future__ import annotations

import pytest

from hearsay.analysis.diagnosis.messages import CLIENTS
from hearsay.built_in_cluster.adapter.client_log import by_operation
from hearsay.built_in_cluster.diagnosis.message_capture import (
    CAPTURE_WINDOW_NS,
    CapturedMessages,
    capture,
)
from hearsay.built_in_cluster.diagnosis.routes import (
    routes_from_attempts,
    routes_from_traces,
    writes_of,
)
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import SimulationResult, simulate
from hearsay.histories.calls.call import Ok, Read
from hearsay.histories.cluster.trace import SourceChosen

PLAN = sample_plan(11, {"workload": "register", "nodes": 3, "time_s": 6.0})
MOMENT = 3_000_000_000


@pytest.fixture(scope="module")
def heard() -> tuple[SimulationResult, CapturedMessages]:
    return capture(PLAN, [MOMENT])


@pytest.mark.deep
def test_listening_changes_nothing(heard: tuple[SimulationResult, CapturedMessages]) -> None:
    alone = simulate(PLAN)
    assert heard[0].events == alone.events
    assert heard[0].traces == alone.traces


@pytest.mark.deep
def test_messages_near_the_moment_are_heard_and_no_others(
    heard: tuple[SimulationResult, CapturedMessages],
) -> None:
    arrows = heard[1].arrows()
    assert {arrow.kind for arrow in arrows} >= {"client", "entries", "gossip"}
    assert all(abs(arrow.departed - MOMENT) <= CAPTURE_WINDOW_NS for arrow in arrows)
    assert all(arrow.arrived is None or arrow.arrived > arrow.departed for arrow in arrows)
    nodes = {"n0", "n1", "n2"}
    assert {arrow.source for arrow in arrows} | {arrow.target for arrow in arrows} == {
        CLIENTS,
        *nodes,
    }


@pytest.mark.deep
def test_every_pull_goes_to_the_source_that_the_node_recorded(
    heard: tuple[SimulationResult, CapturedMessages],
) -> None:
    simulated, captured = heard
    pulls = [
        arrow
        for arrow in captured.arrows()
        if arrow.kind == "entries" and arrow.text.startswith("PullEntries")
    ]
    assert pulls
    for pull in pulls:
        chosen = [
            event for event in simulated.traces[pull.source] if isinstance(event, SourceChosen)
        ]
        before = [event.source for event in chosen if event.at < pull.departed]
        # Within one instant a node may ask one source and choose another.
        meanwhile = [event.source for event in chosen if event.at == pull.departed]
        assert pull.target in {*before[-1:], *meanwhile}


@pytest.mark.cpu_allowance(1)
def test_every_answered_operation_has_a_trail_that_ends_with_an_answer(
    heard: tuple[SimulationResult, CapturedMessages],
) -> None:
    history = heard[0].history()
    routes = routes_from_attempts(by_operation(history, heard[1].attempts))
    answered = [op.index for op in history.ops if isinstance(op.outcome, Ok)]
    assert answered
    assert all("answered" in routes[index] for index in answered)


def test_traces_show_where_a_write_was_acknowledged(
    heard: tuple[SimulationResult, CapturedMessages],
) -> None:
    simulated, captured = heard
    history, options = simulated.history(), PLAN.options
    writes = writes_of(history, options.workload)
    routes = routes_from_traces(options, history, simulated.traces, writes)
    seen = routes_from_attempts(by_operation(history, captured.attempts))
    assert len(routes) == len(history.ops)
    for op in history.ops:
        contact = routes[op.index].split()[2]
        assert seen[op.index].startswith(f"{contact} ")
        if isinstance(op.call, Read):
            assert "acknowledged" not in routes[op.index]
        elif isinstance(op.outcome, Ok):
            node = routes[op.index].split("acknowledged by ")[1].split()[0]
            assert f"{node} answered" in seen[op.index]
