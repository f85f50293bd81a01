"""What a fault did to a node is told only for the nodes and the times that it hit."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.analysis.diagnosis.fault_context import (
    damage_phrase,
    describe_active_faults,
    describe_latest_fault,
    destroys_data,
)
from hearsay.base.units import MS, SECOND
from hearsay.histories.cluster.fault_effects import Effect
from hearsay.histories.history import FaultWindow
from hearsay.histories.op import FOREVER
from tests.checker.scenes import at, links


@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        (at(2, "pause"), "n0 was paused (pause, 2.000 s to 3.000 s)"),
        (at(3, "pause", kind="clock"), "the clock of n0 was wrong (clock, 3.000 s to 4.000 s)"),
        (replace(at(1, "pause"), ended=FOREVER), "n0 was paused (pause since 1.000 s)"),
        (at(1.999, "pause"), ""),
        (at(3.001, "pause"), ""),
        (at(3, "partition", kind="slow", cuts=links("12")), ""),
    ],
)
def test_a_fault_is_active_from_its_beginning_to_its_end(fault: FaultWindow, expected: str) -> None:
    assert describe_active_faults([fault], ["n0"], 3 * SECOND) == expected


@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        (at(2, "kill"), "kill at 2.000 s"),
        (at(4, "kill"), "kill at 4.000 s"),
        (at(1.999, "kill", injection_ns=MS), "kill at 1.999 s"),
        (at(1.999, "kill"), ""),
        (at(4.001, "kill"), ""),
        (at(3, "kill n1"), ""),
        (at(3, "pause"), ""),
    ],
)
def test_a_stop_counts_if_it_may_have_hit_the_node_in_the_period(
    fault: FaultWindow, expected: str
) -> None:
    found = describe_latest_fault(
        [fault], Effect.ENDS_PROCESS, "n0", 4 * SECOND, since_ns=2 * SECOND
    )
    assert found == expected


@pytest.mark.parametrize(
    ("fault", "nodes"),
    [
        (at(1, "damage"), ["n0"]),
        (at(1, "power", lost_files=(("n1", "wal"), ("n2", "wal"))), ["n1", "n2"]),
        (at(1, "synced power"), []),
        (at(1, "kill"), []),
    ],
)
def test_data_is_destroyed_only_where_files_were_hit(fault: FaultWindow, nodes: list[str]) -> None:
    assert [node for node in ("n0", "n1", "n2") if destroys_data(fault, node)] == nodes


def test_a_torn_write_reports_what_it_tore() -> None:
    torn = at(1, "kill", kind="crash:torn", detail="half of a write to wal")
    assert damage_phrase(torn, ["n0"]) == "reported: half of a write to wal"
