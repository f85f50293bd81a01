"""The explorers reach the states that they aim at, and blame no correct node there."""

from __future__ import annotations

import pytest

from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.system_under_test.gossip_raft.core.replication.puller import Puller
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state_machine import StateMachine
from hearsay.worlds.simulated.exploration.explorers import explorer_of
from hearsay.worlds.simulated.run import simulate
from tests.zoo.patch import Patch, applied

MISTAKES = {
    "branches": Patch(Rules, "is_dead_branch", "common.index < commit", "False"),
    "resizes": Patch(Puller, "_choose_source", "elif leader is not None and", "elif"),
    "aged": Patch(
        StateMachine,
        "apply",
        "session = entry.session",
        "session = entry.session; entry.index == 1_000 and self._answers.clear()",
    ),
}


@pytest.mark.full
@pytest.mark.parametrize("explorer", MISTAKES)
def test_an_explorer_finds_a_mistake_that_needs_its_states(explorer: str) -> None:
    def fails(seed: int) -> bool:
        return isinstance(simulate(explorer_of(explorer)(seed, {})).verdict(Budget()), Invalid)

    with applied((MISTAKES[explorer],)):
        seed = next(filter(fails, range(60)))
    assert not fails(seed)
