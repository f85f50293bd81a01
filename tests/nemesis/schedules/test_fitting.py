"""Schedules that do not fit a cluster are refused before anything runs."""

from __future__ import annotations

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.errors import MalformedSchedule
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.membership import RemoveNode
from hearsay.nemesis.faults.network import Bridge, Isolate, MajoritiesRing, OneWay
from hearsay.nemesis.faults.process import Kill, Pause
from hearsay.nemesis.faults.target import All, Leader, Named
from hearsay.nemesis.injection.inject import inject
from hearsay.nemesis.schedules.schedule import (
    Schedule,
    TimedFault,
    check_against_cluster,
    fault_mismatch,
    heal_at,
)
from tests.fake_system import FakeSystem, node_names
from tests.nemesis.any_fault import faults

N9 = Named((NodeId("n0"), NodeId("n9")))


@pytest.mark.parametrize(
    ("fault", "count", "field", "problem"),
    [
        (Kill(N9), 3, "target", "'n9' is not one of n0, n1, n2"),
        (OneWay(All(), N9), 3, "dest", "'n9' is not one of"),
        (MajoritiesRing(), 3, "kind", "partition:ring needs at least 4 nodes; this run has 3"),
        (Bridge(), 2, "kind", "partition:bridge needs at least 3 nodes"),
        (Isolate(Leader()), 1, "kind", "partition:isolate needs at least 2 nodes"),
        (RemoveNode(Leader()), 1, "kind", "membership:remove needs at least 2 nodes"),
    ],
    ids=str,
)
def test_a_misfit_is_reported_with_its_field(
    fault: Fault, count: int, field: str, problem: str
) -> None:
    found = fault_mismatch(fault, node_names(count))
    assert found is not None
    assert found[0] == field
    assert found[1].startswith(problem)
    assert fault_mismatch(fault, node_names(10)) is None


def test_the_step_that_does_not_fit_is_named() -> None:
    steps = [TimedFault(at_ns=Nanos(at), duration_ns=Nanos(1), fault=Pause(N9)) for at in (3, 4)]
    paused = Schedule(steps=(*steps, heal_at(9)))
    with pytest.raises(MalformedSchedule, match="step 0: target: 'n9' is not one of"):
        check_against_cluster(paused, node_names(9))
    check_against_cluster(paused, node_names(10))


@pytest.mark.deep
@given(
    st.integers(2, 6).flatmap(lambda count: st.tuples(st.just(count), faults(node_names(count))))
)
def test_whatever_is_drawn_for_a_cluster_fits_it_unless_it_needs_more_nodes(
    drawn: tuple[int, Fault],
) -> None:
    count, fault = drawn
    found = fault_mismatch(fault, node_names(count))
    assert found is None or found[0] == "kind"


async def test_fault_that_fits_can_be_aimed() -> None:
    for count in range(1, 7):
        for fault in (Isolate(All()), Bridge(), MajoritiesRing(), Kill(All())):
            if fault_mismatch(fault, node_names(count)) is None:
                assert (await inject(fault, Controls.of(FakeSystem(count)), random.Random(1))).nodes
