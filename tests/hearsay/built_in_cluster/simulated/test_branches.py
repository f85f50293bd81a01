"""A simulated run that continues with another seed has the same past, but another continuation."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

import pytest

from hearsay.base.units import SECOND
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import SimulationResult, simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid, Valid, Verdict
from hearsay.histories.cluster.event import JournalHeader
from hearsay.histories.journal.journal import encode_event
from tests.hearsay.built_in_cluster.simulated.determinism import lines

MOMENT: Final = 3 * SECOND
SMALL: Final = {
    "workload": "register",
    "nodes": 3,
    "faults": ("partition", "kill"),
    "time_s": 6.0,
    "rate_hz": 50.0,
}


def branch(plan: SimulatedPlan, at_ns: int, seed: int) -> SimulatedPlan:
    return replace(plan, options=plan.options.with_branch(at_ns, seed))


def past(simulated: SimulationResult, until: int = MOMENT) -> list[bytes]:
    """Return what happened before ``until``: the lines of the journal, and then the traces."""
    earlier = [e for e in simulated.events if isinstance(e, JournalHeader) or e.time < until]
    traced = [e for events in simulated.traces.values() for e in events if e.at < until]
    return [*map(encode_event, earlier), *map(encode_event, traced)]


@pytest.mark.full
def test_the_past_is_the_same_and_every_seed_has_a_continuation_of_its_own(depth: int) -> None:
    for seed in range(2 * depth):  # Seeds vary the workload, faults and number of nodes.
        plan = sample_plan(seed, {"time_s": 5.0})
        first, one, other = (
            simulate(plan),
            simulate(branch(plan, MOMENT, 1)),
            simulate(branch(plan, MOMENT, 2)),
        )
        assert past(first) == past(one) == past(other)
        assert len(past(first)) > 50
        assert len({tuple(lines(simulated)) for simulated in (first, one, other)}) == 3


@pytest.mark.cpu_allowance(2)
def test_the_same_seed_gives_the_same_continuation() -> None:
    plan = branch(sample_plan(0, SMALL), MOMENT, 7)
    assert list(lines(simulate(plan))) == list(lines(simulate(plan)))


@pytest.mark.deep
def test_a_continuation_can_branch_again_later_or_earlier() -> None:
    plan = sample_plan(0, SMALL)
    continuation = branch(plan, MOMENT, 7)
    later = branch(continuation, MOMENT + SECOND, 8)
    assert past(simulate(later), MOMENT + SECOND) == past(simulate(continuation), MOMENT + SECOND)
    assert branch(later, MOMENT - SECOND, 9) == branch(plan, MOMENT - SECOND, 9)


@pytest.mark.full
@pytest.mark.parametrize("continuations", [5, pytest.param(50, marks=pytest.mark.soak)])
def test_correct_nodes_have_no_failing_continuation(continuations: int) -> None:
    plan = sample_plan(2, {**SMALL, "time_s": 4.5})
    for seed in range(continuations):
        verdict = simulate(branch(plan, MOMENT, seed)).verdict(Budget())
        assert isinstance(verdict, Valid), f"seed {seed}"


@pytest.mark.full
def test_a_bug_that_needs_luck_shows_in_some_continuations_but_not_in_all() -> None:
    plans = (sample_plan(seed, {**SMALL, "bug": "old-term-commit"}) for seed in range(40))
    plan = next(plan for plan in plans if isinstance(simulate(plan).verdict(Budget()), Invalid))
    kinds: set[type[Verdict]] = set()
    for seed in range(40):
        kinds.add(type(simulate(branch(plan, SECOND, seed)).verdict(Budget())))
        if kinds == {Valid, Invalid}:
            return
    pytest.fail(f"all continuations are alike: {kinds}")
