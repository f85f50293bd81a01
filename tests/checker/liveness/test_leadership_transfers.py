"""Transfers of leadership that keep failing are a finding only in a healthy cluster."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import pytest
from msgspec.structs import replace

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.liveness.cluster_state import TRANSFER
from hearsay.checker.liveness.leadership_transfers import check_transfers
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded, NodeDied
from hearsay.histories.cluster.trace import Committed, NodeEvent
from tests.interferences import paused


def transfers(*effects: bool | None, leader: str | None = "n0") -> list[Event]:
    """Return one transfer to n1 each second, from 10 s on."""
    events: list[Event] = []
    for number, effect in enumerate(effects):
        time = Nanos((10 + number) * SECOND)
        events += [
            FaultBegan(
                time=time, fault=number, kind=TRANSFER, nodes=("n1",), detail="no", leader=leader
            ),
            FaultEnded(time=time, fault=number, evidence="", effect=effect),
        ]
    return events


def traces(lag_ms: int = 10) -> Mapping[str, Sequence[NodeEvent]]:
    return {
        node: [Committed((100 * index + late_ms) * MS, index, 1, None) for index in range(200)]
        for node, late_ms in (("n0", 0), ("n1", lag_ms))
    }


def kill(began_s: int, ended_s: int) -> list[Event]:
    return [
        FaultBegan(time=Nanos(began_s * SECOND), fault=99, kind="kill", nodes=("n2",), detail=""),
        FaultEnded(time=Nanos(ended_s * SECOND), fault=99, evidence="", effect=True),
    ]


@pytest.mark.parametrize("before", [[], kill(1, 5)])
def test_three_failures_in_a_row_are_invalid(before: list[Event]) -> None:
    verdict = check_transfers([*before, *transfers(True, False, False, False)], traces())
    assert isinstance(verdict, Invalid)
    (anomaly,) = verdict.anomalies
    assert (anomaly.nodes, anomaly.since, len(anomaly.details)) == (("n0",), 11 * SECOND, 3)
    assert anomaly.at == 13 * SECOND


def test_a_fault_that_begins_while_a_transfer_waits_explains_its_failure() -> None:
    *events, last = transfers(False, False, False)
    assert isinstance(last, FaultEnded)
    late = replace(last, time=Nanos(17 * SECOND))
    assert isinstance(check_transfers([*events, late], traces()), Invalid)
    assert check_transfers([*events, *kill(15, 16), late], traces()) is None


def test_a_transfer_that_may_have_succeeded_ends_the_row_but_proves_nothing() -> None:
    assert check_transfers(transfers(False, False, None, False), traces()) is None


def test_a_success_ends_the_row() -> None:
    verdict = check_transfers(transfers(False, False, True, False, False), traces())
    assert isinstance(verdict, Valid)
    assert verdict.observed.used == 1


@pytest.mark.parametrize(
    "disturbance",
    [
        kill(1, 9),
        kill(12, 13),
        kill(1, 2)[:1],
        [NodeDied(time=Nanos(SECOND), node="n2", status="exit code 1", last_lines=())],
        [paused(9 * SECOND, 10 * SECOND)],
    ],
)
def test_other_trouble_explains_a_failure(disturbance: list[Event]) -> None:
    assert check_transfers([*disturbance, *transfers(False, False, False)], traces()) is None


@pytest.mark.parametrize(("leader", "lag_ms"), [("n1", 10), (None, 10), ("n0", 2_000)])
def test_a_transfer_needs_a_leader_and_another_node_that_has_kept_up(
    leader: str | None, lag_ms: int
) -> None:
    assert check_transfers(transfers(False, False, False, leader=leader), traces(lag_ms)) is None


def test_a_transfer_that_the_end_of_the_run_cut_short_has_not_failed() -> None:
    assert check_transfers(transfers(False, False, False)[:-1], traces()) is None


def test_a_transfer_to_two_nodes_at_once_may_fail() -> None:
    events = [
        replace(event, nodes=("n1", "n2")) if isinstance(event, FaultBegan) else event
        for event in transfers(False, False, False)
    ]
    assert check_transfers(events, traces()) is None


def test_a_target_without_a_trace_may_have_been_behind() -> None:
    assert check_transfers(transfers(False, False, False), {"n0": traces()["n0"]}) is None


@pytest.mark.parametrize(("committed_s", "has_kept_up"), [(1, False), (10.1, True)])
def test_a_target_may_lack_only_what_was_committed_in_the_last_two_seconds(
    committed_s: float, *, has_kept_up: bool
) -> None:
    commits = {"n0": [Committed(round(committed_s * SECOND), 1, 1, None)], "n1": []}
    verdict = check_transfers(transfers(False, False, False), commits)
    assert isinstance(verdict, Invalid) == has_kept_up
