"""The checks of Raft's invariants detect a single falsified event in the traces of a good run."""

from __future__ import annotations

import random
from itertools import islice
from typing import Final, get_args

import pytest

from hearsay.checker.interface.base import Budget
from hearsay.checker.raft.invariants import check_traces
from hearsay.checker.raft.violations import Invariant
from hearsay.checker.verdicts.verdict import Valid
from hearsay.histories.cluster.trace import NodeEvent
from tests.checker.raft.falsify import Falsified, Run, falsify
from tests.checker.raft.lies import LIES
from tests.checker.raft.scripts import found
from tests.checker.raft.unseen_lies import UNSEEN
from tests.system_under_test.gossip_raft.campaign import COMPACTING, Campaign

GOOD: Final = Campaign(
    nodes=3,
    faults=("membership", "partition", "crash", "disk", "damage", "kill:terminate"),
    node=COMPACTING,
)
SEEDS: Final = (0, 2, 6, 7, 8, 17)
POSITIONS: Final = 2
"""The number of runs on which each way to falsify a trace event (``Lie``) is tried."""


@pytest.fixture(scope="module")
def runs() -> tuple[Run, ...]:
    reading = Campaign(nodes=3, faults=("kill",), workload="register").run(0)
    return tuple(Run(simulated.traces) for simulated in (*map(GOOD.run, SEEDS), reading))


def falsify_each(expected: str, runs: tuple[Run, ...]) -> list[Falsified]:
    """Falsify one event in each run, and return the first ``POSITIONS`` results.

    The argument ``expected`` is a key of ``LIES`` or ``UNSEEN``, and selects the falsification.
    Runs without a suitable event are skipped.
    """
    lie = {**LIES, **UNSEEN}[expected]
    falsified = (falsify(lie, run, random.Random(expected)) for run in runs)
    positions = list(islice((run for run in falsified if run is not None), POSITIONS))
    assert positions, "no run has such an event: add a seed to SEEDS"
    return positions


@pytest.mark.full
def test_the_true_traces_are_valid(runs: tuple[Run, ...]) -> None:
    for run in runs:
        assert isinstance(check_traces(run.traces, budget=Budget()), Valid)


@pytest.mark.full
@pytest.mark.parametrize("expected", LIES)
def test_a_lie_is_found(expected: str, runs: tuple[Run, ...]) -> None:
    rule = LIES[expected].rule
    assert isinstance(rule, Invariant)
    for falsified in falsify_each(expected, runs):
        anomaly = found(check_traces(falsified.traces, budget=Budget()), rule.kind)
        assert anomaly.at is not None
        assert anomaly.at >= falsified.true.at


@pytest.mark.full
@pytest.mark.parametrize("expected", UNSEEN)
def test_a_lie_that_no_invariant_can_see_passes(expected: str, runs: tuple[Run, ...]) -> None:
    for falsified in falsify_each(expected, runs):
        verdict = check_traces(falsified.traces, budget=Budget())
        assert isinstance(verdict, Valid), "it is seen now: move it from unseen_lies.py to lies.py"


@pytest.mark.full
def test_there_is_a_lie_about_every_field_of_every_event(runs: tuple[Run, ...]) -> None:
    missing = {
        (kind.__name__, field)
        for kind in get_args(NodeEvent)
        for field in kind.__struct_fields__
        if field != "at"
    }
    for expected in (*LIES, *UNSEEN):
        for falsified in falsify_each(expected, runs):
            true = falsified.true
            for event in falsified.replacement:
                if type(event) is type(true):
                    missing -= {
                        (type(true).__name__, field)
                        for field in true.__struct_fields__
                        if getattr(event, field) != getattr(true, field)
                    }
    assert not missing, "add lies about these fields to lies.py, or to unseen_lies.py"
