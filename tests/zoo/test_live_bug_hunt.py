"""Each mutant has either a live hunt with suitable faults, or a stated reason for having none.

These tests check only how the hunts are set up; the live campaigns run them.
"""

from __future__ import annotations

import pytest

from hearsay.worlds.live.plan import resolve
from tests.zoo.catalogue import CATALOGUE
from tests.zoo.guided_swarm import LOW_RATE_HZ, OVERLAPPING_FAULTS_MAX
from tests.zoo.live_bug_hunt import options_for_runtime_bug, options_of_live_run, why_not_live
from tests.zoo.mutants.runtime import RUNTIME_CATALOGUE


@pytest.mark.deep
def test_every_bug_is_hunted_live_or_has_a_reason_why_not() -> None:
    reasons = {name: why_not_live(mutant) for name, mutant in CATALOGUE.items()}
    live = [name for name, reason in reasons.items() if reason is None]
    assert len(live) >= 30
    for name in live:
        options = options_of_live_run(CATALOGUE[name], 1, 10.0)
        assert resolve(options).schedule.steps


def test_a_live_hunt_has_the_faults_and_the_workload_that_the_bug_needs() -> None:
    options = options_of_live_run(CATALOGUE["lease-after-sleep"], 1, 10.0)
    assert (options.faults, options.reads, options.workload) == (("pause",), "lease", "register")
    options = options_of_live_run(CATALOGUE["read-skew"], 1, 10.0)
    assert (options.faults, options.workload) == ((), "append")
    options = options_of_live_run(CATALOGUE["vote-in-two-steps"], 1, 10.0)
    assert (options.at_once, options.rate_hz) == (OVERLAPPING_FAULTS_MAX, LOW_RATE_HZ)


@pytest.mark.parametrize("bug", RUNTIME_CATALOGUE)
def test_a_bug_of_the_runtime_declares_a_possible_live_run(bug: str) -> None:
    options = options_for_runtime_bug(bug, 1, 10.0)
    assert resolve(options).schedule.steps
